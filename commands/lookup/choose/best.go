package choose

// Attempt is a way that has been tried.
type Attempt struct {
	Way
	Answer Answer
}

// Answer is the result of trying a way.
type Answer int

// The answers, the best first. If no cluster answers, the command reports the failure that comes first here.
const (
	Found         Answer = iota // a cluster has answered, with the file's member if there is a file; later ways aren't tried
	WithoutMember               // a cluster has answered, but the file is a client's, or its member has left
	Unusable                    // the way's settings or TLS files can't be read
	Silent                      // no cluster has answered
	Absent                      // there was nothing to try, such as no member at the default client URL
)

// Best returns the index of the attempt that a command uses, or whose failure it reports. It returns -1 if none counts.
// Among equal answers, the earlier way wins.
func Best(tried []Attempt) int {
	best := -1
	for i, a := range tried {
		switch {
		case a.Answer == Absent, a.NeedsMember && a.Answer != Found: // it doesn't count
		case a.WithEtcdctlFiles && a.Answer == Unusable: // those files may be another user's
		case best < 0, a.Answer < tried[best].Answer:
			best = i
		case a.Answer == Silent && tried[best].Answer == Silent && a.saysMoreThan(tried[best].Way):
			best = i
		}
	}
	return best
}

// saysMoreThan reports whether the failure of a way is more useful than that of an earlier one. That is so if it had
// certificates, or if it has reached a member, while the earlier way had no particular cluster in mind.
func (w Way) saysMoreThan(earlier Way) bool {
	return w.WithEtcdctlFiles || (w.Place == DefaultClientURL && !earlier.File.Identifies)
}
