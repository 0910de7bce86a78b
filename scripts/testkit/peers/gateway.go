package peers

import (
	"errors"
	"flag"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"etcdops/scripts/testkit/certs"
)

// Gateway is the program "gateway" of the scripts. It passes HTTP/2 requests on to a member, without one header field. It
// uses the same certificate for its clients and for the member.
//
//	gateway -cacert FILE -cert FILE -key FILE [-drop FIELD] LISTEN URL
func Gateway(args []string) error {
	flags := flag.NewFlagSet("gateway", flag.ContinueOnError)
	loadTLS := certs.Flags(flags)
	dropped := flags.String("drop", "", "the header field to remove")
	if err := flags.Parse(args); err != nil || flags.NArg() != 2 {
		return errors.New("usage: gateway -cacert FILE -cert FILE -key FILE [-drop FIELD] LISTEN URL")
	}
	member, urlErr := url.Parse(flags.Arg(1))
	conf, tlsErr := loadTLS()
	if err := errors.Join(urlErr, tlsErr); err != nil {
		return err
	}

	relay := &httputil.ReverseProxy{
		Transport:     &http.Transport{TLSClientConfig: conf.Clone(), ForceAttemptHTTP2: true},
		FlushInterval: -1,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(member)
			r.Out.Header.Del(*dropped)
		},
	}
	server := &http.Server{Addr: flags.Arg(0), Handler: relay, TLSConfig: conf, ReadHeaderTimeout: time.Minute}
	return server.ListenAndServeTLS("", "")
}
