// Each of these tests passes alone.
package shared

import "testing"

var mode = "default"

func TestBefore(*testing.T) {}

func TestSetsMode(*testing.T) { mode = "special" }

func TestBetween(*testing.T) {}

func TestReadsMode(t *testing.T) {
	if mode != "default" {
		t.Fatal("the mode is", mode)
	}
}
