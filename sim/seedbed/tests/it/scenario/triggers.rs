//! Tests every fault with every trigger: its effect must show while it is active, and neither before nor after.
//!
//! The system has three nodes, called *gauges*. Every 10 ms each of them sends a numbered beat to the others, uses its
//! disk, reads its clocks, and reports the results as events. A *measure* summarises the events in a window of time as
//! a short text. The table [`FAULTS`] gives each fault a measure, and its expected values in three windows.
//!
//! The events are dated by the simulator's own time, so that a wrong clock spoils no measurement.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use seedbed::check::Invariant;
use seedbed::event::On;
use seedbed::fault::Nemesis;
use seedbed::history::Op;
use seedbed::net::UdpSocket;
use seedbed::time::SystemTime;
use seedbed::{
    Client, Manifest, Report, RunOptions, Scenario, System, Topology, buggify, codec, fs, node, observe, task, time,
};
use serde::{Deserialize, Serialize};

/// The wall-clock time at which a run begins, 2026-01-01, in nanoseconds since 1970.
const START_DATE_NS: i64 = 1_767_225_600_000_000_000;

struct Gauges;

#[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Params {
    /// The key of this run in `SEEN`. The runs whose events no test reads share the key 0.
    run: u64,
    /// This parameter and the next have no effect. They are only reported, to show the fault `reconfigure`.
    batch: u64,
    version: String,
}

impl Default for Params {
    fn default() -> Self {
        Params { run: 0, batch: 1, version: String::new() }
    }
}

seedbed::event! {
    "gauge.booted" => struct Booted {
        run: u64, gauge: u16, incarnation: u32, files: String, version: String, batch: u64
    }
    "gauge.tick" => struct Tick { run: u64, gauge: u16, monotonic: u64, skew: i64, spin: u64, fired: bool }
    "gauge.heard" => struct Heard { run: u64, from: u16, to: u16, number: u64 }
    "gauge.disk" => struct Disk { run: u64, gauge: u16, what: String }
    "gauge.acted" => struct Acted { run: u64, by: u64 }
}

/// An event that a node has reported.
#[derive(Clone, Debug)]
enum Seen {
    Booted(Booted),
    Tick(Tick),
    Heard(Heard),
    Disk(Disk),
    Acted,
}

/// The events of each run, with their times in nanoseconds. Tests run in parallel, so each run has its own entry.
static SEEN: Mutex<BTreeMap<u64, Vec<(u64, Seen)>>> = Mutex::new(BTreeMap::new());

fn record_event(run: u64, at: u64, what: Seen) {
    SEEN.lock().unwrap().entry(run).or_default().push((at, what));
}

/// An invariant that only copies the events to [`SEEN`].
#[derive(Default)]
struct Watch;

impl Invariant for Watch {
    const NAME: &'static str = "watch";
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Booted>(|_, moment, event| {
            record_event(event.run, moment.at_ns, Seen::Booted(event.clone()));
        });
        on.fold::<Tick>(|_, moment, event| {
            record_event(event.run, moment.at_ns, Seen::Tick(event.clone()));
        });
        on.fold::<Heard>(|_, moment, event| {
            record_event(event.run, moment.at_ns, Seen::Heard(event.clone()));
        });
        on.fold::<Disk>(|_, moment, event| {
            record_event(event.run, moment.at_ns, Seen::Disk(event.clone()));
        });
        on.fold::<Acted>(|_, moment, event| {
            assert_eq!(event.by, 2, "the scenario's arguments");
            record_event(event.run, moment.at_ns, Seen::Acted);
        });
    }
}

/// An operation without an effect, for which a trigger can wait.
#[derive(Clone, Debug, PartialEq, Hash, Serialize, Deserialize)]
struct Ask;

impl Op for Ask {
    type Ret = ();
    const KINDS: &'static [&'static str] = &["ask"];
    fn kind(&self) -> &'static str {
        "ask"
    }
}

/// The arguments of the action `grow`, which fails if `by` is 0.
#[derive(Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
struct Grow {
    by: u64,
}

