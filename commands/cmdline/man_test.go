package cmdline

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"etcdops/commands/console"
)

func TestExitCodesAreDocumented(t *testing.T) {
	page := programPage()
	table := "|---|---|\n"
	for _, exit := range console.ExitCodes {
		table += fmt.Sprintf("| %d | %s |\n", exit.Code, exit.Meaning)
		if row := fmt.Sprintf("\n.B %d\n%s\n", exit.Code, exit.Meaning); !strings.Contains(page, row) {
			t.Errorf("the man page lacks %q", row)
		}
	}
	for _, constant := range regexp.MustCompile(`(Exit\w+) += (\d+)`).FindAllStringSubmatch(readFile(t, "../console/failure.go"), -1) {
		if !strings.Contains(table, "\n| "+constant[2]+" |") {
			t.Errorf("console.ExitCodes lacks %s", constant[1])
		}
	}
}

func TestManPageNamesThePackagesFiles(t *testing.T) {
	page := programPage()
	packaged := readFile(t, "../../scripts/package/nfpm.yaml") + readFile(t, "../../scripts/package/proxy.yaml")
	for _, name := range []string{"etcdops.service", "/etc/etcdops/proxy.yaml", "/etc/default/etcdops", "/var/lib/etcdops", "/usr/share/doc/etcdops/docs"} {
		if inPage, inPackage := strings.Contains(page, name), strings.Contains(packaged, name); !inPage || !inPackage {
			t.Errorf("%s is in the man page: %v, in the package: %v", name, inPage, inPackage)
		}
	}
}

// programPage returns etcdops.1, without the escapes of hyphens.
func programPage() string {
	return strings.ReplaceAll(ManPages(&cli.Command{Name: "etcdops"}, "1", "2026-01-02")["etcdops.1"], `\-`, "-")
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
