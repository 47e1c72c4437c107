//! Scripts on the signals of one thread: actions, masks, queues and the alternate stack.

use std::ffi::c_void;
use std::sync::Mutex;
use std::{mem, ptr};

use libc::{SIG_BLOCK, SIG_IGN, SIG_SETMASK, SIG_UNBLOCK, sigset_t};

use crate::script::{self, Kind, Outcome, Script, Weighted, bits};

/// Two standard signals, one that is ignored by default, and two real-time signals.
const SIGNALS: [i32; 5] = [libc::SIGUSR1, libc::SIGUSR2, libc::SIGWINCH, 40, 41];

const STEPS: &[Weighted] = &[
    (4, set_action),
    (5, set_mask),
    (10, send),
    (2, pending),
    (2, take),
    (2, poll_with_mask),
    (1, set_stack),
    (1, new_signalfd),
    (3, read_signalfd),
    (1, script::close),
];

/// What the handlers have seen since the last step. They run only within the calls of a step, which hold no lock.
static HANDLED: Mutex<Vec<String>> = Mutex::new(Vec::new());

extern "C" fn handler(signal: i32, info: &libc::siginfo_t, context: &libc::ucontext_t) {
    let mut mask = set_of(0);
    let mut stack = no_stack();
    sys!(sigprocmask(SIG_BLOCK, ptr::null::<sigset_t>(), &raw mut mask)).unwrap();
    sys!(sigaltstack(ptr::null::<libc::stack_t>(), &raw mut stack)).unwrap();
    let now = members(&mask);
    let before = members(&context.uc_sigmask);
    let seen = format!("{} blocking {now:?} after {before:?} on stack {}", describe(signal, info), stack.ss_flags);
    HANDLED.lock().unwrap().push(seen);
}

fn describe(signal: i32, info: &libc::siginfo_t) -> String {
    // SAFETY: each signal of a script has these fields, or zeros in their place.
    let (sender, value) = unsafe { (info.si_pid(), info.si_value().sival_ptr.addr()) };
    format!("{signal} code {} value {value} own {}", info.si_code, sender as u32 == std::process::id())
}

pub fn run(s: &mut Script) {
    for signal in SIGNALS {
        // This discards what the last script has left.
        act(signal, SIG_IGN, 0, 0).and(act(signal, handler as *const () as usize, libc::SA_SIGINFO, 0)).unwrap();
    }
    sys!(sigprocmask(SIG_SETMASK, &set_of(0) as *const _, ptr::null_mut::<sigset_t>())).unwrap();
    sys!(sigaltstack(&no_stack() as *const _, ptr::null_mut::<libc::stack_t>())).unwrap();
    s.run(&[set_mask], STEPS);
}

/// Prints a call, and the handlers that have run during it.
fn note(s: &mut Script, call: String, outcome: Outcome<impl ToString>) -> Option<()> {
    s.note(call, outcome.map(|result| result.to_string()));
    let handled = mem::take(&mut *HANDLED.lock().unwrap());
    handled.into_iter().try_for_each(|seen| s.note("handler()".into(), Ok(seen)).map(drop))
}

/// The set of those of `SIGNALS` whose bits are set.
fn set_of(chosen: usize) -> sigset_t {
    // SAFETY: a set of zeros is empty.
    let mut set = unsafe { mem::zeroed() };
    let chosen = SIGNALS.into_iter().enumerate().filter(|(bit, _)| chosen >> bit & 1 == 1);
    chosen.for_each(|(_, signal)| _ = sys!(sigaddset(&raw mut set, signal)));
    set
}

fn members(set: &sigset_t) -> Vec<i32> {
    SIGNALS.into_iter().filter(|signal| sys!(sigismember(set as *const _, *signal)) == Ok(1)).collect()
}

fn no_stack() -> libc::stack_t {
    libc::stack_t { ss_sp: ptr::null_mut(), ss_flags: libc::SS_DISABLE, ss_size: 0 }
}

/// Returns the flags of the previous action.
fn act(signal: i32, handler: usize, flags: i32, mask: usize) -> Outcome<i32> {
    let new = libc::sigaction { sa_sigaction: handler, sa_mask: set_of(mask), sa_flags: flags, sa_restorer: None };
    let mut old = new;
    sys!(sigaction(signal, &raw const new, &raw mut old)).map(|_| old.sa_flags)
}