impl System for Gauges {
    type Params = Params;
    fn describe(m: &mut Manifest<Self>) {
        m.name("gauges", "They look at everything.").role("gauge", gauge).client_role("client");
        m.event::<Booted>()
            .event::<Tick>()
            .event::<Heard>()
            .event::<Disk>()
            .event::<Acted>()
            .ops::<Ask>()
            .invariant::<Watch>();
        m.workload("asks", async |cx: Client<Params>, _: seedbed::NoArgs| {
            while cx.running() {
                let call = cx.invoke(Ask);
                time::sleep(Duration::from_millis(50)).await;
                call.ok(());
            }
        });
        m.action("grow", async |cx: Client<Params>, grow: Grow| {
            assert_eq!(node::this().name(), "operator-0");
            if grow.by == 0 {
                return false;
            }
            observe!(Acted { run: cx.params.run, by: grow.by });
            true
        });
    }
    fn build(&self, _: &Params, cluster: &mut Topology) {
        cluster.nodes("gauge", 3).nodes("client", 1);
    }
}

async fn gauge(params: Rc<Params>) {
    let run = params.run;
    let me = node::this().index() as u16;

    // Report which files of the last incarnation have survived, and leave a durable and an unsynced one for the next.
    let mut files = fs::read_dir("").await.unwrap();
    files.retain(|name| name != "used"); // That file belongs to `try_disk`.
    files.sort();
    observe!(Booted {
        run,
        gauge: me,
        incarnation: seedbed::system::boot_count(),
        files: files.join(" "),
        version: params.version.clone(),
        batch: params.batch
    });
    fs::File::create("kept").await.unwrap().sync_all().await.unwrap();
    fs::sync_dir("").await.unwrap();
    fs::File::create("unsynced").await.unwrap();

    // One task uses the disk.
    task::spawn(async move {
        let mut tick = time::interval(Duration::from_millis(10));
        loop {
            tick.tick().await;
            let what = try_disk().await;
            observe!(Disk { run, gauge: me, what });
        }
    });

    // Another receives the beats of the peers.
    let socket = Rc::new(UdpSocket::bind(1).unwrap());
    let receiver = socket.clone();
    task::spawn(async move {
        loop {
            let datagram = receiver.recv_from().await;
            let number = codec::decode::<u64>(&datagram.payload).unwrap();
            observe!(Heard { run, from: datagram.from.node.index() as u16, to: me, number });
        }
    });

    // This task reads the clocks and sends the beats. `spin` is the time of ten polls, which shows a slow processor.
    let mut tick = time::interval(Duration::from_millis(10));
    for number in 1u64.. {
        tick.tick().await;
        let before = time::now();
        for _ in 0..10 {
            task::yield_now().await;
        }
        let spin = before.elapsed().as_nanos() as u64;
        let monotonic = time::now().as_nanos();
        let skew = SystemTime::now().as_nanos() - monotonic as i64 - START_DATE_NS;

        observe!(Tick { run, gauge: me, monotonic, skew: skew / 1_000_000_000, spin, fired: buggify!("gauge.point") });
        for peer in (0..3).filter(|&peer| peer != me) {
            socket.send_to(codec::encode(&number).unwrap(), seedbed::NodeId::new(peer).port(1));
        }
    }
}

/// Reads, writes and syncs a file, and describes the result as `well`, `slow`, `wrong` or an error.
async fn try_disk() -> String {
    let begun = time::now();
    let expected = vec![7; 1024];
    let attempt = async {
        let file = fs::OpenOptions::new().read(true).write(true).create(true).open("used").await?;
        let mut found = vec![0; expected.len()];
        let read = file.read_at(&mut found, 0).await;
        if matches!(read, Ok(1024)) && found == expected {
            file.write_all_at(&expected[..1], 0).await?;
            file.sync_all().await?;
            // Grow the file briefly, so that a full disk shows.
            file.write_all_at(&expected, 1024).await?;
            file.set_len(1024).await?;
            return Ok(if begun.elapsed() > Duration::from_millis(20) { "slow" } else { "well" });
        }

        // The file is new, damaged or unreadable, so write it again.
        file.write_all_at(&expected, 0).await?;
        file.sync_all().await?;
        read.map(|n| if n == 0 { "well" } else { "wrong" })
    };

    match attempt.await {
        Ok(what) => what.to_owned(),
        Err(error) if error.raw_os_error() == Some(libc::ENOSPC) => "ENOSPC".to_owned(),
        Err(error) if error.raw_os_error() == Some(libc::EIO) => "EIO".to_owned(),
        Err(error) => error.to_string(),
    }
}

