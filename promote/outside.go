package promote

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"etcdops/discover/datadir"
	"etcdops/discover/prose"
	"etcdops/promote/etcd"
)

// Outside says how 0.1.0 started a member's etcd: in a systemd unit, or else in a session of its own. The
// agent takes the member over as soon as nothing else runs it. It never stops that etcd: the operator does.
type Outside struct {
	Unit        string `json:"unit,omitempty"`
	DropIn      bool   `json:"drop_in,omitempty"`    // Unit is the proxy's, and a drop-in makes it run etcd
	ProxyUnit   string `json:"proxy_unit,omitempty"` // the proxy's unit, which was disabled in favor of Unit
	SharesPorts bool   `json:"shares_ports"`         // a proxy can listen beside that etcd
}

// unitDir is where 0.1.0 wrote units and drop-ins. Tests change it.
var unitDir = "/etc/systemd/system"

// file returns the file that makes systemd start the etcd at boot.
func (o *Outside) file() string {
	if o.DropIn {
		return filepath.Join(unitDir, o.Unit+".d", "zz-etcdops-member.conf")
	}
	return filepath.Join(unitDir, "multi-user.target.wants", o.Unit)
}

// OutsideError reports that the member's etcd isn't the agent's child: it is running, or a unit starts it.
type OutsideError struct {
	Name  string
	RunBy string // such as "systemd" or "process 812"

	running bool
}

func (e *OutsideError) Error() string {
	return fmt.Sprintf("etcdops 0.1.0 started the etcd of %s, which is still run by %s", e.Name, e.RunBy)
}

// TakeOverHint says how to make an agent run the member.
func (e *OutsideError) TakeOverHint() prose.Text {
	return `move it into the proxy's service, as docs/upgrading.md says under "A member from 0.1.0"`
}

// Outside returns nil unless something else runs the member's etcd.
func (p *Promoter) Outside() *OutsideError {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.journal.outside()
}

// outside is like Promoter.Outside. j may be nil.
func (j *journal) outside() *OutsideError {
	if j == nil || j.Plan.Outside == nil || !j.has(StepStart, eventBegin) {
		return nil
	}

	o, e := j.Plan.Outside, &OutsideError{Name: j.Plan.Name, RunBy: "another process"}
	var pid int
	if err := j.tryLock(); err != nil { // root doesn't open the file of another user
		pid = etcd.LockHolder(j.data.Path(etcd.Database))
		e.running = pid != 0 || errors.Is(err, datadir.ErrLocked)
	}

	_, missing := os.Lstat(o.file())
	switch {
	case o.Unit != "" && missing == nil: // even if it is stopped, the next boot starts it
		e.RunBy = "systemd"
	case !e.running:
		return nil
	case pid != 0:
		e.RunBy = fmt.Sprint("process ", pid)
	}
	return e
}

// InTheWay is like Outside, but returns nil if a proxy can run beside that etcd. Call it before Resume.
func (p *Promoter) InTheWay() *OutsideError {
	if e := p.Outside(); e != nil && (p.Phase().IsMember() || (e.running && !p.journal.Plan.Outside.SharesPorts)) {
		return e
	}
	return nil
}

// adopt records that the member's etcd is the agent's child from now on. Any other etcd in its data directory
// is then the child of a killed agent, and is already stopping.
func (p *Promoter) adopt() (err error) {
	if j := p.journal; j.Plan.Outside != nil {
		plan := j.stored
		plan.Outside = nil
		p.locked(func() {
			if err = j.store(plan); err == nil {
				j.Plan.Outside = nil
			}
		})
	}
	return err
}
