package commands

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// addFixedValues adds what a running program can't list: exit codes, and the variables that aren't settings.
func (s surface) addFixedValues(code source) {
	for name, value := range code.in("commands/console").constBlock("ExitDone") {
		s.add("exit %s %s", value, strings.TrimPrefix(name, "Exit"))
	}
	for _, name := range code.firstArguments("Getenv", "getenv") {
		s.add("variable %s", name)
	}
}

// source contains the parsed files of each package, without tests.
type source map[string][]*ast.File

func parseProduct(t *testing.T) source {
	t.Helper()
	return parseFiles(t, "*.go", slices.Collect(maps.Keys(mayImport))...)
}

// parseFiles parses those files of the packages whose names match the pattern.
func parseFiles(t *testing.T, pattern string, packages ...string) source {
	t.Helper()
	code := source{}
	for _, pkg := range packages {
		paths, _ := filepath.Glob(filepath.Join("..", pkg, pattern))
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			code[pkg] = append(code[pkg], file)
		}
	}
	return code
}

func (code source) in(pkg string) source { return source{pkg: code[pkg]} }

// constBlock returns the exported constants of the block that declares name, with their values.
func (code source) constBlock(name string) map[string]string {
	for _, block := range nodes[*ast.GenDecl](code) {
		values := map[string]string{}
		for _, spec := range block.Specs {
			if c, ok := spec.(*ast.ValueSpec); ok && len(c.Values) == 1 && c.Names[0].IsExported() {
				values[c.Names[0].Name] = literal(c.Values[0])
			}
		}
		if values[name] != "" {
			return values
		}
	}
	return nil
}

// firstArguments returns the literals that are passed first to functions with these names.
func (code source) firstArguments(functions ...string) []string {
	var found []string
	for _, call := range nodes[*ast.CallExpr](code) {
		if slices.Contains(functions, lastName(call.Fun)) && len(call.Args) > 0 && literal(call.Args[0]) != "" {
			found = append(found, literal(call.Args[0]))
		}
	}
	return found
}

// literals returns the literals that match. They are only candidates: the caller tries each one.
func (code source) literals(pattern *regexp.Regexp) []string {
	found := map[string]bool{}
	for _, node := range nodes[*ast.BasicLit](code) {
		if text := literal(node); pattern.MatchString(text) {
			found[text] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func nodes[T ast.Node](code source) []T {
	var found []T
	for _, files := range code {
		for _, file := range files {
			for node := range ast.Preorder(file) {
				if node, ok := node.(T); ok {
					found = append(found, node)
				}
			}
		}
	}
	return found
}

// literal returns the text of a string or number, and "" for other expressions.
func literal(expr ast.Expr) string {
	node, ok := expr.(*ast.BasicLit)
	if !ok {
		return ""
	}
	if text, err := strconv.Unquote(node.Value); err == nil {
		return text
	}
	return node.Value
}

// lastName returns b for the expressions b and a.b, and "" for others.
func lastName(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.SelectorExpr:
		return expr.Sel.Name
	}
	return ""
}
