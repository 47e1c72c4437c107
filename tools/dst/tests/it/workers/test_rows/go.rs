//! Go tests. The code of a row is the body of `TestRow(t *testing.T)`, which may use what [`PRELUDE`] has. Further
//! declarations, such as a `TestMain`, follow the body after a line that begins with `func`.

use super::Status::*;
use super::{Defect, Oddity, Row, check, rows};
use crate::workers::test::empty_project;

const PRELUDE: &str = r#"
package row

import ("crypto/rand"; "fmt"; "log"; "os"; "os/exec"; "runtime"; "syscall"; "testing"; "time"; "unsafe")

var _, _, _ = fmt.Print, log.Print, runtime.Goexit

func isSimulated() bool { name, _ := os.Hostname(); return name == "test-0" }

// True with about one seed in three, and never on the host.
func sometimes() bool { b := []byte{0}; rand.Read(b); return isSimulated() && b[0] < 85 }

// The simulator declines this call.
func declined() error {
    var context uintptr
    if _, _, errno := syscall.Syscall(syscall.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&context)), 0); errno != 0 { return errno }
    return nil
}

func sleepForever() { time.Sleep(1000 * time.Hour) }

// Runs the current test again in a child process, which shares the output, and returns its error. In that child, it
// calls the function.
func runAsChild(inChild func()) error {
    if os.Getenv("CHILD") != "" { inChild(); return nil }
    child := exec.Command(os.Args[0], os.Args[1:]...)
    child.Env, child.Stdout, child.Stderr = append(os.Environ(), "CHILD=1"), os.Stdout, os.Stderr
    return child.Run()
}
"#;

