//! The errors that a program gets where real Linux might succeed: see `Report::declined`.

use std::fmt::Display;
use std::path::Path;

use seedbed_core::base::Errno;
use seedbed_core::world::{self, Passthrough};

/// A program that tries endless variations must not fill the report.
const MAX_NOTES: usize = 100;

/// Notes what a program has asked for in vain, and returns the error that a kernel or a container without it gives.
pub(crate) fn decline(what: impl Display, error: Errno) -> Errno {
    note(what.to_string());
    error
}

#[cold]
fn note(mut what: String) {
    world::with(|world| {
        if world.host.declined.len() < MAX_NOTES {
            world.kernel.secrets.mask(&mut what);
            world.host.declined.insert(what);
        }
    });
}

/// Notes a path that the program does not find on its disk, if the host has it.
pub(crate) fn note_hidden(path: &Path) {
    let exists = || {
        let _passthrough = Passthrough::begin();
        path.exists()
    };
    // The C library looks for the name service cache daemon, and does without.
    if !path.starts_with("/tmp") && !path.starts_with("/var/run/nscd") && exists() {
        note(path.display().to_string());
    }
}

/// Notes a line of output that rejects a certificate because the date of the run is before that of its issue. These are
/// the words of OpenSSL, Go, GnuTLS, rustls and Java.
pub(crate) fn note_early_date(line: &str) {
    const COMPLAINTS: [&str; 5] = ["not yet valid", "not yet activated", "not valid yet", "NotValidYet", "NotYetValid"];
    if (line.contains(" yet") || line.contains("Yet")) && COMPLAINTS.iter().any(|words| line.contains(words)) {
        let date = world::with(|world| world.date);
        note(format!("a later date than {date} (a certificate is not yet valid: set `date` in [run])"));
    } else if line.contains("certificate verify failed") {
        // Most users of OpenSSL print no reason.
        let date = world::with(|world| world.date);
        note(format!("a certificate that is valid on {date} (if that is too early, set `date` in [run])"));
    }
}
