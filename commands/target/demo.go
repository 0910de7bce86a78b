package target

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"etcdops/commands/config"
	"etcdops/discover"
)

// DemoVariable tells the commands inside "etcdops demo -- COMMAND" which proxy is the demo's. ETCD_DATA_DIR can't do
// that: an etcd or a proxy that COMMAND starts would use it, too.
const DemoVariable = "ETCDOPS_DEMO"

// DemoEntry returns DemoVariable as NAME=value. endpoint is the value of ETCD_ENDPOINTS.
func DemoEntry(endpoint, dataDir string) string {
	return DemoVariable + "=" + endpoint + " " + dataDir
}

// demoDir returns the data directory of the demo in which this command runs. It returns "" outside a demo, and if a
// flag or a changed ETCD_ENDPOINTS chooses something else.
func (f Finder) demoDir(c *cli.Context) string {
	dir, found := strings.CutPrefix(f.Getenv(DemoVariable), f.Getenv("ETCD_ENDPOINTS")+" ")
	if !found || c.IsSet("data-dir") || c.IsSet(config.FileFlag) || slices.ContainsFunc(discover.SourceFlags, c.IsSet) {
		return ""
	}
	return dir
}
