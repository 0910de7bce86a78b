package docs

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repository has the paths that the tests use, such as "docs/proxy.md".
var repository = os.DirFS("..")

func TestLinksLeadSomewhere(t *testing.T) {
	for _, page := range append(pages(t), "CONTRIBUTING.md") {
		for _, link := range links(read(t, page)) {
			file, anchor := follow(page, link)
			if _, err := fs.Stat(repository, file); err != nil {
				t.Errorf("%s links to %s: %v", page, link, err)
			} else if anchor != "" && !slices.Contains(anchors(read(t, file)), anchor) {
				t.Errorf("%s links to %s, but %s has no such heading", page, link, file)
			}
		}
	}
}

// Released alerts, messages, help and man pages name these files.
func TestReleasedPathsStay(t *testing.T) {
	for name := range strings.FieldsSeq(`alerts.yml dashboard.json kubernetes.yaml kubernetes.md metrics.md
		promote.md proxy.md restore.md security.md service.md trouble.md upgrading.md`) {
		read(t, "docs/"+name)
	}
}

// The names of packages and images, and the newest release, have the version of the program.
func TestOneVersion(t *testing.T) {
	read(t, "commands/version.go") // so that go test notices a change
	output, err := exec.CommandContext(t.Context(), "../scripts/version").Output()
	if err != nil {
		t.Fatal(err)
	}
	version := strings.TrimSpace(string(output))
	if newest := regexp.MustCompile(`(?m)^## [\d.]+$`).FindString(read(t, "docs/upgrading.md")); newest != "## "+version {
		t.Errorf("docs/upgrading.md begins with %q, but the version is %q", newest, version)
	}
	named := regexp.MustCompile(`etcdops[-_: ](\d+\.\d+\.\d+)`)
	for _, page := range append(pages(t), "docs/kubernetes.yaml", "docs/compose.yaml", "docs/sidecar.yaml") {
		for _, found := range named.FindAllStringSubmatch(read(t, page), -1) {
			if found[1] != version {
				t.Errorf("%s has %s, but the version is %q", page, found[0], version)
			}
		}
	}
}

func TestCodeNamesPagesThatExist(t *testing.T) {
	named := regexp.MustCompile(`\bdocs/[\w./-]+\.md`)
	for _, pattern := range []string{"*/*.go", "*/*/*.go", "*/*/*/*.go", "docs/*.*", "scripts/package/*"} {
		files, _ := fs.Glob(repository, pattern)
		for _, file := range files {
			for _, page := range named.FindAllString(read(t, file), -1) {
				if _, err := fs.Stat(repository, page); err != nil {
					t.Errorf("%s: %v", file, err)
				}
			}
		}
	}
}

func TestPackagedPagesLinkOnlyToPackagedFiles(t *testing.T) {
	for _, page := range pages(t) {
		for _, link := range links(read(t, page)) {
			if file, _ := follow(page, link); isPackaged(page) && !isPackaged(file) {
				t.Errorf("%s links to %s, which the packages don't contain", page, file)
			}
		}
	}
}

// The script runs the commands themselves in "scripts/verify pages".
func TestEveryCommandIsRunOrListed(t *testing.T) {
	// go test only notices changes to files that the test itself has read.
	for _, name := range []string{"test-pages", "pages.sh", "commands.awk", "not-run.txt"} {
		read(t, "scripts/package/"+name)
	}
	for _, page := range pages(t) {
		read(t, page)
	}
	output, err := exec.CommandContext(t.Context(), "../scripts/package/test-pages", "--check").CombinedOutput()
	if err != nil {
		t.Errorf("scripts/package/test-pages --check: %v\n%s", err, output)
	}
}

