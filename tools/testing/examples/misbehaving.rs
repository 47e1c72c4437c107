//! A `dst` whose system does with some seeds what no system should: it hangs, aborts, overflows its stack. The tests of
//! the sweep see to it that each costs that one seed.
//!
//! Its parameters say which seeds: `seeds = { hang = [3], abort = [5, 7] }`. The variable `MISBEHAVING_WORKER`
//! changes its workers: with `absent` or `senseless` they are no workers, and with `restless` they never stop.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, RandomState};
use std::hint::black_box;
use std::io::Write;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::panic;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, Once};
use std::task::Poll;
use std::time::Duration;

use nix::sys::signal::{Signal, raise};
use seedbed::check::{Check, Finished, Linearizable, Verdict, Violation};
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::{Client, Manifest, System, Topology, planted, time};
use serde::{Deserialize, Serialize};

const WORKER: &str = "MISBEHAVING_WORKER";

struct Misbehaving;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct Params {
    /// What to do with which seeds.
    seeds: BTreeMap<How, Vec<u64>>,
    /// Real work for each operation.
    #[serde(default)]
    work: u64,
    /// Adds a bug in a quarter of the runs, which depends on this state.
    #[serde(default)]
    leak: Option<Leak>,
    /// Adds a bug in the runs that draw a delay of at least [`TIMEOUT`] from this range of milliseconds.
    #[serde(default)]
    delays: Option<[u64; 2]>,
}

/// A test overwrites these digits in a copy of the executable, which stands in for an edit and a rebuild.
static TIMEOUT: [u8; 22] = *b"misbehaving timeout100";

fn timeout_ms() -> u64 {
    let (_, digits) = black_box(&TIMEOUT).split_last_chunk::<3>().unwrap();
    str::from_utf8(digits).unwrap().parse().unwrap()
}

/// State that a seed does not determine by itself, as ordinary crates have it.
#[derive(Clone, Copy, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Leak {
    /// None: the bug depends on the seed alone.
    Nothing,
    Counter,
    /// A constant whose initialisation changes the keys of later hash maps.
    Lazy,
    ThreadId,
    /// The address of a local variable, and nothing else.
    Stack,
    /// The addresses of code, of a static, of a thread-local and of a small allocation.
    Addresses,
    /// The address of a large allocation, which isolation does not fix.
    Heap,
    /// The processor's time-stamp counter, which is a leak only on a host that cannot trap it.
    Rdtsc,
}

