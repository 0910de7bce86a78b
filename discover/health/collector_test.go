package health

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"etcdops/scripts/testkit/fake"
)

// The advice for a member without TLS at its https peer URL must not change when a command is repeated.
func TestSecondLookHasTheSameEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &beatingCluster{versions: []string{"3.5", "3.5", "3.5"}}
		first := c.start(t, rand.New(rand.NewPCG(1, 0)))
		first[2].PeerURLs = []string{"https://m3:2380"}
		new(fake.Member).Serve(t, "m3:2380")
		second := slices.Clone(first)
		var collector Collector
		collector.look(t.Context(), &Inspector{}, first)
		collector.look(t.Context(), &Inspector{}, second)
		if !first[2].PeerNoTLS || c.pages.Load() != 3 || !reflect.DeepEqual(first, second) {
			t.Errorf("%d requests for metrics\nfirst:  %+v\nsecond: %+v", c.pages.Load(), first, second)
		}
	})
}

// notReused lists the fields of Row that every Look finds out again, or that only Listen sets (Uncounted).
const notReused = `ID Name Status Serves Leader LeaderID Role Version ClusterVersion Downgrading DBSize DBInUse
	RaftTerm RaftIndex RaftAppliedIndex Revision PeerURLs ClientURLs Alarms Used Why Reason Skew NeedsUser Failing
	Problem Since Auth ClockOffset Certificate WantsCertificate AnsweredAt AnsweredBy Fallback GRPCOnly
	Promoting OtherClusterID Uncounted`

// A new field of Row fails this test until Collector.look reuses it, or notReused lists it.
func TestLookReusesEveryFieldOfAReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for field := range reflect.TypeFor[Row]().Fields() {
			if !field.IsExported() || slices.Contains(strings.Fields(notReused), field.Name) {
				continue
			}
			var read Row
			setNonZero(reflect.ValueOf(&read).Elem().FieldByIndex(field.Index))
			collector, rows := Collector{looked: time.Now(), last: Rows{read}}, Rows{{}}
			collector.look(t.Context(), &Inspector{}, rows)
			if !reflect.DeepEqual(rows[0], read) {
				t.Errorf("a second Look loses Row.%s", field.Name)
			}
		}
	})
}

func setNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	default: // numbers and strings
		v.Set(reflect.ValueOf('1').Convert(v.Type()))
	}
}
