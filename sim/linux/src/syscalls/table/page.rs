//! The generated page `system-calls.md`. After changing the table, run `.ci/run record` to regenerate it.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::calls::SECTIONS;
use super::{Row, Support};

const INTRODUCTION: &str = "\
# System calls

Seedbed handles every system call of a program itself, using the simulated clocks, network and disk of the program's
node. No call is passed to the host. This page lists the supported calls and how they differ from Linux. It is generated
from the table that dispatches the calls, in `sim/linux/src/syscalls/table/calls.rs`.

Each call has one of four levels of support:

| level | meaning |
|---|---|
| full | The call behaves as it does on Linux for an unprivileged process. |
| partial | The note describes the differences from Linux. Unsupported operations, flags and options are declined. |
| declined | The call fails as it would on a kernel or in a container that lacks it. The run continues, and if the run later fails, its report lists the call. |
| probed | The call is declined but not listed in reports, because common runtimes try it at startup and work without it. |

Any call that is not listed on this page is declined with `ENOSYS`. To see the calls that a program makes during a run,
use `dst replay` with `--kind syscall`. See [Supported software](software.md) for programs that are known to run.
";

fn level(row: &Row) -> &'static str {
    match row.support {
        Support::Full => "full",
        Support::Partial => "partial",
        Support::Declined => "declined",
        Support::Probed => "probed",
    }
}

/// Generates the page. In each section, the fully supported calls without a note share the first line. Any other row
/// without a note joins the row above, if that has the same level.
fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (title, rows) in SECTIONS {
        _ = write!(page, "\n## {title}\n\n| calls | level | note |\n|---|---|---|\n");
        let (plain, noted): (Vec<&Row>, _) =
            rows.iter().partition(|row| row.support == Support::Full && row.note.is_empty());
        let groups = noted.chunk_by(|above, row| row.note.is_empty() && row.support == above.support);
        for group in [&plain[..]].into_iter().chain(groups).filter(|group| !group.is_empty()) {
            let calls: Vec<String> = group.iter().map(|row| format!("`{}`", row.call)).collect();
            _ = writeln!(page, "| {} | {} |{} |", calls.join(", "), level(group[0]), group[0].note);
            assert!(group[0].support == Support::Full || !group[0].note.is_empty(), "{} needs a note", group[0].call);
        }
    }
    page
}

#[test]
fn the_page_is_current() {
    // The unit tests of this crate are usually compiled as a part of `seedbed`, whose manifest is one level higher.
    let directories = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let path = &directories.map(|it| it.join("tools/book/reference/system-calls.md")).find(|it| it.exists()).unwrap();
    if std::env::var_os("DST_RECORD").is_some() {
        std::fs::write(path, page()).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == page(), "run `.ci/run record`");
}

#[test]
fn no_call_has_two_rows() {
    let mut calls = BTreeSet::new();
    for row in SECTIONS.iter().flat_map(|(_, rows)| *rows) {
        assert!(calls.insert(row.call), "{} has two rows", row.call);
    }
}
