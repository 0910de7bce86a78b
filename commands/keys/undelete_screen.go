package keys

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"etcdops/commands/backup"
	"etcdops/commands/console"
)

// The rows of the tables. With a file, the list and the plan share a screen.
const (
	minListRows = 2
	maxPlanRows = 5
)

// list sets the deletions, and prints them. A file without any needs no list.
func (u *undelete) list(keys []*Key) error {
	u.State, u.Deletions = StateListed, deletionsOf(keys, u.Prefix)
	if u.Format == console.FormatJSON || (len(u.Deletions) == 0 && !u.onlyLists()) {
		return nil
	}

	history := console.Textf("under %s can be undone. %s", u.Prefix.short(), u.describeHistory())
	page := console.Page{Verdict: console.Textf("%s %s", console.Counted(int64(len(u.Deletions)), "deletion"), history), Origin: u.origin()}
	if leased := where(keys, func(k *Key) bool { return k.Outcome == Leased && k.DeletedIn != 0 }); len(leased) > 0 && u.onlyLists() {
		page.Note("", fmt.Sprintf("%s had a lease, and can't be put back.", console.Counted(int64(len(leased)), "deleted key")))
	}

	if len(keys) == 0 {
		page.Note("", "No current key has this prefix either. Wildcards don't work, and slashes count.")
	}

	switch {
	case len(u.Deletions) == 0:
		page.Verdict = "No deletion " + history
		page.Advise("To take the keys from a backup, name its file:", u.undeleteCommand("--snapshot", "FILE"))
	case u.onlyLists():
		page.Advise("A compaction can delete this history at any time. Take a backup now:", u.backupCommand())
		u.addDeletions(&page)
	default:
		page = console.Page{Verdict: console.Textf("The file's own history has %s under %s.", console.Counted(int64(len(u.Deletions)), "deletion"), u.Prefix.short())}
		u.addDeletions(&page)
	}

	err := u.Print("", nil, page)
	if len(u.Keys) > 0 { // the plan follows
		u.Sayf("")
	}
	return err
}

// addDeletions adds the table, and the command for the largest deletion.
func (u *undelete) addDeletions(page *console.Page) {
	shown := slices.SortedFunc(slices.Values(u.Deletions), compareDeletions)
	largest := strconv.FormatInt(shown[0].Revision, 10)
	switch {
	case u.onlyLists():
		page.Advise("To put the largest back (for several, use --revision N-M):", u.undeleteCommand("--revision", largest))
	case backup.IsPipe(u.Snapshot), len(with(u.Keys, Missing)) > 0: // the plan below is probably what is meant
		page.Advise("Only if the file is from after the mistake, add --revision with one of these.")
	default:
		page.Advise("If the file is from after the mistake, put the largest back:", u.undeleteCommand("--revision", largest, "--snapshot", u.Snapshot))
	}

	otherLines := 4 // the heading, and a note
	if !u.onlyLists() {
		otherLines += 14 // the plan
	}
	if limit := max(u.linesLeft(*page)-otherLines, minListRows); len(shown) > limit {
		shown = shown[:limit]
		page.Note("", "These are the largest; -o wide lists all.")
	}

	slices.SortFunc(shown, func(a, b Deletion) int { return cmp.Compare(a.Revision, b.Revision) })
	table := console.Table{Header: []string{"REVISION", "KEYS", "SIZE", "KEY OR PREFIX"}}
	for _, d := range shown {
		table.Add(d.Revision, humanize.Comma(d.Keys), size(d.Size), d.Prefix)
	}
	table.AlignRight(1, 2)
	fitNames(&table, 3, u.StdoutWidth)
	page.Tables = []console.Table{table}
}

// undeleteCommand returns this command with other flags.
func (u *undelete) undeleteCommand(flags ...string) string {
	if u.Prefix[0] == '-' {
		return u.command("undelete", flags...) + " -- " + console.Quote(string(u.Prefix))
	}
	return u.command("undelete", append([]string{string(u.Prefix)}, flags...)...)
}

// backupCommand names a directory, because the name of a file might be that of the backup from before the mistake.
func (u *undelete) backupCommand() string { return u.command("backup", "./") }

func (u *undelete) origin() string {
	return fmt.Sprintf("Cluster %s, through %s.", u.answer.ClusterID, u.answer.Through)
}

func (u *undelete) describeHistory() string {
	if u.Compacted <= 0 {
		return "The history has never been compacted."
	}
	return fmt.Sprintf("The history is compacted up to revision %d.", u.Compacted)
}

