package keys

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	largePercent  = 1  // of all bytes; a smaller prefix gets no row
	openedPercent = 90 // a prefix that has all keys gets no row if its large prefixes have this much
)

// Amount is what some keys take in the database.
type Amount struct {
	Keys    int64 `json:"keys"`    // without the deleted ones
	Current int64 `json:"current"` // the bytes of their current versions
	History int64 `json:"history"` // the bytes of old versions, and of deleted keys
}

func (a Amount) bytes() int64 { return a.Current + a.History }

func (a *Amount) add(b Amount) {
	*a = Amount{a.Keys + b.Keys, a.Current + b.Current, a.History + b.History}
}

// Group is a prefix with all keys under it.
type Group struct {
	Prefix Name `json:"prefix"`
	Depth  int  `json:"depth"` // the number of other groups that include it
	Amount
}

// tree adds up the keys under one prefix. It has an entry for each directory with keys of its own, but none for the levels
// above, so deep names cost nothing extra. A directory is the part of a key from the prefix up to the last slash.
type tree struct {
	prefix      Name
	directories map[string]*Amount
	total       Amount
}

func newTree(prefix Name) *tree { return &tree{prefix: prefix, directories: map[string]*Amount{}} }

// add counts a key, which must have the tree's prefix.
func (t *tree) add(key []byte, a Amount) {
	name := key[len(t.prefix):]
	name = name[:bytes.LastIndexByte(name, '/')+1]
	sum := t.directories[string(name)]
	if sum == nil {
		sum = new(Amount)
		t.directories[string(name)] = sum
	}
	sum.add(a)
	t.total.add(a)
}

// node is a large directory, with the large ones below it.
type node struct {
	name string
	Amount
	children []node
}

// groups returns the large prefixes, the largest first. Each is followed by the large ones that it includes.
func (t *tree) groups() []Group {
	nodes := t.large(slices.Sorted(maps.Keys(t.directories)), "")
	if len(nodes) == 1 && sumOf(nodes[0].children)*100 >= t.total.bytes()*openedPercent {
		nodes = nodes[0].children
	}
	return t.flatten(nodes, 0)
}

// large returns the large directories below parent. names are the sorted entries that begin with parent.
func (t *tree) large(names []string, parent string) (nodes []node) {
	isLarge := func(bytes int64) bool { return bytes*100 >= t.total.bytes()*largePercent }
	if len(names) > 0 && names[0] == parent { // its own keys
		names = names[1:]
	}

	for len(names) > 0 {
		n := node{name: names[0][:len(parent)+strings.IndexByte(names[0][len(parent):], '/')+1]}
		count := 0
		for ; count < len(names) && strings.HasPrefix(names[count], n.name); count++ {
			n.add(*t.directories[names[count]])
		}
		own := names[:count]
		names = names[count:]
		if !isLarge(n.bytes()) {
			continue
		}

		// A directory that has little beside one subdirectory is shown as that.
		n.name = commonPrefix(own[0], own[count-1])
		n.children = t.large(own, n.name)
		if len(n.children) == 1 && !isLarge(n.bytes()-n.children[0].bytes()) {
			n = n.children[0]
		}
		nodes = append(nodes, n)
	}
	slices.SortStableFunc(nodes, func(a, b node) int { return cmp.Compare(b.bytes(), a.bytes()) })
	return nodes
}

func sumOf(nodes []node) (bytes int64) {
	for _, n := range nodes {
		bytes += n.bytes()
	}
	return bytes
}

func (t *tree) flatten(nodes []node, depth int) (groups []Group) {
	for _, n := range nodes {
		groups = append(groups, Group{t.prefix + Name(n.name), depth, n.Amount})
		groups = append(groups, t.flatten(n.children, depth+1)...)
	}
	return groups
}

// row is a line of a table of prefixes.
type row struct {
	label string
	Amount
}

// rowsOf returns at most limit rows: the largest groups, and a last one for the keys that are in none of them.
func rowsOf(groups []Group, total Amount, limit int) (rows []row) {
	// A group is smaller than those that include it, so these stay.
	largest := slices.SortedStableFunc(slices.Values(groups), func(a, b Group) int { return cmp.Compare(b.bytes(), a.bytes()) })
	largest = largest[:min(len(largest), limit-1)]

	other := total
	for _, g := range groups {
		if !slices.Contains(largest, g) {
			continue
		}
		rows = append(rows, row{strings.Repeat("  ", g.Depth) + g.Prefix.String(), g.Amount})
		if g.Depth == 0 {
			other.add(Amount{-g.Keys, -g.Current, -g.History})
		}
	}

	switch {
	case other.bytes() == 0:
		return rows
	case len(rows) == 0:
		return []row{{"(all keys)", other}}
	}
	return append(rows, row{"(other keys)", other})
}
