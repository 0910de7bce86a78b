package report

import (
	"strings"

	"etcdops/commands/console"
	"etcdops/commands/lookup/ask"
	"etcdops/discover/prose"
	"etcdops/discover/source"
)

// setting is a flag of "proxy start", or a key in its config file.
type setting struct{ name, value string }

// proxyBeside returns how to run a proxy on a machine whose platform has a file with the cluster's settings. That proxy
// leaves etcd's ports alone, and gives nobody new access to a certificate. The result is nil for other searches.
func proxyBeside(d *ask.Discovery) []console.Advice {
	var endpoints []string
	for _, c := range d.Resolution.Clients {
		if endpoint, err := source.ParseEndpoint(c.URL, false); c.Used && err == nil && strings.HasPrefix(endpoint, "http") {
			endpoints = append(endpoints, endpoint)
		}
	}

	if d.ConfigFile == "" || d.HasAgent || len(endpoints) == 0 || len(d.Resolution.Others) > 0 {
		return nil
	}
	if d.Swappable {
		return []console.Advice{{Warning: true, Step: console.Step{
			Text:     "Another user can replace the TLS files, which root would read for a proxy. If you trust that user, this prints the proxy's settings:",
			Commands: []string{console.Quote("etcdops", "proxy", "discover", "--config-file", d.ConfigFile)},
		}}}
	}

	settings := []setting{{"data-dir", "/var/lib/etcdops"}, {"endpoints", strings.Join(endpoints, ",")}}
	where := prose.Text("at a unix socket that other users can't use")
	switch {
	case d.TLSFiles.Cert == "":
		settings, where = append(settings, setting{"listen-client-urls", "http://127.0.0.1:12379"}), "at a port of its own"
	case d.HasPackage:
		settings = append(settings, setting{"listen-client-urls", "unix:///run/etcdops-proxy/etcd.sock"}, setting{"unix-socket-mode", "0600"})
	default:
		settings = append(settings, setting{"listen-client-urls", "unix:///run/etcdops.sock"}, setting{"unix-socket-mode", "0600"})
	}

	var files []setting
	for _, file := range []setting{{"cacert", d.TLSFiles.CA}, {"cert", d.TLSFiles.Cert}, {"key", d.TLSFiles.Key}} {
		if file.value != "" {
			files = append(files, file)
		}
	}

	step := asCommand(where, append(settings, files...))
	if d.HasPackage {
		step = asService(where, settings, files)
	}
	return []console.Advice{{Step: step, Warning: true}}
}

func asCommand(where prose.Text, settings []setting) console.Step {
	words := []string{"etcdops", "proxy", "start"}
	for _, s := range settings {
		words = append(words, "--"+s.name, s.value)
	}
	return console.Step{Text: prose.F("If you want a proxy here, %s, run this as root:", where), Commands: []string{console.Quote(words...)}}
}

// asService copies the TLS files, because the service's user can't read the platform's.
func asService(where prose.Text, settings, files []setting) console.Step {
	text := prose.F("If you want a proxy here, %s, paste this as root. It replaces the service's settings", where)
	if len(files) > 0 {
		text += ". Copy the certificates again when they are renewed"
	}

	parts := []string{"cd /etc/etcdops"}
	for _, file := range files {
		copied := "etcd-" + file.name + ".pem"
		parts = append(parts, console.Quote("install", "-m", "640", "-g", "etcdops", file.value, copied))
		settings = append(settings, setting{file.name, copied})
	}

	write := []string{"printf", `%s: %s\n`}
	for _, s := range settings {
		write = append(write, s.name, s.value)
	}
	parts = append(parts, "cp --backup=t proxy.yaml proxy.yaml.old", console.Quote(write...)+" >proxy.yaml", "systemctl enable etcdops", "systemctl restart etcdops")
	return console.Step{Text: text + ":", Commands: []string{"(" + strings.Join(parts, " && ") + ")"}}
}
