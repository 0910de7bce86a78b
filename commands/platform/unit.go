package platform

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/config"
	"etcdops/discover/userfile"
)

// This file looks for single settings in etcd.service.

// unitFiles returns the operator's unit and its drop-ins, in the order in which systemd applies them. The unit may not exist.
func unitFiles(root string) []string {
	unit := filepath.Join(root, "/etc/systemd/system/etcd.service")
	dropIns, _ := filepath.Glob(unit + ".d/*.conf")
	untilReboot, _ := filepath.Glob(filepath.Join(root, "/run/systemd/system/etcd.service.d/*.conf"))
	dropIns = append(untilReboot, dropIns...)
	slices.SortStableFunc(dropIns, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	return append([]string{unit}, dropIns...)
}

// These match a line of a unit that sets etcd's data directory or that of its log, as a flag or as a variable. They
// capture a value that needs no expansion.
var (
	DataDirSetting = regexp.MustCompile(`(?im)^[^#;\n]*data[-_]dir` + plainPath)
	WALDirSetting  = regexp.MustCompile(`(?im)^[^#;\n]*wal[-_]dir` + plainPath)
)

const plainPath = `(?:[= "']+(/[\w./-]*[\w.-])/?(?:["'\s]|$))?`

// UnitWith returns the operator's file for etcd.service that has a setting, and the setting's path if that is plain. Both
// may be "". root is as for Find.
func UnitWith(root string, setting *regexp.Regexp) (file, value string) {
	for _, path := range slices.Backward(unitFiles(root)) { // the last one wins
		text, _ := userfile.ReadStored(path, userfile.TextLimit)
		if match := setting.FindSubmatch(text); match != nil {
			return path, string(match[1])
		}
	}
	return "", ""
}

// packagesUnit is etcd.service from a package. People edit it too.
const packagesUnit = "/lib/systemd/system/etcd.service"

var (
	// unitBreak matches a comment, and the end of a continued line. A comment doesn't end such a line (systemd.syntax(7)).
	unitBreak = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?|\\[ \t]*\n`)
	// startSetting matches the name and the value of a setting that gives etcd flags or variables.
	startSetting = regexp.MustCompile(`(?m)^[ \t]*(ExecStart|Environment|EnvironmentFile)[ \t]*=[ \t]*(.*?)[ \t]*$`)
	// forceWord matches the flag or the variable force-new-cluster, and its value. The flag may be in a variable or a script.
	forceWord = regexp.MustCompile(`(?:^|[\s"'=])(--?force-new-cluster|ETCD_FORCE_NEW_CLUSTER)(?:=[\\"']*(\w+|\$)|[\s"';]|$)`)
)

// forcing is a flag or a variable that turns force-new-cluster on.
type forcing struct {
	setting string // the name of the unit's setting that has it
	word    string // the flag or the variable
	path    string
}

// ForcedByUnit says where etcd.service turns force-new-cluster on, or is "". root is as for Find. It expands no variables,
// so a flag counts in any of them, and so does a flag whose value is a variable.
func ForcedByUnit(root string) string {
	if root == "" {
		return ""
	}
	var found []forcing
	for _, path := range append([]string{filepath.Join(root, packagesUnit)}, unitFiles(root)...) {
		_, service, _ := strings.Cut(readLines(path), "[Service]") // systemd ignores a drop-in that lacks this line
		for _, setting := range startSetting.FindAllStringSubmatch(service, -1) {
			found = applySetting(found, root, path, setting[1], setting[2])
		}
	}
	if len(found) == 0 {
		return ""
	}
	return found[0].word + " in " + found[0].path
}

// applySetting returns what turns force-new-cluster on after one more setting, which is from the file at path.
func applySetting(found []forcing, root, path, name, value string) []forcing {
	switch {
	case name == "ExecStart", value == "": // a service has only one command, and an empty value resets a list
		found = slices.DeleteFunc(found, func(f forcing) bool { return f.setting == name })
	case name == "EnvironmentFile":
		path = filepath.Join(root, strings.TrimPrefix(value, "-"))
		value = readLines(path)
	}

	for _, match := range forceWord.FindAllStringSubmatch(value, -1) {
		found = slices.DeleteFunc(found, func(f forcing) bool { return f.setting == name && f.word == match[1] })
		if isOn, err := strconv.ParseBool(match[2]); isOn || err != nil { // a flag needs no value
			found = append(found, forcing{name, match[1], path})
		}
	}
	return found
}

// readLines returns a file's text without comments, and with continued lines joined. It returns "" if the file can't be read.
func readLines(path string) string {
	content, _ := new(config.Guard).Read(path, "") // an EnvironmentFile may be in etcd's own directory
	return unitBreak.ReplaceAllString(userfile.Decode(path, content).Text, " ")
}
