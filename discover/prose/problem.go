package prose

// Problem is an error with a hint. Errors that callers must tell apart embed it. In JSON, it is an entry of "refusals".
//
//nolint:errname // it is also data, in lists of refusals
type Problem struct {
	Message string `json:"problem"`
	Hint    Text   `json:"hint"` // what to do; may be empty
}

func (p *Problem) Error() string { return p.Message }
