//! A block device in memory that logs its writes and flushes: a loop device over the one file of a FUSE server.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use fuser::{
    Errno, FileAttr, FileHandle, FileType, FopenFlags, Generation, INodeNo, LockOwner, OpenFlags, ReplyAttr, ReplyData,
    ReplyEmpty, ReplyEntry, ReplyOpen, ReplyWrite, Request, Session, WriteFlags,
};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};

const BLOCK: usize = 4096;
/// XFS needs 300 MiB.
const SIZE: u64 = 320 << 20;
/// What a block holds that was never written: not zeros, so that a file shows it if it gets such a block.
static STALE: [u8; BLOCK] = [b'?'; BLOCK];

pub type Block = Arc<[u8]>;
/// Blocks by offset.
pub type Image = HashMap<u64, Block>;

/// Whether a block is of a file: calls write only capitals.
pub fn is_data(block: &[u8]) -> bool {
    block.iter().all(|byte| *byte == 0 || byte.is_ascii_uppercase())
}

#[derive(Clone)]
pub enum Event {
    Write(u64, Block),
    /// All earlier writes are durable.
    Flush,
}

#[derive(Default)]
pub struct Medium {
    /// The empty file system.
    made: Image,
    /// What was written over it.
    image: Image,
    /// Since the last mount began.
    pub log: Vec<Event>,
    /// Which blocks cannot be written.
    pub fails: Option<fn(&[u8]) -> bool>,
}

pub struct Device {
    medium: Arc<Mutex<Medium>>,
    path: String,
    /// The loop device detaches itself when this is closed.
    file: File,
    file_system: String,
}

impl Device {
    /// Makes a device with an empty file system. No other process sees its mounts, and all ends with this process.
    pub fn new(file_system: &str) -> Result<Self> {
        unshare(CloneFlags::CLONE_NEWNS).context("a namespace for mounts needs root")?;
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
        mount(Some("tmpfs"), "/tmp", Some("tmpfs"), MsFlags::empty(), None::<&str>)?;
        ["/tmp/fuse", "/tmp/mounted"].into_iter().try_for_each(fs::create_dir)?;
        let medium = Arc::default();
        serve(Server(Arc::clone(&medium)), "/tmp/fuse").context("cannot mount with /dev/fuse")?;
        // The server's thread must not be the one that unmounts after a kill: it would wait for itself.
        unshare(CloneFlags::CLONE_NEWNS)?;
        let path = run("losetup", &["--find", "--show", "--sector-size=4096", "/tmp/fuse/medium"])?;
        let file = File::open(&path)?;
        run("losetup", &["--detach", &path])?;
        // The options are what ext4 chooses for a disk of ordinary size, once its tables are initialised.
        let options: &[&str] = match file_system {
            "ext4" => &["-T", "default", "-E", "lazy_itable_init=0,lazy_journal_init=0"],
            _ => &[],
        };
        run(&format!("mkfs.{file_system}"), &[options, &[&path]].concat())?;
        file.sync_all()?;
        let device = Self { medium, path, file, file_system: file_system.to_owned() };
        let made = std::mem::take(&mut device.medium().image);
        device.medium().made = made;
        Ok(device)
    }

    pub fn medium(&self) -> MutexGuard<'_, Medium> {
        self.medium.lock().unwrap()
    }

    /// Mounts the empty file system with `image` written over it, and gives `work` the path `top` on it.
    pub fn with<T>(&self, image: Image, work: impl FnOnce(&Path) -> Result<T>) -> Result<T> {
        posix_fadvise(&self.file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
        self.medium().image = image;
        self.medium().log.clear();
        mount(Some(&*self.path), "/tmp/mounted", Some(&*self.file_system), MsFlags::empty(), None::<&str>)
            .context("cannot mount")?;
        let result = work(Path::new("/tmp/mounted/top"));
        self.medium().fails = None;
        umount("/tmp/mounted").context("cannot unmount")?;
        result
    }
}

fn run(program: &str, arguments: &[&str]) -> Result<String> {
    let output = Command::new(program).args(arguments).output().with_context(|| format!("cannot run {program}"))?;
    ensure!(output.status.success(), "{program} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn serve(server: Server, at: &'static str) -> Result<()> {
    let (mounted, is_mounted) = mpsc::channel();
    thread::spawn(move || {
        // With descriptors of its own, a kill closes /dev/fuse, and so frees a thread that waits for the device.
        unshare(CloneFlags::CLONE_FILES).expect("any thread may");
        match Session::new(server, at, &fuser::Config::default()) {
            Ok(session) => drop((mounted.send(Ok(())), session.run())),
            Err(error) => drop(mounted.send(Err(error))),
        }
    });
    Ok(is_mounted.recv()??)
}

struct Server(Arc<Mutex<Medium>>);

fn attributes(ino: INodeNo) -> FileAttr {
    let kind = if ino == INodeNo::ROOT { FileType::Directory } else { FileType::RegularFile };
    let [atime, mtime, ctime, crtime] = [UNIX_EPOCH; 4];
    let [uid, gid, rdev, flags, blksize] = [0; 5];
    let size = SIZE;
    let blocks = 0;
    let perm = 0o700;
    let nlink = 1;
    FileAttr { ino, size, blocks, atime, mtime, ctime, crtime, kind, perm, nlink, uid, gid, rdev, blksize, flags }
}

/// The loop device reads and writes whole blocks.
impl fuser::Filesystem for Server {
    fn lookup(&self, _: &Request, _: INodeNo, _: &OsStr, reply: ReplyEntry) {
        reply.entry(&Duration::from_secs(3600), &attributes(INodeNo(2)), Generation(0));
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&Duration::from_secs(3600), &attributes(ino));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let Medium { made, image, .. } = &*self.0.lock().unwrap();
        let offsets = (offset..offset + u64::from(size)).step_by(BLOCK);
        let blocks: Vec<&[u8]> =
            offsets.map(|at| image.get(&at).or(made.get(&at)).map_or(&STALE[..], |block| block)).collect();
        reply.data(&blocks.concat());
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let mut medium = self.0.lock().unwrap();
        if medium.fails.is_some_and(|fails| data.chunks(BLOCK).any(fails)) {
            return reply.error(Errno::EIO);
        }
        for (at, block) in (offset..).step_by(BLOCK).zip(data.chunks(BLOCK)) {
            let block = Block::from(block);
            medium.image.insert(at, block.clone());
            medium.log.push(Event::Write(at, block));
        }
        reply.written(data.len() as u32);
    }

    fn fsync(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.0.lock().unwrap().log.push(Event::Flush);
        reply.ok();
    }
}