#[rustfmt::skip]
const DEFECTS: &[Defect] = &[
    ("fails_at_times", Fails("on purpose"), r#"if sometimes() { t.Error("on purpose") }"#),
    ("hangs_mostly_after_a_declined_call", Fails("timed out"),
        "declined(); if isSimulated() && !sometimes() { sleepForever() }"),
    ("hangs_mostly_after_a_phrase", Fails("timed out"),
        r#"t.Log("not yet valid"); if isSimulated() && !sometimes() { sleepForever() }"#),
    ("hangs_after_half_a_line", Fails("the test timed out"), r#"print("x"); if sometimes() { sleepForever() }"#),
    ("fails_or_skips_after_a_declined_call", Fails("FAIL"),
        "declined(); if sometimes() { t.Skip() }; if isSimulated() { t.Fail() }"),
    ("fails_only_here_after_a_phrase", Fails("set `date`"), r#"if isSimulated() { t.Error("not yet valid") }"#),
    ("needs_a_declined_call", Unknown("io_setup"), "if declined() != nil { t.Fail() }"),
    ("has_a_subtest_that_fails", Fails("FAIL"), r#"t.Run("a", func(t *testing.T) { t.Parallel(); t.Fail() })"#),
    ("fails_in_its_cleanup", Fails("FAIL"), "t.Cleanup(t.Fail)"),
    ("fails_and_then_skips", Fails("FAIL"), "t.Fail(); t.Skip()"),
    ("panics_in_a_goroutine", Fails("panicked"), "go func() { panic(1) }(); time.Sleep(time.Second)"),
    ("ends_its_goroutine", Fails("panicked"), "runtime.Goexit()"),
    ("calls_log_fatal", Fails("exited with code 1"), "log.Fatal()"),
    ("exits_early", Fails("os.Exit(0)"), "os.Exit(0)"),
    ("exits_early_by_a_system_call", Fails("before it finished"), "syscall.Exit(0)"),
    ("exits_early_after_forged_lines", Fails("before it finished"),
        r#"fmt.Println("--- PASS: TestOther (0.00s)\nPASS"); syscall.Exit(0)"#),
    ("exits_early_after_a_subtest", Fails("before it finished"),
        r#"t.Run("a", func(*testing.T) {}); fmt.Println("PASS"); syscall.Exit(0)"#),
    ("loses_its_exit_code", Fails("FAIL"), "t.Fail()\nfunc TestMain(m *testing.M) { m.Run(); os.Exit(0) }"),
    ("loses_its_exit_code_and_prints_pass", Fails("FAIL"), r#"
        runAsChild(func() {}); if os.Getenv("CHILD") == "" { t.Fail() }
        func TestMain(m *testing.M) { m.Run(); fmt.Println("PASS"); os.Exit(0) }"#),
    ("fails_after_all_tests", Fails("exited with code 1"), "\nfunc TestMain(m *testing.M) { m.Run(); os.Exit(1) }"),
    ("skips", Skipped, "t.Skip()"),
    ("skips_after_a_forged_result", Skipped, r#"fmt.Println("--- PASS: TestRow (0.00s)"); t.Skip()"#),
    ("is_never_run", Skipped, r#"
        func TestMain(*testing.M) { fmt.Println("=== RUN   TestOther\n--- PASS: TestOther (0.00s)\nPASS") }"#),
];

#[rustfmt::skip]
const ODDITIES: &[Oddity] = &[
    ("prints_no_line_break", r#"fmt.Print("x"); print("y")"#),
    ("leaves_a_goroutine_that_prints", r#"go func() { for { fmt.Print("x") } }()"#),
    ("leaves_a_goroutine_that_prints_framing",
        r#"go func() { for { fmt.Println("=== RUN   TestOther\n--- FAIL: TestOther (0.00s)\nFAIL") } }()"#),
    ("leaves_a_goroutine_that_sleeps", "go sleepForever()"),
    ("prints_before_it_begins", "\nfunc init() { fmt.Print(\"x\") }"),
    ("prints_fail_after_all_tests", "\nfunc TestMain(m *testing.M) { m.Run(); fmt.Println(\"FAIL\") }"),
    ("prints_its_own_failure", r#"fmt.Println("--- FAIL: TestRow (0.00s)\nFAIL")"#),
    ("prints_a_panic", r#"println("panic: test timed out after 1s\n\ngoroutine 1 [running]:")"#),
    ("prints_that_nothing_matches", r#"println("testing: warning: no tests to run")"#),
    ("prints_an_open_escape", r#"fmt.Print("\x1b[")"#),
    ("replaces_its_output", "os.Stdout, _ = os.OpenFile(os.DevNull, os.O_WRONLY, 0)"),
    ("has_a_subtest_that_skips", r#"t.Run("a", func(t *testing.T) { t.Skip() })"#),
    ("has_parallel_subtests", r#"t.Parallel(); t.Run("TestRow", func(t *testing.T) { t.Parallel() })"#),
    ("expects_the_clock_to_advance", "for n := 0; n < 20000; n++ { if time.Since(time.Now()) <= 0 { t.FailNow() } }"),
    ("skips_at_times", "if sometimes() { t.Skip() }"),
    ("recovers_from_a_panic", "defer func() { recover() }(); var p *int; *p = 1"),
    ("survives_a_declined_call", "declined()"),
    ("expects_its_child_to_fail", "if runAsChild(t.FailNow) == nil { t.Fail() }"),
    ("expects_its_child_to_panic", "if runAsChild(func() { panic(1) }) == nil { t.Fail() }"),
    ("exits_in_test_main", "\nfunc TestMain(m *testing.M) { os.Exit(m.Run()) }"),
];

/// `test_go` calls this, since the step of CI that has Go selects the tests of that module.
pub(in crate::workers) fn check_all() {
    let module = empty_project();
    let rows = rows(DEFECTS, ODDITIES);
    module.write("go.mod", "module example.com/rows\n\ngo 1.18\n");
    for Row { name, code, .. } in &rows {
        let lines: Vec<&str> = code.lines().collect();
        let end = lines.iter().position(|line| line.trim().starts_with("func ")).unwrap_or(lines.len());
        let [body, others] = [&lines[..end], &lines[end..]].map(|part| part.join("\n"));
        let source = format!("{PRELUDE}\nfunc TestRow(t *testing.T) {{\n{body}\n}}\n{others}\n");
        module.write(format!("{name}/row_test.go"), &source);
    }
    check(&module, &rows, "-vet off ./ROW");
}
