//! What all scripts have: draws, descriptors, and the transcript.

use std::ffi::{CStr, c_char};
use std::fmt::{self, Display, Write};
use std::net::SocketAddrV4;

use crate::addressed::Name;
use crate::mappings::Arena;

/// The result of a call, or its errno.
pub type Outcome<T = usize> = Result<T, i32>;

/// A few calls. It gives `None` if the script has no descriptor for them.
pub type Step = fn(&mut Script) -> Option<()>;

/// A step, and how often it is drawn.
pub type Weighted = (usize, Step);

const STEPS: usize = 60;
const SLOTS: usize = 16;

pub fn outcome(result: i64) -> Outcome {
    usize::try_from(result).map_err(|_| std::io::Error::last_os_error().raw_os_error().unwrap())
}

pub fn errno_name(errno: i32) -> String {
    unsafe extern "C" {
        safe fn strerrorname_np(errno: i32) -> *const c_char;
    }
    // SAFETY: glibc has a static name for 0 and for each errno.
    unsafe { CStr::from_ptr(strerrorname_np(errno)) }.to_string_lossy().into_owned()
}

pub fn show(outcome: Outcome<impl Display>) -> String {
    outcome.map_or_else(errno_name, |value| value.to_string())
}

/// The names of the bits that are set.
pub fn bits(value: i32, names: &[(i32, &str)]) -> String {
    let mut set: Vec<String> =
        names.iter().filter(|(bit, _)| value & bit != 0).map(|(_, name)| (*name).into()).collect();
    let rest = names.iter().fold(value, |rest, (bit, _)| rest & !bit);
    if rest != 0 || set.is_empty() {
        set.push(rest.to_string());
    }
    set.join("|")
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Tcp,
    /// A TCP socket that has listened.
    Listener,
    Udp,
    Udp6,
    /// The three types of Unix sockets.
    Stream,
    Datagram,
    Packet,
    Signals,
    Pair,
    Pipe,
    Event,
    Epoll,
    File,
    Directory,
}

#[derive(Clone, Copy)]
pub struct Fd {
    pub number: i32,
    pub kind: Kind,
    /// The open file, which `dup` shares.
    pub file: usize,
    pub has_connected: bool,
    pub is_shut: bool,
    /// Whether a `shutdown` has failed with `ENOTCONN`. It still applies to the next connection of a TCP socket.
    pub was_shut_early: bool,
}

impl Display for Fd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", format!("{:?}", self.kind).to_lowercase(), self.number)
    }
}

pub struct Script<'a> {
    pub number: u64,
    pub is_on_linux: bool,
    /// Descriptors have random places, so that a step mostly keeps its descriptor when another step is left out.
    slots: [Option<Fd>; SLOTS],
    /// The addresses that sockets bind and connect to.
    pub addresses: Vec<SocketAddrV4>,
    /// The same for scripts on Unix sockets and on UDP.
    pub names: Vec<Name>,
    pub arena: Arena,
    /// Whether the order of epoll's events is still certain.
    pub is_ordered: bool,
    skipped: &'a [u64],
    step: u64,
    state: u64,
    transcript: String,
}

