// A program whose coverage is known. The tests compare each line that ends in `reached` or `missed` with the report.
package main

import (
	"fmt"
	"os"
)

var sink, never int

//go:noinline
func largeAndUnused() {
	fmt.Println(sink, never, os.Args) // missed
}

func onlyInlined() {
	sink += 2 // reached
}

func inlinedAndUnused() {
	sink *= 3 // missed
}

//go:noinline
func watched(done chan bool) {
	done <- true // reached
}

func main() {
	onlyInlined() // reached
	if never > len(os.Args) {
		inlinedAndUnused() // missed
		largeAndUnused()   // missed
		never++
	}
	done := make(chan bool)
	go watched(done)
	fmt.Println(<-done, sink) // reached
	if len(os.Args) > 1 {
		os.Exit(1)
	}
}
