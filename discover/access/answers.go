package access

// Answers sums up whether the members ask for a certificate at their client URLs.
type Answers struct {
	IsAsked bool // a member asks for one, at any URL
	Voters  int
	Open    int // the voters that have answered at their advertised URLs, and ask for none there
	Pending int // the voters that haven't asked for one, but whose answers are missing
}

// AddVoter counts a voter by what its advertised URLs have shown. One that asks at any of them isn't open, because its
// other URLs may only be within reach of a few machines.
func (a *Answers) AddVoter(asks, isPending, hasAnswered bool) {
	a.Voters++
	switch {
	case asks:
		a.IsAsked = true
	case isPending:
		a.Pending++
	case hasAnswered:
		a.Open++
	}
}

// Verdict is what a proxy does with the clients of its forbidden URLs.
type Verdict uint8

// The verdicts.
const (
	NotAsked  Verdict = iota // they are served: no member asks for the proxy's certificate
	MostOpen                 // they are served: more than half of the voters let anybody in, so a refusal would protect nothing
	Undecided                // that depends on the pending voters
	Refused
)

// Verdict decides by the majority, so that one wrong member neither locks everybody out, nor lets everybody in. With
// lendsUser, clients would act as the user in the proxy's certificate, which is more than an open member gives them.
func (a Answers) Verdict(lendsUser bool) Verdict {
	switch half := a.Voters / 2; {
	case !a.IsAsked:
		return NotAsked
	case lendsUser || a.Open+a.Pending <= half:
		return Refused
	case a.Open <= half:
		return Undecided
	}
	return MostOpen
}

// Serves reports whether the clients get in now.
func (v Verdict) Serves() bool { return v == NotAsked || v == MostOpen }
