//! Confines a worker that runs programs: Landlock denies writes, and a seccomp filter denies sockets.
//! No run of programs needs either.
//!
//! The system calls of a program never reach the host, so this only limits the damage of a bug in the simulator. It
//! is not a defence against hostile code, which shares its memory with the worker's other threads.

use std::path::Path;

use anyhow::Result;
use landlock::{ABI, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetStatus, path_beneath_rules};
use nix::libc;
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

/// Confines the calling thread and those that it starts, as far as the kernel can. Open descriptors stay usable.
pub(super) fn confine() {
    // A container may deny either, and the runs are the same without them.
    _ = deny_writes();
    _ = deny_sockets();
}

fn deny_writes() -> Result<RulesetStatus> {
    let writes = AccessFs::from_write(ABI::V3);
    let rules = path_beneath_rules([Path::new("/dev/null")], writes);
    Ok(Ruleset::default().handle_access(writes)?.create()?.add_rules(rules)?.restrict_self()?.ruleset)
}

/// Uses seccomp, because Landlock's network rules cover only TCP. io_uring is denied too, since it could open a socket.
fn deny_sockets() -> Result<()> {
    let calls = [libc::SYS_socket, libc::SYS_io_uring_setup].map(|call| (call, Vec::new())).into();
    let denial = SeccompAction::Errno(libc::EACCES as u32);
    let filter = SeccompFilter::new(calls, SeccompAction::Allow, denial, std::env::consts::ARCH.try_into()?)?;
    Ok(seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?)
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::PermissionDenied;
    use std::net::UdpSocket;
    use std::{fs, thread};

    use super::*;

    #[test]
    fn a_confined_thread_writes_no_file_and_opens_no_socket() {
        let other = tempfile::tempdir().unwrap();
        fs::write(other.path().join("old"), "text").unwrap();
        let probe = || deny_writes().is_ok_and(|status| status != RulesetStatus::NotEnforced);
        let has_landlock = thread::spawn(probe).join().unwrap();
        thread::scope(|scope| {
            scope.spawn(|| {
                confine();
                assert_eq!(fs::read(other.path().join("old")).unwrap(), b"text");
                assert_eq!(UdpSocket::bind("127.0.0.1:0").unwrap_err().kind(), PermissionDenied);
                for name in ["old", "new"] {
                    assert_eq!(fs::write(other.path().join(name), "").is_err(), has_landlock, "{name}");
                }
            });
        });
    }
}
