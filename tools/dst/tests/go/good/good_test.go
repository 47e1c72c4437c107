package good

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

var word = flag.String("word", "", "a flag of these tests")
var isPrepared bool

func TestMain(m *testing.M) {
	// Only a simulation has this host name. Listing the tests must not get here.
	if name, _ := os.Hostname(); name != "test-0" {
		os.Exit(3)
	}
	isPrepared = true
	os.Exit(m.Run())
}

func TestSleeps(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes minutes")
	}
	began := time.Now()
	time.Sleep(5 * time.Minute)
	t.Logf("slept for %.0f minutes%s", time.Since(began).Minutes(), *word)
}

func TestSeesItsPackage(t *testing.T) {
	if text, err := os.ReadFile("testdata/greeting"); string(text) != "hello\n" || !isPrepared {
		t.Fatal(text, err, isPrepared)
	}
	if err := os.Rename("testdata/greeting", "moved"); err != nil {
		t.Fatal(err)
	}
}

func TestRunsItself(t *testing.T) {
	if output, err := exec.Command(os.Args[0], "-test.list=Itself").Output(); string(output) != "TestRunsItself\n" {
		t.Fatal(output, err)
	}
}

func TestTable(t *testing.T) {
	for _, name := range []string{"first row", "second row"} {
		t.Run(name, func(t *testing.T) { t.Log("in", t.Name()) })
	}
}

func FuzzSeeds(f *testing.F) {
	f.Add(1)
	f.Fuzz(func(*testing.T, int) {})
}

func BenchmarkNothing(b *testing.B) { b.Fatal("no benchmark is run") }

func Example() {
	fmt.Println("hello")
	// Output: hello
}
