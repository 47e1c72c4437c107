//go:build extra

package good_test

import "testing"

func TestTagged(*testing.T) {}
