package promote

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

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
	Name    string
	RunBy   string // such as "etcd-m4.service" or "process 812"
	command string // the shell command that stops that etcd for good; "" if unknown

	running, startsProxy bool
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
	var pid int
	if err := j.tryLock(); err != nil { // root doesn't open the file of another user
		pid = etcd.LockHolder(j.data.Path(etcd.Database))
		e.running = pid != 0 || errors.Is(err, datadir.ErrLocked)
	}

	// The unit names are validated, because root is told to run the command, and the service's user can write the journal.
	_, missing := os.Lstat(o.file())
	hasUnit := missing == nil && unitName.MatchString(o.Unit) && (o.DropIn || strings.HasPrefix(o.Unit, "etcd-"))
	hasProxyUnit := unitName.MatchString(o.ProxyUnit)
	e.startsProxy = hasUnit && hasProxyUnit

	switch {
	case hasUnit && o.DropIn:
		e.RunBy, e.command = o.Unit, "rm "+o.file()+" && systemctl daemon-reload && systemctl restart "+o.Unit
	case hasUnit:
		e.RunBy, e.command = o.Unit, "systemctl disable --now "+o.Unit
		if hasProxyUnit {
			e.command += " && systemctl enable --now " + o.ProxyUnit
		}
	case !e.running:
		return nil
	case pid != 0:
		e.RunBy, e.command = fmt.Sprint("process ", pid), fmt.Sprint("kill ", pid)
		if hasProxyUnit {
			e.command += " && systemctl enable " + o.ProxyUnit
		}
	}
	return e
}

var unitName = regexp.MustCompile(`^\w[\w@:.-]*\.service$`)

// stopCost begins the hints that stop that etcd.
const stopCost = "unless `etcdops members --may-stop NAME` agrees, writes fail while the member is stopped; "

// StopHint says how to stop that etcd for good.
func (e *OutsideError) StopHint() prose.Text { return stopCost + e.howToStop() }

// TakeOverHint says how to make an agent run the member, if no agent is running.
func (e *OutsideError) TakeOverHint() prose.Text {
	hint := stopCost + "to let etcdops run it, " + e.howToStop()
	if e.startsProxy {
		return hint
	}
	return hint + "; then start the proxy with the same flags as before"
}

func (e *OutsideError) howToStop() prose.Text {
	if e.command == "" {
		return "stop that process"
	}
	return prose.F("run: `%s`", e.command)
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
