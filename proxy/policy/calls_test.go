package policy

import (
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "go.etcd.io/etcd/api/v3/etcdserverpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/genproto/googleapis/api/annotations"
	_ "google.golang.org/grpc/health/grpc_health_v1"
	_ "google.golang.org/grpc/reflection/grpc_reflection_v1"
	_ "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"etcdops/scripts/testkit/screentest"
)

func described() map[string][]string {
	methods := map[string][]string{}
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				method := service.Methods().Get(j)
				var paths []string
				if rule, ok := proto.GetExtension(method.Options(), annotations.E_Http).(*annotations.HttpRule); ok && rule != nil {
					for _, r := range append([]*annotations.HttpRule{rule}, rule.AdditionalBindings...) {
						paths = append(paths, strings.TrimPrefix(r.GetPost(), "/v3"))
					}
				}
				methods[fmt.Sprintf("/%s/%s", service.FullName(), method.Name())] = paths
			}
		}
		return true
	})
	return methods
}

// This test fails if a new version of etcd has a call or a path that isn't classified yet.
func TestEveryCallIsClassified(t *testing.T) {
	methods := described()
	if len(methods) < 50 {
		t.Fatalf("only %d methods are described", len(methods))
	}
	for method, paths := range methods {
		i := slices.IndexFunc(calls[:], func(c call) bool { return c.method == method })
		switch {
		case i < 0:
			t.Errorf("%s is not classified", method)
		case !slices.Equal(calls[i].paths, paths):
			t.Errorf("%s has the paths %q, but the table has %q", method, paths, calls[i].paths)
		}
	}
	for _, c := range calls[1:] {
		if _, found := methods[c.method]; !found {
			t.Errorf("%s is in the table, but in no service", c.method)
		}
	}
}

// TestReadonlyPageIsTheTable checks the table in docs/reference/routing.md. The flag -update writes it.
func TestReadonlyPageIsTheTable(t *testing.T) {
	const file, begin, end = "../../docs/reference/routing.md", "<!-- table: made by go test -->\n", "<!-- end of the table -->\n"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(text), begin)
	_, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatal("the page has no table")
	}
	passing := map[string][]string{} // by service
	for _, c := range calls {
		service, method := path.Split(c.method)
		service = strings.TrimPrefix(path.Ext(strings.TrimSuffix(service, "/")), ".")
		switch c.access {
		case read:
			passing[service] = append(passing[service], "`"+method+"`")
		case inspected:
			passing[service] = append(passing[service], "`"+method+"` if it only reads")
		}
	}
	var table strings.Builder
	table.WriteString("\n| Service | Calls that pass |\n|---|---|\n")
	for _, service := range slices.Sorted(maps.Keys(passing)) {
		fmt.Fprintf(&table, "| %s | %s |\n", service, strings.Join(slices.Compact(passing[service]), ", "))
	}
	table.WriteString("\n")
	screentest.Compare(t, file, before+begin+table.String()+end+after)
}

// TestStatePageIsTheTable checks which calls each row of "State at one member" in docs/reference/routing.md names.
func TestStatePageIsTheTable(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/routing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "### State at one member\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := map[string]func(call) bool{ // by how the second column begins
		"the open stream":        func(c call) bool { return c.kind != Unary && !strings.HasPrefix(c.method, "/grpc.") },
		"its own copy":           func(c call) bool { return c.member == ownCopy },
		"the response describes": func(c call) bool { return c.member == describesMember },
		"it blocks":              func(c call) bool { return c.member == blocksMember },
		"only the leader":        func(c call) bool { return c.member == leaderOnly },
	}
	callName := regexp.MustCompile("`([A-Z]\\w+)`")
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \| (.*?) \|`).FindAllStringSubmatch(section, -1) {
		onPage, inTable := map[string]bool{}, map[string]bool{}
		for _, name := range callName.FindAllStringSubmatch(row[1], -1) {
			onPage[name[1]] = true
		}
		for begin, belongs := range rows {
			if !strings.HasPrefix(row[2], begin) {
				continue
			}
			delete(rows, begin)
			for _, c := range calls {
				if belongs(c) {
					inTable[nameOnPage(c)] = true
				}
			}
		}
		if !maps.Equal(onPage, inTable) {
			t.Errorf("%q: the page has %q, but the table has %q", row[2], slices.Sorted(maps.Keys(onPage)), slices.Sorted(maps.Keys(inTable)))
		}
	}
	for begin := range rows {
		t.Errorf("the page has no row for %q", begin)
	}
}

// nameOnPage returns the name of a call in docs/reference/routing.md, which has one name for all health calls.
func nameOnPage(c call) string {
	if strings.HasPrefix(c.method, "/grpc.health.") {
		return "Health"
	}
	return path.Base(c.method)
}

// TestCallsMatchTheirDescriptors compares the kind and the inspected message of each call with its definition.
func TestCallsMatchTheirDescriptors(t *testing.T) {
	for _, c := range calls[1:] {
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.Replace(c.method[1:], "/", ".", 1)))
		if err != nil {
			t.Fatalf("%s: %v", c.method, err)
		}
		method := found.(protoreflect.MethodDescriptor)
		if streams := method.IsStreamingClient() || method.IsStreamingServer(); streams != (c.kind != Unary && c.kind != Wait) {
			t.Errorf("%s has kind %d, but streaming is %v", c.method, c.kind, streams)
		}
		var want protoreflect.FullName
		if c.access == inspected {
			want = method.Input().FullName()
		}
		if got := proto.MessageName(c.request); got != want {
			t.Errorf("%s is inspected as %q, want %q", c.method, got, want)
		}
	}
}
