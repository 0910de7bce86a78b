package console

import (
	"strings"
	"testing"
)

func TestListsAreNeverNull(t *testing.T) {
	type inner struct{ List []int }
	type document struct {
		inner
		Pointer  *inner
		Elements []inner
		Values   map[string]any
		Map      map[string]int
		Missing  *inner
		Empty    []int `json:",omitempty"`
		Zero     []int `json:",omitzero"`
	}
	value := document{Pointer: &inner{}, Elements: []inner{{}}, Values: map[string]any{"a": inner{}}}
	const want = `{"List":[],"Pointer":{"List":[]},"Elements":[{"List":[]}],"Values":{"a":{"List":[]}},"Map":{},"Missing":null}` + "\n"
	var got strings.Builder
	if err := WriteJSON(&got, value, ""); err != nil || got.String() != want {
		t.Errorf("got %s, %v", got.String(), err)
	}
	if value.Pointer.List != nil || value.Elements[0].List != nil {
		t.Error("the value was changed")
	}
}
