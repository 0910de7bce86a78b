package commands

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// printsItself lists the files outside of console that use a stream or make a console.Text themselves, and why
// no text from a cluster gets past the escaping there.
var printsItself = map[string]string{
	"agent/greeting.go":     "it prints console.Text and the log",
	"agent/metrics.go":      "it only reads a counter of the log",
	"start.go":              "it passes the stream to the log's queue",
	"app.go":                "it passes the streams to the library",
	"completion.go":         "completion",
	"promotion/terminal.go": "the variables, questions and numbers",
	"clients.go":            "an empty line",
	"demo/demo.go":          "it prints console.Text",
	"demo/suggestions.go":   "it prints console.Text",
	"demo/cluster.go":       "the output of the operator's command",
	"cmdline/help.go":       "help",
	"cmdline/topics.go":     "help",
	"logs/journal.go":       "it passes on escaped lines",
	"logs/logs.go":          "it escapes the log",
	"logs/terminal.go":      "it escapes the log",
	"memberstart/join.go":   "etcd's own output",
	"backup/pipe.go":        "a snapshot",
	"etcdutl.go":            "etcdutl's own output",
	"members.go":            "a time",
	"lookup/login.go":       "it prints console.Text",
	"clients/log.go":        "it escapes keys in a form that --key reads",
}

func TestOnlyConsolePrints(t *testing.T) {
	direct := regexp.MustCompile(`\.Std(out|err)\b|console\.Text\(`)
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if path == "console" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || printsItself[path] != "" {
			return err
		}
		source, err := os.ReadFile(path)
		if found := direct.Find(source); found != nil {
			t.Errorf("%s uses %s: print with Print, Sayf or Notef, which escape names", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Each list of each command's JSON is nil in turn, at any depth.
func TestNoListIsNull(t *testing.T) {
	for command, document := range documents {
		value := filled(document)
		eachList(value, func(list reflect.Value) {
			defer list.Set(reflect.ValueOf(list.Interface()))
			list.SetZero()
			env, stdout, _ := testEnv()
			env.Command = command
			if err := env.PrintJSON(value.Addr().Interface()); err != nil {
				t.Fatal(err)
			}
			if found := regexp.MustCompile(`.*\bnull\b`).FindString(stdout.String()); found != "" {
				t.Errorf("%s prints %s", command, found)
			}
		})
	}
}

// eachList calls visit for the slices and maps in v.
func eachList(v reflect.Value, visit func(reflect.Value)) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			eachList(field, visit)
		}
	case !v.CanSet():
	case kind == reflect.Pointer:
		eachList(v.Elem(), visit)
	case kind == reflect.Slice && v.Len() > 0:
		eachList(v.Index(0), visit)
		visit(v)
	case kind == reflect.Map:
		visit(v)
	}
}

// A command that isn't marked is broken like a sentence, and then can't be pasted: see package prose.
func TestCommandsAreMarked(t *testing.T) {
	unmarked := regexp.MustCompile(`(with|run|example|see):? (etcdops|etcdctl|systemctl|journalctl|openssl|ls) `)
	notWrapped := []string{"Examples:", "To read the log, run journalctl", "is in progress: see", "the promotion waits: see"} // help, and messages in the log
	for _, text := range parseProduct(t).literals(unmarked) {
		if !slices.ContainsFunc(notWrapped, func(part string) bool { return strings.Contains(text, part) }) {
			t.Errorf("put backticks around the command in %q", text)
		}
	}
}
