//! Pipes and FIFOs, as pipe(7) describes them. The capacity is counted in bytes, whereas Linux counts it in pages.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use libc::{O_ACCMODE, O_RDONLY, O_WRONLY, PIPE_BUF};
use seedbed_core::base::wait_queue::{ANY, ERR, Events, HUP, IN, OUT, WaitQueue};

use super::stream::{CallingThread, Pollable, Stream, StreamKind, announce, when};
use crate::abi::errno::*;
use crate::abi::{Result, require};

/// The default capacity of a pipe in bytes, and `fs.pipe-max-size`: see pipe(7).
const DEFAULT_CAPACITY: usize = 64 << 10;
const MAX_CAPACITY: usize = 1 << 20;

struct Pipe {
    bytes: RefCell<VecDeque<u8>>,
    capacity: Cell<usize>,
    readers: Side,
    writers: Side,
}

/// All reading ends of a pipe, or all writing ends.
#[derive(Default)]
struct Side {
    /// The wait queue of each end that is open.
    queues: RefCell<Vec<Rc<WaitQueue>>>,
    /// The number of ends that have ever been opened: Linux's `r_counter` and `w_counter`.
    opened: Cell<u64>,
}

impl Side {
    fn is_empty(&self) -> bool {
        self.queues.borrow().is_empty()
    }

    fn announce(&self, events: Events) {
        for queue in self.queues.borrow().iter() {
            announce(queue, events);
        }
    }
}

seedbed_core::node_local! {
    /// The pipes of the FIFOs that are open, by their inodes.
    static FIFOS: RefCell<BTreeMap<u64, Weak<Pipe>>> = RefCell::default();
}

/// An open file description of a pipe. It either reads or writes, except that a FIFO opened with `O_RDWR` does both.
pub(crate) struct PipeEnd {
    pipe: Rc<Pipe>,
    reads: bool,
    writes: bool,
    queue: Rc<WaitQueue>,
    /// The number of ends on the other side that had already been closed when this one was opened.
    former_partners: u64,
}

impl Pipe {
    fn new() -> Rc<Pipe> {
        Rc::new(Pipe {
            bytes: RefCell::default(),
            capacity: Cell::new(DEFAULT_CAPACITY),
            readers: Side::default(),
            writers: Side::default(),
        })
    }

    fn open(self: &Rc<Self>, flags: i32) -> PipeEnd {
        let reads = flags & O_ACCMODE != O_WRONLY;
        let writes = flags & O_ACCMODE != O_RDONLY;
        let partners = if reads { &self.writers } else { &self.readers };
        let former_partners = partners.opened.get() - partners.queues.borrow().len() as u64;
        let end = PipeEnd { pipe: self.clone(), reads, writes, queue: Rc::default(), former_partners };
        for (side, other) in end.sides() {
            side.queues.borrow_mut().push(end.queue.clone());
            side.opened.update(|opened| opened + 1);
            // An open(2) of the FIFO may be waiting for this end.
            other.announce(ANY);
        }
        end
    }
}

impl PipeEnd {
    /// The reading and the writing end of a new pipe.
    pub(crate) fn pair() -> [PipeEnd; 2] {
        let pipe = Pipe::new();
        [pipe.open(O_RDONLY), pipe.open(O_WRONLY)]
    }

    /// Opens the FIFO with this inode. Its bytes are lost when its last end is closed.
    pub(crate) fn of_fifo(inode: u64, flags: i32) -> PipeEnd {
        FIFOS.with(|fifos| {
            let pipe = fifos.borrow().get(&inode).and_then(Weak::upgrade).unwrap_or_else(Pipe::new);
            fifos.borrow_mut().insert(inode, Rc::downgrade(&pipe));
            pipe.open(flags)
        })
    }

    /// Opens the same pipe again, as a link in `/proc/self/fd` does.
    pub(crate) fn reopen(&self, flags: i32) -> PipeEnd {
        self.pipe.open(flags)
    }

    /// The sides to which this end belongs, each paired with the opposite side.
    fn sides(&self) -> impl Iterator<Item = (&Side, &Side)> {
        let Pipe { readers, writers, .. } = &*self.pipe;
        let as_reader = self.reads.then_some((readers, writers));
        let as_writer = self.writes.then_some((writers, readers));
        as_reader.into_iter().chain(as_writer)
    }

    /// Whether an end of the other side has been open at any time since this end was opened. A blocking open(2) of a
    /// FIFO waits for that.
    pub(crate) fn has_met_partner(&self) -> bool {
        self.sides().all(|(_, other)| other.opened.get() > self.former_partners)
    }

    pub(crate) fn is_same_pipe(&self, other: &PipeEnd) -> bool {
        Rc::ptr_eq(&self.pipe, &other.pipe)
    }

    pub(crate) fn capacity(&self) -> usize {
        self.pipe.capacity.get()
    }