impl Script<'_> {
    pub fn new(number: u64, is_on_linux: bool, skipped: &[u64]) -> Script<'_> {
        Script {
            number,
            is_on_linux,
            slots: Default::default(),
            addresses: Default::default(),
            names: Vec::new(),
            arena: Arena::default(),
            is_ordered: true,
            skipped,
            step: 0,
            state: number << 32,
            transcript: Default::default(),
        }
    }

    /// Takes the steps of the opening, and then random ones. Each script does without some kinds of step, so that the
    /// others get further (swarm testing).
    pub fn run(&mut self, opening: &[Step], steps: &[Weighted]) {
        let kept = steps.iter().filter(|_| !self.one_in(4));
        let urn: Vec<Step> = kept.flat_map(|&(weight, step)| std::iter::repeat_n(step, weight)).collect();
        for index in 0..STEPS {
            self.step = index as u64;
            self.state = self.number << 32 | (index as u64 + 1) << 16;
            if !self.skipped.contains(&self.step) {
                opening.get(index).copied().unwrap_or_else(|| self.pick(&urn))(self);
            }
        }
    }

    pub fn finish(self) -> String {
        self.open().for_each(|fd| _ = sys!(close(fd.number)));
        self.transcript
    }

    /// A counter through the finalizer of SplitMix64.
    pub fn below(&mut self, limit: usize) -> usize {
        self.state += 1;
        let mix = |bits: u64, (shift, factor): (u32, u64)| (bits ^ bits >> shift).wrapping_mul(factor);
        let rounds = [(63, 0x9E37_79B9_7F4A_7C15), (30, 0xBF58_476D_1CE4_E5B9), (27, 0x94D0_49BB_1331_11EB), (31, 1)];
        rounds.into_iter().fold(self.state, mix) as usize % limit
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Sets each flag with a chance of one in `count`. Returns them with their names.
    pub fn flags(&mut self, count: usize, names: &[(i32, &str)]) -> (i32, String) {
        let flags = names.iter().filter(|_| self.one_in(count)).fold(0, |flags, (bit, _)| flags | bit);
        (flags, bits(flags, names))
    }

    pub fn text(&mut self) -> String {
        (0..self.pick(&[0, 1, 1, 2, 3, 5, 8, 13])).map(|_| char::from(b'a' + self.below(26) as u8)).collect()
    }

    pub fn open(&self) -> impl Iterator<Item = Fd> + use<> {
        self.slots.into_iter().flatten()
    }

    fn slot(&mut self, fits: impl Fn(Option<Fd>) -> bool) -> Option<usize> {
        let ranks: [usize; SLOTS] = std::array::from_fn(|_| self.below(usize::MAX));
        (0..SLOTS).filter(|&slot| fits(self.slots[slot])).min_by_key(|&slot| ranks[slot])
    }

    /// A descriptor of one of these kinds, or now and then of any.
    pub fn fd(&mut self, kinds: &[Kind]) -> Option<Fd> {
        let is_any = self.one_in(25);
        if is_any { self.any() } else { self.only(kinds) }
    }

    pub fn only(&mut self, kinds: &[Kind]) -> Option<Fd> {
        self.slot(|fd| fd.is_some_and(|fd| kinds.contains(&fd.kind))).and_then(|slot| self.slots[slot])
    }

    pub fn any(&mut self) -> Option<Fd> {
        self.slot(|fd| fd.is_some()).and_then(|slot| self.slots[slot])
    }

    /// Keeps a new descriptor, or closes it if there are too many.
    pub fn keep(&mut self, number: usize, kind: Kind) -> Option<Fd> {
        let file = self.transcript.len() + number;
        let number = number as i32;
        self.keep_as(Fd { number, kind, file, has_connected: false, is_shut: false, was_shut_early: false })
    }

    fn keep_as(&mut self, fd: Fd) -> Option<Fd> {
        let Some(slot) = self.slot(|fd| fd.is_none()) else { return self.close(fd).and(None) };
        self.slots[slot] = Some(fd);
        Some(fd)
    }

    pub fn close(&mut self, fd: Fd) -> Option<()> {
        self.forget(fd);
        self.note(format!("close({fd})"), sys!(close(fd.number))).map(drop)
    }

    /// Changes what is known of all descriptors of a file.
    pub fn update(&mut self, fd: Fd, change: fn(&mut Fd)) {
        self.slots.iter_mut().flatten().filter(|other| other.file == fd.file).for_each(change);
    }

    fn forget(&mut self, fd: Fd) {
        self.slots = self.slots.map(|slot| slot.filter(|other| other.number != fd.number));
    }

    /// Prints a call, and lets its packets arrive. Returns its result, unless it has failed.
    pub fn note<T: Display>(&mut self, call: String, outcome: Outcome<T>) -> Option<T> {
        writeln!(self.transcript, "{:2} {call} = {}", self.step, show(outcome.as_ref().map_err(|errno| *errno)))
            .unwrap();
        if !self.addresses.is_empty() || !self.names.is_empty() {
            crate::sockets::settle(self);
        }
        outcome.ok()
    }
}

/// Runs a script in a directory of its own.
pub fn in_new_directory(s: &mut Script, run: impl FnOnce(&mut Script)) {
    let above = std::env::current_dir().unwrap();
    let directory = above.join(format!("{}-{}", std::process::id(), s.number));
    std::fs::create_dir(&directory).and_then(|()| std::env::set_current_dir(&directory)).unwrap();
    run(s);
    std::env::set_current_dir(above).and_then(|()| std::fs::remove_dir_all(directory)).unwrap();
}

pub fn close(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    s.close(fd)
}

pub fn dup(s: &mut Script) -> Option<()> {
    let old = s.any()?;
    let new = s.any()?;
    let number = if s.one_in(4) {
        s.forget(new);
        s.note(format!("dup2({old}, {new})"), sys!(dup2(old.number, new.number)))
    } else {
        s.note(format!("dup({old})"), sys!(dup(old.number)))
    };
    s.keep_as(Fd { number: number? as i32, ..old }).map(drop)
}

/// What a call has read.
pub fn data(outcome: Outcome, buffer: &[u8]) -> Outcome<String> {
    outcome.map(
        |len| if len == 0 { "0".into() } else { format!("{len} {}", buffer[..len.min(buffer.len())].escape_ascii()) },
    )
}

pub fn read(s: &mut Script, fd: Fd) -> Option<()> {
    let mut buffer = vec![b'-'; s.pick(&[0, 1, 4, 8, 64, 64])];
    let read = sys!(read(fd.number, buffer.as_mut_ptr(), buffer.len()));
    s.note(format!("read({fd}, {})", buffer.len()), data(read, &buffer)).map(drop)
}

pub fn write(s: &mut Script, fd: Fd, bytes: &[u8]) -> Option<()> {
    s.note(format!("write({fd}, \"{}\")", bytes.escape_ascii()), sys!(write(fd.number, bytes.as_ptr(), bytes.len())))
        .map(drop)
}

pub fn readable_bytes(s: &mut Script, fd: Fd) -> Option<()> {
    let mut count = 0;
    let outcome = sys!(ioctl(fd.number, libc::FIONREAD; &raw mut count));
    s.note(format!("ioctl({fd}, FIONREAD)"), outcome.map(|_| count)).map(drop)
}
