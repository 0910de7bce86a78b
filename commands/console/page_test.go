package console

import (
	"strings"
	"testing"
)

func TestWideFitsATerminal(t *testing.T) {
	table := Table{Header: []string{"NAME", "STATUS"}, Wide: []string{"ID", "PEER URL"}}
	table.Add("m1", "healthy", "8e9e05c52164694d", "http://10.0.0.1:2380")
	for width, want := range map[int]string{
		0: `
NAME  STATUS   ID                PEER URL
m1    healthy  8e9e05c52164694d  http://10.0.0.1:2380
`,
		40: `
NAME  STATUS   ID
m1    healthy  8e9e05c52164694d

NAME  PEER URL
m1    http://10.0.0.1:2380
`,
	} {
		var got strings.Builder
		c := Console{Stdout: &got, StdoutWidth: width}
		if err := c.Print(FormatWide, nil, Page{Tables: []Table{table}}); err != nil || got.String() != want {
			t.Errorf("%d columns: %v\n%s", width, err, &got)
		}
	}
}

func TestNoteThatRepeatsTheName(t *testing.T) {
	var page Page
	page.Note("unstarted", "it was added, but has never started")
	page.Note("unstarted", "unstarted")
	var got strings.Builder
	c := Console{Stdout: &got}
	if err := c.Print("", nil, page); err != nil || got.String() != "unstarted: it was added, but has never started\n" {
		t.Errorf("got %q, %v", &got, err)
	}
}

func TestAdvise(t *testing.T) {
	page := Page{Verdict: "Writes fail."}
	page.Advise("Make room:", Quote("etcdctl", "defrag", "--endpoints", "https://10.0.0.1:2379", "--cacert", "/etc/a --b/ca.crt"), "true")
	for width, want := range map[int]string{
		0:  "  etcdctl defrag --endpoints https://10.0.0.1:2379 --cacert '/etc/a --b/ca.crt'\n",
		40: "  etcdctl defrag \\\n    --endpoints https://10.0.0.1:2379 \\\n    --cacert '/etc/a --b/ca.crt'\n",
	} {
		var out strings.Builder
		c := Console{Stdout: &out, StdoutWidth: width}
		if err := c.Print("", nil, page); err != nil || out.String() != "Writes fail.\n\nMake room:\n"+want+"  true\n" {
			t.Errorf("%d columns: %v\n%s", width, err, &out)
		}
	}
}

func TestWideLeavesOutAPartWithoutValues(t *testing.T) {
	table := Table{Header: []string{"URL", "ANSWER"}, Wide: []string{"CERTIFICATE", "EXPIRES"}}
	table.Add("http://10.0.0.1:2380", "answered by a peer", "", "")
	var got strings.Builder
	c := Console{Stdout: &got, StdoutWidth: 42}
	err := c.Print(FormatWide, nil, Page{Tables: []Table{table}})
	if want := "\nURL                   ANSWER\nhttp://10.0.0.1:2380  answered by a peer\n"; err != nil || got.String() != want {
		t.Errorf("%v\n%s", err, &got)
	}
}