    /// `F_SETPIPE_SZ`. Returns the new capacity, which is a power of two.
    pub(crate) fn set_capacity(&self, wanted: u32) -> Result {
        // As fcntl(2) describes, the capacity is at least a page, and exceeding `fs.pipe-max-size` needs privileges.
        require(wanted <= 1 << 31, EINVAL)?;
        let capacity = (wanted as usize).max(PIPE_BUF).next_power_of_two();
        require(capacity <= MAX_CAPACITY, EPERM)?;
        require(capacity >= self.pipe.bytes.borrow().len(), EBUSY)?;
        self.pipe.capacity.set(capacity);
        self.pipe.writers.announce(OUT);
        Ok(capacity)
    }

    /// The bytes that fit into the pipe now.
    pub(crate) fn room(&self) -> usize {
        self.capacity().saturating_sub(self.pipe.bytes.borrow().len())
    }

    /// Appends bytes without regard to the capacity.
    pub(crate) fn push(&self, bytes: &[u8]) {
        self.pipe.bytes.borrow_mut().extend(bytes);
        self.pipe.readers.announce(IN);
    }

    /// Puts bytes back at the front of the pipe, after a call has removed them and could not deliver them.
    pub(crate) fn put_back(&self, bytes: &[u8]) {
        if !bytes.is_empty() {
            for byte in bytes.iter().rev() {
                self.pipe.bytes.borrow_mut().push_front(*byte);
            }
            self.pipe.readers.announce(IN);
        }
    }

    /// Appends up to `limit` bytes, and leaves them in the pipe.
    pub(crate) fn peek(&self, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        let bytes = self.pipe.bytes.borrow();
        // An empty pipe without writers is at its end, and yields no bytes.
        require(!bytes.is_empty() || self.pipe.writers.is_empty(), EAGAIN)?;
        let (front, back) = bytes.as_slices();
        let len = limit.min(bytes.len());
        into.extend(&front[..len.min(front.len())]);
        into.extend(&back[..len.saturating_sub(front.len())]);
        Ok(())
    }

    /// Removes up to `len` bytes.
    pub(crate) fn consume(&self, len: usize) {
        let was_full = self.room() < PIPE_BUF;
        let mut bytes = self.pipe.bytes.borrow_mut();
        let len = len.min(bytes.len());
        bytes.drain(..len);
        // Like Linux's `pipe_read`, wake the writers only if the pipe was full.
        if was_full {
            self.pipe.writers.announce(OUT);
        }
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        for (side, other) in self.sides() {
            side.queues.borrow_mut().retain(|queue| !Rc::ptr_eq(queue, &self.queue));
            if side.is_empty() {
                other.announce(ANY);
            }
        }
    }
}

impl Pollable for PipeEnd {
    fn events(&self) -> Events {
        let Pipe { bytes, readers, writers, .. } = &*self.pipe;
        // As in Linux's `pipe_poll`, the reader of a FIFO sees no hang-up before it has seen a writer.
        let reading = when(!bytes.borrow().is_empty(), IN) | when(writers.is_empty() && self.has_met_partner(), HUP);
        let writing = when(self.room() >= PIPE_BUF, OUT) | when(readers.is_empty(), ERR);
        when(self.reads, reading) | when(self.writes, writing)
    }

    fn assert_invariants(&self) {
        for (side, _) in self.sides() {
            let count = side.queues.borrow().iter().filter(|queue| Rc::ptr_eq(queue, &self.queue)).count();
            assert!(count == 1, "a pipe lists one of its open ends {count} times");
        }
    }

    fn wait_queue(&self) -> Option<&WaitQueue> {
        Some(&self.queue)
    }

    /// `FIONREAD` works on both ends of a pipe.
    fn readable_bytes(&self) -> Result {
        Ok(self.pipe.bytes.borrow().len())
    }
}

impl Stream for PipeEnd {
    fn kind(&self) -> StreamKind {
        StreamKind::Pipe
    }

    fn read(&self, _: &dyn CallingThread, limit: usize, into: &mut Vec<u8>) -> Result<()> {
        self.peek(limit, into)?;
        self.consume(limit);
        Ok(())
    }

    fn write(&self, _: &dyn CallingThread, bytes: &[u8]) -> Result {
        if bytes.is_empty() {
            return Ok(0);
        }
        require(!self.pipe.readers.is_empty(), EPIPE)?;
        let len = bytes.len().min(self.room());
        // A write of at most `PIPE_BUF` bytes is atomic, so it waits until all of it fits. A longer one may be partial.
        let is_atomic = bytes.len() <= PIPE_BUF;
        let needed = if is_atomic { bytes.len() } else { 1 };
        require(len >= needed, EAGAIN)?;
        self.push(&bytes[..len]);
        Ok(len)
    }
}
