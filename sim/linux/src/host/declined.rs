//! Records the requests that fail in the simulator although they might succeed on real Linux, such as a system call
//! that is not simulated. They may explain a failure, so the report of a run lists them: see `Report::declined`.

use std::fmt::Display;
use std::path::Path;

use seedbed_core::base::Errno;
use seedbed_core::world::{self, Passthrough};

/// The most requests that are kept, so that a program that tries endless variations does not flood the report.
const MAX_NOTES: usize = 100;

/// The most missing paths that are kept. A program that gives up does so soon after the lookup.
const MAX_MISSING: usize = 1000;

/// Notes a request that is not simulated, and returns the error that a kernel or a container without it gives.
pub(crate) fn decline(what: impl Display, error: Errno) -> Errno {
    note(what.to_string());
    error
}

#[cold]
fn note(mut what: String) {
    if what.starts_with("/proc/") {
        // A program that looks at every process or thread must not displace the other notes.
        let is_id = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        what = what.split('/').map(|part| if is_id(part) { "N" } else { part }).collect::<Vec<_>>().join("/");
    }
    world::with(|world| {
        world.kernel.secrets.mask(&mut what);
        let declined = &mut world.host.declined;
        // A repeated request moves to the end of the list.
        declined.retain(|earlier| *earlier != what);
        if declined.len() == MAX_NOTES {
            // Files are the most numerous, and the least likely to matter.
            let oldest_file = declined.iter().position(|earlier| earlier.starts_with('/'));
            declined.remove(oldest_file.unwrap_or(0));
        }
        declined.push(what);
    });
}

/// Notes a path that the program does not find on its disk, if the host has it.
pub(crate) fn note_hidden(path: &Path) {
    let exists = || {
        let _passthrough = Passthrough::begin();
        path.exists()
    };
    if !is_expected_to_differ(path) && exists() {
        note(path.display().to_string());
    }
}

/// A node has temporary files of its own. The C library looks for the name service cache daemon, and does without.
fn is_expected_to_differ(path: &Path) -> bool {
    path.starts_with("/tmp") || path.starts_with("/var/run/nscd")
}

/// Notes an absolute path that a node lacks. Unlike [`note_hidden`], this leaves it to a failed start to ask the host.
pub(crate) fn note_missing(path: String) {
    // Most programs look for the time zone, and no node should have that of the host.
    if is_expected_to_differ(Path::new(&path)) || path == "/etc/localtime" {
        return;
    }
    world::with(|world| {
        let missing = &mut world.host.missing;
        if missing.len() == MAX_MISSING {
            missing.pop_front();
        }
        missing.push_back(path);
    });
}

/// Adds a hint to the report if a line of output is an error that the simulated environment may have caused: see
/// `Report::hints`.
pub(crate) fn note_hint(line: &str) {
    // The words with which OpenSSL, Go, GnuTLS, rustls and Java reject a certificate before the date of its issue.
    const NOT_YET_VALID: [&str; 5] =
        ["not yet valid", "not yet activated", "not valid yet", "NotValidYet", "NotYetValid"];
    // Every line of output comes here, and this test rejects most of them with fewer searches.
    let mentions_yet = line.contains(" yet") || line.contains("Yet");
    let is_too_early = mentions_yet && NOT_YET_VALID.iter().any(|words| line.contains(words));
    // Most users of OpenSSL print no reason.
    if is_too_early || line.contains("certificate verify failed") {
        world::with(|world| {
            let hint = format!("if a certificate was issued after {}, set `date` in [run]", world.date);
            world.host.hints.insert(hint);
        });
    }

    // This is the message of Rust's std. No system call fails in this case, since the error is a reply of the name
    // server.
    if line.contains("failed to lookup address information") {
        let hint = "only the names of the nodes and of their roles can be resolved";
        world::with(|world| world.host.hints.insert(hint.to_owned()));
    }
}
