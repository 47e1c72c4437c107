// Each test has one race. The constant fixed repairs it, and logs adds a log line that repairs nothing.
package races

import (
	"log"
	"sync"
	"sync/atomic"
	"testing"
)

const fixed = false
const logs = false

// Every race lies between a check and an action, so one lock around both repairs it.
func concurrently(rounds int, step func()) {
	var group sync.WaitGroup
	var lock sync.Mutex
	for i := 0; i < 3; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			for round := 0; round < rounds; round++ {
				if logs {
					log.Print("working")
				}
				if fixed {
					lock.Lock()
				}
				step()
				if fixed {
					lock.Unlock()
				}
			}
		}()
	}
	group.Wait()
}

func TestOversell(t *testing.T) {
	left := int32(10)
	concurrently(5, func() {
		if atomic.LoadInt32(&left) > 0 {
			atomic.AddInt32(&left, -1)
		}
	})
	if left < 0 {
		t.Fatal("oversold")
	}
}

func TestDoubleClose(t *testing.T) {
	done := make(chan bool)
	concurrently(1, func() {
		select {
		case <-done:
		default:
			close(done)
		}
	})
}

func TestDoubleLoad(t *testing.T) {
	var cache sync.Map
	var loads int32
	concurrently(2, func() {
		if _, found := cache.Load("key"); !found {
			cache.Store("key", atomic.AddInt32(&loads, 1))
		}
	})
	if loads != 1 {
		t.Fatal("loaded twice")
	}
}
