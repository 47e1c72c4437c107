//! execve(2) and execveat(2).
//!
//! The handler only loads the new program. The loop that runs the thread switches to it afterwards, so the old program
//! continues after any error.

use libc::{AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW, O_RDONLY, S_IFLNK, S_IFMT};
use loader::{LoadError, MAX_ARGUMENTS, PAGE};
use seedbed_core::base::Errno;
use seedbed_core::devices::disk::{Attributes, Caller, Follow};
use seedbed_core::world;

use super::open::open_existing;
use crate::abi::errno::*;
use crate::abi::{Fd, Ptr, Result, require};
use crate::binfmt::{self, Invocation, MAX_SCRIPTS};
use crate::fd::regular::{Contents, ReadOnly};
use crate::fd::{Object, OpenFile};
use crate::host::declined::decline;
use crate::paths::{self, PathArg, Resolved};
use crate::process::{Exe, ExecFile, FollowUp, Thread, random_stream};

/// The most bytes of one argument or variable, with its NUL: Linux's `MAX_ARG_STRLEN`.
const MAX_STRING: usize = 32 * PAGE;

/// The largest executable on a node's disk. It is copied into the host's memory.
const MAX_COPY: u64 = 1 << 30;

pub(super) async fn execveat(thread: &Thread, name: PathArg, [args, env]: [Ptr<usize>; 2], flags: i32) -> Result<()> {
    require(flags & !(AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW) == 0, EINVAL)?;
    let (file, mut attributes) = open(thread, name.existing(thread, flags)?).await?;

    // `named` is the path that an interpreter gets for its script. execveat(2) specifies the forms with `/dev/fd`.
    let (named, path) = match paths::read_path(thread, name.path) {
        Ok(path) if name.at == Fd::CWD || path.starts_with('/') => (path.clone(), path),
        Ok(path) => (format!("/dev/fd/{}/{path}", name.at.0), path),
        // The file was found, so the call has `AT_EMPTY_PATH` and no path.
        Err(_) => (format!("/dev/fd/{}", name.at.0), file.path.clone()),
    };

    // The arguments and the environment share one limit.
    let mut room = MAX_ARGUMENTS;
    let mut args = read_strings(thread, args, &mut room)?;
    let env = read_strings(thread, env, &mut room)?;
    // Since Linux 5.18, an empty list of arguments gets an empty string as `argv[0]`.
    if args.is_empty() {
        args.push(Vec::new());
    }

    let exe = Exe { name: path.rsplit('/').next().unwrap_or_default().into(), file, env };
    let mut invocation = Invocation { exe, named, args };
    let process = &thread.process;
    // The interpreter of a script may be a script itself, up to a limit.
    for _ in 0..=MAX_SCRIPTS {
        let Some(interpreter) = invocation.pass_to_interpreter() else {
            let stream = random_stream(process.id, process.execs.get() + 1);
            let is_sanitized = invocation.exe.file.contents.sanitizer().is_some();
            let credentials = thread.credentials_after_exec(attributes);
            let stack = process.limits.soft(libc::RLIMIT_STACK);
            let loaded = match invocation.load(&process.tree, credentials, stream, stack) {
                // Linux would have run this executable, so the report must say why the simulator has not.
                Err(LoadError::Program(why)) if is_sanitized => return Err(decline(why, EPERM)),
                loaded => loaded.map_err(errno_of)?,
            };
            thread.call.follow_up.set(Some(FollowUp::Exec(Box::new(loaded))));
            return Ok(());
        };
        // The set-user-ID bit of a script has no effect, but that of its interpreter has.
        (invocation.exe.file, attributes) =
            open(thread, paths::resolve(thread, Fd::CWD, &interpreter, Follow::Always)?).await?;
    }
    Err(ELOOP)
}

/// Reads a null-terminated array of strings, such as `argv`, and subtracts their size from `room`. As on Linux, a null
/// `array` counts as empty.
fn read_strings(thread: &Thread, array: Ptr<usize>, room: &mut usize) -> Result<Vec<Vec<u8>>> {
    let mut strings = Vec::new();
    while let Some(address @ 1..) = thread.read_optional(array.at(strings.len()))? {
        let string = thread.memory.read_string(address, MAX_STRING)?;
        require(string.len() < MAX_STRING, E2BIG)?;
        // Each string also needs its NUL and a pointer on the new stack.
        *room = room.checked_sub(string.len() + 1 + size_of::<usize>()).ok_or(E2BIG)?;
        strings.push(string);
    }
    Ok(strings)
}

/// Checks that the process may execute a file, and reads it.
async fn open(thread: &Thread, resolved: Resolved) -> Result<(ExecFile, Attributes)> {
    let metadata = resolved.metadata().await?;
    // Only a regular file can be executed. A symbolic link gets here only with `AT_SYMLINK_NOFOLLOW`.
    require(metadata.is_file(), if metadata.attributes.mode & S_IFMT == S_IFLNK { ELOOP } else { EACCES })?;
    thread.caller().may(libc::X_OK, metadata.attributes)?;
    Ok((read(thread, resolved, metadata.len).await?, metadata.attributes))
}

/// Reads an executable, which needs no read permission.
async fn read(thread: &Thread, mut resolved: Resolved, len: u64) -> Result<ExecFile> {
    if let Resolved::Disk(dentry) = &mut resolved {
        dentry.caller = Caller::default();
    }
    let open = match resolved {
        Resolved::File(file) => OpenFile::new(Object::ReadOnly(file), O_RDONLY),
        resolved => open_existing(thread, resolved, O_RDONLY).await?,
    };
    let path = match &open.object {
        Object::ReadOnly(ReadOnly { path, contents: Contents::Host(file), .. }) => {
            return binfmt::open_host_file(thread.process.program(), path.clone(), file.path().to_owned())
                .map_err(errno_of);
        }
        Object::ReadOnly(generated) => generated.path.clone(),
        Object::Regular(regular) => regular.file.current_path().to_string(),
        Object::Memory(file) => file.path.clone(),
        _ => unreachable!("it is a regular file"),
    };
    require(len <= MAX_COPY, ENOMEM)?;
    let mut bytes = Vec::new();
    open.read_at(0, len as usize, &mut bytes).await?;
    binfmt::open_node_file(&path, &bytes).map_err(errno_of)
}

/// The error for an executable that cannot be loaded. If the host is at fault, the run also ends with an error.
fn errno_of(error: LoadError) -> Errno {
    if let LoadError::Host(why) = error {
        world::fail_host(why);
    }
    ENOEXEC
}
