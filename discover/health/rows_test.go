package health

import "testing"

func TestArgument(t *testing.T) {
	rows := Rows{{ID: 1, Name: "m1"}, {ID: 2, Name: "a b"}, {ID: 3, Name: "-m3"}, {ID: 4}, {ID: 5, Name: "twin"}, {ID: 6, Name: "twin"}, {ID: 7, Name: "0000000000000001"}}
	for i, m := range rows {
		want := m.ID.String()
		if i == 0 {
			want = m.Name
		}
		if got := rows.Argument(&m); got != want {
			t.Errorf("%q is selected with %s, want %s", m.Name, got, want)
		}
	}
}
