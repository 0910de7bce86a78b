package choose

import (
	"slices"
	"testing"
)

// TestPrecedence in package lookup tests Ways, with command lines and real files.

var (
	live     = File{Path: "live", IsMember: true, Data: DataPresent, Identifies: true}
	leftover = File{Path: "leftover", IsMember: true, Data: DataGone, Identifies: true}
	empty    = File{Path: "empty", IsMember: true, IsEmpty: true}
	closed   = File{Path: "closed", IsUnreadable: true}

	peerURLs, clientURL = Way{Place: DefaultPeerURLs}, Way{Place: DefaultClientURL}
)

func inFile(file File) Way { return Way{Place: PlatformFile, File: file} }

func TestBest(t *testing.T) {
	flags, again := Way{Level: OnlyFlags}, Way{Level: OnlyFlags, WithEtcdctlFiles: true}
	needsMember := Way{Place: PlatformFile, File: empty, NeedsMember: true}
	for name, test := range map[string]struct {
		tried []Attempt
		want  int
	}{
		"a guess has to answer":               {[]Attempt{{inFile(leftover), Silent}, {peerURLs, Found}}, 1},
		"a running etcd beats a former one":   {[]Attempt{{inFile(leftover), WithoutMember}, {peerURLs, Found}}, 1},
		"a former cluster beats none":         {[]Attempt{{inFile(leftover), WithoutMember}, {peerURLs, Silent}, {clientURL, Absent}}, 0},
		"a file explains the silence":         {[]Attempt{{inFile(leftover), Silent}, {peerURLs, Silent}, {clientURL, Silent}}, 0},
		"an unreadable file may be the cause": {[]Attempt{{inFile(leftover), Silent}, {inFile(closed), Unusable}, {peerURLs, Silent}}, 1},
		"a member at the client port":         {[]Attempt{{needsMember, Silent}, {peerURLs, Silent}, {clientURL, Silent}}, 2},
		"nothing at the client port":          {[]Attempt{{needsMember, Silent}, {peerURLs, Silent}, {clientURL, Absent}}, 1},
		"the failure with certificates":       {[]Attempt{{flags, Silent}, {again, Silent}}, 1},
		"another user's certificates":         {[]Attempt{{flags, Silent}, {again, Unusable}}, 0},
		"the member isn't listed":             {[]Attempt{{needsMember, WithoutMember}}, -1},
	} {
		if got := Best(test.tried); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

func TestRivals(t *testing.T) {
	proxysFile := Config{IsFlag: true, HasSource: true}
	etcdctl, variables := Way{Place: EtcdctlVariables}, Way{Level: OnlyVariables}
	for name, test := range map[string]struct {
		facts Facts
		want  []Way
	}{
		"a flag decides":               {Facts{SourceFlag: true, Config: proxysFile, SourceVariable: true, EtcdctlCluster: true}, nil},
		"so does --data-dir":           {Facts{DataDirFlag: true, SourceVariable: true, EtcdctlCluster: true}, nil},
		"but not beside a file":        {Facts{Config: proxysFile, DataDirFlag: true, DataDirIsOurs: true}, []Way{{Place: DataDir, Level: NoSources}}},
		"a file and variables":         {Facts{Config: proxysFile, SourceVariable: true, EtcdctlCluster: true}, []Way{variables, etcdctl}},
		"a file with a data directory": {Facts{Config: Config{IsFlag: true}, DataDirVariable: true, DataDirIsOurs: true}, []Way{{Place: ConfigAlone}}},
		"a proxy":                      {Facts{EtcdctlCluster: true, Machine: Machine{Proxies: 1}}, []Way{etcdctl}},
		"a member's file":              {Facts{Machine: Machine{Files: []File{leftover, live}}}, []Way{peerURLs}},
		"etcdctl takes that file":      {Facts{Command: Etcdctl, Machine: Machine{Files: []File{live}}}, nil},
		"so does a read":               {Facts{Command: EtcdctlRead, Machine: Machine{Files: []File{live}}}, nil},
	} {
		ways, err := Ways(test.facts)
		if err != nil {
			t.Fatal(name, err)
		}
		if got := Rivals(test.facts, ways[0]); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// The operator may mean the member in this machine's settings, rather than whatever has the default ports.
func TestFilesAreRivalsOfAGuess(t *testing.T) {
	for command, want := range map[Command][]Way{Defrag: {inFile(leftover), inFile(closed)}, Etcdctl: {inFile(leftover), inFile(closed)}, EtcdctlRead: nil} {
		facts := Facts{Command: command, Machine: Machine{Files: []File{leftover, closed, empty}}}
		for _, used := range []Way{peerURLs, clientURL, inFile(empty)} {
			if got := Rivals(facts, used); !slices.Equal(got, want) {
				t.Errorf("command %d, %+v: got %+v", command, used, got)
			}
		}
	}
}
