package report

import (
	"etcdops/commands/platform"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// anyPlatform fits etcd's own service, and a promoted proxy.
var anyPlatform = &platform.Platform{Program: "etcd,etcdops", Log: "journalctl -u 'etcd*' -n 20"}

// platformOf returns how the members are operated, if all are like the one on this machine. Where proxies run, some
// may have been promoted.
func platformOf(local *platform.Platform, hasProxy bool) *platform.Platform {
	if local == nil || hasProxy && !local.ManagesMembers() {
		return anyPlatform
	}
	return local
}

// how returns a sentence with the platform's way to do something, after a space, or "" if that is unknown.
func how(verb string, way prose.Text) prose.Text {
	if way == "" {
		return ""
	}
	return prose.F(" To %s: %s.", verb, way)
}

func (a *adviser) howToRestart() prose.Text { return how("restart it", a.platform.Restart) }
func (a *adviser) howToRenew() prose.Text   { return how("renew them", a.platform.Renew) }

// howToStart returns the end of a sentence that begins with "Start etcd".
func (a *adviser) howToStart() prose.Text {
	if a.platform.Start == "" {
		return "."
	}
	return ": " + a.platform.Start + "."
}

// freePort returns the step for a member whose port a proxy has.
func (a *adviser) freePort(s plan.Step) words {
	if a.Blocker.Stop == "" {
		return say(prose.F("%s is down, and %s has its port. To see what to do, run this command as root.", s.Members[0].Name, a.Blocker.Name))
	}
	var start prose.Text
	if p := a.Platform; p != nil {
		start = " (" + p.Start + ")"
	}
	return say(prose.F("%s can't start, because %s has its port. On this machine, stop the proxy with this command, and then start etcd%s:",
		s.Members[0].Name, a.Blocker.Name, start), a.Blocker.Stop)
}
