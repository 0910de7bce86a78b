package commands

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mayImport lists which of our packages each package may import, in addition to the leaf packages below.
// Imports go one way, from commands down to the leaves. New packages must be added here.
var mayImport = map[string]string{
	"":                      "commands",
	"commands":              "commands/agent commands/backup commands/builtin commands/clients commands/cmdline commands/config commands/console commands/control commands/defrag commands/demo commands/flagspec commands/keys commands/logs commands/lookup commands/lookup/ask commands/lookup/etcdctl commands/lookup/local commands/memberrecover commands/memberstart commands/promotion commands/report commands/smoke discover/health discover/health/collect promote promote/etcd proxy/traffic",
	"commands/agent":        "commands/config commands/console commands/control commands/maintenance commands/logs discover discover/health discover/health/collect discover/health/measure promote promote/cluster promote/etcd promote/preflight promote/recovery proxy proxy/admin proxy/policy proxy/ports proxy/traffic",
	"commands/promotion":    "commands/agent commands/cmdline commands/config commands/console commands/control commands/lookup commands/lookup/ask commands/lookup/local discover/health discover/health/plan promote promote/cluster promote/etcd promote/preflight",
	"commands/cmdline":      "commands/console docs commands/flagspec",
	"commands/config":       "commands/console commands/logs commands/yamlfile discover promote/etcd proxy commands/flagspec",
	"commands/console":      "",
	"commands/control":      "commands/console commands/maintenance discover discover/health discover/health/measure promote promote/preflight promote/recovery proxy/admin proxy/policy proxy/traffic",
	"commands/backup":       "commands/builtin commands/console commands/lookup commands/lookup/ask commands/maintenance discover/health promote/recovery/storage",
	"commands/builtin":      "",
	"commands/defrag":       "commands/console commands/lookup commands/lookup/ask commands/lookup/local commands/maintenance discover/health discover/health/collect discover/health/plan",
	"commands/demo":         "commands/config commands/console commands/control commands/lookup discover/health promote/etcd",
	"commands/diagnosis":    "commands/lookup/ask discover/health promote proxy/admin",
	"commands/keys":         "commands/backup commands/console commands/defrag commands/lookup commands/lookup/ask commands/maintenance discover/health promote/recovery/storage",
	"commands/logs":         "commands/console",
	"commands/memberstart":  "commands/agent commands/config commands/console discover promote promote/etcd promote/recovery/storage",
	"commands/clients":      "commands/console commands/control commands/lookup commands/lookup/local promote proxy/socket proxy/traffic",
	"commands/platform":     "commands/config commands/console commands/yamlfile discover",
	"commands/report":       "commands/console commands/control commands/diagnosis commands/lookup/ask commands/lookup/local commands/platform discover discover/health discover/health/measure discover/health/plan promote proxy/admin",
	"commands/smoke":        "commands/console",
	"commands/lookup":       "commands/config commands/console commands/control commands/lookup/ask commands/lookup/local commands/maintenance commands/platform discover discover/health discover/health/collect promote/etcd discover/health/plan",
	"commands/yamlfile":     "commands/console",
	"discover":              "discover/choice discover/health/collect",
	"discover/choice":       "",
	"discover/health":       "",
	"discover/health/plan":  "discover/health",
	"docs":                  "",
	"promote":               "discover discover/health promote/cluster promote/etcd",
	"promote/cluster":       "promote/etcd",
	"promote/etcd":          "",
	"promote/preflight":     "discover/health discover/health/collect discover/health/plan promote promote/cluster promote/etcd",
	"proxy":                 "proxy/admin proxy/director proxy/director/probe proxy/director/state proxy/h1 proxy/h2 proxy/policy proxy/ports proxy/socket proxy/stats proxy/traffic",
	"discover/access":       "discover/member discover/prose",
	"discover/clock":        "",
	"discover/datadir":      "discover/prose discover/quote",
	"discover/dial":         "",
	"discover/member":       "discover/prose",
	"discover/prose":        "",
	"discover/quote":        "",
	"discover/remote":       "discover/dial discover/member discover/prose",
	"discover/source":       "discover/member discover/prose discover/remote",
	"discover/userfile":     "discover/prose discover/quote",
	"proxy/admin":           "",
	"proxy/director/timers": "",
	"proxy/director/state":  "proxy/director/timers proxy/policy proxy/stats",
	"proxy/director/probe":  "proxy/director/state proxy/director/timers proxy/policy proxy/socket",
	"proxy/director":        "proxy/director/probe proxy/director/state proxy/director/timers proxy/policy proxy/socket proxy/stats proxy/traffic",
	"proxy/h1":              "proxy/director proxy/director/state proxy/director/timers proxy/policy proxy/socket proxy/stats proxy/traffic",
	"proxy/h2":              "proxy/director proxy/director/state proxy/director/timers proxy/policy proxy/socket proxy/stats proxy/traffic",
	"proxy/policy":          "",
	"proxy/ports":           "",
	"proxy/socket":          "",
	"proxy/traffic":         "proxy/policy proxy/socket proxy/stats",
	"proxy/stats":           "proxy/policy",

	"discover/health/collect":  "discover/health",
	"discover/health/measure":  "discover/health discover/health/collect",
	"commands/maintenance":     "",
	"commands/flagspec":        "commands/console",
	"commands/lookup/ask":      "commands/config commands/console commands/control commands/flagspec commands/lookup/local commands/maintenance commands/platform discover discover/health discover/health/collect discover/health/measure promote promote/etcd proxy/admin",
	"commands/lookup/local":    "commands/config commands/console commands/control commands/platform promote promote/etcd proxy/policy proxy/ports",
	"commands/lookup/etcdctl":  "commands/cmdline commands/config commands/console commands/lookup commands/lookup/ask commands/lookup/local discover discover/health",
	"commands/memberrecover":   "commands/backup commands/config commands/console commands/control commands/lookup commands/lookup/ask commands/lookup/local commands/platform discover/health discover/health/collect promote promote/etcd promote/recovery promote/recovery/storage",
	"promote/recovery":         "discover/health discover/health/collect discover/health/plan promote/etcd promote/recovery/storage",
	"promote/recovery/storage": "promote/etcd",
}