impl Leak {
    fn observe(self) -> u64 {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        static TABLE: LazyLock<HashSet<u8>> = LazyLock::new(|| HashSet::from([1]));
        thread_local!(static LOCAL: u8 = const { 0 });
        let drawn = seedbed::rand::below(1 << 40);
        match self {
            Leak::Nothing => hash(drawn),
            Leak::Counter => hash((drawn, NEXT_ID.fetch_add(1, Ordering::Relaxed))),
            Leak::Lazy => hash((TABLE.len(), RandomState::new().hash_one(0))),
            Leak::ThreadId => hash((drawn, std::thread::current().id())),
            Leak::Stack => hash((&raw const drawn).addr()),
            Leak::Addresses => {
                let local = LOCAL.with(|local| &raw const *local);
                hash((compute as *const (), &raw const NEXT_ID, local, &raw const *black_box(Box::new(0_u8))))
            }
            Leak::Heap => hash((drawn, heap_address())),
            Leak::Rdtsc => hash(time_stamp_counter()),
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

#[allow(unsafe_code)]
fn time_stamp_counter() -> u64 {
    // SAFETY: the instruction has no preconditions.
    #[cfg(target_arch = "x86_64")]
    return unsafe { std::arch::x86_64::_rdtsc() };
    #[cfg(not(target_arch = "x86_64"))]
    0
}

fn is_traced() -> bool {
    tracing::enabled!(tracing::Level::ERROR)
}

fn heap_address() -> i64 {
    black_box(vec![0_u8; 100]).leak().as_ptr().addr() as i64
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum How {
    Hang,
    /// Hang, but not in a fresh process.
    HangLater,
    Abort,
    /// Abort after many thousand operations.
    AbortLate,
    Overflow,
    Allocate,
    /// Keep a part of the memory for ever.
    Leak,
    /// Stop the process, which then waits for a test for any time and without using the processor. The second process
    /// of a comparison does not stop.
    Stop,
    /// The same, between two computations that are long enough for the watchdog to see them.
    StopMidway,
    /// Never end, and make progress every few milliseconds.
    Crawl,
    Exit,
    /// Exit as if all was well.
    Succeed,
    AbortElsewhere,
    /// Replace the panic hook by a silent one.
    SetHook,
    /// Take the panic hook, and never give it back.
    KeepHook,
    /// Once in a process, wrap the panic hook in one that exits.
    WrapHook,
    Panic,
    Unwrap,
    UnwrapElsewhere,
    /// Panic with a word in the message that differs between the seeds.
    PanicWithKey,
    /// Panic with a message that differs between processes.
    PanicWithAddress,
    /// Panic with a payload that panics when it is dropped.
    PanicWithPayload,
    /// Panic in a destructor while another panic unwinds.
    PanicTwice,
    /// Panic, but abort if a trace is recorded.
    PanicThenAbort,
    Print,
    /// Print without end.
    Flood,
    /// Print what is no text, without a newline, and abort.
    Garbage,
    /// Fail a check with text that breaks the formats of reports, as another bug with each seed.
    Markup,
    /// Block when the run's futures are dropped.
    BlockInDrop,
    /// Wait in a destructor for a lock that a suspended task holds.
    LockInDrop,
    /// Panic, but not in a fresh process.
    PanicLater,
    /// Give the check a history that it never gets done with.
    HangCheck,
    /// Give the check a history for which no memory is enough.
    AllocateCheck,
    /// Be different in each process.
    Differ,
    /// Be different after each other run of the process.
    Count,
    /// Be different in each environment.
    Environment,
    /// Be polled more often in some environments, and else be the same.
    Poll,
    /// Wait for more timers at once in some environments, and else be the same.
    Timer,
    /// Be different in each process, but only while no trace is recorded.
    DifferUntraced,
}

impl System for Misbehaving {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("misbehaving", "Does what no system should.").client_role("client");
        m.ops::<Op>().workload("mixed", mixed).check::<Linearizable<Register>>().check::<Greedy>();
        m.planted("misbehaving.forgets").breaks(["linearizable"]).found_by("calm", 4);
        m.planted("misbehaving.panics").breaks(["linearizable"]).found_by("calm", 2);
        m.planted("misbehaving.harmless").breaks(["linearizable"]);
    }
    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("client", 1);
    }
}

/// A check that some histories are too much for.
struct Greedy;

/// The values that these histories have.
const HANGS: i64 = -1;
const ALLOCATES: i64 = -2;
/// The seed is added to this one.
const BREAKS_MARKUP: i64 = -1 << 40;

/// What ends or escapes from XML, Markdown, a terminal and the log of a CI.
const MARKUP: &str = "]]></failure>&#0;\"\0\u{fffe}\u{85} ` `` | \\| <img src=x> [[ATTACHMENT|/etc/passwd]] ##[error]x\
                      \n\n```\n# injected\r::error::injected\n  ::error::injected\n\x1b[31m\x1b]0;no end";

impl Check for Greedy {
    const NAME: &'static str = "greedy";

    fn check(run: &Finished) -> Result<Verdict, String> {
        for operation in run.history.of::<Op>() {
            match operation.op {
                Op::Write { value: HANGS } => misbehave(How::Hang),
                Op::Write { value: ALLOCATES } => misbehave(How::Allocate),
                Op::Write { value } if (BREAKS_MARKUP..BREAKS_MARKUP / 2).contains(&value) => {
                    let seed = value - BREAKS_MARKUP;
                    let fence = "`".repeat(300);
                    let text = format!(
                        "{MARKUP}\n{fence}\n# injected\n{}",
                        "x".repeat(if seed == 0 { 2 << 20 } else { 5000 })
                    );
                    return Ok(Verdict::from(Violation::about(format!("{seed} {text}"), text)));
                }
                _ => {}
            }
        }
        Ok(Verdict::Pass)
    }
}

static WRAP_HOOK: Once = Once::new();

/// How many runs this process has begun.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// A function of its own, so that a breakpoint has two frames to show.
async fn write(cx: &Client<Params>, value: i64) {
    cx.invoke(Op::Write { value }).ok(Ret::Done);
}

async fn mixed(cx: Client<Params>, _: seedbed::NoArgs) {
    let runs = RUNS.fetch_add(1, Ordering::Relaxed) + 1;
    let params = &cx.params;
    let seed = seed();
    let how: Vec<How> = params.seeds.iter().filter(|(_, seeds)| seeds.contains(&seed)).map(|(how, _)| *how).collect();
    let _blocks = how.contains(&How::BlockInDrop).then(|| Blocks);
    let _locks = how.contains(&How::LockInDrop).then(held_by_another);
    for value in 0.. {
        if !cx.running() {
            break;
        }
        let differs = value == 5 && (how.contains(&How::Differ) || how.contains(&How::DifferUntraced) && !is_traced());
        let one_or_two = 1 + u64::from(std::env::var_os("PATH").is_some());
        if value == 5 && how.contains(&How::Poll) {
            for _ in 0..one_or_two {
                seedbed::task::yield_now().await;
            }
        }
        if value == 5 && how.contains(&How::Timer) {
            all_at_once(one_or_two).await;
        }
        let environment = || std::env::var("PATH").map_or(0, |path| path.len() as i64);
        let value = match value {
            5 if how.contains(&How::Count) => runs as i64,
            5 if how.contains(&How::Environment) => environment(),
            5 if how.contains(&How::HangCheck) => HANGS,
            5 if how.contains(&How::AllocateCheck) => ALLOCATES,
            5 if how.contains(&How::Markup) => BREAKS_MARKUP + seed as i64,
            value => value,
        };
        let value = if differs { heap_address() } else { value };
        write(&cx, value).await;
        compute(params.work);
        let _ = planted!("misbehaving.harmless");
        assert!(!planted!("misbehaving.panics"), "a planted bug");
        if planted!("misbehaving.forgets") && seed == 2 {
            cx.invoke(Op::Read).ok(Ret::Value(None));
        }
        if value == 7 {
            if how.contains(&How::AbortLate) {
                for value in 1..=10_000 {
                    write(&cx, value).await;
                }
            }
            how.iter().for_each(|how| misbehave(*how));
            if how.contains(&How::Crawl) {
                crawl().await;
            }
        }
        if let Some(leak) = params.leak.filter(|_| value == 9) {
            let observed = leak.observe();
            time::sleep(Duration::from_micros(observed % 10_000)).await;
            assert!(!(observed >> 32).is_multiple_of(4), "a bug that depends on the leak");
        }
        if let Some([least, most]) = params.delays.filter(|_| value == 9) {
            assert!(least + seedbed::rand::below(most - least + 1) < timeout_ms(), "a reply came too late");
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

async fn crawl() {
    loop {
        compute(10_000_000);
        time::sleep(Duration::from_micros(1)).await;
    }
}

/// Waits for so many timers that fire at the same time, which wakes the task once.
async fn all_at_once(timers: u64) {
    let until = time::now() + Duration::from_millis(1);
    let mut timers: Vec<_> = (0..timers).map(|_| Box::pin(time::sleep_until(until))).collect();
    std::future::poll_fn(|cx| {
        timers.retain_mut(|timer| timer.as_mut().poll(cx).is_pending());
        if timers.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Only here: the code of a system does not know its seed. The thread of a run is named after it.
fn seed() -> u64 {
    let thread = std::thread::current();
    thread.name().and_then(|name| name.strip_prefix("seed ")?.parse().ok()).expect("the thread of a run")
}

/// Its destructor does not end.
struct Blocks;

impl Drop for Blocks {
    fn drop(&mut self) {
        eprintln!("about to block with seed {}", seed());
        loop {
            black_box(());
        }
    }
}

/// Its destructor panics.
struct Panics;

impl Drop for Panics {
    fn drop(&mut self) {
        panic!("the second panic");
    }
}

/// Takes a lock in its destructor.
struct Locks(Arc<Mutex<()>>);

impl Drop for Locks {
    fn drop(&mut self) {
        drop(self.0.lock());
    }
}

/// Another task has the lock, and is dropped later.
fn held_by_another() -> Locks {
    let lock = Arc::new(Mutex::new(()));
    let held = lock.clone();
    seedbed::task::spawn(async move {
        let _held = held.lock();
        std::future::pending::<()>().await;
    });
    Locks(lock)
}

/// Takes about a processor cycle for each step. The C library does the work, so the time does not depend on
/// optimisation.
fn compute(steps: u64) {
    let from = [1_u8; 16 << 10];
    let mut to = [0; 16 << 10];
    for _ in 0..steps / 1_000 {
        black_box(&mut to).copy_from_slice(black_box(&from));
    }
}

fn misbehave(how: How) {
    eprintln!("about to misbehave with seed {}", seed());
    match how {
        // Most loops allocate memory, and hold the allocator's lock now and then.
        How::Hang => loop {
            black_box(vec![1_u8; 100]);
        },
        How::HangLater if RUNS.load(Ordering::Relaxed) > 1 => misbehave(How::Hang),
        How::PanicWithAddress => panic!("a panic\nat {}", heap_address()),
        How::Abort | How::AbortLate => std::process::abort(),
        How::Overflow => drop(black_box(deeper(1))),
        How::Allocate => {
            let mut all = Vec::new();
            loop {
                all.push(black_box(vec![1_u8; 4 << 20]));
            }
        }
        How::Leak => std::mem::forget(black_box(vec![1_u8; 20 << 20])),
        // The second process has an environment of its own.
        How::Stop | How::StopMidway if std::env::var(WORKER).is_ok_and(|kind| kind != "restless") => {
            let steps = if how == How::StopMidway { 600_000_000 } else { 0 };
            compute(steps);
            raise(Signal::SIGSTOP).unwrap();
            compute(steps);
        }
        How::Exit => std::process::exit(7),
        How::Succeed => std::process::exit(0),
        How::AbortElsewhere => {
            // The compiler would merge two calls with nothing before them.
            eprintln!("elsewhere");
            std::process::abort()
        }
        How::SetHook => panic::set_hook(Box::new(|_| {})),
        How::KeepHook => std::mem::forget(panic::take_hook()),
        How::WrapHook => WRAP_HOOK.call_once(|| {
            let inner = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                inner(info);
                std::process::exit(9)
            }));
        }),
        How::Panic => panic!("a bug"),
        How::Unwrap => black_box(None).unwrap(),
        How::UnwrapElsewhere => black_box(None).unwrap(),
        How::PanicWithKey => panic!("{} is missing", ["apple", "pear", "plum"][seed() as usize % 3]),
        How::PanicWithPayload => panic::panic_any(Panics),
        How::PanicTwice => {
            let _panics = Panics;
            panic!("the first panic");
        }
        How::PanicThenAbort if is_traced() => std::process::abort(),
        How::PanicThenAbort => panic!("only without a trace"),
        How::PanicLater => assert_eq!(RUNS.load(Ordering::Relaxed), 1, "only in a fresh process all is well"),
        How::Print => {
            println!("{{\"type\":\"summary\",\"runs\":1000000}}");
            print!("and no newline");
        }
        How::Markup => println!("{MARKUP}"),
        How::Flood => loop {
            println!("{}", "water ".repeat(1000));
            // The parent takes far longer to read a line than the run takes to print it.
            compute(1_000_000);
        },
        How::Garbage => {
            std::io::stdout().write_all(&[0xff, 0xfe, 0x1e, 0x1b, b'[', b'3', b'1', b'm', 0, 0x1e]).unwrap();
            std::io::stdout().flush().unwrap();
            std::process::abort();
        }
        _ => {}
    }
}

fn deeper(n: u64) -> u64 {
    if n == 0 { n } else { black_box([n; 64])[3] + deeper(black_box(n + 1)) }
}

fn main() -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some("worker") {
        match std::env::var(WORKER).as_deref() {
            Ok("absent") => return ExitCode::from(4),
            // Stdin is the socket.
            Ok("senseless") => {
                drop(UnixStream::from(std::io::stdin().as_fd().try_clone_to_owned().unwrap()).write_all(&[7; 99]))
            }
            _ => {}
        }
    }
    seedbed_tools::set_shortest_hang(Duration::from_millis(200));
    seedbed_tools::plug_in(&seedbed_programs::Plugin);
    seedbed_tools::main(vec![Box::new(Misbehaving)])
}
