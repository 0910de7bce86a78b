package promotion

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"etcdops/commands/console"
	"etcdops/commands/lookup/local"
	"etcdops/discover/prose"
)

// This file says what starts the agent again. The agent only knows in which service's control group it runs, and that
// service may be disabled, or belong to another program, such as a CI runner.

// systemctlTimeout is how long a plan waits for systemd.
const systemctlTimeout = 5 * time.Second

// service is the systemd service in whose control group the agent runs.
type service struct {
	name  string // "" if there is none
	role  role
	state string // as "systemctl is-enabled" prints it; "" if it is unknown
}

// role is what the agent is to its service.
type role int

const (
	unknownRole  role = iota // systemd can't be asked, or the service is a user's
	mainProcess              // the service starts the agent
	otherProcess             // a wrapper script or a job has started the agent
)

// askService asks systemd about the service of the agent with this process ID. name may be "".
func askService(ctx context.Context, name string, pid int) service {
	if name == "" {
		return service{}
	}
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	ask := func(args ...string) string { // it returns "" if systemctl fails
		output, _ := exec.CommandContext(ctx, "systemctl", append(args, "--", name)...).Output()
		return strings.TrimSpace(string(output))
	}
	// Unlike the property UnitFileState, is-enabled reads the links again.
	return newService(name, pid, ask("show", "--property=MainPID"), ask("is-enabled"))
}

// newService returns a service from systemctl's answers, which may be "".
func newService(name string, pid int, mainPID, state string) service {
	s := service{name: name, state: state}
	switch main, _ := strconv.Atoi(strings.TrimPrefix(mainPID, "MainPID=")); main {
	case 0:
		s.role = unknownRole
	case pid:
		s.role = mainProcess
	default:
		s.role = otherProcess
	}
	return s
}

// startsAtBoot reports whether systemd has confirmed that it starts the agent after a boot.
func (s service) startsAtBoot() bool { return s.role == mainProcess && s.state == "enabled" }

// afterBoot says what starts the member after a boot, or what the operator has to check.
func (s service) afterBoot() prose.Text {
	const makeSure = "make sure that something starts this proxy"
	switch {
	case s.name == "":
		return "no systemd service: " + makeSure
	case s.startsAtBoot():
		return prose.F("started by %s, like the proxy", s.name)
	case s.role == otherProcess:
		return prose.F("not the main process of %s: "+makeSure, s.name)
	case s.role == unknownRole || s.state == "":
		return prose.F("not checked: make sure that %s starts this proxy", s.name)
	case s.state == "disabled":
		return prose.F("%s is disabled: unless another unit starts it, run `%s`", s.name, console.Quote("systemctl", "enable", s.name))
	}
	return prose.F("%s is %s, not enabled: make sure that something starts it", s.name, s.state)
}

// howToRestart ends the sentence "To apply them, …".
func (s service) howToRestart() prose.Text {
	switch {
	case s.name == "":
		return local.StartAgain + "."
	case s.role == mainProcess:
		return prose.F("run: `systemctl restart %s`", console.Quote(s.name))
	}
	return prose.F("restart etcdops. If %s is its own service, restart that.", s.name)
}