// leaves contains the packages that import none of our packages except other leaves. Any package may import them.
var leaves = []string{"discover/access", "discover/clock", "discover/datadir", "discover/dial", "discover/member", "discover/prose", "discover/quote", "discover/remote", "discover/source", "discover/userfile"}

// onlyCommands are command-line libraries, which only the packages in commands may import.
var onlyCommands = []string{"github.com/urfave/cli/", "github.com/olekukonko/tablewriter", "github.com/fatih/color"}

func TestImports(t *testing.T) {
	t.Parallel()
	const module = "etcdops"
	for _, line := range goList(t, "-f", `{{.ImportPath}} {{join .Imports " "}}`, "../...") {
		name, imports, _ := strings.Cut(line, " ")
		pkg := strings.TrimPrefix(strings.TrimPrefix(name, module), "/")
		if isTestTool(pkg) {
			continue
		}
		allowed, listed := mayImport[pkg]
		if !listed {
			t.Errorf("package %q is not in mayImport", pkg)
		}
		for _, imported := range strings.Fields(imports) {
			own, ours := strings.CutPrefix(imported, module+"/")
			switch {
			case ours && slices.Contains(leaves, own) && !slices.Contains(leaves, pkg):
			case ours && !slices.Contains(strings.Fields(allowed), own):
				t.Errorf("%q imports %q, it may import %q", pkg, own, allowed)
			case !strings.HasPrefix(pkg, "commands") && slices.ContainsFunc(onlyCommands, func(l string) bool { return strings.HasPrefix(imported+"/", l) }):
				t.Errorf("%q imports %s, which belongs to commands", pkg, imported)
			}
		}
	}
}

// Test clients, hostile peers and the script engine must not be part of the etcdops binary.
func TestBinaryHasNoTestTools(t *testing.T) {
	t.Parallel()
	linked := goList(t, "-deps", "..")
	for _, name := range linked {
		if own, ours := strings.CutPrefix(name, "etcdops/"); ours && isTestTool(own) || strings.HasPrefix(name, "github.com/rogpeppe/go-internal") || name == "testing" {
			t.Errorf("%s is linked into etcdops", name)
		}
	}
	if !slices.Contains(linked, "etcdops/commands") {
		t.Errorf("go list -deps printed %q", linked)
	}
}

// If a package opens the terminal when it is initialized, an ssh session in which a proxy was started
// can't end. Package builtin closes it again for etcdctl's progress bar: see etcdctl-etcdutl-built-in.txtar.
func TestBinaryOpensNoTerminal(t *testing.T) {
	t.Parallel()
	for _, file := range goList(t, "-deps", "-f", `{{$dir := .Dir}}{{range .GoFiles}}{{$dir}}/{{.}}{{"\n"}}{{end}}`, "..") {
		if file == "" || strings.Contains(file, "/cheggaaa/pb/") || strings.HasSuffix(file, "/builtin/terminal.go") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil || strings.Contains(string(text), "/dev/tty") {
			t.Errorf("%s opens /dev/tty (%v)", file, err)
		}
	}
}

// isTestTool reports whether only tests and benchmarks use a package.
func isTestTool(pkg string) bool { return strings.HasPrefix(pkg+"/", "scripts/") }

func goList(t *testing.T, args ...string) []string {
	t.Helper()
	out, err := exec.Command("go", append([]string{"list"}, args...)...).Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func TestContributingNamesFiles(t *testing.T) {
	pages, _ := filepath.Glob("../docs/contributing/*.md")
	var text []byte
	for _, page := range append(pages, "../CONTRIBUTING.md", "../docs/design.md") {
		content, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, content...)
	}
	for _, found := range regexp.MustCompile("`([a-z0-9_/]+\\.(?:go|md|txtar))`").FindAllStringSubmatch(string(text), -1) {
		paths := []string{"../" + found[1], found[1], "config/" + found[1]} // some paths are shortened
		if !slices.ContainsFunc(paths, func(path string) bool { _, err := os.Stat(path); return err == nil }) {
			t.Errorf("there is no %s", found[1])
		}
	}
}
