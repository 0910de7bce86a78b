package prose

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

// Whatever a name contains, it stays text, and the command around it stays one command.
func TestNamesAreNoMarks(t *testing.T) {
	for _, name := range []string{"m1", "`id`", "a`b", "\x00", "\x00'", "\x000", "%s"} {
		text := F("%s: %s", name, F("run `kill %s`", name))
		if got, want := text.Parts(), []string{name + ": run ", "kill " + name, ""}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if FromParts(text.Parts()) != text || Of(name).String() != name {
			t.Errorf("%q has changed", name)
		}
	}
}

func TestOnlyJSONHasMarks(t *testing.T) {
	const text Text = "run `ls`"
	var log strings.Builder
	slog.New(slog.NewJSONHandler(&log, nil)).Info("failed", "hint", text, "error", &Error{Text: text})
	slog.New(slog.NewTextHandler(&log, nil)).Info("failed", "hint", text)
	if shown := log.String() + fmt.Sprint(text); strings.Count(shown, "run ls") != 4 {
		t.Errorf("got %s", shown)
	}
	if sent, _ := json.Marshal(text); string(sent) != "\"run `ls`\"" {
		t.Errorf("JSON has %s", sent)
	}
}

func TestAlsoWrap(t *testing.T) {
	shown, hidden := errors.New("shown"), errors.New("hidden")
	err := AlsoWrap(shown, hidden)
	if err.Error() != "shown" || !errors.Is(err, shown) || !errors.Is(err, hidden) {
		t.Errorf("got %#v", err)
	}
}
