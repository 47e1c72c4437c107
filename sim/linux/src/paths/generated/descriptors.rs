//! Generates the entries of `/proc/PID/fd` and `/proc/PID/fdinfo`: see proc_pid_fd(5) and proc_pid_fdinfo(5).

use crate::abi::Fd;
use crate::abi::stat::device;
use crate::fd::device::Device;
use crate::fd::stream::StreamKind;
use crate::fd::{Object, OpenFile, metadata};
use crate::paths::path_of_descriptor;
use crate::process::Thread;

/// The target of a link in `/proc/self/fd`.
pub(super) fn target(thread: &Thread, fd: Fd) -> Option<String> {
    let file = thread.file(fd).ok()?;
    match &file.object {
        Object::Regular(_) | Object::ReadOnly(_) | Object::Directory(_) => path_of_descriptor(thread, fd),
        Object::Memory(memory) => Some(memory.path.clone()),
        // Programs see each inode number plus one: see `abi::stat::inode_number`.
        Object::Socket(_) => Some(format!("socket:[{}]", file.anonymous_inode() + 1)),
        Object::Stream(stream) => match stream.kind() {
            StreamKind::Pipe => Some(format!("pipe:[{}]", file.anonymous_inode() + 1)),
            StreamKind::Terminal => Some("/dev/pts/0".to_owned()),
            StreamKind::Anonymous(name) => Some(format!("anon_inode:{name}")),
            StreamKind::Device(..) => {
                let opened = file.downcast::<Device>()?;
                let (path, _) = super::DEVICES.iter().find(|(_, device)| device == opened)?;
                Some(format!("/{path}"))
            }
        },
    }
}

/// A file in `fdinfo`. It has the fields that all kinds of file have.
pub(super) fn info(thread: &Thread, fd: Fd) -> Option<String> {
    let descriptor = thread.process.descriptors.borrow_mut().get(fd).ok()?.clone();
    let file = &descriptor.file;
    let position = file.offset.get();
    let flags = file.flags.get() | if descriptor.closes_on_exec { libc::O_CLOEXEC } else { 0 };
    let inode = inode_of(file);
    Some(format!("pos:\t{position}\nflags:\t0{flags:o}\nmnt_id:\t{}\nino:\t{}\n", device(inode), inode + 1))
}

/// The inode in [`OpenFile::metadata`], which unlike that does not involve the disk.
fn inode_of(file: &OpenFile) -> u64 {
    match &file.object {
        Object::Regular(regular) => regular.file.number(),
        Object::Memory(memory) => memory.inode,
        Object::ReadOnly(read_only) => read_only.metadata.inode,
        Object::Directory(directory) => directory.metadata().inode,
        Object::Stream(stream) => metadata::of_stream(stream.kind(), file.anonymous_inode()).inode,
        Object::Socket(_) => file.anonymous_inode(),
    }
}