fn set_action(s: &mut Script) -> Option<()> {
    let signal = s.pick(&SIGNALS);
    let mask = s.below(32) & s.below(32);
    // Only this signal is harmless once its action is the default again.
    let is_harmless = signal == libc::SIGWINCH;
    let names = named![SA_NODEFER, SA_ONSTACK, SA_RESETHAND];
    let (flags, shown) = s.flags(3, &names[..2 + usize::from(is_harmless)]);
    let (action, name) = if s.one_in(6) { (SIG_IGN, "SIG_IGN") } else { (handler as *const () as usize, "handler") };
    let old = act(signal, action, flags | libc::SA_SIGINFO, mask).map(|old| bits(old, &names));
    note(s, format!("sigaction({signal}, {name}, {shown}, {:?})", members(&set_of(mask))), old)
}

fn set_mask(s: &mut Script) -> Option<()> {
    let (how, name) = s.pick(&[(SIG_BLOCK, "BLOCK"), (SIG_UNBLOCK, "UNBLOCK"), (SIG_SETMASK, "SETMASK")]);
    let new = set_of(s.below(32));
    let mut old = set_of(0);
    let outcome = sys!(sigprocmask(how, &raw const new, &raw mut old)).map(|_| format!("{:?}", members(&old)));
    note(s, format!("sigprocmask({name}, {:?})", members(&new)), outcome)
}

fn send(s: &mut Script) -> Option<()> {
    unsafe extern "C" {
        fn sigqueue(process: i32, signal: i32, value: *mut c_void) -> i32;
    }
    let signal = s.pick(&SIGNALS);
    let process = std::process::id();
    let value = s.below(100);
    match s.below(3) {
        0 => note(s, format!("kill({signal})"), sys!(kill(process, signal))),
        1 => note(s, format!("raise({signal})"), sys!(syscall(libc::SYS_tgkill; process, process, signal))),
        _ => {
            // SAFETY: the value is never used as a pointer.
            let queued = unsafe { sigqueue(process as i32, signal, ptr::without_provenance_mut(value)) };
            note(s, format!("sigqueue({signal}, {value})"), script::outcome(queued.into()))
        }
    }
}

fn pending(s: &mut Script) -> Option<()> {
    let mut set = set_of(0);
    let outcome = sys!(sigpending(&raw mut set)).map(|_| format!("{:?}", members(&set)));
    note(s, "sigpending()".into(), outcome)
}

const NO_TIME: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 0 };

fn take(s: &mut Script) -> Option<()> {
    // SAFETY: zeros are valid information.
    let set = set_of(s.below(32));
    let mut info = unsafe { mem::zeroed() };
    let taken = sys!(sigtimedwait(&raw const set, &raw mut info, &NO_TIME as *const _));
    note(s, format!("sigtimedwait({:?})", members(&set)), taken.map(|signal| describe(signal as i32, &info)))
}

fn poll_with_mask(s: &mut Script) -> Option<()> {
    let mask = set_of(s.below(32));
    let outcome = sys!(ppoll(ptr::null_mut::<libc::pollfd>(), 0, &NO_TIME as *const _, &raw const mask));
    note(s, format!("ppoll({:?})", members(&mask)), outcome)
}

fn set_stack(s: &mut Script) -> Option<()> {
    const SIZE: usize = 1 << 20;
    static mut STACK: [u8; SIZE] = [0; SIZE];
    let ss_size = s.pick(&[SIZE, SIZE, SIZE, 100]);
    let ss_flags = s.pick(&[0, 0, 0, libc::SS_DISABLE, 77]);
    let new = libc::stack_t { ss_sp: (&raw mut STACK).cast(), ss_flags, ss_size };
    let mut old = no_stack();
    let outcome = sys!(sigaltstack(&raw const new, &raw mut old)).map(|_| format!("{} {}", old.ss_flags, old.ss_size));
    note(s, format!("sigaltstack({ss_size}, {ss_flags})"), outcome)
}

fn new_signalfd(s: &mut Script) -> Option<()> {
    let set = set_of(s.below(32));
    let number =
        s.note(format!("signalfd({:?})", members(&set)), sys!(signalfd(-1, &raw const set, libc::O_NONBLOCK)))?;
    s.keep(number, Kind::Signals).map(drop)
}

fn read_signalfd(s: &mut Script) -> Option<()> {
    let fd = s.any()?;
    let len = s.pick(&[127, 128, 128, 300]);
    let events = crate::streams::events(fd);
    // SAFETY: zeros are valid records.
    let mut records: [libc::signalfd_siginfo; 3] = unsafe { mem::zeroed() };
    let read = sys!(read(fd.number, &raw mut records, len)).map(|len| {
        let shown = records[..len / 128].iter().map(|record| (record.ssi_signo, record.ssi_code, record.ssi_int));
        format!("{:?}", Vec::from_iter(shown))
    });
    note(s, format!("read({fd}, {len}) after {events}"), read)
}
