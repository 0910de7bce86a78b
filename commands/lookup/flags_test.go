package lookup

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestTypedFlagsHaveNoPassword(t *testing.T) {
	for typed, want := range map[string]string{
		"":                                       "",
		"--endpoints a:2379 --user root:secret":  "--user root --endpoints a:2379",
		"--user root --password-file file":       "--user root --password-file file",
		"--strict-sources":                       "--strict-sources=true",
		"--discovery https://me:secret@host/x":   "--discovery https://me:PASSWORD@host/x",
		"--discovery-user me:secret":             "--discovery-user me",
		"--discovery-password secret":            "--discovery-password PASSWORD",
		"--endpoints http://a:2379,http://b:238": "--endpoints http://a:2379,http://b:238",
	} {
		var got string
		app := &cli.App{Flags: Flags(), Action: func(c *cli.Context) error {
			got = strings.Join(TypedFlags(c), " ")
			return nil
		}}
		if err := app.RunContext(t.Context(), strings.Fields("etcdops "+typed)); err != nil || got != want {
			t.Errorf("%s: got %q, %v", typed, got, err)
		}
	}
}
