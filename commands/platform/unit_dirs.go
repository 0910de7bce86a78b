package platform

import (
	"cmp"
	"path/filepath"
	"slices"

	"etcdops/commands/config"
	"etcdops/commands/console"
	"etcdops/discover/datadir"
	"etcdops/discover/prose"
)

// This file compares etcd's file with its unit, for commands that change the member's data. etcd would ignore a database
// in another directory, and replay a log from another directory over it.

// AddUnit adds the settings that a recovery needs, and that only the unit has, if the unit certainly starts etcd with
// this file.
func (e *Etcd) AddUnit(u *Unit) {
	if e.Err != nil || !u.isDirect || u.unread != "" || !u.reads(e) {
		return
	}
	for _, path := range u.files {
		if _, err := e.read(path); err != nil { // a user whom we don't trust could choose the directory
			return
		}
	}

	for name, value := range map[string]unitValue{
		"data-dir":                    u.pathIn("data-dir"),
		"wal-dir":                     u.pathIn("wal-dir"),
		"name":                        u.setting("name"),
		"initial-advertise-peer-urls": u.setting("initial-advertise-peer-urls"),
		"initial-cluster":             u.setting("initial-cluster"),
		"quota-backend-bytes":         u.setting("quota-backend-bytes"),
	} {
		if e.values[name].Text == "" && value.isKnown() {
			e.values[name] = config.FileValue(value.path, name, value.text)
		}
	}
}

// reads reports whether the unit takes settings from a file, or from the config file that it names.
func (u *Unit) reads(e *Etcd) bool {
	isIt := func(path string) bool { return SamePath(path, e.Path) || SamePath(path, e.ConfigFile) }
	return slices.ContainsFunc(u.variableFiles, isIt) || isIt(u.configFile)
}

// mayStart reports whether the unit may start the member that a file describes. e may be nil.
func (u *Unit) mayStart(e *Etcd) bool {
	switch {
	case e == nil:
		return false
	case u.reads(e):
		return true
	case e.Platform != service: // a pod, or a file that the operator has written for some other etcd
		return false
	}
	// A package installs a unit with a file of its own, whether that etcd is used or not.
	return u.isEdited || len(u.variableFiles) == 0
}

// DataDirOf returns the data directory of the member that a file describes. It returns an error unless the file names
// one, and the unit doesn't contradict it. Call AddUnit first.
func (u *Unit) DataDirOf(e *Etcd) (string, error) {
	if !u.mayStart(e) {
		u = new(Unit)
	}
	inFile := e.values["data-dir"].Text
	inUnit := u.pathIn("data-dir")
	hint := u.askFor("data-dir", inFile)

	switch {
	case u.unread != "":
		return "", console.UsageError(hint, "can't tell etcd's data directory: etcd.service uses %s, which can't be read", u.unread)
	case inFile == "" && inUnit.text == "":
		return "", console.UsageError(hint, "%s names no data directory, and no etcd.service does that for it", e.Path)
	case SamePath(inFile, inUnit.text):
		return inFile, nil
	case inUnit.text == "" && !u.isDirect: // there is no unit, or its script may pass the file's settings on
		return inFile, nil
	}
	return "", console.UsageError(hint, "can't tell etcd's data directory: %s names %s, but etcd.service %s", e.Path, cmp.Or(inFile, "none"), u.describe(inUnit))
}

// CheckWALDir returns an error if the unit may give the member in dataDir another --wal-dir than walDir, which is "" for the
// usual place. e is the member's file, and may be nil.
func (u *Unit) CheckWALDir(e *Etcd, dataDir, walDir string) error {
	data := u.pathIn("data-dir")
	inUnit := u.pathIn("wal-dir")
	usual := filepath.Join(dataDir, datadir.MemberDir, "wal")
	switch {
	case u.isDirect && data.isKnown() && !SamePath(data.text, dataDir): // the unit starts another member
		return nil
	case SamePath(inUnit.text, cmp.Or(walDir, usual)):
		return nil
	case inUnit.text == "" && (walDir == "" || !u.isDirect || !u.mayStart(e)): // the unit says nothing against walDir
		return nil
	}
	hint := u.askFor("wal-dir", walDir) + prose.F("; without that flag, etcd uses %s", usual)
	return console.UsageError(hint, "can't tell where etcd's log is: the settings name %s, but etcd.service %s", cmp.Or(walDir, "no --wal-dir"), u.describe(inUnit))
}

// WALDir returns the unit's --wal-dir, or "". It may have an unknown variable, so it is only a place to look for a log.
func (u *Unit) WALDir() string { return u.pathIn("wal-dir").text }

// OtherDataDir returns the unit's data directory if the unit may start the member in a file, but certainly not in dataDir.
// Otherwise, it returns "". e may be nil.
func (u *Unit) OtherDataDir(e *Etcd, dataDir string) string {
	if !u.mayStart(e) || !u.isDirect || SamePath(u.pathIn("data-dir").text, dataDir) {
		return ""
	}
	return u.pathIn("data-dir").text
}

// UserOf returns the user as whom the unit starts the member in a file, or "" if that is root or unknown. e may be nil.
func (u *Unit) UserOf(e *Etcd) string {
	if !u.mayStart(e) || u.user == "root" || u.user == "0" {
		return ""
	}
	return u.user
}

// askFor returns the hint to name a directory with a flag. inFile may be "".
func (u *Unit) askFor(flag, inFile string) prose.Text {
	inUnit := u.pathIn(flag)
	if !inUnit.isKnown() || !u.isDirect { // the path may be one inside a container
		return prose.F("add `--%s DIR`, with the directory on this machine that etcd uses", flag)
	}
	return prose.F("if etcd.service starts this member, add `%s`; if something else does, add `%s`",
		console.Quote("--"+flag, inUnit.text), console.Quote("--"+flag, cmp.Or(inFile, "DIR")))
}

// describe continues a sentence about the unit with a directory that it has.
func (u *Unit) describe(dir unitValue) string {
	switch {
	case dir.text == "":
		return "passes none to etcd"
	case !u.isDirect:
		return "passes " + dir.text + " (in " + dir.path + ") to a script or a container"
	}
	return "has " + dir.text + " (in " + dir.path + ")"
}
