//! Compares the errors that the fault `errno` can inject with the ERRORS sections of the Linux manual.
//!
//! A *family* is a group of related system calls, such as `open` and `openat`. It is named after its first member.

use std::collections::BTreeSet;
use std::process::Command;

use seedbed::host::DynExecutable;
use seedbed_core::observation::errnos::errnos_of;
use seedbed_core::observation::families::family_of;
use seedbed_linux::program::Executable;

/// The errors that Linux returns although the manual omits them, each with the families of its calls.
const UNDOCUMENTED: &[(&str, &[&str])] = &[
    // The file system cannot read or write its metadata. POSIX lists this error for stat(2), rename(2) and rmdir(2).
    ("EIO", &["getdents64", "mkdir", "open", "rename", "rmdir", "stat"]),
    // An error has made the file system read-only since the file was opened.
    ("EROFS", &["fallocate", "write"]),
    // Allocated blocks count towards a quota, and Btrfs needs new ones even to shorten a file.
    ("EDQUOT", &["fallocate", "truncate"]),
    ("ENOSPC", &["truncate"]),
    // These allocate their files as socket(2) does.
    ("ENOMEM", &["pipe", "socketpair"]),
    // POSIX lists this one.
    ("ECONNRESET", &["read", "recvfrom"]),
];

/// The further pages that apply to a family of calls on a socket.
fn pages_for_sockets(family: &str) -> &'static [&'static str] {
    match family {
        "connect" => &["man7/ip.7"],
        "read" | "recvfrom" | "sendto" => &["man7/tcp.7"],
        "write" => &["man2/send.2", "man7/tcp.7"],
        _ => &[],
    }
}

/// The words in the section ERRORS of a page.
fn errors_in(page: &str) -> Vec<String> {
    let output = Command::new("zcat").arg(format!("/usr/share/man/{page}.gz")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let section = text.split("\n.SH ").find(|section| section.starts_with("ERRORS")).expect(page);
    section.split(|c: char| !c.is_ascii_alphanumeric()).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs the Linux manual: .ci/run differential"]
fn the_manual_lists_each_error_that_a_fault_can_inject() {
    let mut undocumented = BTreeSet::new();
    // Any executable will do, since it only provides the list of the simulated system calls.
    for call in Executable::installed("sh").runtime().system_calls() {
        // Include the errors that need particular circumstances.
        let errnos = errnos_of(call, &|_| true);
        // The pages of the other members of a family refer to that of the first.
        if errnos.is_empty() || family_of(call)[0] != call {
            continue;
        }

        let mut documented = errors_in(&format!("man2/{call}.2"));
        documented.extend(pages_for_sockets(call).iter().flat_map(|page| errors_in(page)));
        let missing = errnos.into_iter().filter(|errno| !documented.iter().any(|word| word == errno));
        undocumented.extend(missing.map(|errno| (errno, call)));
    }

    let expected = UNDOCUMENTED.iter().flat_map(|(errno, calls)| calls.iter().map(|call| (*errno, *call)));
    assert_eq!(undocumented, BTreeSet::from_iter(expected));
}
