package report

import (
	"etcdops/commands/console"
	"etcdops/discover/health"
)

// ownRows returns the row of the member on this machine, if the cluster lists it.
func (r *Members) ownRows() health.Rows {
	return r.Rows().Where(func(m *health.Row) bool { return r.Own != nil && m.ID == r.Own.ID })
}

// noteOwnFailure says why the member on this machine isn't running.
func (r *Members) noteOwnFailure(page *console.Page) {
	if r.OwnFailure == nil {
		return
	}
	text := "The member on this machine " + r.OwnFailure.Describe()
	if len(r.ownRows()) == 0 { // so no step has the hint
		text += "; " + r.OwnFailure.Hint
	}
	page.Note("", text)
}
