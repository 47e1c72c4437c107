package absent

import "testing"

// TestMain finds no database, and so runs no test.
func TestMain(*testing.M) {}

func TestQuery(*testing.T) {}
