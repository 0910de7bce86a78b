package policy

import "testing"

// Even if other clients use as much as they can, each client can still use MinShare.
func TestBudgetIsShared(t *testing.T) {
	for _, greedy := range []int{1, 2, 50} {
		var m Memory
		clients := make([]Share, greedy+1)
		for i := range clients {
			clients[i] = m.ReplayShare()
			for !clients[i].Full() {
				clients[i].Add(1 << 10)
			}
		}
		if maximum := clients[0].used.Load(); maximum > ReplayLimit/2+1<<10 {
			t.Errorf("the first of %d clients uses %d bytes", greedy, maximum)
		}
		if last := clients[greedy].used.Load(); last < MinShare {
			t.Errorf("with %d other clients, the last one gets only %d bytes", greedy, last)
		}
		for i := range clients {
			clients[i].Add(-int(clients[i].used.Load()))
		}
		if m.Used() != 0 {
			t.Errorf("%d bytes are still used", m.Used())
		}
	}
}
