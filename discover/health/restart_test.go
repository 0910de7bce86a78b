package health

import (
	"strings"
	"testing"
)

func TestMayRestart(t *testing.T) {
	const unknownLeader = "3; all no-status; all no-metrics; all no-peer-link"
	for description, want := range map[string]string{ // the answers for m1, which leads, and for m2
		"3":                               "yes yes",
		"3; all no-metrics":               "links_unknown yes",
		"3; m2 no-metrics; m3 no-metrics": "links_unknown yes",
		"3; m1 no-metrics; m2 no-metrics": "yes yes",
		"3; all uncounted":                "links_unknown yes",
		"3; all ambiguous":                "links_unknown yes",
		"3; m2 ambiguous":                 "yes yes",
		"3; all depth-links":              "links_unknown yes",
		"3; m2 local; m3 local":           "links_unknown yes",
		"3; m1 local; all no-metrics":     "links_unknown yes",
		"3; m2 no-metrics; m3 down m2":    "link_down yes",
		"3; all no-metrics; m3 stopped":   "stopped stopped",
		"3; all no-status":                "yes yes",
		"3; all no-status; all uncounted": "links_unknown yes",
		unknownLeader:                     "links_unknown links_unknown",
		"2; all no-metrics":               "too_few_voters too_few_voters",
		"5; m2 no-metrics; m3 no-metrics": "yes yes",
		"5; all uncounted; m5 stopped":    "links_unknown yes",
		"4; m2 no-metrics; m3 no-metrics": "links_unknown yes",
		"3; m2 forced":                    "yes force_new_cluster",
		"3; m1 forced; all no-metrics":    "force_new_cluster yes",
		"2; m1 forced":                    "force_new_cluster too_few_voters",
		"2; m2 learner; m1 forced":        "force_new_cluster yes",
		"3; m2 stopped; m2 forced":        "stopped force_new_cluster",
		"1; m1 forced":                    "too_few_voters",
	} {
		v := Judge(evidenceOf(t, description))
		var got []string
		for _, m := range v.Members[:min(2, len(v.Members))] {
			stop := v.MayRestart(m)
			got = append(got, map[bool]string{true: "yes", false: string(stop.Code)}[stop.MayStop])
			if stop.Code == LinksUnknown && (stop.Successor.ID == m.ID || !v.MayStop(m).MayStop) {
				t.Errorf("%s: %s is followed by %s, and MayStop is %+v", description, m.Name, stop.Successor.Name, v.MayStop(m))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", description, got, want)
		}
	}
}
