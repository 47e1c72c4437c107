package flaky

import (
	"testing"
	"time"
)

func TestExpectsAnOrder(t *testing.T) {
	t.Log("waiting")
	time.Sleep(90 * time.Second)
	first, second := make(chan bool), make(chan bool)
	close(first)
	close(second)
	select {
	case <-first:
	case <-second:
		t.Fatal("the second channel was chosen")
	}
}