// ---- measures ----------------------------------------------------------------------------------------------------

/// The events in an interval of time.
struct Window<'a>(&'a [(u64, Seen)]);

impl<'a> Window<'a> {
    fn between(all: &'a [(u64, Seen)], from: u64, to: u64) -> Window<'a> {
        let start = all.partition_point(|(at, _)| *at < from);
        let end = all.partition_point(|(at, _)| *at < to);
        Window(&all[start..end])
    }

    fn ticks(&self, gauge: u16) -> Vec<(u64, &Tick)> {
        let tick = |(at, seen): &'a (u64, Seen)| match seen {
            Seen::Tick(tick) if tick.gauge == gauge => Some((*at, tick)),
            _ => None,
        };
        self.0.iter().filter_map(tick).collect()
    }

    /// The time of arrival and the number of each beat from gauge 0 to gauge 1.
    fn beats(&self) -> Vec<(u64, u64)> {
        let beat = |(at, seen): &(u64, Seen)| match seen {
            Seen::Heard(heard) if (heard.from, heard.to) == (0, 1) => Some((*at, heard.number)),
            _ => None,
        };
        self.0.iter().filter_map(beat).collect()
    }
}

/// The directions in which no beat has arrived, such as `0>1 0>2`.
fn silence(window: &Window) -> String {
    let heard = |(_, seen): &(u64, Seen)| match seen {
        Seen::Heard(heard) => Some((heard.from, heard.to)),
        _ => None,
    };
    let heard: BTreeSet<(u16, u16)> = window.0.iter().filter_map(heard).collect();
    let all = (0..3).flat_map(|from| (0..3).map(move |to| (from, to))).filter(|(from, to)| from != to);
    all.filter(|pair| !heard.contains(pair)).map(|(a, b)| format!("{a}>{b}")).collect::<Vec<_>>().join(" ")
}

/// The number of silent directions, for partitions whose sides are drawn.
fn silent_count(window: &Window) -> String {
    silence(window).split_whitespace().count().to_string()
}

/// The number of directions in which no beat has arrived for more than 40 ms.
fn gaps(window: &Window) -> String {
    let mut heard: BTreeMap<(u16, u16), Vec<u64>> = BTreeMap::new();
    for (at, seen) in window.0 {
        if let Seen::Heard(beat) = seen {
            heard.entry((beat.from, beat.to)).or_default().push(*at);
        }
    }
    assert_eq!(heard.len(), 6, "a swizzle is soon over");
    let has_gap = |times: &&Vec<u64>| times.windows(2).any(|pair| pair[1] - pair[0] > 40_000_000);
    heard.values().filter(has_gap).count().to_string()
}

/// Whether a beat has arrived twice.
fn copies(window: &Window) -> String {
    let beats = window.beats();
    let numbers: BTreeSet<u64> = beats.iter().map(|(_, number)| *number).collect();
    if numbers.len() < beats.len() { "copies".to_owned() } else { "none".to_owned() }
}

fn order(window: &Window) -> String {
    let in_order = window.beats().is_sorted_by_key(|(_, number)| *number);
    if in_order { "in order".to_owned() } else { "out of order".to_owned() }
}

