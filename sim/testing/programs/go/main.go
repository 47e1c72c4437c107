// `subject NAME` does one thing that a test looks at.
package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

func main() {
	map[string]func(){"web": web, "collects": collects, "waits": waits, "panics": panics, "unlocks": unlocks,
		"recovers": recovers, "spawns": spawns, "features": features, "races": races, "spins": spins,
		"gives-up": givesUp, "sleeps": sleeps}[os.Args[1]]()
}

// web makes requests of itself, from several goroutines.
func web() {
	listener, _ := net.Listen("tcp", "localhost:0")
	var served int64
	go http.Serve(listener, http.HandlerFunc(func(reply http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(reply, atomic.AddInt64(&served, 1))
	}))
	inParallel(3, func() {
		for request := 0; request < 50; request++ {
			reply, err := http.Get("http://" + listener.Addr().String())
			if err != nil {
				panic(err)
			}
			io.Copy(io.Discard, reply.Body)
			reply.Body.Close()
		}
	})
	fmt.Println(atomic.LoadInt64(&served))
}

func inParallel(count int, work func()) {
	var group sync.WaitGroup
	group.Add(count)
	for index := 0; index < count; index++ {
		go func() {
			defer group.Done()
			work()
		}()
	}
	group.Wait()
}

// collects allocates in several threads while the collector runs and sweeps.
func collects() {
	inParallel(3, func() {
		kept := make([][]byte, 64)
		for round := 0; round < 3000; round++ {
			kept[round%len(kept)] = make([]byte, 100<<(round%10))
			if round%500 == 0 {
				runtime.GC()
			}
		}
	})
	fmt.Println("done")
}

// waits spins until a goroutine has slept: first with Gosched, and then on the clock.
func waits() {
	for _, pause := range []func(){runtime.Gosched, func() { time.Now() }} {
		var flag int32
		began := time.Now()
		time.AfterFunc(time.Second, func() { atomic.StoreInt32(&flag, 1) })
		for atomic.LoadInt32(&flag) == 0 {
			pause()
		}
		fmt.Println(time.Since(began).Round(100 * time.Millisecond))
	}
}

// sleeps tells whether some sleeps of a series are short, and a quarter take a millisecond. A preemption ends a series.
func sleeps() {
	runtime.LockOSThread()
	took := make([]time.Duration, 100)
	for index := range took {
		began := time.Now()
		syscall.Nanosleep(&syscall.Timespec{Nsec: 20_000}, nil)
		took[index] = time.Since(began)
	}
	sort.Slice(took, func(one, other int) bool { return took[one] < took[other] })
	fmt.Println(took[0] < 500*time.Microsecond)
	fmt.Println(took[75] >= time.Millisecond)
}

//go:noinline
func store(place *int) {
	*place = 1
}

func panics() {
	inParallel(1, func() { time.Sleep(time.Millisecond) })
	go store(nil)
	time.Sleep(time.Second)
}

func unlocks() {
	var lock sync.Mutex
	lock.Lock()
	lock.Unlock()
	lock.Unlock()
}

// recovers survives a fault, and prints the words of a panic.
func recovers() {
	defer func() {
		fmt.Fprintln(os.Stderr, "panic:", recover())
		fmt.Println("recovered")
		os.Exit(2)
	}()
	store(nil)
}

// spawns reads the output of one child, and kills another.
func spawns() {
	output, _ := exec.Command("sh", "-c", "echo hello | tr a-z A-Z").Output()
	os.Stdout.Write(output)
	sleeper := exec.Command("sleep", "100")
	sleeper.Start()
	time.AfterFunc(time.Second, func() { sleeper.Process.Kill() })
	fmt.Println(sleeper.Wait())
}

// features prints what the runtime says if it is told to use AVX2 and the later ADX.
func features() {
	path, _ := os.Executable()
	command := exec.Command(path, "sleeps")
	command.Env = []string{"GODEBUG=cpu.avx2=on,cpu.adx=on"}
	output, _ := command.CombinedOutput()
	fmt.Print(string(output))
}

// races prints 20 unless an update is lost between two critical sections.
func races() {
	var lock sync.Mutex
	total := 0
	inParallel(2, func() {
		for round := 0; round < 10; round++ {
			lock.Lock()
			seen := total
			lock.Unlock()
			lock.Lock() // A preemption here loses an update.
			total = seen + 1
			lock.Unlock()
		}
	})
	fmt.Println(total)
}

var sink *int

// spins waits on a plain load for a goroutine that needs the collector to stop the world. The runtime cannot preempt
// the loop in its write barrier.
func spins() {
	var flag int32
	time.AfterFunc(30*time.Millisecond, func() { runtime.GC(); atomic.StoreInt32(&flag, 1) })
	for {
		sink = nil
		if atomic.LoadInt32(&flag) != 0 {
			break
		}
	}
	fmt.Println(20)
}

// givesUp exits while two goroutines wait for a lock, and after a third has ended.
func givesUp() {
	var lock sync.Mutex
	lock.Lock()
	for index := 0; index < 2; index++ {
		go func() {
			lock.Lock() // They wait here.
		}()
	}
	inParallel(1, runtime.Goexit)
	time.Sleep(time.Second)
	os.Exit(1) // It exits here.
}
