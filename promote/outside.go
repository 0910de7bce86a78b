package promote

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"etcdops/discover/datadir"
	"etcdops/promote/etcd"
)

// Outside says how ba54547 started a member's etcd: in a systemd unit, or else in a session of its own. The
// agent takes the member over as soon as nothing else runs it. It never stops that etcd of its own accord,
// because an upgrade must not restart a member.
type Outside struct {
	Unit        string `json:"unit,omitempty"`
	DropIn      bool   `json:"drop_in,omitempty"`    // Unit is the proxy's, and a drop-in makes it run etcd
	ProxyUnit   string `json:"proxy_unit,omitempty"` // was disabled in favor of Unit
	SharesPorts bool   `json:"shares_ports"`         // a proxy can listen beside that etcd
}

// unitFolder is where ba54547 wrote units and drop-ins. Tests change it.
var unitFolder = "/etc/systemd/system"

// file returns the file that makes systemd start the etcd at boot.
func (o *Outside) file() string {
	if o.DropIn {
		return filepath.Join(unitFolder, o.Unit+".d", "zz-etcdops-member.conf")
	}
	return filepath.Join(unitFolder, "multi-user.target.wants", o.Unit)
}

// OutsideError reports that the member's etcd isn't the agent's child: it is running, or a unit starts it.
type OutsideError struct {
	Name    string
	RunBy   string // such as "etcd-m4.service" or "process 812"
	command string // makes it stop for good; "" if unknown

	running, hasUnit, startsProxy bool
	pid                           int
}

func (e *OutsideError) Error() string {
	return fmt.Sprintf("an earlier version of etcdops started the etcd of %s, which is still run by %s", e.Name, e.RunBy)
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
	if err := j.tryLock(); err != nil { // root doesn't open the file of another user
		e.pid = etcd.LockHolder(j.data.Path(etcd.Database))
		e.running = e.pid != 0 || errors.Is(err, datadir.ErrLocked)
	}
	_, missing := os.Lstat(o.file())
	e.hasUnit = o.Unit != "" && missing == nil
	switch e.startsProxy = e.hasUnit && o.ProxyUnit != ""; {
	case e.hasUnit && o.DropIn:
		e.RunBy, e.command = o.Unit, fmt.Sprintf("rm %s && systemctl daemon-reload && systemctl restart %s", o.file(), o.Unit)
	case e.hasUnit:
		if e.RunBy, e.command = o.Unit, "systemctl disable --now "+o.Unit; o.ProxyUnit != "" {
			e.command += " && systemctl enable --now " + o.ProxyUnit
		}
	case !e.running:
		return nil
	case e.pid != 0:
		e.RunBy, e.command = fmt.Sprint("process ", e.pid), fmt.Sprint("kill ", e.pid)
	}
	return e
}

// StopHint says how to stop that etcd for good.
func (e *OutsideError) StopHint() string {
	if e.command == "" {
		return "stop that process"
	}
	return "run: " + e.command
}

// TakeOverHint says how to make an agent run the member, if there is none.
func (e *OutsideError) TakeOverHint() string {
	if e.startsProxy {
		return "to let etcdops run it, " + e.StopHint()
	}
	return "to let etcdops run it, " + e.StopHint() + "; then start the proxy with the same flags as before"
}

// canStop reports whether a signal is enough to stop the etcd for good.
func (e *OutsideError) canStop() bool { return !e.hasUnit && e.pid != 0 }

// InTheWay is like Outside, but returns nil if a proxy can run beside that etcd. Call it before Resume.
func (p *Promoter) InTheWay() *OutsideError {
	if e := p.Outside(); e != nil && (p.Phase().IsMember() || e.running && !p.journal.Plan.Outside.SharesPorts) {
		return e
	}
	return nil
}

// stopOutside tells an etcd that ba54547 started to stop, but only for --continue and --abort.
func (p *Promoter) stopOutside() error {
	var isAsked bool
	p.locked(func() { isAsked = p.last.Running })
	switch e := p.Outside(); {
	case e == nil:
		return nil
	case e.hasUnit || !isAsked:
		return e
	case e.pid != 0: // otherwise it is exiting
		p.Sayf("stopping the etcd that an earlier version of etcdops started, process %d", e.pid)
		_ = syscall.Kill(e.pid, syscall.SIGTERM) // the caller waits for its lock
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
