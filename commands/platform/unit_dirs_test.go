package platform

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"etcdops/commands/console"
	"etcdops/scripts/testkit/needs"
)

// The places of a unit's files.
const (
	inLib     = "/lib/systemd/system/etcd.service"
	inUsr     = "/usr/lib/systemd/system/etcd.service"
	inRun     = "/run/systemd/system/etcd.service"
	inEtc     = "/etc/systemd/system/etcd.service"
	dropIn    = inEtc + ".d/override.conf"
	rhelsFile = "/etc/etcd/etcd.conf"
	yamlFile  = "/etc/etcd/etcd.conf.yml"
)

// The units of the packages, without the line [Service].
const (
	debiansUnit = "Environment=DAEMON_ARGS=\nEnvironment=ETCD_NAME=%H\nEnvironment=ETCD_DATA_DIR=/var/lib/etcd/default\n" +
		"EnvironmentFile=-/etc/default/%p\nExecStart=/usr/bin/etcd $DAEMON_ARGS"
	rhelsUnit = "WorkingDirectory=/var/lib/etcd/\nEnvironmentFile=-/etc/etcd/etcd.conf\n" +
		`ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\" --data-dir=\"${ETCD_DATA_DIR}\""`
)

// masked stands for the content of a link to /dev/null.
const masked = "masked"

// machine maps paths to their content, in which ROOT stands for the machine's root.
type machine map[string]string

