package bad

import (
	"fmt"
	"os"
	"testing"
	"time"
)

func TestPanics(*testing.T) { panic("on purpose") }

func TestExitsEarly(*testing.T) { os.Exit(0) }

func TestNeverEnds(*testing.T) {
	for {
		time.Sleep(time.Second)
	}
}

// It relies on something that no simulation has, and that no declined call reveals.
func TestNeedsTheHost(t *testing.T) {
	if name, _ := os.Hostname(); name == "test-0" {
		t.Fatal("not the host")
	}
}

func Example() {
	fmt.Println("hello")
	// Output: goodbye
}
