package requests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

func TestReadTable(t *testing.T) {
	for _, test := range []struct{ name, text, want string }{
		{"cells", "GET /a | x | X-A: b; pieces=2", "[GET /a x {map[X-A:[b]] 2}]"},
		{"missing cells", "GET /a", "[GET /a  {map[] 0}]"},
		{"comments and long values", "# a | b\n\nGET /?$big:8", "[GET /?YWJjYWJj  {map[] 0}]"},
		{"one connection", "GET /a\nthen GET /b\nand GET /c\nGET /d", "[GET /a  {map[] 0} GET /b  {map[] 0} GET /c  {map[] 0}] [GET /d  {map[] 0}]"},
		{
			"each way to make a call", "call etcdserverpb.Lease/LeaseRevoke | {\"ID\":\"$n\"}\n/etcdserverpb.KV/Put | {}",
			`[/etcdserverpb.Lease/LeaseRevoke {"ID":"1"} {map[] 0}] [/etcdserverpb.KV/Put {} {map[] 0}] ` +
				`[POST /v3/lease/revoke {"ID":"2"} {map[] 0}] [POST /v3/kv/lease/revoke {"ID":"3"} {map[] 0}]`,
		},
		{"unknown detail", "GET /a | | nonsense", `1: "nonsense": unknown detail`},
		{"too many cells", "GET /a | | | |", "1: a line is REQUEST | BODY | DETAILS"},
		{"nothing", "# a", "has no requests"},
	} {
		t.Run(test.name, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "a.table")
			if err := os.WriteFile(name, []byte(test.text), 0o600); err != nil {
				t.Fatal(err)
			}
			rows, err := readTables([]string{name})
			var got []string
			for _, requests := range rows {
				var list []string
				for _, r := range requests {
					list = append(list, fmt.Sprintf("%s %s {%v %d}", strings.TrimSpace(r.method+" "+r.target), r.body, r.header, r.number("pieces")))
				}
				got = append(got, fmt.Sprint(list))
			}
			if err != nil {
				got = []string{err.Error()}
			}
			if text := strings.Join(got, " "); !strings.HasSuffix(text, test.want) {
				t.Errorf("got  %s\nwant %s", text, test.want)
			}
		})
	}
}

// A new version of etcd may have calls that are missing from the tables.
func TestEveryCallHasRequests(t *testing.T) {
	const dir = "../../../testdata/requests/"
	rows, err := readTables([]string{dir + "calls.table", dir + "readonly.table"})
	if err != nil {
		t.Fatal(err)
	}
	tried := map[string]bool{}
	for _, requests := range rows {
		tried[requests[0].target] = true
	}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				path := fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name())
				for _, path := range append(gatewayPaths(path), path) {
					if !tried[path] {
						t.Errorf("no table has a request for %s", path)
					}
				}
			}
		}
		return true
	})
	if len(tried) < 100 {
		t.Errorf("only %d paths are tried", len(tried))
	}
}
