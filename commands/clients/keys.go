package clients

import (
	"bytes"
	"strconv"

	"etcdops/discover/quote"
	"etcdops/proxy/traffic"
)

// parseKey returns the key for a text in the form of the output.
func parseKey(text string) (key []byte, err error) {
	for text != "" {
		if text[0] != '\\' {
			key, text = append(key, text[0]), text[1:]
			continue
		}
		r, isRune, rest, err := strconv.UnquoteChar(text, '"')
		if err != nil {
			return nil, err
		}
		text = rest
		if isRune {
			key = append(key, string(r)...)
		} else {
			key = append(key, byte(r))
		}
	}
	return key, nil
}

const (
	allKeys = "(all keys)"
	zero    = "\x00" // as a range's start, the first key; as its end, "no upper limit"
)

func isAllKeys(r *traffic.Record) bool { return string(r.Key) == zero && string(r.End) == zero }

// describeKeys returns the key or the range of a request, and the number of its other keys.
func describeKeys(r *traffic.Record) string {
	text := quote.Key(string(r.Key))
	if len(r.Key) >= traffic.MaxKeyLen {
		text += "…"
	}

	switch {
	case len(r.Key) == 0:
		return "-"
	case len(r.End) == 0: // a single key needs no suffix
	case isAllKeys(r):
		text = allKeys
	case bytes.Equal(r.End, traffic.PrefixEnd(r.Key)):
		text += " (all)"
	case string(r.End) == zero:
		text += " (and all after it)"
	default:
		text += " up to " + quote.Key(string(r.End))
	}

	if r.Call == "DeleteRange" && r.Change == 0 && !r.Failed {
		text += " (not found)"
	}
	if r.Count > 0 {
		text += " +" + strconv.FormatInt(r.Count, 10)
	}
	return text
}

const (
	separators   = "/:" // the characters that end the name of a directory
	maxPrefixLen = 100  // in bytes
)

// prefixOf returns the group of a request's key: its first two directories or, below a selected prefix, the
// next directory. A key without such a directory is its own group.
func prefixOf(r *traffic.Record, below int) []byte {
	key := r.Key[:min(len(r.Key), maxPrefixLen)]
	if isAllKeys(r) {
		return []byte(allKeys)
	}
	first := dirEnd(key, max(below, 1))
	if second := dirEnd(key, first); first > 0 && second > 0 && below == 0 {
		return key[:second]
	} else if first > 0 {
		return key[:first]
	}
	return key
}

// parentOf returns the first directory of a prefix, or the prefix itself if it has none.
func parentOf(prefix string) string {
	if first := dirEnd([]byte(prefix), 1); first > 0 {
		return prefix[:first]
	}
	return prefix
}

// dirEnd returns the position after the first separator at or after from, or 0 if there is none.
func dirEnd(key []byte, from int) int {
	if i := bytes.IndexAny(key[min(from, len(key)):], separators); i >= 0 {
		return from + i + 1
	}
	return 0
}
