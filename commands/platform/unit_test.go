package platform

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestForcedByUnit(t *testing.T) {
	const (
		unit, early, late = "/etc/systemd/system/etcd.service", "/etc/systemd/system/etcd.service.d/10-a.conf", "/etc/systemd/system/etcd.service.d/override.conf"
		variables         = "/etc/etcd/member.env"
		packagesUnit      = "/lib/systemd/system/etcd.service"

		start, forcedStart = "ExecStart=/usr/bin/etcd", "ExecStart=/usr/bin/etcd --force-new-cluster"
		on, off            = "Environment=ETCD_FORCE_NEW_CLUSTER=true", "Environment=ETCD_FORCE_NEW_CLUSTER=false"
	)
	type files = map[string]string
	for name, test := range map[string]struct {
		files files  // each unit and drop-in gets the line [Service], unless it has a section
		want  string // the file that is named
	}{
		"no unit":                   {nil, ""},
		"no setting":                {files{unit: start}, ""},
		"flag":                      {files{unit: forcedStart}, unit},
		"systemctl edit --runtime":  {files{unit: start, "/run/systemd/system/etcd.service.d/override.conf": on}, "/run/systemd/system/etcd.service.d/override.conf"},
		"one dash":                  {files{unit: start + " -force-new-cluster --name m1"}, unit},
		"quoted flag":               {files{unit: start + ` "--force-new-cluster"`}, unit},
		"quoted value":              {files{unit: start + ` --force-new-cluster='true'`}, unit},
		"flag that is false":        {files{unit: start + " --force-new-cluster=false"}, ""},
		"quoted false":              {files{unit: start + ` --force-new-cluster="false"`}, ""},
		"value in a variable":       {files{unit: start + " --force-new-cluster=${FORCE}"}, unit},
		"longer flag":               {files{unit: start + " --force-new-cluster-bump-amount=1"}, ""},
		"part of a path":            {files{unit: start + " --data-dir /var/lib/after-force-new-cluster"}, ""},
		"spaces":                    {files{unit: "  ExecStart = /usr/bin/etcd\t--force-new-cluster  "}, unit},
		"continued":                 {files{unit: start + " \\\n  --force-new-cluster \\\n  --name m1"}, unit},
		"continued without spaces":  {files{unit: start + "\\\n--force-new-cluster\\\n--name m1"}, unit},
		"after a comment":           {files{unit: start + " \\\n# --name m1 \\\n; old\n  --force-new-cluster"}, unit},
		"comment in a command":      {files{unit: start + " \\\n  # --force-new-cluster \\\n  --name m1"}, ""},
		"comments":                  {files{unit: "#" + forcedStart + "\n; " + on + "\n" + start}, ""},
		"comment that ends with \\": {files{unit: "# " + start + " \\\n" + forcedStart}, unit},
		"# in a value":              {files{unit: start + " --initial-cluster-token a#1 --force-new-cluster"}, unit},
		"other settings":            {files{unit: "[Unit]\nDescription=no --force-new-cluster\n[Service]\nExecStartPre=/bin/echo --force-new-cluster\n" + start}, ""},
		"shell":                     {files{unit: `ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --force-new-cluster"`}, unit},
		"container":                 {files{unit: "ExecStart=/usr/bin/docker run -e ETCD_FORCE_NEW_CLUSTER=true etcd"}, unit},
		"edited package":            {files{packagesUnit: forcedStart}, packagesUnit},
		"replaced variable":         {files{packagesUnit: on, unit: start}, ""},
		"replaced package":          {files{packagesUnit: forcedStart, unit: start}, ""},

		"variable":               {files{late: on}, late},
		"variable that is 1":     {files{late: `Environment="ETCD_FORCE_NEW_CLUSTER=1"`}, late},
		"variable that is false": {files{late: off}, ""},
		"empty variable":         {files{late: `Environment=ETCD_FORCE_NEW_CLUSTER=`}, ""},
		"several variables":      {files{late: `Environment="ETCD_NAME=m 1" ETCD_FORCE_NEW_CLUSTER="true" ETCD_DEBUG=false`}, late},
		"several, and false":     {files{late: `Environment=ETCD_FORCE_NEW_CLUSTER=false ETCD_DEBUG=true`}, ""},
		"another variable":       {files{late: "Environment=OLD_ETCD_FORCE_NEW_CLUSTER=true"}, ""},
		"flag in a variable":     {files{early: `Environment="DAEMON_ARGS=--force-new-cluster"`, late: off}, early},

		"drop-in resets the command":   {files{unit: forcedStart, late: "ExecStart=\n" + start}, ""},
		"drop-in adds the flag":        {files{unit: start, late: "ExecStart=\n" + forcedStart}, late},
		"drop-in leaves the variable":  {files{unit: on, late: "ExecStart=\n" + start}, unit},
		"drop-in sets other variables": {files{unit: on, late: "Environment=ETCD_NAME=m1"}, unit},
		"drop-in resets the variables": {files{unit: on, late: "Environment="}, ""},
		"last drop-in is false":        {files{early: on, late: off}, ""},
		"last drop-in is true":         {files{early: off, late: on}, late},
		"drop-in in the wrong section": {files{unit: on, late: "[Unit]\n" + off}, unit},
		"copy of a drop-in":            {files{late + ".bak": on}, ""},

		"file of variables":     {files{unit: "EnvironmentFile=-" + variables + "\n" + off, variables: "ETCD_NAME=m1\nETCD_FORCE_NEW_CLUSTER=\"true\""}, variables},
		"the file turns it off": {files{unit: "EnvironmentFile=" + variables + "\n" + on, variables: "ETCD_FORCE_NEW_CLUSTER=false"}, ""},
		"comment in the file":   {files{unit: "EnvironmentFile=" + variables, variables: "ETCD_NAME=m1\n#ETCD_FORCE_NEW_CLUSTER=true"}, ""},
	} {
		for _, lineEnd := range []string{"\n", "\r\n"} {
			root := t.TempDir()
			for path, text := range test.files {
				if path != variables && !strings.HasPrefix(text, "[") {
					text = "[Service]\n" + text
				}
				if err := os.MkdirAll(filepath.Dir(root+path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(root+path, []byte(strings.ReplaceAll(text+"\n", "\n", lineEnd)), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if _, got, _ := strings.Cut(ForcedByUnit(root), " in "+root); got != test.want {
				t.Errorf("%s, with %q: got %q, want %q", name, lineEnd, got, test.want)
			}
		}
	}
}
