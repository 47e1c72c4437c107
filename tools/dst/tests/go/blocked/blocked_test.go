// Tests that leak goroutines or deadlock, and tests that only seem to.
package blocked

import (
	"sync"
	"testing"
	"time"
)

// A package may keep a goroutine of its own.
func init() {
	go func() { <-make(chan int) }()
}

func TestLeaksAfterATimeout(*testing.T) {
	answer := make(chan int)
	go func() {
		time.Sleep(3 * time.Second)
		answer <- 1
	}()
	select {
	case <-answer:
	case <-time.After(time.Millisecond):
	}
}

func TestLeavesAGoroutineThatTimesOut(*testing.T) {
	go func() { <-time.After(30 * time.Second) }()
}

func TestLeavesAGoroutineThatSleeps(*testing.T) {
	go time.Sleep(time.Hour)
}

func TestLeavesATicker(*testing.T) {
	tick(100 * time.Millisecond)
}

// On a host, the process has ended long before.
func TestLeavesAGoroutineThatWouldPanic(*testing.T) {
	go func() {
		time.Sleep(10 * time.Second)
		panic("late")
	}()
}

func tick(interval time.Duration) {
	go func() {
		for range time.Tick(interval) {
		}
	}()
}

func lockBoth(first, second *sync.Mutex, done *sync.WaitGroup) {
	first.Lock()
	second.Lock()
	second.Unlock()
	first.Unlock()
	done.Done()
}

func TestDeadlocksAlone(*testing.T) {
	var one, other sync.Mutex
	var done sync.WaitGroup
	done.Add(4)
	for pair := 0; pair < 2; pair++ {
		go lockBoth(&one, &other, &done)
		go lockBoth(&other, &one, &done)
	}
	done.Wait()
}

func TestDeadlocksBesideATicker(t *testing.T) {
	tick(10 * time.Microsecond)
	TestDeadlocksAlone(t)
}

func TestWaitsBesideATicker(*testing.T) {
	tick(time.Millisecond)
	<-time.After(time.Minute)
}
