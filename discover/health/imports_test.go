package health

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// purePackages do no I/O, so the judge and the plan may use all of them.
var purePackages = []string{
	"cmp", "fmt", "maps", "regexp", "slices", "strconv", "strings", "sync",
	"github.com/dustin/go-humanize", "github.com/dustin/go-humanize/english",
	"etcdops/discover/health", "etcdops/discover/member", "etcdops/discover/prose", "etcdops/discover/quote",
}

// pureNames has the names that they may use of packages that can also connect, or read the clock.
var pureNames = map[string][]string{
	"net":                     {"JoinHostPort"},
	"time":                    {"Time", "Duration", "Second", "Minute", "Hour", "DateOnly", "DateTime"},
	"etcdops/discover/remote": {"Alarm", "AlarmCorrupt", "AlarmNoSpace", "TLSFiles"},
}

// The same evidence must always give the same verdict and the same plan. Code that asks a member belongs in package
// collect, and the time of the evidence is in Evidence.At.
func TestNoIO(t *testing.T) {
	own, _ := filepath.Glob("*.go")
	plan, _ := filepath.Glob("plan/*.go")
	if len(plan) == 0 {
		t.Fatal("found no files of package plan")
	}
	for _, name := range slices.Concat(own, plan) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range file.Imports {
			imported := strings.Trim(spec.Path.Value, `"`)
			allowed, isLimited := pureNames[imported]
			if !isLimited && !slices.Contains(purePackages, imported) {
				t.Errorf("%s imports %s, which isn't in purePackages", name, imported)
			}
			for _, used := range namesUsed(file, spec) {
				prints := imported == "fmt" && strings.HasPrefix(used, "Print")
				if prints || (isLimited && !slices.Contains(allowed, used)) {
					t.Errorf("%s uses %s.%s, which isn't in pureNames", name, imported, used)
				}
			}
		}
	}
}

// namesUsed returns the names that a file uses of an imported package.
func namesUsed(file *ast.File, spec *ast.ImportSpec) (names []string) {
	qualifier := path.Base(strings.Trim(spec.Path.Value, `"`))
	if spec.Name != nil {
		qualifier = spec.Name.Name
	}
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			if left, ok := selector.X.(*ast.Ident); ok && left.Name == qualifier {
				names = append(names, selector.Sel.Name)
			}
		}
	}
	return names
}
