package cmdline

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// ManPages returns a man page in man(7) format for the program and for each of its commands. The keys
// are file names, such as "etcdops-proxy-start.1". The date has the format 2006-01-02.
func ManPages(program *cli.Command, version, date string) map[string]string {
	pages := map[string]string{}
	add := func(usage, command string) {
		name := strings.Join(strings.Fields(program.Name+" "+command), "-")
		pages[name+".1"] = roff(".TH %q 1 ", strings.ToUpper(name)) + date +
			roff(" %q\n.SH NAME\n%s \\- %s\n", program.Name+" "+version, name, usage) +
			DescribeAll(program, command).roff()
	}
	usage, _, _ := strings.Cut(program.Description, ".")
	add(usage, "")
	var names []string
	for _, leaf := range leaves(program, "") {
		add(leaf.Usage, leaf.name)
		names = append(names, program.Name+"-"+strings.ReplaceAll(leaf.name, " ", "-")+"(1)")
	}
	pages[program.Name+".1"] += service() + files() + exitStatus() + roff(".SH SEE ALSO\n%s\n", strings.Join(names, ", "))
	return pages
}

// service returns the section about the service in scripts/package.
func service() string {
	return roff(".SH SERVICE\n%s\n.PP\n.RS\n.nf\n%s\n.fi\n.RE\n.PP\n%s\n",
		"The service etcdops.service runs a proxy as the user etcdops.\n"+
			"Name a member of your cluster in its config file, and start it:",
		"echo 'initial-cluster: http://10.0.0.1:2380' \\\n"+
			"    >> /etc/etcdops/proxy.yaml\n"+
			"systemctl enable --now etcdops\n"+
			"etcdops proxy status",
		"Clients connect to http://localhost:2379.\n"+
			"To read the log, run journalctl -u etcdops.\n"+
			"After a promotion, the same service runs the member.")
}

func files() string {
	return Section{"Files", [][2]string{
		{"/etc/etcdops/proxy.yaml", "the service's config file; each flag of etcdops proxy start is a key"},
		{"/etc/default/etcdops", "the service's environment variables; they override the config file"},
		{"/var/lib/etcdops", "the service's data directory"},
		{"/usr/share/doc/etcdops/docs", "the documentation; begin with tutorial.md or proxy.md"},
	}}.roff()
}

func exitStatus() string {
	return Section{"Exit status", exitCodes()}.roff() + roff(".PP\n%s\n", otherExitCodes)
}

// roff returns all sections after NAME.
func (d Description) roff() string {
	page := roff(".SH SYNOPSIS\n%s\n", d.Synopsis)
	if d.Text() != "" {
		page += roff(".SH DESCRIPTION\n%s\n", d.Text())
	}
	for _, s := range d.Sections {
		page += s.roff()
	}
	if d.Note != "" {
		page += roff(".PP\n%s\n", d.Note)
	}
	if d.Examples != "" {
		page += roff(".SH EXAMPLES\n.nf\n%s\n.fi\n", d.Examples)
	}
	return page
}

func (s Section) roff() string {
	page := roff(".SH %q\n", strings.ToUpper(s.Title))
	for _, row := range s.Rows {
		page += roff(".TP\n.B %s\n%s\n", row[0], row[1])
	}
	return page
}

// roff is like fmt.Sprintf for strings, but escapes the characters that are special in man(7).
func roff(format string, args ...any) string {
	if false {
		_ = fmt.Sprintf(format, args...) // makes go vet check the formats of the callers
	}
	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`, `"`, `\(dq`, "'", `\(aq`, "\n.", "\n\\&.")
	escaped := make([]any, len(args))
	for i, arg := range args {
		escaped[i] = strings.TrimPrefix(escape.Replace(fmt.Sprint("\n", arg)), "\n") // the first line may begin with a dot, too
	}
	return fmt.Sprintf(strings.ReplaceAll(format, "%q", `"%s"`), escaped...)
}
