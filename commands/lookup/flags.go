package lookup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
)

// Flags returns the flags that choose a cluster and a login.
func Flags() []cli.Flag {
	return slices.Concat(LoginFlags(), []cli.Flag{DataDirFlag()}, config.SourceFlags())
}

// passwordInURL matches the password before a host.
var passwordInURL = regexp.MustCompile(`(://[^/:@]*):[^/]*@`)

// TypedFlags returns the words for those of Flags that are on the command line, without any password.
func TypedFlags(c *cli.Context) (words []string) {
	for _, flag := range Flags() {
		name := flag.Names()[0]
		switch value := fmt.Sprint(c.Value(name)); {
		case !c.IsSet(name):
		case name == "user", name == "discovery-user":
			user, _, _ := strings.Cut(value, ":")
			words = append(words, "--"+name, user)
		case name == "discovery-password":
			words = append(words, "--"+name, "PASSWORD")
		case flag.(cli.DocGenerationFlag).TakesValue():
			words = append(words, "--"+name, passwordInURL.ReplaceAllString(value, "$1:PASSWORD@"))
		default:
			words = append(words, "--"+name+"="+value)
		}
	}
	return words
}