/// Whether some beat has taken more than 30 ms. Beat 1 is sent at time 0, and each further one 10 ms later.
fn delay(window: &Window) -> String {
    let late = window.beats().iter().map(|(at, number)| at.saturating_sub((number - 1) * 10_000_000)).max().unwrap();
    if late > 30_000_000 { "late".to_owned() } else { "in time".to_owned() }
}

/// Whether ten polls of gauge 0 have taken more than 9 ms.
fn spin(window: &Window) -> String {
    let slow = window.ticks(0).iter().any(|(_, tick)| tick.spin > 9_000_000);
    if slow { "slow".to_owned() } else { "fast".to_owned() }
}

/// The offsets that the wall clock of gauge 0 has had, in seconds.
fn skew(window: &Window) -> String {
    let skews: BTreeSet<i64> = window.ticks(0).iter().map(|(_, tick)| tick.skew).collect();
    format!("{skews:?}")
}

/// The drift of the monotonic clock of gauge 0, rounded to a whole percentage.
fn rate(window: &Window) -> String {
    let ticks = window.ticks(0);
    let (from, first) = ticks[0];
    let (to, last) = ticks[ticks.len() - 1];
    let shown = last.monotonic - first.monotonic;
    let passed = to - from;
    let percent = (shown * 100 + passed / 2) / passed;
    (percent as i64 - 100).to_string()
}

/// Whether the failpoint of gauge 0 has fired.
fn fired(window: &Window) -> String {
    window.ticks(0).iter().any(|(_, tick)| tick.fired).to_string()
}

/// `INCARNATION:BATCH:FILES` for each boot of gauge 0, followed by the parameter `version`. For example, `2:1:kept` is
/// a second boot with the default parameters, which has found only the durable file.
fn boots(window: &Window) -> String {
    let boot = |(_, seen): &(u64, Seen)| match seen {
        Seen::Booted(boot) if boot.gauge == 0 => {
            Some(format!("{}:{}:{}{}", boot.incarnation, boot.batch, boot.files, boot.version))
        }
        _ => None,
    };
    window.0.iter().filter_map(boot).collect::<Vec<_>>().join(", ")
}

/// Like [`boots`], but ignores the unsynced file, which may or may not survive a power loss.
fn boots_after_loss(window: &Window) -> String {
    boots(window).replace(" unsynced", "")
}

/// The number of boots of all gauges.
fn boot_count(window: &Window) -> String {
    window.0.iter().filter(|(_, seen)| matches!(seen, Seen::Booted(_))).count().to_string()
}

/// The distinct results of [`try_disk`] on gauge 0. Asserts that the other disks are unaffected.
fn disk(window: &Window) -> String {
    let mut results: [BTreeSet<&str>; 3] = Default::default();
    for (_, seen) in window.0 {
        if let Seen::Disk(disk) = seen {
            results[usize::from(disk.gauge)].insert(&disk.what);
        }
    }

    let [faulty, others @ ..] = results;
    for other in others {
        assert_eq!(other, BTreeSet::from(["well"]));
    }
    Vec::from_iter(faulty).join(" ")
}

/// Whether the action `grow` has succeeded.
fn acted(window: &Window) -> String {
    window.0.iter().any(|(_, seen)| matches!(seen, Seen::Acted)).to_string()
}

// ---- the tables --------------------------------------------------------------------------------------------------

/// The keys of triggers that all fire about one second into the main phase. Ticks come every 10 ms and operations every
/// 50 ms from time 0 on, so tick 101 and operation 21 are at 1 s.
const TRIGGERS: [&str; 9] = [
    "at = '1s'",
    "every = '1s'\ntimes = 1",
    "every = { draw = ['900ms', '1100ms'] }\ntimes = 1",
    "when = { event = 'gauge.tick', node = 'gauge-1', nth = 101 }",
    "when = { event = 'gauge.tick', node = 'gauge-0', nth = 101 }",
    "when = { event = 'gauge.tick', node = 'gauge-0', nth = 91 }\ndelay = '100ms'",
    "when = { op = 'ask', nth = 21 }",
    "after = 'first'",
    "every = '450ms'\nwhile = 'first'\ntimes = 1",
];

