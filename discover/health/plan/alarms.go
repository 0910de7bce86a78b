package plan

import (
	"slices"

	"etcdops/discover/health"
)

// alarms adds the steps for wrong data, or else for a full database.
func (p *planner) alarms() {
	p.wrongData()
	p.solve(health.AtQuota, health.Ask) // the remedy depends on the alarm, and needs a login anyway
	if p.needsRoom() && len(MayCrash(p.Verdict)) == 0 {
		p.full()
	}
}

// needsRoom is false during the alarm CORRUPT, because etcd doesn't compact then.
func (p *planner) needsRoom() bool { return p.Has(health.Full) && !p.Has(health.Corrupt) }

func (p *planner) wrongData() {
	odd, named := p.With(health.DataDiffers), p.With(health.Corrupt)
	switch {
	case p.mustStay(odd): // see members
	case p.IsMinority(odd) && odd[0].Problem == health.DataDiffers && isNewest(&odd[0], p.Members.Without(odd...)): // the others may have lost their data
		p.add(health.ChooseData, health.DataDiffers, odd)
	case p.IsMinority(odd) && odd[0].Problem == health.DataDiffers:
		p.add(health.StopMember, health.DataDiffers, odd)
	case p.IsMinority(odd): // only the alarm names them
		p.add(health.ChooseData, health.Corrupt, odd)
	case len(odd) == 0 && len(named) > 0 && len(named.Answering()) == 0:
		p.add(health.Disarm, health.Corrupt, named)
	case len(odd) > 0 || p.Has(health.Corrupt):
		p.steps = append(p.steps, Step{Action: health.ChooseData, Cause: health.DataDiffers})
	}
}

func isNewest(m *health.Row, others health.Rows) bool {
	return !slices.ContainsFunc(others, func(other health.Row) bool { return other.Revision >= m.Revision })
}

// mustStay reports whether the members with wrong data are a minority that the quorum still needs.
func (p *planner) mustStay(odd health.Rows) bool {
	return p.IsMinority(odd) && !p.MayStop(odd[0]).MayStop
}
