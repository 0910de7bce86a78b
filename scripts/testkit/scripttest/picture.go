package scripttest

import (
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/rogpeppe/go-internal/testscript"
)

// updateKey is the key of the flag -update in a script's values.
type updateKey struct{}

// The geometry of a picture, in pixels.
const (
	cellWidth  = 9
	lineHeight = 20
	margin     = 18
)

// svgHead takes the width, the height and the title.
const svgHead = `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img" xml:space="preserve">
<title>%[3]s</title>
<style>
text { font: 15px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; white-space: pre; fill: #d5dae0 }
.bold { font-weight: bold; fill: #ffffff } .faint { fill: #929ba5 }
.red { fill: #ff7b72 } .green { fill: #56d364 } .yellow { fill: #e3b341 }
</style>
<rect width="100%%" height="100%%" rx="8" fill="#161b22"/>
`

// classes maps the parameters of a colour code to the classes in svgHead.
var classes = map[string]string{"1": "bold", "2": "faint", "31;1": "red bold", "32": "green", "33": "yellow"}

var (
	// textRun matches the colour codes before a piece of text, and that text. The first group has the last code's parameters.
	textRun = regexp.MustCompile(`(?:\x1b\[([\d;]*)m)*([^\x1b]*)`)
	// databaseSize matches a size, which depends on how etcd has batched its writes, and the width that changes with it.
	databaseSize = regexp.MustCompile(`[\d.]+ [kM]B|textLength="\d+"`)
)

// picture implements the command "picture", which fails unless an SVG file shows a command line and its output.
func picture(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) >= 2, "picture FILE PROGRAM [ARG...]")
	file, command := ts.MkAbs(args[0]), args[1:]

	ts.Setenv("NO_COLOR", "")
	ts.Check(ts.Exec("terminal", append([]string{keepColoursFlag}, command...)...))
	got := []byte(drawTerminal(strings.Join(command, " "), ts.ReadFile("stdout")))
	if ts.Value(updateKey{}).(bool) {
		ts.Check(os.WriteFile(file, got, 0o644))
	}

	want, err := os.ReadFile(file)
	ts.Check(err)
	if difference := diff.Diff(file, databaseSize.ReplaceAll(want, nil), "got", databaseSize.ReplaceAll(got, nil)); difference != nil {
		ts.Fatalf("the picture is outdated; run this script with -update, and look at the result:\n%s", difference)
	}
}

// drawTerminal returns an SVG of a command line and its coloured output.
func drawTerminal(command, output string) string {
	lines := strings.Split(strings.TrimSuffix("\x1b[1m$ "+command+"\x1b[0m\n"+output, "\n"), "\n")
	var svg strings.Builder
	fmt.Fprintf(&svg, svgHead, columns*cellWidth+2*margin, len(lines)*lineHeight+2*margin, html.EscapeString(command))

	for row, line := range lines {
		column := 0
		for _, run := range textRun.FindAllStringSubmatch(line, -1) {
			// Each run has its own place and length, so the table's columns stay aligned in any font.
			text := strings.TrimSpace(run[2])
			if text != "" {
				fmt.Fprintf(&svg, `<text x="%d" y="%d" textLength="%d" class="%s">%s</text>`+"\n",
					margin+(column+strings.Index(run[2], text))*cellWidth, margin+row*lineHeight+15,
					utf8.RuneCountInString(text)*cellWidth, classes[run[1]], html.EscapeString(text))
			}
			column += utf8.RuneCountInString(run[2])
		}
	}
	return svg.String() + "</svg>\n"
}
