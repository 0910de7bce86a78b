package traffic

import (
	"bytes"
	"slices"
)

// maxWatchedLen is how much of a stream's key is kept, in bytes.
const maxWatchedLen = 200

// include makes k a range that contains these keys, too.
func (k *key) include(keys *Keys) {
	for _, next := range keys.list {
		switch {
		case k.start == nil && len(next.start) <= maxWatchedLen && len(next.end) <= maxWatchedLen:
			*k = key{start: slices.Clone(next.start), end: slices.Clone(next.end)}
		case k.start == nil:
			*k = commonPrefix(next, next)
		case !bytes.Equal(k.start, next.start) || !bytes.Equal(k.end, next.end):
			*k = commonPrefix(*k, next)
		}
	}
}

// commonPrefix returns the longest prefix that contains both keys or ranges.
func commonPrefix(a, b key) key {
	n := min(commonLength(a.start, b.start), a.prefixLength(), b.prefixLength(), maxWatchedLen)
	if n == 0 || a.start[0] == 0 {
		return key{start: []byte{0}, end: []byte(noEnd)} // all keys
	}
	return key{start: slices.Clone(a.start[:n]), end: PrefixEnd(a.start[:n])}
}

// prefixLength returns the length of the prefix that all keys in the range have.
func (k *key) prefixLength() int {
	n := commonLength(k.start, k.end)
	switch {
	case len(k.end) == 0:
		return len(k.start)
	case len(k.end) == n+1 && len(k.start) > n && k.start[n] < 0xff && k.end[n] == k.start[n]+1:
		return n + 1
	}
	return n
}

func commonLength(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