/// The harmless fault to which the last two triggers refer.
const FIRST: &str = "
    [[fault]]
    name = 'first'
    at = '800ms'
    for = '200ms'
    do.slow_cpu = { nodes = 'client', poll = '1us' }
";

/// The kinds of fault that have no duration.
const INSTANT_FAULTS: [&str; 5] = ["crash_restart", "reconfigure", "action", "bit_rot", "bad_sectors"];

type Measure = fn(&Window) -> String;

/// A fault, the measure that shows its effect, and the values of that measure before, during and after the fault.
type Row = (&'static str, Measure, [&'static str; 3]);

/// All directions to and from gauge 0.
const GAUGE_0_DIRECTIONS: &str = "0>1 0>2 1>0 2>0";

const FAULTS: [Row; 40] = [
    ("crash = 'gauge-0'", silence, ["", GAUGE_0_DIRECTIONS, ""]),
    ("crash = 'gauge-0'", boots_after_loss, ["", "", "2:1:kept"]),
    ("crash = 'zone-1'", silence, ["", "0>1 1>0 1>2 2>1", ""]),
    ("kill = 'gauge-0'", boots, ["", "", "2:1:kept unsynced"]),
    ("terminate = 'gauge-0'", boots, ["", "", "2:1:kept unsynced"]),
    ("crash_restart = 'gauge-0'", boots_after_loss, ["", "2:1:kept", ""]),
    ("wipe = 'gauge-0'", boots, ["", "", "2:1:"]),
    ("pause = 'gauge-0'", silence, ["", GAUGE_0_DIRECTIONS, ""]),
    ("partition = { groups = [['gauge-0'], ['rest']] }", silence, ["", GAUGE_0_DIRECTIONS, ""]),
    ("ring = 'gauge'", silent_count, ["0", "3", "0"]),
    ("one_way = { from = 'gauge-0', to = 'gauge-1' }", silence, ["", "0>1", ""]),
    ("isolate = 'gauge-0'", silence, ["", GAUGE_0_DIRECTIONS, ""]),
    ("clog = { from = 'gauge-0', to = 'gauge' }", silence, ["", "0>1 0>2", ""]),
    ("clock = { nodes = 'gauge-0', offset = '-5s' }", skew, ["{0}", "{-5}", "{0}"]),
    ("clock = { nodes = 'gauge-0', drift_ppm = 200_000 }", rate, ["0", "20", "0"]),
    ("clock = { nodes = 'gauge-0', drift_ppm = -500_000 }", rate, ["0", "-50", "0"]),
    ("slow_cpu = { nodes = 'gauge-0', poll = '1ms' }", spin, ["fast", "slow", "fast"]),
    (
        "reconfigure = { nodes = 'gauge-0', with = { batch = 7, version = '+v2' } }",
        boots_after_loss,
        ["", "2:7:kept+v2", ""],
    ),
    ("action = { name = 'grow', args = { by = 2 } }", acted, ["false", "true", "false"]),
    ("failpoints = 'gauge.*'", fired, ["false", "true", "false"]),
    ("link = { from = 'gauge-0', to = 'gauge-1', set = { loss = 1.0 } }", silence, ["", "0>1", ""]),
    ("link = { from = 'gauge-0', to = 'gauge-1', set = { duplicate = 0.5 } }", copies, ["none", "copies", "none"]),
    (
        "link = { from = 'gauge-0', to = 'gauge-1', set = { reorder = 0.5, reorder_by = '60ms' } }",
        order,
        ["in order", "out of order", "in order"],
    ),
    (
        "link = { from = 'gauge-0', to = 'gauge-1', set = { latency = { constant = '50ms' } } }",
        delay,
        ["in time", "late", "in time"],
    ),
    (
        "link = { from = 'gauge-0', to = 'gauge-1', set = { bandwidth = '640B/s' } }",
        delay,
        ["in time", "late", "in time"],
    ),
    (
        "link = { from = 'gauge-0', to = 'gauge-1', set = { bandwidth = '1MB/s', queue = '1B' } }",
        silence,
        ["", "0>1", ""],
    ),
    ("disk = { nodes = 'gauge-0', set = { sync = { constant = '30ms' } } }", disk, ["well", "slow", "well"]),
    ("disk = { nodes = 'gauge-0', set = { iops = 80 } }", disk, ["well", "slow", "well"]),
    ("disk = { nodes = 'gauge-0', set = { sync_error = 1.0 } }", disk, ["well", "EIO", "well"]),
    ("disk_stall = 'gauge-0'", disk, ["well", "", "well"]),
    ("abort_journal = 'gauge-0'", boots_after_loss, ["", "", "2:1:kept"]),
    ("disk_full = { nodes = 'gauge-0', free = '512B' }", disk, ["well", "ENOSPC", "well"]),
    ("bit_rot = { nodes = 'gauge-0', files = 'u*d' }", disk, ["well", "well wrong", "well"]),
    ("bad_sectors = { nodes = 'gauge-0' }", disk, ["well", "EIO well", "well"]),
    // `halves` cuts one gauge off from two, and `bridge` separates one pair, each in both directions.
    ("halves = 'gauge'", silent_count, ["0", "4", "0"]),
    ("bridge = 'gauge'", silent_count, ["0", "2", "0"]),
    // Ten cycles of 60 ms fit into the fault. A rolling loop restarts each gauge once.
    ("crash_loop = { nodes = 'gauge-0', up = '20ms', down = '40ms' }", boot_count, ["0", "10", "0"]),
    ("crash_loop = { nodes = 'gauge', up = '50ms', down = '100ms', rolling = true }", boot_count, ["0", "3", "0"]),
    ("swizzle = 'gauge'", gaps, ["0", "6", "0"]),
    ("pause = 'self'", silent_count, ["0", "4", "0"]),
];

