package keys

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"etcdops/commands/backup"
	"etcdops/commands/console"
	"etcdops/commands/defrag"
	"etcdops/commands/lookup"
	"etcdops/commands/lookup/ask"
	"etcdops/discover/health"
	"etcdops/discover/member"
	"etcdops/discover/prose"
	"etcdops/discover/remote"
	"etcdops/promote/recovery/storage"
)

// The codes of the advice in Usage.
const (
	stepDefrag     = "defrag"
	stepCompact    = "compact"
	stepDeleteKeys = "delete_keys"
)

// du is one use of the command.
type du struct {
	*console.Console
	Options
	usage    *Usage
	snapshot storage.Snapshot
	members  health.Rows // empty for a file
}

// Du prints what fills a database. target is nil if the options name a snapshot.
func Du(ctx context.Context, c *console.Console, target *lookup.Target, opts Options) (err error) {
	d := &du{Console: c, Options: opts}
	if target == nil {
		err = opts.readFile(ctx, c, d.read)
	} else {
		err = d.readCluster(ctx, target)
	}
	if err != nil {
		return err
	}
	return d.print()
}

func (d *du) readCluster(ctx context.Context, target *lookup.Target) error {
	answer, err := target.Members(ctx, ask.Question{Depth: health.DepthStatus})
	if err != nil {
		return err
	}
	d.members = answer.Evidence.Members
	saved, err := backup.ReadCluster(ctx, d.Console, target, answer, d.read)
	if err == nil {
		d.usage.ClusterID, d.usage.Member = saved.ClusterID, saved.Member
	}
	return err
}

// read is a backup.Reader. It leaves out the verification, which would take most of the time.
func (d *du) read(ctx context.Context, file *os.File) (*storage.Snapshot, error) {
	k, err := storage.OpenKeyspace(file)
	if err != nil {
		return nil, err
	}
	defer k.Close()

	t := newTally(d.Prefix)
	if err := k.Walk(ctx, t.add); err != nil {
		return nil, err
	}
	d.snapshot, d.usage = k.Snapshot, t.usage(k)
	return &d.snapshot, nil
}

// advise adds the steps that make room. The last one frees most.
func (d *du) advise(page *console.Page) {
	u := d.usage
	if voters := d.members.Voters(); len(voters.Serving()) < len(voters) {
		page.Advise("Not all voters serve. First see why:", d.command("members"))
	}

	// All members have the same records, so what a larger file has beyond this one can be freed.
	largest := slices.MaxFunc(append(health.Rows{{DBSize: u.Size}}, d.members...), func(a, b health.Row) int { return cmp.Compare(a.DBSize, b.DBSize) })
	extra := largest.DBSize - u.Size
	if !defrag.IsLittleGain(extra, largest.DBSize, false) {
		page.Note("", fmt.Sprintf("The file of %s has %s, and so %s more to free.", largest.Name, size(largest.DBSize), size(extra)))
	}

	isFull := slices.Contains(d.snapshot.Alarms, remote.AlarmNoSpace)
	isWorthIt := func(gain int64) bool { return !defrag.IsLittleGain(gain, largest.DBSize, isFull) }
	defragGain, compactGain := u.defragGain+extra, u.compactGain+extra
	keysTakeMore := compactGain < u.Current || !isWorthIt(compactGain)

	// A compaction always frees a little more than a defragmentation alone, but it can't be undone.
	compacts := compactGain > 2*defragGain && isWorthIt(compactGain) && (isFull || !keysTakeMore)
	smallGain := prose.F("Deleting the history and defragmenting would free about %s. ", size(compactGain))
	if !keysTakeMore || isFull || isWorthIt(defragGain) {
		page.Advice = append(page.Advice, console.Advice{Step: d.defragStep(compacts, isFull, extra)})
		smallGain = ""
	}
	if keysTakeMore {
		text := prose.F("%sFor more room, delete keys or raise the quota: see `etcdops help database-full`", smallGain)
		page.Advice = append(page.Advice, console.Advice{Step: console.Step{Code: stepDeleteKeys, Text: text}})
	}
}

