// Package requests sends tables of requests to etcd members and to proxies, and checks the
// responses. CompareMain and ReadonlyMain are programs of the test scripts.
// testdata/requests/http.table explains the tables.
package requests

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"

	"etcdops/scripts/testkit/certs"
)

// CompareMain is the program "compare" of the scripts. It sends the same requests to a member and,
// through a read-write proxy, to another one, and fails if a response differs. The two members form
// separate new clusters with the same IDs, so the same requests leave them with the same data.
//
//	compare [-cacert FILE] MEMBER-URL PROXY-URL TABLE...
func CompareMain(args []string) error {
	endpoints, rows, err := arguments("compare [-cacert FILE] MEMBER-URL PROXY-URL TABLE...", 2, args)
	if err != nil {
		return err
	}
	c := check{member: endpoints[0], proxy: endpoints[1]}
	err = c.checkAll(context.Background(), rows)
	fmt.Println(c.same, "answers are the same")
	return err
}

// arguments parses a program's arguments: the URLs of endpoints, and then tables.
func arguments(usage string, urls int, args []string) (endpoints []*endpoint, rows []row, err error) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	loadTLS := certs.Flags(flags)
	if err := flags.Parse(args); err != nil || flags.NArg() <= urls {
		return nil, nil, errors.New("usage: " + usage)
	}
	conf, err := loadTLS()
	if err != nil {
		return nil, nil, err
	}
	for _, url := range flags.Args()[:urls] {
		endpoints = append(endpoints, newEndpoint(url, conf))
	}
	rows, err = readTables(flags.Args()[urls:])
	return endpoints, rows, err
}

// check compares the responses of a proxy with those of a member.
type check struct {
	member, proxy *endpoint
	// readonly means that the proxy is read-only, and that it forwards requests to this member.
	readonly      bool
	same, refused int // number of responses
}

// checkAll sends all requests to the proxy, and those that it must forward also to the member.
func (c *check) checkAll(ctx context.Context, rows []row) error {
	var before answer
	if c.readonly {
		var err error
		if before, err = c.member.state(ctx); err != nil {
			return err
		}
	}
	var faults []error
	for _, requests := range rows {
		refused := func(r *request) bool { return c.readonly && !r.has("reads") }
		want, got, err := sendBoth(ctx, c.member, slices.DeleteFunc(slices.Clone(requests), refused), c.proxy, requests)
		if err != nil {
			faults = append(faults, err)
			got = nil
		}
		for i, a := range got {
			r, fault := requests[i], ""
			if !refused(r) {
				fault, want = r.difference(want[0], a), want[1:]
				c.same++
			} else {
				c.refused++
				if !a.isRefusal() {
					fault = fmt.Sprintf("isn't refused: %.300q", a)
				}
			}
			if fault != "" {
				faults = append(faults, fmt.Errorf("%s: %s", r, fault))
			}
		}
		if c.readonly {
			after, err := c.member.state(ctx)
			if err != nil {
				return err
			}
			if !slices.Equal(before, after) {
				faults = append(faults, fmt.Errorf("%s: has changed the cluster", requests[0]))
				break
			}
		}
		if len(faults) >= 20 { // enough to see the problem
			break
		}
	}
	return errors.Join(faults...)
}
