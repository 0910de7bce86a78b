package health

import (
	"fmt"
	"slices"

	"etcdops/discover/member"
)

// This file is about a member that runs as a cluster of one, at an address that a larger cluster lists. The evidence may
// be about either of the two clusters.

// findStray adds the problems Stray, BesideEmpty and NotChosen.
func (v *Verdict) findStray() {
	hasKeys := slices.ContainsFunc(v.Members, func(m Row) bool { return m.Revision > member.EmptyRevision })
	for _, other := range v.evidence.Foreign {
		if !other.ListsMember {
			continue
		}
		v.OtherCluster = other.ClusterID
		if other.Revision == member.EmptyRevision && hasKeys {
			v.add(BesideEmpty, v.Members...)
		} else {
			v.add(Stray, v.Members...)
		}
	}

	withKeys := v.Members.Where(func(m *Row) bool { return m.Stray && m.OtherClusterRevision > member.EmptyRevision })
	if len(withKeys) > 0 && !hasKeys && len(v.Members.Voters().Serving()) > 0 {
		v.add(BesideEmpty, withKeys...)
	}

	if v.evidence.StrayOf != 0 && !v.Has(OtherCluster) {
		v.OtherCluster = v.evidence.StrayOf
		v.add(NotChosen, v.Members...)
	}
}

func (v *Verdict) describeStray() string {
	return fmt.Sprintf("it runs alone, while cluster %s serves without it and still lists its address", v.OtherCluster)
}

// describeTwoClusters returns the verdict for the problems of findStray.
func (v *Verdict) describeTwoClusters() string {
	const refuses = "The proxy refuses requests until you choose a cluster"
	switch stray := v.Members.Names("and") + " is a stray member: " + v.describeStray() + "."; {
	case v.Has(Stray) && v.Has(NotChosen):
		return stray + " " + refuses + "."
	case v.Has(Stray):
		return stray
	case v.Has(NotChosen):
		return fmt.Sprintf("%s: %s runs alone, and cluster %s has had a higher revision.", refuses, v.Members.Names("and"), v.OtherCluster)
	}
	return v.With(BesideEmpty).Names("and") + " runs alone with its keys, while a cluster that has never stored a key lists its address."
}
