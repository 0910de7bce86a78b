package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/commands/lookup"
)

// clusterFlags returns the flags that env.target reads.
func clusterFlags() []cli.Flag {
	return slices.Concat(lookup.LoginFlags(), []cli.Flag{lookup.DataDirFlag()}, config.SourceFlags())
}

// passwordInURL matches the password before a host.
var passwordInURL = regexp.MustCompile(`(://[^/:@]*):[^/]*@`)

// typedClusterFlags returns the words for those of clusterFlags that are on the command line, without any password.
func typedClusterFlags(c *cli.Context) (words []string) {
	for _, flag := range clusterFlags() {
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
