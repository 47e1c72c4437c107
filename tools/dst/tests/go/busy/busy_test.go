package busy

import (
	"testing"
	"time"
)

var garbage []byte

// This passes only in the simulator, where a span of 8 KiB takes 256 µs. A host is much faster.
func TestAllocationIsSlow(t *testing.T) {
	start := time.Now()
	for kib := 0; kib < 32<<10; kib++ {
		garbage = make([]byte, 1<<10)
	}
	if took := time.Since(start); took < 500*time.Millisecond || took > 2*time.Second {
		t.Fatalf("32 MiB took %v", took)
	}
}
