package config

import (
	"errors"
	"maps"
	"slices"
	"strconv"

	"etcdops/commands/compat"
	"etcdops/discover/prose"
)

// formerCommand selects the rows of compat.Names. All commands that read settings have the same ones.
const formerCommand = "proxy start"

// settingNames returns the names of all flags, variables and keys, including the former ones.
func settingNames() (names []string) {
	for _, o := range new(Config).options() {
		names = append(names, o.name)
	}
	for _, row := range compat.Of(formerCommand, compat.Setting) {
		names = append(names, row.Name)
	}
	return names
}

// noteFormer adds a note for each former name among the values.
func (c *Config) noteFormer() {
	for _, name := range slices.Sorted(maps.Keys(c.values)) {
		given := c.values[name]
		row, found := compat.Find(formerCommand, name, compat.Setting, compat.Key)
		if isOn, _ := strconv.ParseBool(given.Text); found && (isOn || row.Kind != compat.Setting) {
			c.Notes.Add(given.Where, row.Now, row.Hint)
		}
	}
}

// tolerate reports whether a proxy starts although an option has this error, because a release did. It
// then corrects the field and adds a note.
func (c *Config) tolerate(o *option, err error) bool {
	where := c.Where(o.field)
	if o.field == &c.ListenClientHTTPURLs {
		c.Notes.Add(where, err.Error(), prose.F("use URLs such as %s", o.example))
		return true
	}
	row, found := compat.Find(formerCommand, o.name, compat.Minimum)
	if !found || !errors.As(err, new(tooSmallError)) {
		return false
	}
	c.Notes.Add(where, row.Now, row.Hint)
	return o.set(strconv.Itoa(o.min)) == nil
}