// nothingFound returns the error for options that select no key.
func (u *undelete) nothingFound() error {
	if !u.Revisions.isSet() {
		return console.Fail(console.ExitFailed, fmt.Errorf("the file has no current key under %s", u.Prefix.short()), "check the prefix, which has no wildcards, with `etcdops du --snapshot FILE`; or use an earlier backup; or add --revision for one of the file's own deletions")
	}
	if u.Revisions.First <= u.Compacted {
		return console.Fail(console.ExitFailed, fmt.Errorf("the history is compacted up to revision %d, and has no deletion under %s in %s", u.Compacted, u.Prefix.short(), u.Revisions),
			"name a backup from before the compaction with --snapshot FILE; if it is also from before the deletion, leave --revision out")
	}
	return console.Fail(console.ExitFailed, fmt.Errorf("the history up to revision %d has no deletion under %s in %s", u.keyspace.Revision, u.Prefix.short(), u.Revisions),
		"leave --revision out, to list the deletions, or for a backup from before the mistake")
}

// idlePage is the plan if no key is to be created.
func (u *undelete) idlePage() console.Page {
	page := console.Page{Verdict: "There is no key to create.", Origin: u.origin()}
	u.noteSkipped(&page)
	return page
}

func (u *undelete) planPage(keys []*Key) console.Page {
	values := "the values in the file"
	if u.Revisions.isSet() {
		values = "the values from before the deletion in " + u.Revisions.String()
	}
	page := console.Page{
		Verdict: console.Textf("This creates %s under %s, with %s. It overwrites nothing. Each gets a new revision, and version 1.",
			console.Counted(int64(len(keys)), "key"), u.Prefix.short(), values),
		Origin: u.origin(),
		Tables: []console.Table{u.planTable(keys)},
	}

	u.noteSkipped(&page)
	if !u.Revisions.isSet() {
		page.Note("", "Keys that were deleted on purpose since the file was saved come back too.")
	}
	if deletions := len(deletionsOf(keys, u.Prefix)); deletions > 1 {
		page.Note("", fmt.Sprintf("This undoes %d deletions. Make sure that none of them was on purpose.", deletions))
	}
	if u.Revisions.isSet() && slices.ContainsFunc(keys, func(k *Key) bool { return strings.HasPrefix(string(k.Key), "/registry/") }) {
		page.Note("", "Kubernetes deletes objects again if it had marked them. For those, use a backup from before the mistake.")
	}
	if u.lacksChecksum {
		page.Note("", "The file has no checksum, so damage inside a value can't be noticed.")
	}
	if u.Revisions.isSet() && u.Revisions.First <= u.Compacted {
		page.Note("", u.describeHistory()+" Earlier deletions stay.")
	}
	if u.IsForeign {
		page.Note("", "The file has none of this cluster's members, so it may be from another cluster.")
	}
	return page
}

// planTable has a few keys by their names, and more by their prefixes.
func (u *undelete) planTable(keys []*Key) console.Table {
	var rows []row
	t := newTree(u.Prefix)
	for _, k := range keys {
		t.add([]byte(k.Key), Amount{Keys: 1, Current: k.Size})
		if len(keys) <= maxPlanRows || u.Format == console.FormatWide {
			rows = append(rows, row{k.Key.String(), Amount{Keys: 1, Current: k.Size}})
		}
	}
	if rows == nil {
		rows = rowsOf(t.groups(), t.total, maxPlanRows)
	}

	table := console.Table{Header: []string{"KEY OR PREFIX", "KEYS", "SIZE"}}
	for _, r := range rows {
		table.Add(r.label, humanize.Comma(r.Keys), size(r.Current))
	}
	table.AlignRight(1, 2)
	fitNames(&table, 0, u.StderrWidth)
	return table
}

// noteSkipped says how many of the selected keys aren't created, and why.
func (u *undelete) noteSkipped(page *console.Page) {
	for _, skip := range []struct {
		outcome Outcome
		reason  string
	}{
		{Exists, "that the cluster has"},
		{Rewritten, "that changed again after that deletion"},
		{Leased, "that had a lease, as locks and registrations do"},
		{TooLarge, "whose name is too long for a request"},
	} {
		if count := len(with(u.Keys, skip.outcome)); count > 0 {
			page.Note("", fmt.Sprintf("Skipped: %s %s.", console.Counted(int64(count), "key"), skip.reason))
		}
	}
}

func (u *undelete) showEnd() {
	if returned := len(with(u.Keys, Returned)); returned > 0 {
		u.Sayf("Skipped: %s that somebody else has created meanwhile.", console.Counted(int64(returned), "key"))
	}
	if u.Created > 0 {
		u.Sayf("%s Put %s back (%s).", u.Err.Good.Sprint("✓"), console.Counted(int64(u.Created), "key"), u.written)
	}
}
