package member

import (
	"cmp"
	"strings"

	"github.com/coreos/go-semver/semver"
)

// ParseVersion returns the numbers in a version of etcd, or 0.0.0 if it has none. A cluster's version, such as 3.5, is
// 3.5.0. A suffix such as -rc.0 or -k3s1 is dropped, because semver would sort that build before its own release.
func ParseVersion(text string) semver.Version {
	numbers := strings.TrimSuffix(text, strings.TrimLeft(text, "0123456789."))
	ofThreeParts, _ := semver.NewVersion(numbers)
	ofTwoParts, _ := semver.NewVersion(numbers + ".0")
	return *cmp.Or(ofThreeParts, ofTwoParts, new(semver.Version))
}

// IsVersionIn reports whether the version of a build is first or a later one, and before end. A version without a patch
// level names no build.
func IsVersionIn(text, first, end string) bool {
	version := ParseVersion(text)
	return strings.Count(text, ".") >= 2 && !version.LessThan(ParseVersion(first)) && version.LessThan(ParseVersion(end))
}