/// Milliseconds that the fault lasts.
const DURATION_MS: u64 = 600;

/// Runs the gauges with these fault rules, and returns the report and the events.
fn run(text: &str) -> (Report, Vec<(u64, Seen)>) {
    static RUNS: AtomicU64 = AtomicU64::new(1);
    let run = RUNS.fetch_add(1, Ordering::Relaxed);
    let source = format!(
        "
        [system]
        name = 'gauges'
        run = {run}

        [run]
        main = '3s'
        max_down = 'all'

        [[workload]]
        name = 'asks'
        {text}
        "
    );
    let scenario = Scenario::parse("gauges.toml", &source).unwrap_or_else(|error| panic!("{error}"));
    seedbed::validate(&Gauges, &scenario).unwrap_or_else(|error| panic!("{error}"));
    let report = seedbed::run(&Gauges, &scenario, run, RunOptions::default()).unwrap();
    assert_eq!(report.failure, None, "{text}");
    (report, SEEN.lock().unwrap().remove(&run).unwrap())
}

/// The kind of a fault in the table, such as `crash`.
fn kind_of(fault: &str) -> &str {
    fault.split(' ').next().unwrap()
}

/// The values of a measure before, during and after a fault that begins at the nanosecond `at`.
fn measure_windows(seen: &[(u64, Seen)], at: u64, fault: &str, measure: Measure) -> [String; 3] {
    let ms = |n: u64| n * 1_000_000;
    let before = Window::between(seen, at - ms(500), at);

    // A sequence of faults or an instant one must lie wholly within the window. Others get time to take effect.
    let during = match kind_of(fault) {
        "swizzle" => Window::between(seen, at - ms(50), at + ms(DURATION_MS + 50)),
        kind if kind == "crash_loop" || INSTANT_FAULTS.contains(&kind) => {
            Window::between(seen, at, at + ms(DURATION_MS) - 1)
        }
        _ => Window::between(seen, at + ms(100), at + ms(DURATION_MS - 10)),
    };

    // Most measures leave the nodes 400 ms to catch up. But a node boots at the very moment at which its fault ends, so
    // the window of a measure of boots must begin there.
    let measures_boots = [boots as Measure, boots_after_loss].iter().any(|boots| std::ptr::fn_addr_eq(measure, *boots));
    let recovery_ms = if measures_boots { 0 } else { 400 };
    let recovered = at + ms(DURATION_MS + recovery_ms);
    let after = Window::between(seen, recovered, recovered + ms(500));

    [measure(&before), measure(&during), measure(&after)]
}

