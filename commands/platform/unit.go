package platform

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"etcdops/commands/config"
	"etcdops/discover/userfile"
)

// This file reads etcd.service as systemd does: see systemd.unit(5) and systemd.exec(5).

// Unit is etcd.service as it is on disk, with its drop-ins. A missing or masked unit has no settings.
type Unit struct {
	command   unitValue            // ExecStart
	variables map[string]unitValue // from Environment and EnvironmentFile
	workDir   string
	user      string

	variableFiles []string // the paths in EnvironmentFile, also those that are missing
	files         []string // all files that were read
	unread        string   // a file that can't be read, so that any setting may differ; "" if there is none
	isEdited      bool     // a file outside the packages' directories says how etcd starts

	// These follow from the above: see unit_command.go.
	words      []string      // the command, with its variables expanded
	isDirect   bool          // the command passes its flags and variables to etcd or etcdops on this machine
	configFile string        // the file with which etcd ignores its flags and variables, or ""
	inConfig   config.Values // the settings in that file
}

// unitValue is the value of a setting or a variable.
type unitValue struct {
	text string
	path string // the file that has it
}

var (
	packageUnitDirs = []string{"/usr/lib/systemd/system", "/lib/systemd/system"}
	// unitDirs are in the order of precedence. A file hides those with the same name in later directories.
	unitDirs = append([]string{"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system"}, packageUnitDirs...)

	// unitBreak matches a comment, and the end of a continued line. A comment doesn't end such a line (systemd.syntax(7)).
	unitBreak = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?|\\[ \t]*\n`)
	// startSetting matches the name and the value of a setting that decides how etcd starts.
	startSetting = regexp.MustCompile(`(?m)^[ \t]*(ExecStart|Environment|EnvironmentFile|UnsetEnvironment|WorkingDirectory|User)[ \t]*=[ \t]*(.*?)[ \t]*$`)
	// exported matches a line of an EnvironmentFile that only a shell understands.
	exported = regexp.MustCompile(`(?m)^[ \t]*export[ \t].*`)
	// specifiers expands those that are the same on each machine.
	specifiers = strings.NewReplacer("%p", "etcd", "%N", "etcd", "%n", "etcd.service", "%E", "/etc", "%S", "/var/lib")
)

// ReadUnit returns etcd.service. root is as for Find.
func ReadUnit(root string) *Unit {
	u := &Unit{variables: map[string]unitValue{}}
	settings := u.readSettings(root)

	// Files override Environment, wherever they are named, and UnsetEnvironment comes last.
	for _, line := range settings["Environment"] {
		for _, word := range splitWords(line.text) {
			name, text, _ := strings.Cut(word, "=")
			u.variables[name] = unitValue{text, line.path}
		}
	}
	for _, line := range settings["EnvironmentFile"] {
		u.readVariables(filepath.Join(root, strings.TrimPrefix(line.text, "-")))
	}
	for _, line := range settings["UnsetEnvironment"] {
		for _, name := range splitWords(line.text) {
			delete(u.variables, name)
		}
	}

	u.command = last(settings["ExecStart"])
	u.workDir = cmp.Or(strings.TrimPrefix(last(settings["WorkingDirectory"]).text, "-"), "/")
	u.user = last(settings["User"]).text
	u.readCommand()
	return u
}

// readSettings returns the lines of each startSetting that are in force.
func (u *Unit) readSettings(root string) map[string][]unitValue {
	settings := map[string][]unitValue{}
	for _, path := range unitFiles(root) {
		isPackaged := slices.ContainsFunc(packageUnitDirs, func(dir string) bool { return strings.HasPrefix(path, filepath.Join(root, dir)) })
		text := unitBreak.ReplaceAllString(u.read(path), " ")
		_, service, _ := strings.Cut(text, "[Service]") // systemd ignores a drop-in that lacks this line
		for _, match := range startSetting.FindAllStringSubmatch(service, -1) {
			name, value := match[1], match[2]
			settings[name] = append(settings[name], unitValue{specifiers.Replace(value), path})
			if value == "" { // it resets the list
				delete(settings, name)
			}
			u.isEdited = u.isEdited || (!isPackaged && name != "User")
		}
	}
	return settings
}

// unitFiles returns the unit and its drop-ins, in the order in which systemd applies them.
func unitFiles(root string) (paths []string) {
	if root == "" {
		return nil
	}
	dropIns := map[string]string{}
	for _, dir := range unitDirs {
		unit := filepath.Join(root, dir, "etcd.service")
		if _, err := os.Stat(unit); err == nil && len(paths) == 0 {
			if isMasked(unit) {
				return nil
			}
			paths = append(paths, unit)
		}
		found, _ := filepath.Glob(unit + ".d/*.conf")
		for _, path := range found {
			name := filepath.Base(path)
			dropIns[name] = cmp.Or(dropIns[name], path)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(dropIns)) {
		paths = append(paths, dropIns[name])
	}
	return paths
}

// isMasked reports whether a file is empty, or a link to /dev/null.
func isMasked(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// readVariables adds the variables of an EnvironmentFile.
func (u *Unit) readVariables(path string) {
	if strings.ContainsAny(path, "%*?") { // we expand no wildcards, and few specifiers
		u.unread = path
	}
	u.variableFiles = append(u.variableFiles, path)
	variables, _ := assignments(exported.ReplaceAllString(u.read(path), ""))
	for name, text := range variables {
		u.variables[name] = unitValue{text, path}
	}
}

// read returns a file's text, or "" if the file is missing or can't be read.
func (u *Unit) read(path string) string {
	content, err := new(config.Guard).Read(path, "") // the file may be in etcd's own directory
	switch {
	case err == nil:
		u.files = append(u.files, path)
	case !errors.Is(err, fs.ErrNotExist) && !isMasked(path):
		u.unread = path
	}
	return userfile.Decode(path, content).Text
}

func last(lines []unitValue) unitValue {
	if len(lines) == 0 {
		return unitValue{}
	}
	return lines[len(lines)-1]
}

// forceWord matches the flag or the variable force-new-cluster, and its value. The flag may be in a variable or a script.
var forceWord = regexp.MustCompile(`(?:^|[\s"'=])(--?force-new-cluster|ETCD_FORCE_NEW_CLUSTER)(?:=[\\"']*(\w+|\$)|[\s"';]|$)`)

// ForcedByUnit says where etcd.service turns force-new-cluster on, or is "". root is as for Find. A script may pass any
// variable on, so a flag counts in each of them, and so does a flag whose value is a variable.
func ForcedByUnit(root string) string {
	u := ReadUnit(root)
	for _, value := range u.texts(u.command.text) {
		for _, match := range forceWord.FindAllStringSubmatch(value.text, -1) {
			if isOn, err := strconv.ParseBool(match[2]); isOn || err != nil { // a flag needs no value
				return match[1] + " in " + value.path
			}
		}
	}
	return ""
}
