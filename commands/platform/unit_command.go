package platform

import (
	"cmp"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"etcdops/commands/config"
	"etcdops/commands/yamlfile"
)

// This file finds the settings that a unit's command and variables give etcd.

// These match a reference to a variable in a unit's command. systemd splits the value of the first kind into words.
var (
	wordReference   = regexp.MustCompile(`^\$\w+$`)
	bracedReference = regexp.MustCompile(`\$\$|\$\{\w+\}`)
)

// readCommand expands the command, and reads the config file that it names.
func (u *Unit) readCommand() {
	env := &environment{values: map[string]string{}}
	for name, value := range u.variables {
		env.values[name] = value.text
	}
	for _, word := range splitWords(strings.TrimLeft(u.command.text, "-@:+!")) { // these prefixes aren't part of the path
		if wordReference.MatchString(word) {
			u.words = append(u.words, splitWords(env.values[word[1:]])...)
		} else {
			u.words = append(u.words, env.expand(bracedReference, word))
		}
	}

	if script, isScript := shellScript(u.words); isScript { // as in RHEL's unit
		_, isComplete := scriptFlags(script, env)
		u.isDirect = isComplete && slices.Contains(shells, filepath.Base(u.words[0])) // a shell after docker is in a container
		u.words = slices.Concat(splitScript(env.expand(shellReference, script))...)
	} else if len(u.words) > 0 {
		started, _ := program(u.words)
		u.isDirect = started == startsEtcd || filepath.Base(u.words[0]) == "etcdops"
	}

	if path := u.pathIn(config.FileFlag).text; path != "" {
		u.inConfig, _ = config.ParseEtcdFile(yamlfile.Parse(path, []byte(u.read(path)))) // with a mistake, it names no directory
		u.configFile = path
	}
}

// setting returns the value that etcd gets for a flag. Its text is "" if the unit has none.
func (u *Unit) setting(name string) unitValue {
	if u.configFile != "" {
		return unitValue{u.inConfig[name].Text, u.configFile}
	}

	// The last flag wins. A command such as env or docker may also set the variable.
	variable := "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	for n, word := range slices.Backward(u.words) {
		key, text, hasValue := strings.Cut(word, "=")
		isFlag := key == "--"+name || key == "-"+name
		switch {
		case hasValue && (isFlag || key == variable):
			return unitValue{text, u.command.path}
		case isFlag && n+1 < len(u.words):
			return unitValue{u.words[n+1], u.command.path}
		}
	}
	return cmp.Or(u.forScript(name, variable), u.variables[variable])
}

// anyDirectory matches data-dir or wal-dir at the end of any flag's or variable's name, and the value.
var anyDirectory = regexp.MustCompile(`(?i)(data|wal)[-_]dir[= ]["']?([^\s"']+)`)

// forScript returns the directory that a unit hands to a script or a container in some other form than etcd's own variable,
// such as DATA_DIR, or a variable with flags. The script probably makes a flag of it.
func (u *Unit) forScript(name, variable string) unitValue {
	if u.isDirect {
		return unitValue{}
	}
	for _, value := range u.texts(strings.Join(u.words, " ")) {
		for _, match := range anyDirectory.FindAllStringSubmatch(value.text, -1) {
			if strings.EqualFold(match[1]+"-dir", name) && !strings.HasPrefix(value.text, variable+"=") {
				return unitValue{match[2], value.path}
			}
		}
	}
	return unitValue{}
}

// texts returns a form of the unit's command, and then each variable as NAME=VALUE.
func (u *Unit) texts(command string) []unitValue {
	texts := []unitValue{{command, u.command.path}}
	for _, name := range slices.Sorted(maps.Keys(u.variables)) {
		texts = append(texts, unitValue{name + "=" + u.variables[name].text, u.variables[name].path})
	}
	return texts
}

// pathIn is like setting for a path, which it makes absolute if it is known.
func (u *Unit) pathIn(name string) unitValue {
	path := u.setting(name)
	if path.isKnown() && !filepath.IsAbs(path.text) {
		path.text = filepath.Join(u.workDir, path.text)
	}
	return path
}

// isKnown reports whether there is a value, and nothing in it is left for systemd or a shell to expand.
func (v unitValue) isKnown() bool { return v.text != "" && !strings.ContainsAny(v.text, "$%`~") }
