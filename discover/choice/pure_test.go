package choice

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestNoIO checks that the rules use no network, clock, log, goroutine or sentences, not even through package member.
func TestNoIO(t *testing.T) {
	mayImport := []string{"cmp", "slices", "strings", "time", "etcdops/discover/member"}
	mayUseOfTime := []string{"Duration", "Second", "Millisecond"}
	impure := impureFunctions(parseDir(t, "../member"))
	if !impure["URLHint"] || !impure["Usable"] {
		t.Fatalf("package member's functions with I/O or sentences are %v", impure)
	}

	for _, file := range parseDir(t, ".") {
		for _, spec := range file.Imports {
			if path := strings.Trim(spec.Path.Value, `"`); !slices.Contains(mayImport, path) || spec.Name != nil {
				t.Errorf("the package imports %s", path)
			}
		}
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.GoStmt:
				t.Error("the package starts a goroutine")
			case *ast.SelectorExpr:
				if name := node.Sel.Name; impure[name] || (packageOf(node) == "time" && !slices.Contains(mayUseOfTime, name)) {
					t.Errorf("the package uses %s.%s", packageOf(node), name)
				}
			}
		}
	}
}

// impureFunctions returns the names of the functions that use the network, the clock or package prose, or call such a function.
func impureFunctions(files []*ast.File) map[string]bool {
	impure := map[string]bool{}
	usesImpure := func(function *ast.FuncDecl) bool {
		for node := range ast.Preorder(function) {
			if name, ok := node.(*ast.Ident); ok && (impure[name.Name] || slices.Contains([]string{"InterfaceAddrs", "Now", "prose"}, name.Name)) {
				return true
			}
		}
		return false
	}
	for count := -1; count < len(impure); {
		count = len(impure)
		for _, file := range files {
			for _, declaration := range file.Decls {
				if function, ok := declaration.(*ast.FuncDecl); ok && usesImpure(function) {
					impure[function.Name.Name] = true
				}
			}
		}
	}
	return impure
}

func packageOf(selector *ast.SelectorExpr) string {
	if name, ok := selector.X.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}

func parseDir(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	return files
}
