package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"etcdops/commands/flagspec"
	"etcdops/discover"
)

// option is a setting. Its flag, its variable and its key in the config file have the same name.
type option struct {
	name    string
	group   string // heading in the help; "": always shown
	field   any    // pointer to a field of Config; nil for flags that only a member uses
	value   string // default
	usage   string // the word in backquotes is a placeholder for the value
	example string // example URLs, for hints
	kind    kind   // follows from the field, unless it is set

	proxyOnly bool // a promoted member doesn't get it, usually because it doesn't exist in etcd

	values []string // the allowed values, if there is a fixed set
	also   []string // other allowed values, not shown in the help

	min, max int // limits of a number, or of a duration in milliseconds
}

// kind is the type of a setting's value.
type kind int

const (
	kindText kind = iota
	kindSwitch
	kindNumber
	kindTime
	kindList
)

func kindOf(field any) kind {
	switch field.(type) {
	case *bool:
		return kindSwitch
	case *int:
		return kindNumber
	case *time.Duration:
		return kindTime
	case *[]string, *[]url.URL:
		return kindList
	}
	return kindText
}

// Flags returns the flags of "proxy start", or only those that the filter accepts if it isn't nil.
func Flags(only func(name string) bool) []cli.Flag {
	var list []cli.Flag
	for _, o := range new(Config).options() {
		if rank := slices.Index(discover.SourceFlags, o.name) + 1; rank > 0 && only == nil { // other commands show only some sources
			o.usage = fmt.Sprintf("%d. %s", rank, o.usage)
		}
		text := cli.StringFlag{Name: o.name, Category: o.group, Value: o.value, Usage: o.usage, Hidden: o.field == nil}
		switch {
		case only != nil && !only(o.name): // the caller doesn't want this flag
		case o.kind == kindSwitch:
			list = append(list, &boolFlag{cli.BoolFlag{Name: o.name, Category: o.group, Usage: o.usage, Hidden: o.field == nil}})
		case len(o.values) > 0:
			list = append(list, &flagspec.Choice{StringFlag: text, Values: o.values, Also: o.also})
		default:
			list = append(list, &textFlag{text})
		}
	}
	return list
}

// SourceFlags returns the flags for finding the cluster and connecting to it, except --data-dir.
func SourceFlags() []cli.Flag {
	return Flags(func(name string) bool {
		switch name {
		case "initial-cluster", "endpoints", "strict-sources", "cluster-id", "name", "proxy-dial-timeout", FileFlag,
			"client-cert-file", "client-key-file", "cert", "key", "cacert", "cert-file", "key-file", "trusted-ca-file",
			"peer-client-cert-file", "peer-client-key-file", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file", "peer-auto-tls",
			"tls-server-name", "peer-tls-server-name", "tls-min-version", "tls-max-version", "cipher-suites":
			return true
		}
		return strings.HasPrefix(name, "discovery") && name != "discovery-fallback"
	})
}

// textFlag and boolFlag have their own method Names, because the library's method uses a regular
// expression that took 80 % of the start-up time.
type textFlag struct{ cli.StringFlag }

func (f *textFlag) Names() []string { return []string{f.Name} }

type boolFlag struct{ cli.BoolFlag }

func (f *boolFlag) Names() []string { return []string{f.Name} }

func (o *option) set(text string) error {
	if len(o.values) > 0 && !slices.Contains(o.values, text) && !slices.Contains(o.also, text) {
		return errors.New("not an allowed value")
	}
	if o.kind == kindList && len(SplitList(text)) > maxValues {
		return fmt.Errorf("the list is too large: the limit is %s items", humanize.Comma(maxValues))
	}

	var err error
	switch field := o.field.(type) {
	case *string:
		*field = text
		if o.kind == kindList {
			*field = cmp.Or(strings.Join(SplitList(text), ","), text)
		}
	case *[]string:
		*field = SplitList(text)
	case *[]url.URL:
		*field, err = parseListenURLs(text)
	case *bool:
		if *field, err = strconv.ParseBool(text); err != nil && text != "" {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		return nil
	case *slog.Level:
		if field.UnmarshalText([]byte(text)) != nil {
			*field = slog.LevelError // etcd's levels above error
		}
	case *int:
		*field, err = strconv.Atoi(text)
		switch {
		case err != nil || *field < 0:
			return fmt.Errorf("%q isn't a whole number", text)
		case *field < o.min:
			return fmt.Errorf("must be at least %d", o.min)
		case o.max > 0 && *field > o.max:
			return fmt.Errorf("must be at most %d", o.max)
		}
	case *time.Duration:
		unit := ""
		if _, err := strconv.Atoi(text); err == nil {
			unit = "ms" // as in etcd's proxy
		}
		*field, err = time.ParseDuration(text + unit)
		switch {
		case err != nil || *field < 0:
			return fmt.Errorf("%q isn't a duration", text)
		case o.min > 0 && *field == 0:
			return errors.New("must be greater than zero")
		case *field < time.Duration(o.min)*time.Millisecond:
			return fmt.Errorf("%v is shorter than %v", *field, time.Duration(o.min)*time.Millisecond)
		}
	}
	return err
}

// etcdText returns the given text of a parsed option for etcd's flag. etcd reads 010 as octal, requires
// a unit in times, and keeps the spaces and empty parts of a list.
func (o *option) etcdText(given string) string {
	switch field := o.field.(type) {
	case *bool:
		return strconv.FormatBool(*field)
	case *int:
		return strconv.Itoa(*field)
	case *time.Duration:
		if !strings.HasPrefix(o.name, "proxy-") { // etcd takes the proxy- flags in milliseconds
			return field.String()
		}
	case *[]url.URL:
		var urls []string
		for _, u := range *field {
			urls = append(urls, u.String())
		}
		return strings.Join(urls, ",")
	}
	if o.kind == kindList {
		return strings.Join(SplitList(given), ",")
	}
	return given
}

func parseListenURLs(text string) ([]url.URL, error) {
	var urls []url.URL
	for _, raw := range SplitList(text) {
		u, err := url.Parse(raw)
		if err != nil || u.Scheme == "" || !strings.Contains(raw, "://") {
			return nil, fmt.Errorf("%q has no scheme", raw)
		}

		_, portErr := strconv.ParseUint(u.Port(), 10, 16)
		switch {
		case hasSeveralURLs(raw):
			return nil, fmt.Errorf("the URL %q contains another", raw)
		case u.Scheme == "unix" || u.Scheme == "unixs":
			if u.Host+u.Path == "" {
				return nil, fmt.Errorf("%q doesn't name a socket", raw)
			}
		case u.Scheme != "http" && u.Scheme != "https":
			return nil, fmt.Errorf("the scheme of %q isn't http, https or unix", raw)
		case portErr != nil:
			return nil, fmt.Errorf("%q has no valid port", raw)
		case u.Path != "" && u.Path != "/":
			return nil, fmt.Errorf("%q has a path", raw)
		default:
			u.Path = "" // etcd refuses even "/"
		}
		urls = append(urls, *u)
	}

	if len(urls) == 0 && text != "" {
		return nil, errors.New("there is no URL to listen on")
	}
	return urls, nil
}
