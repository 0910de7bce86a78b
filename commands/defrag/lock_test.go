package defrag

import "testing"

func TestReleasedLock(t *testing.T) {
	const released int64 = 0x657463646f707331
	if got := int64(lockLease); got != released {
		t.Errorf("the lock is lease %x, so it doesn't exclude a run of 0.5.0, which holds %x", got, released)
	}
}