// install writes the files below a new root. Units and drop-ins get the line [Service].
func (m machine) install(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	for path, text := range m {
		err := os.MkdirAll(filepath.Dir(root+path), 0o700)
		switch {
		case text == masked:
			err = errors.Join(err, os.Symlink(os.DevNull, root+path))
		case strings.Contains(path, "/systemd/"):
			text = "[Service]\n" + text
			fallthrough
		default:
			err = errors.Join(err, os.WriteFile(root+path, []byte(strings.ReplaceAll(text, "ROOT", root)+"\n"), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// preferredFile returns the first file that is found, with what the unit adds to it.
func preferredFile(root string) (*Etcd, *Unit) {
	file := Find(root)[0]
	unit := ReadUnit(root)
	file.AddUnit(unit)
	return file, unit
}

// checkRefusal checks that err is a usage error that asks for a flag, and has each of the words.
func checkRefusal(t *testing.T, err error, flag, words string) {
	t.Helper()
	failure, ok := errors.AsType[*console.Failure](err)
	if !ok || failure.Code != console.ExitUsage || !strings.Contains(string(console.Hint(err)), flag) {
		t.Fatalf("got %v, with the hint %q", err, console.Hint(err))
	}
	for word := range strings.FieldsSeq(words) {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("%q lacks %q", err, word)
		}
	}
}

func TestDataDirOf(t *testing.T) {
	const (
		packages = "/var/lib/etcd/default"
		noDir    = "ETCD_NAME=m1"
		withA    = "ETCD_DATA_DIR=/a"
		setsB    = "Environment=ETCD_DATA_DIR=/b"
		setsC    = "Environment=ETCD_DATA_DIR=/c"
		readsIt  = "EnvironmentFile=/etc/default/etcd\n"
		start    = "ExecStart=/usr/bin/etcd"
		restart  = "ExecStart=\n" + start
		yamlOfA  = "data-dir: /a\nlisten-peer-urls: http://192.0.2.1:2380"
	)
	for name, test := range map[string]struct {
		files   machine
		want    string // "" for a refusal
		refusal string // words of its message
	}{
		"Debian":                  {machine{inLib: debiansUnit, debiansFile: noDir}, packages, ""},
		"Debian, in /usr":         {machine{inUsr: debiansUnit, debiansFile: "# nothing"}, packages, ""},
		"Debian's file":           {machine{inLib: debiansUnit, debiansFile: withA}, "/a", ""},
		"Debian's flags":          {machine{inLib: debiansUnit, debiansFile: `DAEMON_ARGS="--name m1 --data-dir /a"`}, "/a", ""},
		"flags that nobody gives": {machine{inLib: debiansUnit, debiansFile: `ETCD_OPTS="--data-dir /a"`}, "", "/a " + packages},
		"a line for a shell":      {machine{inLib: debiansUnit, debiansFile: "export " + withA}, "", "/a " + packages},
		"RHEL":                    {machine{inUsr: rhelsUnit, rhelsFile: `ETCD_DATA_DIR="/a"`}, "/a", ""},
		"an unused package":       {machine{inLib: debiansUnit, debiansFile: "", rhelsFile: withA}, "/a", ""},
		"and its limits":          {machine{inLib: debiansUnit, dropIn: "LimitNOFILE=9999", yamlFile: yamlOfA}, "/a", ""},
		"it adds no directory":    {machine{inLib: debiansUnit, rhelsFile: noDir}, "", rhelsFile},
		"a pod":                   {machine{inEtc: start + " --data-dir /b", "/etc/kubernetes/manifests/etcd.yaml": "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: etcd\n    command: [etcd, --data-dir=/a]"}, "/a", ""},

		"no unit":                  {machine{debiansFile: withA}, "/a", ""},
		"no unit, no directory":    {machine{debiansFile: noDir}, "", debiansFile},
		"masked":                   {machine{inLib: debiansUnit, inEtc: masked, dropIn: setsB, debiansFile: noDir}, "", debiansFile},
		"masked until a boot":      {machine{inLib: debiansUnit, inRun: masked, debiansFile: noDir}, "", debiansFile},
		"masked, with a directory": {machine{inLib: debiansUnit, inEtc: masked, debiansFile: withA}, "/a", ""},
		"replaced":                 {machine{inLib: debiansUnit, inEtc: readsIt + setsB + "\n" + start, debiansFile: noDir}, "/b", ""},
		"replaced in /run":         {machine{inLib: debiansUnit, inRun: readsIt + start + " --data-dir=/b", debiansFile: noDir}, "/b", ""},
		"/etc hides /run":          {machine{inRun: readsIt + start + " --data-dir=/c", inEtc: readsIt + start + " -data-dir /b", debiansFile: noDir}, "/b", ""},
		"replaced by none":         {machine{inLib: debiansUnit, inEtc: readsIt + start, debiansFile: noDir}, "", debiansFile},

		"drop-in":                   {machine{inLib: debiansUnit, dropIn: setsB, debiansFile: noDir}, "/b", ""},
		"a package's drop-in":       {machine{inLib: debiansUnit, inUsr + ".d/a.conf": setsB, debiansFile: noDir}, "/b", ""},
		"drop-ins by name":          {machine{inLib: debiansUnit, dropIn: setsC, inRun + ".d/z.conf": setsB, debiansFile: noDir}, "/b", ""},
		"drop-ins with one name":    {machine{inLib: debiansUnit, dropIn: "Nice=1", inRun + ".d/override.conf": setsB, debiansFile: noDir}, packages, ""},
		"masked drop-in":            {machine{inLib: debiansUnit, dropIn: masked, inUsr + ".d/override.conf": setsB, debiansFile: noDir}, packages, ""},
		"the file overrides it":     {machine{inLib: debiansUnit, dropIn: setsB, debiansFile: withA}, "/a", ""},
		"a second file":             {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/more", "/more": "ETCD_DATA_DIR=/b", debiansFile: noDir}, "/b", ""},
		"a second file differs":     {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/more", "/more": "ETCD_DATA_DIR=/b", debiansFile: withA}, "", "/a /b /more"},
		"a missing file":            {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=-/more", debiansFile: withA}, "/a", ""},
		"an unreadable file":        {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/more", "/more/x": "", debiansFile: withA}, "", "/more"},
		"a file for each host":      {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/etc/%H.env", debiansFile: withA}, "", "%H.env"},
		"a file with a wildcard":    {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/etc/*.env", debiansFile: noDir}, "", "*.env"},
		"variables are reset":       {machine{inLib: debiansUnit, dropIn: "Environment=", debiansFile: noDir}, "", debiansFile},
		"files are reset":           {machine{inLib: debiansUnit, dropIn: "EnvironmentFile=", debiansFile: withA}, "", "/a " + packages},
		"the variable is unset":     {machine{inLib: debiansUnit, dropIn: "UnsetEnvironment=A ETCD_DATA_DIR", debiansFile: withA}, "", "/a none"},
		"the command is reset":      {machine{inEtc: readsIt + setsB + "\n" + start + " --data-dir /c", dropIn: restart, debiansFile: noDir}, "/b", ""},
		"a flag beside the file's":  {machine{inLib: debiansUnit, dropIn: restart + " \\\n --data-dir /b", debiansFile: withA}, "", "/a /b"},
		"the same flag":             {machine{inEtc: start + " --data-dir /a/", debiansFile: withA}, "/a", ""},
		"the file is left over":     {machine{inEtc: start + " --data-dir /b", debiansFile: withA}, "", "/a /b"},
		"an empty one is left over": {machine{inEtc: start + " --data-dir /b", debiansFile: ""}, "", "/b"},
		"a unit by hand in /lib":    {machine{inLib: start + " --data-dir /b", debiansFile: withA}, "", "/a /b"},
		"the unit ignores the file": {machine{inEtc: start, debiansFile: withA}, "", "/a none"},

		"a variable":           {machine{inEtc: readsIt + start + " --data-dir ${BASE}/data", debiansFile: noDir + "\nBASE=/b"}, "/b/data", ""},
		"an unknown variable":  {machine{inEtc: readsIt + start + " --data-dir ${STATE_DIRECTORY}", debiansFile: noDir}, "", "${STATE_DIRECTORY}"},
		"a specifier":          {machine{inEtc: readsIt + start + " --data-dir %S/%p", debiansFile: noDir}, "/var/lib/etcd", ""},
		"an unknown specifier": {machine{inEtc: readsIt + start + " --data-dir /b/%H", debiansFile: noDir}, "", "/b/%H"},
		"quotes":               {machine{inEtc: readsIt + `Environment="A=1" "ETCD_DATA_DIR=/my data"` + "\nExecStart=-/usr/bin/etcd", debiansFile: noDir}, "/my data", ""},
		"a relative path":      {machine{inEtc: readsIt + "WorkingDirectory=/b\n" + start + " --data-dir data", debiansFile: noDir}, "/b/data", ""},
		"a relative guess":     {machine{inUsr: rhelsUnit, rhelsFile: "ETCD_DATA_DIR=gone.etcd"}, "", "/var/lib/etcd/gone.etcd"},
		"env":                  {machine{inLib: debiansUnit, dropIn: "ExecStart=\nExecStart=/usr/bin/env ETCD_DATA_DIR=/b etcd", debiansFile: noDir}, "/b", ""},
		"etcdops":              {machine{inLib: debiansUnit, dropIn: "ExecStart=\nExecStart=/usr/bin/etcdops proxy start", debiansFile: noDir}, packages, ""},

		"the unit's config file":      {machine{inEtc: start + " --config-file ROOT" + yamlFile + " --data-dir /b", yamlFile: yamlOfA}, "/a", ""},
		"the file's config file":      {machine{inLib: debiansUnit, debiansFile: "ETCD_CONFIG_FILE=ROOT/my.yml", "/my.yml": yamlOfA}, "/a", ""},
		"it names no directory":       {machine{inLib: debiansUnit, debiansFile: "ETCD_CONFIG_FILE=ROOT/my.yml", "/my.yml": "name: m1"}, "", debiansFile},
		"a drop-in's config file":     {machine{inLib: debiansUnit, dropIn: restart + " --config-file=ROOT/my.yml", debiansFile: noDir, "/my.yml": yamlOfA}, "/a", ""},
		"another config file":         {machine{inEtc: start + " --config-file ROOT/my.yml", yamlFile: yamlOfA, "/my.yml": "data-dir: /b"}, "", "/a /b"},
		"a missing config file":       {machine{inLib: debiansUnit, dropIn: restart + " --config-file=ROOT/my.yml", debiansFile: withA}, "", "/a none"},
		"a script":                    {machine{inEtc: "ExecStart=/opt/start.sh", debiansFile: withA}, "/a", ""},
		"a script may change it":      {machine{inEtc: readsIt + setsB + "\nExecStart=/opt/start.sh", debiansFile: noDir}, "", "/b"},
		"a script's own variable":     {machine{inEtc: "Environment=DATA_DIR=/b\nExecStart=/opt/start.sh", debiansFile: withA}, "", "/a /b script"},
		"a script's flags":            {machine{inEtc: readsIt + "Environment=\"OPTS=--data-dir /b\"\nExecStart=/opt/start.sh", debiansFile: withA}, "", "/a /b"},
		"a script gets the same":      {machine{inEtc: readsIt + "Environment=DATA_DIR=/a\nExecStart=/opt/start.sh", debiansFile: withA}, "/a", ""},
		"a shell that reads the file": {machine{inEtc: `ExecStart=/bin/sh -c "set -a; . /etc/default/etcd; exec etcd"`, debiansFile: withA}, "/a", ""},
		"a container's path":          {machine{inEtc: readsIt + "ExecStart=/usr/bin/docker run image etcd --data-dir /b", debiansFile: noDir}, "", "/b"},
		"a container's shell":         {machine{inEtc: readsIt + `ExecStart=/usr/bin/docker run image sh -c "etcd --data-dir /b"`, debiansFile: noDir}, "", "/b"},
		"a container, the same path":  {machine{inEtc: "ExecStart=/usr/bin/docker run -v /a:/a image etcd --data-dir /a", debiansFile: withA}, "/a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			file, unit := preferredFile(test.files.install(t))
			got, err := unit.DataDirOf(file)
			if got != test.want {
				t.Fatalf("got %q, %v; want %q", got, err, test.want)
			}
			if test.want == "" {
				checkRefusal(t, err, "--data-dir", test.refusal)
			}
		})
	}
}

func TestCheckWALDir(t *testing.T) {
	const (
		withA    = "ETCD_DATA_DIR=/a"
		withLog  = withA + "\nETCD_WAL_DIR=/w"
		startsA  = "ExecStart=/usr/bin/etcd --data-dir /a"
		addsFlag = "ExecStart=\nExecStart=/usr/bin/etcd --wal-dir "
	)
	for name, test := range map[string]struct {
		files   machine
		want    string // the member's --wal-dir
		refusal string // words of the message, if there is one
	}{
		"none":                      {machine{inLib: debiansUnit, debiansFile: withA}, "", ""},
		"the file's":                {machine{inLib: debiansUnit, debiansFile: withLog}, "/w", ""},
		"the unit's":                {machine{inLib: debiansUnit, dropIn: addsFlag + "/v", debiansFile: withA}, "/v", ""},
		"they differ":               {machine{inLib: debiansUnit, dropIn: addsFlag + "/v", debiansFile: withLog}, "/w", "/v /w"},
		"an unknown variable":       {machine{inLib: debiansUnit, dropIn: addsFlag + "${LOG}", debiansFile: withA}, "", "${LOG}"},
		"the unit ignores the file": {machine{inEtc: startsA, debiansFile: withLog}, "/w", "/w none"},
		"and has its own":           {machine{inEtc: startsA + " --wal-dir /v", debiansFile: withA}, "", "/v"},
		"in the usual place":        {machine{inEtc: startsA + " --wal-dir /a/member/wal", debiansFile: withA}, "", ""},
		"another member's":          {machine{inEtc: "ExecStart=/usr/bin/etcd --data-dir /b --wal-dir /v", debiansFile: withA}, "", ""},
		"a script":                  {machine{inEtc: "ExecStart=/opt/start.sh", debiansFile: withLog}, "/w", ""},
		"a script's flags":          {machine{inEtc: "Environment=\"OPTS=--wal-dir /v\"\nExecStart=/opt/start.sh", debiansFile: withA}, "", "/v"},
		"a container's variable":    {machine{inEtc: "ExecStart=/usr/bin/docker run --env=ETCD_WAL_DIR=/v image", debiansFile: withA}, "", "/v"},
	} {
		t.Run(name, func(t *testing.T) {
			file, unit := preferredFile(test.files.install(t))
			err := unit.CheckWALDir(file, "/a", file.WALDir())
			if file.WALDir() != test.want || (err == nil) != (test.refusal == "") {
				t.Fatalf("got %q, %v", file.WALDir(), err)
			}
			if err != nil {
				checkRefusal(t, err, "--wal-dir", test.refusal)
			}
		})
	}
}

// Without data, a restore takes the member's name and peer URL from the settings.
func TestAddUnit(t *testing.T) {
	file, _ := preferredFile(machine{
		inLib:       debiansUnit,
		dropIn:      "Environment=ETCD_NAME=m1 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://192.0.2.1:2380",
		debiansFile: "ETCD_LISTEN_CLIENT_URLS=http://192.0.2.1:2379",
	}.install(t))

	if file.Name() != "m1" || cmp.Or(file.AdvertisedPeerURLs()...) != "http://192.0.2.1:2380" {
		t.Errorf("got %s at %q", file.Name(), file.AdvertisedPeerURLs())
	}
}

// Root doesn't let another user choose the directory through one of the unit's files.
func TestAddUnitDistrustsOtherUsers(t *testing.T) {
	needs.Root(t)
	root := machine{inLib: debiansUnit, dropIn: "EnvironmentFile=/more", "/more": "ETCD_DATA_DIR=/b", debiansFile: "ETCD_NAME=m1"}.install(t)
	if err := os.Chown(root+"/more", 12345, 12345); err != nil {
		t.Fatal(err)
	}

	file, unit := preferredFile(root)
	_, err := unit.DataDirOf(file)
	checkRefusal(t, err, "--data-dir", "/more")
}
