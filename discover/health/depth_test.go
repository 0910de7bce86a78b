package health

import (
	"encoding/json"
	"testing"
)

// A running agent of 2.0.0 sends and expects these texts.
func TestDepthAsJSON(t *testing.T) {
	for depth, text := range map[Depth]string{
		0: `""`, DepthNear: `"near"`, DepthStatus: `"glance"`, DepthLinks: `"look"`, DepthFreshLinks: `"check"`, DepthHeartbeats: `"listen"`,
	} {
		if got, err := json.Marshal(depth); err != nil || string(got) != text {
			t.Errorf("depth %d is written as %s (%v), want %s", depth, got, err, text)
		}
		got := Depth(-1)
		if err := json.Unmarshal([]byte(text), &got); err != nil || got != depth {
			t.Errorf("%s is read as depth %d (%v), want %d", text, got, err, depth)
		}
	}

	got := DepthLinks
	if err := json.Unmarshal([]byte(`"from a later release"`), &got); err != nil || got != 0 {
		t.Errorf("an unknown text is read as depth %d (%v), want 0", got, err)
	}
}
