package scripttest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"
)

const unitDir = "/etc/systemd/system"

// packagedUnit is the unit in our packages. Scripts replace its command, user and directories.
const packagedUnit = "scripts/package/etcdops.service"

const replacements = `[Service]
ExecStart=
ExecStart=%[1]s
User=
DynamicUser=yes
WorkingDirectory=%%S/%[2]s
StateDirectory=
StateDirectory=%[2]s
RuntimeDirectory=
RuntimeDirectory=%[2]s
TimeoutStartSec=90
EnvironmentFile=
Environment=PATH=%[3]s %[4]s
`

func unit(ts *testscript.TestScript, neg bool, args []string) {
	check(ts, !neg && len(args) > 1, "unit NAME [VAR=VALUE...] CMD...")
	// The unit's user can't read the directory where testscript puts the programs.
	self, err := os.Executable()
	ts.Check(err)
	bin := filepath.Join(filepath.Dir(self), "bin")
	ts.Check(os.MkdirAll(bin, 0o755))
	for _, program := range []string{"etcdops", "etcd"} {
		if err := os.Link(self, filepath.Join(bin, program)); !errors.Is(err, os.ErrExist) {
			ts.Check(err)
		}
	}
	name, words := args[0], args[1:]
	n := 0
	for strings.Contains(words[n], "=") {
		n++
	}
	changes := fmt.Sprintf(replacements, bin+"/"+strings.Join(words[n:], " "), name, bin, strings.Join(words[:n], " "))
	text, err := os.ReadFile(packagedUnit)
	ts.Check(err)
	path := filepath.Join(unitDir, name+".service")
	ts.Defer(func() {
		log, _ := exec.Command("journalctl", "--quiet", "--no-pager", "--lines=40", "--output=cat", "--unit="+name).Output()
		ts.Logf("-- %s --\n%s", name, log)
		_ = systemctl("disable", "--now", name)
		_ = os.Remove(path)
		_ = os.RemoveAll(path + ".d")
		_ = os.RemoveAll("/var/lib/private/" + name)
		_ = os.Remove("/var/lib/" + name)
	})
	ts.Check(os.WriteFile(path, text, 0o644))
	ts.Check(os.MkdirAll(path+".d", 0o755))
	ts.Check(os.WriteFile(path+".d/00-test.conf", []byte(changes), 0o644))
	ts.Check(systemctl("enable", "--now", name))
}

// reload is held during changes to units, because they reload systemd. A reload resets the timeouts of
// units that are starting, even if EXTEND_TIMEOUT_USEC has extended them.
var reload sync.Mutex

func systemctl(args ...string) error {
	reload.Lock()
	defer reload.Unlock()
	output, err := exec.Command("systemctl", append([]string{"--quiet"}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, output)
	}
	return nil
}
