package promote

import (
	"errors"
	"fmt"
)

// Errors returned when an operation can't begin.
var (
	ErrRunning = errors.New("another command is changing this machine's role")
	ErrNotOpen = errors.New("this process is starting or stopping")
)

var errInterrupted = errors.New("interrupted")

// PhaseError reports that an operation isn't possible in the current phase.
type PhaseError struct{ Phase Phase }

func (e *PhaseError) Error() string {
	return "another command was faster: this machine is now in the phase " + string(e.Phase)
}

// HalfwayError reports that a promotion or demotion was interrupted, or can't continue now.
type HalfwayError struct {
	Step string
	Err  error
}

func (e *HalfwayError) Error() string { return e.Step + ": " + e.Err.Error() }
func (e *HalfwayError) Unwrap() error { return e.Err }

// UndoneError reports that a promotion or demotion has failed and was undone.
type UndoneError struct {
	Err     error
	Refused bool // the cluster refused the change, so there was nothing to undo
}

func (e *UndoneError) Error() string { return e.Err.Error() }
func (e *UndoneError) Unwrap() error { return e.Err }

// LostDataError reports that a member's data is missing. The member must not start with an empty
// directory, because it would forget its votes.
type LostDataError struct {
	Member  string
	DataDir string
}

func (e *LostDataError) Error() string {
	return fmt.Sprintf("%s is a member, but its data is missing in %s", e.Member, e.DataDir)
}
