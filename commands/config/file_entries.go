package config

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"etcdops/commands/yamlfile"
)

// entry is a key of a config file with its value, or with the mistake that keeps it from having one.
type entry struct {
	key     string // the full key, with the sections above it: peer-transport-security.cert-file
	line    int
	items   []*yaml.Node // the value, or the items of its list
	mistake mistake

	// priority sorts the entries so that a section's own keys follow those that "<<" merges into it.
	priority []int
}

type mistake int

const (
	noMistake   mistake = iota
	noKeys              // the document is a text or a list
	nestedKey           // as in {{ name }}
	joinedKey           // as in {proxy:readonly}
	repeatedKey         // the entries for its second value follow
)

// flatten returns the entries of a document, in the order of the file.
func (r *fileReader) flatten(document *yaml.Node) []entry {
	if document.Kind != yaml.MappingNode && !yamlfile.IsNull(document) {
		return []entry{{line: document.Line, mistake: noKeys}}
	}
	return r.appendValue(nil, entry{line: document.Line}, document)
}

// appendValue appends the entry for the value of a key, or those for the keys below it.
func (r *fileReader) appendValue(entries []entry, e entry, value *yaml.Node) []entry {
	o, isFlag := r.options[flagName(e.key)]
	isSetting := (isFlag && !r.isIgnored(o.name)) || e.key == allowedCN
	switch {
	case yamlfile.IsNull(value) && strings.ContainsAny(e.key, ":=") && !r.isBelowIgnored(e.key):
		return append(entries, e.with(joinedKey))
	case yamlfile.IsNull(value), value.Kind == yaml.MappingNode && len(value.Content) == 0:
		return entries // a key without a value isn't set
	case value.Kind == yaml.MappingNode && !isSetting:
		return r.appendSection(entries, e, value)
	}

	e.items = yamlfile.Items(value)
	for _, item := range e.items {
		if item.Kind == yaml.MappingNode && isFlag && !isSetting { // it may have a key that was indented by mistake
			entries = r.appendSection(entries, e, item)
		}
	}
	return append(entries, e)
}

func (r *fileReader) appendSection(entries []entry, parent entry, section *yaml.Node) []entry {
	prefix := strings.TrimPrefix(parent.key+".", ".")
	seen := map[string]*yaml.Node{}
	for i := 0; i < len(section.Content); i += 2 {
		name, value := section.Content[i], section.Content[i+1]
		e := entry{key: prefix + name.Value, line: name.Line, priority: slices.Concat(parent.priority, []int{i})}
		switch {
		case yamlfile.IsMerge(name):
			for j, merged := range slices.Backward(yamlfile.Items(value)) {
				e.key, e.priority = parent.key, slices.Concat(parent.priority, []int{-1, i, -j})
				entries = r.appendValue(entries, e, merged)
			}
		case name.Kind != yaml.ScalarNode && !r.isBelowIgnored(prefix):
			entries = append(entries, e.with(nestedKey))
		default:
			if earlier := seen[name.Value]; earlier != nil && !isRepetition(earlier, value) {
				entries = append(entries, e.with(repeatedKey))
			}
			seen[name.Value] = value
			entries = r.appendValue(entries, e, value)
		}
	}
	return entries
}

// isRepetition reports whether two values are the same text, or aliases of the same node.
func isRepetition(a, b *yaml.Node) bool {
	return a == b || (a.Value == b.Value && len(a.Content)+len(b.Content) == 0)
}

func (e entry) with(m mistake) entry {
	e.mistake = m
	return e
}

// flagName returns the name of the flag for a key, or "" if the key has no effect.
func flagName(key string) string {
	// In etcd's sample files up to 3.3, the keys in this section have a prefix: peer-cert-file
	// instead of cert-file.
	if name, isNested := fileKeys[strings.Replace(key, "peer-transport-security.peer-", "peer-transport-security.", 1)]; isNested {
		return name
	}
	return key
}

// isIgnored reports whether a name is that of a flag that only a member uses.
func (r *fileReader) isIgnored(name string) bool {
	o, isFlag := r.options[name]
	return isFlag && o.field == nil && otherNames[name] == ""
}

// maxKeyLen is more than the length of any key that etcd knows.
const maxKeyLen = 500

// isBelowIgnored reports whether a key is a part of the value of a flag that only a member uses.
func (r *fileReader) isBelowIgnored(key string) bool {
	for i, char := range key {
		if char == '.' && i < maxKeyLen && r.isIgnored(flagName(key[:i])) {
			return true
		}
	}
	return false
}
