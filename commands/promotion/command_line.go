package promotion

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"etcdops/commands/console"
	"etcdops/promote"
	"etcdops/promote/etcd"
	"etcdops/promote/preflight"
)

// pathIn matches the paths in the value of --auth-token.
var pathIn = regexp.MustCompile(`(?:pub|priv)-key=([^,]+)`)

// withAbsolutePaths returns etcd's flags with absolute paths for files that exist here, because etcd runs in
// the proxy's working directory.
func withAbsolutePaths(args []string) (words []string) {
	absolute := func(path string) string {
		_, missing := os.Lstat(path) // etcd's user may see a file that this user can't
		if abs, err := filepath.Abs(path); err == nil && !filepath.IsAbs(path) && !errors.Is(missing, os.ErrNotExist) {
			return abs
		}
		return path
	}

	for _, flag := range etcd.SplitFlags(args) {
		value := flag.Value
		if strings.HasSuffix(flag.Name, "-file") {
			value = absolute(value)
		} else if flag.Name == "auth-token" {
			value = pathIn.ReplaceAllStringFunc(value, func(pair string) string {
				key, path, _ := strings.Cut(pair, "=")
				return key + "=" + absolute(path)
			})
		}
		if value != flag.Value {
			flag.Words = []string{"--" + flag.Name + "=" + value}
		}
		words = append(words, flag.Words...)
	}
	return words
}

// commandLine returns the command that makes a request with these options. It contains no password.
func (o *Options) commandLine(r *preflight.Proposal) string {
	user, _, _ := strings.Cut(o.User, ":")
	if r.NeedsUser {
		user = "root"
	}

	words := []string{"etcdops", "proxy", "promote"}
	if r.Name != "" {
		words = append(words, r.Name)
	}

	for _, flag := range [][2]string{
		{"data-dir", o.DataDir},
		{"peer-urls", strings.Join(r.PeerURLs, ",")},
		{"listen-peer-urls", strings.Join(r.ListenPeerURLs, ",")},
		{"advertise-client-urls", strings.Join(r.AdvertiseClientURLs, ",")},
		{"replace", r.Replace},
		{"etcd", r.Etcd},
		{"output", o.Output},
		{"user", user},
		{"password-file", o.PasswordFile},
	} {
		if flag[1] != "" {
			words = append(words, "--"+flag[0], flag[1])
		}
	}

	for _, flag := range []struct {
		isSet bool
		word  string
	}{
		{r.Update, "--update"},
		{r.AddOnly, "--stage=env"},
		{o.HasEnvFormat, "--env-format=" + o.EnvFormat},
		{o.StallTimeout != promote.DefaultStallTimeout, "--stall-timeout=" + o.StallTimeout.String()},
		{o.Wait > 0, "--wait=" + o.Wait.String()},
		{o.DryRun, "--dry-run"},
		{o.Yes, "--yes"},
		{len(r.EtcdFlags) > 0, "--"},
	} {
		if flag.isSet {
			words = append(words, flag.word)
		}
	}
	return console.Quote(append(words, r.EtcdFlags...)...)
}