/// Runs one fault with one trigger, and checks its time and its effect.
fn check_fault((fault, measure, expected): Row, trigger: &str) {
    let first = if trigger.contains("'first'") { FIRST } else { "" };
    let mut rules = format!("{first}[[fault]]\nname = 'it'\n{trigger}\ndo = {{ {fault} }}\n");
    if !INSTANT_FAULTS.contains(&kind_of(fault)) && !fault.contains("rolling") {
        rules += &format!("for = '{DURATION_MS}ms'\n");
    }
    let (report, seen) = run(&rules);

    let line = report.faults.iter().find(|line| line.contains(" it: ")).expect(&rules);
    let (seconds, _) = line.split_once('s').unwrap();
    let at = (seconds.parse::<f64>().unwrap() * 1e9) as u64;
    // The first clog of a swizzle comes some time after its trigger.
    let latest = if kind_of(fault) == "swizzle" { 1_400_000_000 } else { 1_110_000_000 };
    assert!((900_000_000..=latest).contains(&at), "{rules}at {at}");

    assert_eq!(measure_windows(&seen, at, fault, measure), expected, "{rules}{:?}", report.faults);
}

#[test]
fn every_fault_has_its_effect_with_every_trigger_and_none_before_and_after() {
    let (_, without_faults) = run("");
    for (nth, row) in FAULTS.into_iter().enumerate() {
        let (fault, measure, [normal, _, _]) = row;
        assert_eq!(measure_windows(&without_faults, 1_000_000_000, fault, measure), [normal; 3], "without {fault}");

        // The target `self` needs a trigger that names a node.
        let triggers = TRIGGERS.into_iter().filter(|trigger| !fault.contains("self") || trigger.contains("node"));
        // Outside of a search, the faults take turns: each has a third of the triggers.
        let stride = if seeds::is_search() { 1 } else { 3 };
        for trigger in triggers.skip(nth % stride).step_by(stride) {
            check_fault(row, trigger);
        }
    }
}

#[test]
fn an_action_is_a_trigger_only_if_it_succeeds() {
    // The action succeeds once with `by = 2`, and fails with `by = 0`.
    for (by, successes) in [(2, 1), (0, 0)] {
        let text = format!(
            "
            system.name = 'gauges'
            run.main = '1s'

            [[fault]]
            at = '300ms'
            do.action = {{ name = 'grow', args.by = {by} }}

            [[fault]]
            when.event = 'action.grow'
            for = '1ms'
            do.pause = 'gauge-0'
            "
        );
        let report =
            seedbed::run(&Gauges, &Scenario::parse("grow.toml", &text).unwrap(), 1, RunOptions::default()).unwrap();

        let effects =
            report.obligations.iter().find(|obligation| obligation.name == "grow").map(|obligation| obligation.effects);
        let is_reported =
            report.skipped_faults.contains(&"the action grow was started, but never succeeded".to_owned());
        assert_eq!(is_reported, by == 0);
        assert_eq!(effects, Some(successes));
        assert_eq!(report.counters.get("pause").copied().unwrap_or(0), successes);
    }
}

#[test]
fn the_table_has_every_fault_and_every_nemesis() {
    // The fault `message` has only its own triggers: `messages.rs`.
    let covered: BTreeSet<&str> =
        FAULTS.iter().map(|(fault, ..)| kind_of(fault)).chain(["message"]).chain(super::PAIRED_FAULTS).collect();
    let all: BTreeSet<&str> = super::native_faults().into_iter().chain(Nemesis::<()>::NAMES).collect();
    assert_eq!(covered, all);
}
