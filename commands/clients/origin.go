package clients

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"etcdops/discover/datadir"
	"etcdops/discover/quote"
)

var (
	// parentField matches /proc/PID/stat, in which the process's name may contain anything.
	parentField = regexp.MustCompile(`(?s)^.*\) \S (\d+) `)
	// unitGroup matches the innermost unit in /proc/PID/cgroup: see cgroups(7).
	unitGroup = regexp.MustCompile(`(?m)^(?:0:|\d+:name=systemd):.*/([^/\n]+\.(?:service|scope))(?:/.*)?$`)
	// loginUnit matches the units that contain whatever a person or the system starts.
	loginUnit = regexp.MustCompile(`^(session-\w+\.scope|init\.scope|user@\d+\.service)$`)
	// starter matches the programs whose names don't tell what they have started, or why.
	starter = regexp.MustCompile(`^(systemd|init|sudo|su|runuser|timeout|flock|xargs)$`)
)

// readOrigin sets the parent and the unit of a running program, so that they are known after its end.
func (p *Programs) readOrigin(c *Client) {
	stat, _ := datadir.ReadKernelFile(p.path(c.PID, "stat"))
	groups, _ := datadir.ReadKernelFile(p.path(c.PID, "cgroup"))
	if found := parentField.FindSubmatch(stat); found != nil {
		parent, _ := strconv.Atoi(string(found[1]))
		if c.Parent = p.name(parent); c.Parent != "" {
			c.ParentPID = parent
		}
	}
	if found := unitGroup.FindSubmatch(groups); found != nil && !loginUnit.Match(found[1]) {
		c.Unit = quote.Key(string(found[1]))
	}
}

// ended returns nil unless a client was a process that no longer runs. Then it returns the client that
// stands for all such processes of one program, user and origin.
func (p *Programs) ended(c *Client) *Client {
	if c.PID == 0 || p.isRunning(c.PID, c.Program) {
		return nil
	}
	all := *c
	all.PID = 0
	if !p.isRunning(c.ParentPID, c.Parent) {
		all.ParentPID = 0
	}
	return all.named()
}

// isRunning reports whether a process has a name. One that waits for its parent to notice its end doesn't count.
func (p *Programs) isRunning(pid int, name string) bool {
	stat, _ := datadir.ReadKernelFile(p.path(pid, "stat"))
	state := string(stat[strings.LastIndexByte(string(stat), ')')+1:])
	return p.name(pid) == name && !strings.HasPrefix(state, " Z")
}

// origin returns the parent or the unit, whichever says more: cron.service runs many scripts, and sh many commands.
func (c *Client) origin() string {
	saysLittle := c.Parent == "" || shell.MatchString(c.Parent) || starter.MatchString(c.Parent)
	switch {
	case saysLittle && c.Unit != "":
		return c.Unit
	case c.ParentPID != 0:
		return fmt.Sprintf("%s, pid %d", c.Parent, c.ParentPID)
	}
	return c.Parent
}

// startedBy returns both the parent and the unit, for a sentence: "by backup.sh (pid 812) in cron.service".
func (c *Client) startedBy() string {
	var words []string
	if c.Parent != "" {
		words = append(words, "by", c.Parent)
	}
	if c.ParentPID != 0 {
		words = append(words, fmt.Sprintf("(pid %d)", c.ParentPID))
	}
	if c.Unit != "" {
		words = append(words, "in", c.Unit)
	}
	return strings.Join(words, " ")
}
