package report

import (
	"slices"
	"strings"

	"etcdops/commands/platform"
	"etcdops/discover/health"
	"etcdops/discover/health/plan"
	"etcdops/discover/prose"
)

// anyPlatform fits etcd's own service, and a promoted proxy.
var anyPlatform = &platform.Platform{Program: "etcd,etcdops", Log: "journalctl -u 'etcd*' -n 200"}

// how returns a sentence with the platform's way to do something, after a space, or "" if that is unknown.
func how(verb string, way prose.Text) prose.Text {
	if way == "" {
		return ""
	}
	return prose.F(" To %s: %s.", verb, way)
}

// setting names settings of a member, in the form in which they take effect.
func (a *adviser) setting(names ...string) string {
	if a.EtcdConfig != "" {
		return strings.Join(names, " and ") + " in " + a.EtcdConfig
	}
	return "--" + strings.Join(names, " and --")
}

// withWhyNoStart begins the step that starts this machine's member with what keeps it from starting.
func (a *adviser) withWhyNoStart(w words, s plan.Step) words {
	own := s.Members.Where(a.InFile.Has)
	if a.WhyNoStart == "" || (s.Action != health.Start && s.Action != health.Reach) || len(own) == 0 {
		return w
	}
	if len(s.Members) == 1 {
		w = say(prose.F("Then start etcd%s If it still exits, its log says why:", a.howToStart()), a.platform.Log)
	}
	return say(prose.F("On %s, %s. %s", own[0].Name, a.WhyNoStart, w.text), w.commands...)
}

// withLogNote adds what the platform's command for the log leaves out.
func (a *adviser) withLogNote(w words) words {
	if note := a.platform.LogNote; note != "" && slices.Contains(w.commands, a.platform.Log) {
		w.text = prose.Text(strings.TrimSuffix(string(w.text), ":")) + " (" + note + "):"
	}
	return w
}

// withRestart adds the restart that a step needs. No other function of the adviser adds one.
func (a *adviser) withRestart(w words, s plan.Step) words {
	r := s.Restart
	if r == nil {
		return w
	}

	way, name := a.platform.Restart, r.Member.Name
	if s.Action == health.RenewCertificate || s.Action == health.RenewPeerCertificate {
		way = a.platform.RenewBy
	}
	if a.verdict.With(health.SameName).Has(&r.Member) {
		name = machine(r.Member)
	}

	var text prose.Text
	switch r.Consent {
	case plan.Refused:
		return say(w.text+prose.F(" This step needs a restart, but %s must not stop before the other problems are solved.", name), w.commands...)
	case plan.Deferred:
		return say(w.text+" This step needs a restart too, so first finish the other step that has one.", w.commands...)
	case plan.AtRisk:
		text = prose.F(" Then restart %s. Choose a quiet time, because writes may stop during the restart: %s.", name, r.Reason)
	case plan.Agreed:
		text = prose.F(" Restart %s only if the --may-stop command below agrees.", name)
		w.commands = append(w.commands, a.members("--may-stop", a.all.Argument(&r.Member), "--wait", "5m"))
	}

	w.text += text + how("restart it", way)
	if r.HasMore {
		w.text += " Then check the cluster again to see which member is next."
	}
	return w
}

// howToStart returns the end of a sentence that begins with "Start etcd".
func (a *adviser) howToStart() prose.Text {
	if a.platform.Start == "" {
		return "."
	}
	return ": " + a.platform.Start + "."
}

// freePort returns the step for a member whose port a proxy has.
func (a *adviser) freePort(s plan.Step) words {
	switch m := s.Members[0]; {
	case a.Blocker.Stop == "":
		return say(prose.F("The port of %s is taken by %s. To see what to do, run this command as root.", m.Name, a.Blocker.Name))
	case m.Runs():
		return say(prose.F("The clients of %s on this machine reach %s instead. Stop the proxy, and give it other --listen-client-urls:", m.Name, a.Blocker.Name), a.Blocker.Stop)
	}
	var start prose.Text
	if p := a.Platform; p != nil {
		start = " (" + p.Start + ")"
	}
	return say(prose.F("%s can't start, because %s has its port. On this machine, stop the proxy with this command, and then start etcd%s:",
		s.Members[0].Name, a.Blocker.Name, start), a.Blocker.Stop)
}
