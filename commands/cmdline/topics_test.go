package cmdline

import (
	"strings"
	"testing"

	"etcdops/commands/console"
)

func TestTopicsFitATerminal(t *testing.T) {
	for name, text := range Topics {
		if strings.Count(text, "\n") < 2 {
			t.Errorf("%s: its page has no section %q", name, text)
		}
		var out strings.Builder
		c := console.New(nil, &out, &out)
		c.SetColor(console.ColorNever)
		PrintHelp(&c, &Line{topic: name})
		for line := range strings.SplitSeq(out.String(), "\n") {
			hasMarkup := strings.IndexAny(line, "#|") == 0 || strings.Contains(line, "](") || strings.Contains(line, "`") || strings.Contains(line, "**")
			if len([]rune(line)) > 80 || hasMarkup {
				t.Errorf("%s: %q is too long, or contains markup", name, line)
			}
		}
	}
}

func TestMarkdownSection(t *testing.T) {
	const page = "# Page\n\n## One\n\na\n\n### Part\n\nb\n\n## Two\n\nc\n"
	for title, want := range map[string]string{"One": "## One\n\na\n\n### Part\n\nb", "Two": "## Two\n\nc"} {
		if got := markdownSection(page, title); got != want {
			t.Errorf("%s: got %q, want %q", title, got, want)
		}
	}
}

func TestPlainText(t *testing.T) {
	for line, want := range map[string]string{
		"**Don't** run `etcd`":          "Don't run etcd",
		"[`etcdops help a`](a.md#part)": "etcdops help a",
		"see [a.md](a.md#part).":        "see a.md.",
		"[restore it](a.md), [b](#two)": "restore it (a.md), b",
	} {
		if got := plainText(line); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}
