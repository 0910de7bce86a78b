package load

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"

	"etcdops/scripts/testkit/certs"
)

// Main is the program "load" of the scripts. It runs until SIGINT or for N rounds. It prints
// "loading" after the first requests of all clients, and the results at the end. It fails if a
// request failed or a watch is inconsistent. Errors that match -tolerate are only counted.
//
//	load [-count N] [-pause TIME] [-readonly] [-json=false] [-h2] [-tolerate REGEXP] [-user NAME:PASSWORD] [-cacert FILE] [-cert FILE -key FILE] URL,... PREFIX
func Main(args []string) error {
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	count := flags.Int("count", 0, "rounds of each client; 0 means until SIGINT")
	pause := flags.Duration("pause", defaultPause, "time between two requests of a client")
	readOnly := flags.Bool("readonly", false, "write one key for each client and then only read")
	json := flags.Bool("json", true, "also use the JSON gateway")
	h2 := flags.Bool("h2", false, "also use the JSON gateway over HTTP/2")
	tolerate := flags.String("tolerate", "^$", "accept these errors")
	user := flags.String("user", "", "NAME:PASSWORD")
	loadTLS := certs.Flags(flags)
	if err := flags.Parse(args); err != nil || flags.NArg() != 2 {
		return errors.New("usage: load [FLAG...] URL,... PREFIX")
	}
	c := Config{Endpoints: strings.Split(flags.Arg(0), ","), Prefix: flags.Arg(1), Rounds: *count, Pause: *pause, ReadOnly: *readOnly, OnlyGRPC: !*json, HTTP2: *h2}
	c.Username, c.Password, _ = strings.Cut(*user, ":")
	var err error
	if c.Tolerate, err = regexp.Compile(*tolerate); err != nil {
		return err
	}
	if c.TLS, err = loadTLS(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	report, err := Run(ctx, c, func() { fmt.Println("loading") })
	if err != nil {
		return err
	}
	fmt.Println(report)
	if !report.Consistent() || report.Failed > 0 {
		return errors.New("requests failed, or a watch is inconsistent")
	}
	return nil
}