// defragStep returns the advice for "etcdops defrag". extra is how much larger another member's file is.
func (d *du) defragStep(compacts, isFull bool, extra int64) console.Step {
	var flags []string
	u, free := d.usage, d.usage.Free+extra
	step := console.Step{Code: stepDefrag, Text: prose.F("To free about %s, without deleting anything", size(u.defragGain+extra))}
	if compacts {
		step = console.Step{Code: stepCompact, Text: prose.F("To free about %s, delete the history of all keys for good", size(u.compactGain+extra))}
		flags = append(flags, "--compact")
		free += u.historyPages
	}
	if isFull {
		step.Text += " (this ends the alarm NOSPACE if there is room)"
	} else if defrag.IsLittleGain(free, u.Size+extra, false) { // the gain is in half-empty pages, which "defrag" can't see
		flags = append(flags, "--all")
	}
	if d.Snapshot != "" {
		step.Text += ", in the file's cluster"
	}

	voters := slices.DeleteFunc(slices.Clone(d.snapshot.Members), func(m member.Member) bool { return m.IsLearner })
	if len(voters) <= 2 && !isFull {
		step.Text += " (clients may wait meanwhile, and leases may expire)"
		flags = append(flags, "--allow-downtime")
	}
	step.Text += ":"
	step.Commands = []string{d.command("defrag", flags...)}
	return step
}

func (d *du) print() error {
	u := d.usage
	page := console.Page{Verdict: d.verdict()}
	d.advise(&page)
	u.Advice = page.Advice

	const headingLines, minKeys, minPrefixes = 4, 3, 4
	lines := max(d.linesLeft(page)-headingLines, minKeys+minPrefixes)
	rows := rowsOf(u.Prefixes, u.Selected, lines-minKeys)
	page.Tables = []console.Table{d.prefixTable(rows), d.keyTable(u.LargestKeys[:min(len(u.LargestKeys), lines-len(rows))])}
	return d.Print(d.Format, u, page)
}

// verdict splits the file. All parts have the unit and the digits of the whole, and each ends where the next one begins,
// so that the rounded figures add up too.
func (d *du) verdict() console.Text {
	u := d.usage
	whole, unit := humanize.ComputeSI(float64(u.Size))
	steps := math.Pow10(2 - int(math.Log10(whole))) // per unit, for three digits
	round := func(bytes int64) float64 { return math.Round(float64(bytes) / float64(u.Size) * whole * steps) }
	part := func(from, to int64) string { return humanize.Ftoa((round(to)-round(from))/steps) + " " + unit + "B" }

	place := "in the file"
	if u.Member != "" {
		place = "at " + u.Member
	}
	text := console.Textf("%s %s: %s of current keys, %s of history, %s of the rest.",
		part(0, u.Size), place, part(0, u.Current), part(u.Current, u.bytes()), part(u.bytes(), u.Size))
	text += console.Textf("\nOf the rest, %s is free space. Revision %d", part(u.Size-u.Free, u.Size), u.Revision)
	if u.ClusterID != 0 {
		text += console.Textf(" of cluster %s", u.ClusterID)
	}
	text += "."

	switch under := u.Selected; {
	case len(d.Prefix) == 0:
		return text
	case under.bytes() == 0:
		return text + console.Textf("\nNeither the current keys nor the history have the prefix %s.", d.Prefix.short())
	default:
		return text + console.Textf("\nUnder %s: %s with %s, and %s of history.", d.Prefix.short(), console.Counted(under.Keys, "key"), size(under.Current), size(under.History))
	}
}

func (d *du) prefixTable(rows []row) console.Table {
	const barWidth = 15
	var largest int64
	for _, r := range rows {
		largest = max(largest, r.bytes())
	}
	cells := func(bytes int64) int { return int((bytes*barWidth + largest/2) / largest) }

	table := console.Table{Header: []string{"PREFIX", "KEYS", "CURRENT █", "HISTORY ░", " "}}
	for _, r := range rows {
		bar := strings.Repeat("█", cells(r.Current)) + strings.Repeat("░", cells(r.bytes())-cells(r.Current))
		table.Add(r.label, humanize.Comma(r.Keys), size(r.Current), size(r.History), bar+" ")
	}
	table.AlignRight(1, 2, 3)
	fitNames(&table, 0, d.StdoutWidth)
	return table
}

func (d *du) keyTable(keys []LargeKey) console.Table {
	table := console.Table{Header: []string{"LARGEST KEYS", "VERSIONS", "SIZE", " "}}
	for _, k := range keys {
		state := " "
		if k.IsDeleted {
			state = "deleted"
		}
		table.Add(k.Key, humanize.Comma(int64(k.Versions)), size(k.Size), state)
	}
	table.AlignRight(1, 2)
	fitNames(&table, 0, d.StdoutWidth)
	return table
}