func TestCommandsAreFound(t *testing.T) {
	for _, test := range []struct{ name, page, want string }{
		{"block", "Run:\n\n    one  # first\n    two \\\n      --flag\n", "one\ntwo --flag\n"},
		{"block in a list", "1. Run:\n\n       one\n", "one\n"},
		{"prompt", "    $ one\n    output\n\n    more output\n", "one\n"},
		{"fences", "```\none\n```\n\n```yaml\nkey: value\n```\n\n```diff\n-old\n+new\n```\n", "one\nold\nnew\n"},
		{"whole script", "```bash\none\n```\n", ""},
		{"loop", "    for x in a b; do\n      one $x\n    done\n    two\n", "for x in a b; do one $x; done\ntwo\n"},
		{"directory", "    cd /etc\n    one &&\n    two\n", "cd /etc; one && two\n"},
		{"quotes", "    jq '.a\n      | .b' file\n", "jq '.a | .b' file\n"},
		{"text", "Run `etcdctl\nget a` or `members --check`, not `--flag`.\n", "etcdctl get a\netcdops proxy members --check\n"},
	} {
		awk := exec.CommandContext(t.Context(), "awk", "-f", "../scripts/package/commands.awk")
		awk.Stdin = strings.NewReader(test.page)
		if got, err := awk.Output(); err != nil || string(got) != test.want {
			t.Errorf("%s: got %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

func TestReadmeHasTheFiguresOfTheBenchmarks(t *testing.T) {
	const cell = `\| ([\d. ms]+) `
	for _, rows := range []string{
		`machine dies.* clientv3 ` + cell + `.*\n.*\n\| \| etcdops ` + cell,
		`leader freezes.*` + cell + `\|\n.*\n\| \| etcdops .*` + cell + `\|\n`,
		`\| direct ` + cell + `(?:.*\n){4}\| etcdops ` + cell,
	} {
		figures := regexp.MustCompile(rows).FindStringSubmatch(read(t, "docs/reference/benchmarks.md"))
		if figures == nil {
			t.Fatalf("docs/reference/benchmarks.md has no rows that match %s", rows)
		}
		if want := fmt.Sprintf("| %s | **%s** |", figures[1], figures[2]); !strings.Contains(read(t, "README.md"), want) {
			t.Errorf("README.md doesn't say %q", want)
		}
	}
}

func TestReadmeHasTheRangeOfTheBenchmarks(t *testing.T) {
	ratios := throughputRatios(read(t, "docs/reference/benchmarks.md"))
	if len(ratios) == 0 {
		t.Fatal("docs/reference/benchmarks.md has no throughput ratios")
	}
	want := fmt.Sprintf("%s to %s times", slices.Min(ratios), slices.Max(ratios))
	if !strings.Contains(read(t, "README.md"), want) {
		t.Errorf("README.md doesn't say %q", want)
	}
}

// throughputRatios returns etcdops's requests per second, relative to direct clients, from all tables.
func throughputRatios(page string) []string {
	var ratios []string
	ratio := regexp.MustCompile(`^\d\.\d\d`)
	for table := range strings.SplitSeq(page, "\n\n") {
		rows := strings.Split(table, "\n")
		header := strings.Split(rows[0], " | ")
		column := slices.IndexFunc(header, func(title string) bool { return title == "Requests/s ÷ direct" || title == "etcdops |" })
		if header[0] != "| Load" || column < 0 {
			continue
		}
		for _, row := range rows[2:] {
			ratios = append(ratios, ratio.FindString(strings.Split(row[2:], "| ")[column]))
		}
	}
	return ratios
}

// isPackaged reports whether scripts/release puts a file into the packages' documentation.
func isPackaged(file string) bool {
	return strings.HasPrefix(file, "docs/") && !strings.HasPrefix(file, "docs/contributing/") && path.Ext(file) != ".go"
}

func pages(t *testing.T) []string {
	t.Helper()
	found := []string{"README.md"}
	err := fs.WalkDir(repository, "docs", func(file string, _ fs.DirEntry, err error) error {
		if path.Ext(file) == ".md" {
			found = append(found, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	fenced        = regexp.MustCompile("(?ms)^```.*?^```")
	markdownLink  = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading       = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// links returns the targets of a page's relative links.
func links(text string) []string {
	var targets []string
	for _, found := range markdownLink.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		if !strings.Contains(found[1], "://") {
			targets = append(targets, found[1])
		}
	}
	return targets
}

// follow returns the file and the anchor to which a link in a page leads.
func follow(page, link string) (file, anchor string) {
	file, anchor, _ = strings.Cut(link, "#")
	if file == "" {
		return page, anchor
	}
	return path.Join(path.Dir(page), file), anchor
}

// anchors returns the anchors that GitHub gives to a page's headings. Repeated ones get a number.
func anchors(text string) []string {
	var all []string
	seen := map[string]int{}
	for _, found := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		anchor := strings.ReplaceAll(notInAnAnchor.ReplaceAllString(strings.ToLower(found[1]), ""), " ", "-")
		seen[anchor]++
		if seen[anchor] > 1 {
			anchor += fmt.Sprint("-", seen[anchor]-1)
		}
		all = append(all, anchor)
	}
	return all
}
