package promote

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
	"etcdops/discover/remote"
	"etcdops/promote/cluster"
)

const stagedName = "staged.json"

// Staged is the member that the last --stage env has added. The operator starts its etcd, so the phase
// remains PhaseProxy. The member is only remembered for --abort and --continue.
type Staged struct {
	Request
	MemberID  member.MemberID `json:"member_id"`
	Endpoints []string        `json:"endpoints"` // the client URLs of the other members
	// TLS contains the proxy's settings for the Endpoints, so that a command can ask them without the proxy.
	TLS remote.TLSSettings `json:"tls"`

	file string // the name of the file in StateDir that records this member
}

func newStaged(plan *Plan, id member.MemberID, endpoints []string, settings map[string]string) *Staged {
	s := &Staged{Request: plan.Request, MemberID: id, Endpoints: endpoints, TLS: remote.TLSSettingsIn(settings), file: stagedName}
	s.AddOnly = false
	return s
}

// readStaged returns nil if no member was staged in a data directory. A damaged file counts as none, but a
// file that is too large is an error.
func readStaged(dataDir string) (*Staged, error) {
	text, err := readStagedFile(dataDir)
	if errors.Is(err, datadir.ErrTooLarge) {
		return nil, err
	}
	s := &Staged{file: stagedName}
	if json.Unmarshal(text, s) != nil {
		s = nil
	}
	return s, nil
}

func readStagedFile(dataDir string) ([]byte, error) {
	dir, err := datadir.Open(filepath.Join(dataDir, datadir.StateDir))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	file, err := dir.OpenFile(stagedName, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return datadir.ReadAll(file)
}

// stage only adds the member.
func (p *Promoter) stage(ctx context.Context, plan *Plan) error {
	id, initialCluster, err := p.cluster.Add(ctx, plan.Name, plan.PeerURLs)
	if err != nil && !errors.As(err, new(*cluster.UnknownOutcomeError)) {
		return &UndoneError{Err: err, Refused: true}
	} else if err != nil {
		return err
	}
	p.Agent.RefreshSoon()
	p.locked(func() { p.last.MemberID, p.last.Variables = id, p.Variables(plan, initialCluster) })
	if err := p.setStaged(newStaged(plan, id, p.cluster.Endpoints, p.TLS)); err != nil {
		p.Sayf("--abort and --continue won't know this member: %v", err)
	}
	return nil
}

// unstage removes the staged member and its alarms, but only while it is a learner.
func (p *Promoter) unstage(ctx context.Context) error {
	if err := p.cluster.Remove(ctx, p.staged.MemberID, true); err != nil {
		return halfway(stepUndo, err)
	}
	p.Sayf("learner %s is no longer in the cluster", p.staged.MemberID)
	p.Agent.RefreshSoon()
	if err := p.cluster.Disarm(ctx, p.staged.MemberID); err != nil {
		return halfway(stepUndo, err)
	}
	return halfway(stepUndo, p.setStaged(nil))
}

// setStaged replaces the staged member. s may be nil.
func (p *Promoter) setStaged(s *Staged) error {
	if s == nil && p.staged == nil {
		return nil
	}
	dir, err := datadir.Make(filepath.Join(p.DataDir, datadir.StateDir), 0o700)
	if err != nil {
		return err
	}
	defer dir.Close()

	if s != nil {
		text, _ := json.Marshal(s) // can't fail for this type
		err = dir.WriteFile(stagedName, append(text, '\n'), 0o600)
	}
	if old := p.staged; err == nil && old != nil {
		if isReplaced := (s != nil && old.file == stagedName) || (p.journal != nil && old.file == journalName); !isReplaced {
			err = dir.Remove(old.file)
		}
	}

	if err == nil {
		p.locked(func() { p.staged = s })
	}
	return err
}
