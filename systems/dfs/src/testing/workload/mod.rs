//! What clients do.

mod recorded;

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use recorded::Recorded;
use seedbed::scenario::Diagnostic;
use seedbed::{Client as Context, OpError, Time, always, event, node, observe, rand, time};

use super::checks::{Audit, NameOp, NameRet};
use crate::Params;
use crate::client::{Client, Error};
use crate::events::Verified;
use crate::server::CHUNKSERVER;

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many files are written in place, and how many have records: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 3]))]
        files: u64 = 2,
        /// How many parts of a file are written: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        #[schemars(extend("limits" = [1, 12]))]
        slots: u32 = 12,
        /// The bytes of a part, of which whole words of 8 are used: 8 to 65,536.
        #[schemars(range(min = 8, max = 65_536))]
        #[schemars(extend("limits" = [8, 600]))]
        slot_bytes: usize = 200,
        /// Share of reads among the operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.4,
        /// Share of reads for which the client asks the master where the chunk is.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        fresh: f64 = 0.3,
        /// Share of records among the writes.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        appends: f64 = 0.4,
        /// The most bytes of a record: 8 to 1 MiB. Records above a quarter of a chunk are refused.
        #[schemars(range(min = 8, max = 1_048_576))]
        #[schemars(extend("limits" = [8, 600]))]
        record_bytes: u64 = 200,
        /// Share of snapshots among the writes.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.3]))]
        snapshots: f64 = 0.02,
    } paced { think: (Time::from_millis(1), Time::from_millis(50)), deadline: Time::from_secs(3) }
}

impl Mixed {
    /// Refuses an argument that is set although another setting leaves it without effect.
    pub(super) fn is_consistent(cx: &Context<Params>, args: Mixed) -> Result<(), Diagnostic> {
        let default = Mixed::default();
        let is_set = |share: f64, default: f64| share > 0.0 && share != default;
        let (argument, cause) = if args.reads == 1.0 && is_set(args.snapshots, default.snapshots) {
            ("snapshots", "reads = 1.0")
        } else if args.reads == 0.0 && is_set(args.fresh, default.fresh) {
            ("fresh", "reads = 0.0")
        } else if cx.params.location_ttl == Time::ZERO && args.fresh != default.fresh {
            ("fresh", "location_ttl = \"0s\"")
        } else if args.record_bytes == default.record_bytes {
            return Ok(());
        } else if args.appends == 0.0 {
            ("record_bytes", "appends = 0.0")
        } else if args.reads == 1.0 {
            ("record_bytes", "reads = 1.0")
        } else if args.snapshots == 1.0 {
            ("record_bytes", "snapshots = 1.0")
        } else {
            return Ok(());
        };
        Err(Diagnostic::error(format!("`{argument}` has no effect with `{cause}`")).help("remove one of the two"))
    }
}

/// Reads and writes parts of files, appends records, and makes snapshots, of which it keeps the last ones.
pub async fn mixed(cx: Context<Params>, args: Mixed) {
    let pace = args.pace();
    let within = pace.deadline();
    let mut files = Recorded { cx: &cx, client: Client::new(&cx.params), slot_bytes: args.slot_bytes, within };
    for nth in 0..args.files {
        for file in [format!("file-{nth}"), format!("log-{nth}")] {
            while matches!(files.client.create(&file, within).await, Err(Error::Op(_))) && cx.running() {}
        }
    }
    let mut copies = Copies::default();
    let once = async |number: u64| {
        files.within = pace.deadline();
        let nth = rand::below(args.files);
        let value = number * cx.count.max(100) as u64 + cx.index as u64;
        let file = format!("file-{nth}");
        let log = format!("log-{nth}");
        let slot = rand::below(args.slots.into()) as u32;
        let is_record = rand::chance(args.appends);
        let _ = if rand::chance(args.reads) && is_record {
            files.records(&log).await
        } else if rand::chance(args.reads) {
            files.read(&file, slot, rand::chance(args.fresh)).await
        } else if rand::chance(args.snapshots) {
            let (from, to) = copies.next(file, cx.index, value);
            let copied = files.snapshot(&from, &to).await;
            while let Some(old) = copies.take_old() {
                let _ = files.client.delete(&old, within).await;
            }
            copied
        } else if is_record {
            files.append(&log, value, rand::between(1, (args.record_bytes / 8).max(1))).await
        } else {
            files.write(&file, slot, value).await
        };
    };
    pace.run(&cx, once).await;
}

/// The snapshots that a client has, the oldest first: of files, in a directory of its own, and of that directory.
#[derive(Default)]
struct Copies(VecDeque<String>);

impl Copies {
    /// What to copy next, and its new name: the file, or the directory with the copies that there are.
    fn next(&mut self, file: String, client: usize, value: u64) -> (String, String) {
        let dir = format!("copy-{client}");
        let all = format!("copy-{client}-{value}");
        let inside = self.0.iter().filter_map(|path| path.strip_prefix(&dir)?.strip_prefix('/'));
        let inside: Vec<String> = inside.map(|name| format!("{all}/{name}")).collect();
        if inside.is_empty() || rand::chance(0.7) {
            let to = format!("{dir}/{value}");
            self.0.push_back(to.clone());
            return (file, to);
        }
        self.0.extend(inside);
        (dir, all)
    }

    /// One that is not kept.
    fn take_old(&mut self) -> Option<String> {
        if self.0.len() > 3 { self.0.pop_front() } else { None }
    }
}

kit::args! {
    /// Arguments of `names`.
    pub struct NamesArgs {
        /// How many top directories there are: 1 or more.
        #[schemars(range(min = 1))]
        #[schemars(extend("limits" = [1, 3]))]
        directories: u64 = 3,
        /// Share of new files that are written, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        written: f64 = 0.3,
    } paced { think: (Time::from_millis(1), Time::from_millis(40)), deadline: Time::from_secs(3) }
}

/// Creates, deletes, renames and lists files in a few directories.
pub async fn names(cx: Context<Params>, args: NamesArgs) {
    let mut client = Client::new(&cx.params);
    let pace = args.pace();
    let once = async |_| {
        let dir = format!("dir-{}", rand::below(args.directories));
        let within = pace.deadline();
        let name = || format!("{dir}/{}", ["a", "ab", "c", "a/x", "a/y", "ab/x"][rand::below(6) as usize]);
        let op = match rand::below(5) {
            0 | 1 => NameOp::Create(name()),
            2 => NameOp::Delete(name()),
            3 => NameOp::Rename(name(), name()),
            _ => NameOp::List(dir.clone()),
        };
        let created = match &op {
            NameOp::Create(path) => Some(path.clone()),
            _ => None,
        };
        let done = name_op(&cx, &mut client, op, within).await;
        // What is deleted has chunks, which must go with it.
        if let (Some(path), Ok(NameRet::Done(Ok(())))) = (created, done)
            && rand::chance(args.written)
        {
            let _ = client.write(&path, 0, b"content", within).await;
        }
    };
    pace.run(&cx, once).await;
}

async fn name_op(cx: &Context<Params>, client: &mut Client, op: NameOp, within: Duration) -> Result<NameRet, OpError> {
    let work = async {
        let done = match &op {
            NameOp::Create(path) => client.create(path, within).await,
            NameOp::Delete(path) => client.delete(path, within).await,
            NameOp::Rename(from, to) => client.rename(from, to, within).await,
            NameOp::List(dir) => return Ok(NameRet::Names(client.list(dir, within).await?)),
        };
        match done {
            Ok(()) => Ok(NameRet::Done(Ok(()))),
            Err(Error::Name(error)) => Ok(NameRet::Done(Err(error))),
            Err(error) => Err(OpError::from(error)),
        }
    };
    cx.record(op.clone(), work).await
}

kit::args! {
    /// Arguments of `restored`.
    pub struct Restored {
        /// The time from the beginning of the workload.
        after: Time = Time::from_secs(5),
    }
}

/// At the given time all chunks must be re-replicated, although servers may still be down.
pub async fn restored(cx: Context<Params>, args: Restored) {
    if cx.index == 0 {
        time::sleep(args.after.duration()).await;
        let mut client = Client::new(&cx.params);
        let within = Duration::from_secs(1);
        always!(
            client.is_healthy(within).await,
            "dfs.replicas-are-restored",
            "the master does not confirm that all chunks are fully replicated"
        );
        placed(&mut client, within, Audit { is_healed: false, ..audit(&cx) }).await;
    }
}

fn audit(cx: &Context<Params>) -> Audit {
    let servers = node::of_role(CHUNKSERVER);
    Audit { params: cx.params.clone(), servers, is_healed: true, is_balanced: false, again: None }
}

kit::args! {
    /// Arguments of `settle`.
    pub struct Settle {
        /// How many parts of a file are read: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        slots: u32 = Mixed::default().slots,
        /// The bytes of a part, as in `mixed`: 8 to 65,536.
        #[schemars(range(min = 8, max = 65_536))]
        slot_bytes: usize = Mixed::default().slot_bytes,
        /// Whether the servers may have no space left: then the files are not written.
        full: bool = false,
        /// Whether to wait until each server has scrubbed all of its replicas.
        verified: bool = false,
        /// Whether rebalancing must leave the servers of each zone within three chunks of each other.
        balanced: bool = false,
        /// An attempt times out after this time.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(2),
    }
}

async fn healthy(client: &mut Client, within: Duration) {
    while !client.is_healthy(within).await {
        time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until the master reports that all is in order, and [`Placement`](super::checks::Placement) agrees. The master
/// learns of a change late, so it is wrong only if they disagree for longer than heartbeats and leases take.
async fn placed(client: &mut Client, within: Duration, audit: Audit) {
    let patience =
        Duration::from_secs(1) + 2 * (audit.params.heartbeat_timeout.duration() + audit.params.lease.duration());
    let mut since = time::now();
    loop {
        if client.is_healthy(within).await {
            let again = Rc::new(Cell::new(false));
            let is_early = time::now() < since + patience;
            event::note(Audit { again: is_early.then(|| again.clone()), ..audit.clone() });
            if !again.get() {
                return;
            }
        } else {
            since = time::now();
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until every chunk has its replicas, while another client writes. Then it lists the directories, reads all
/// files from each replica, and writes and copies all files. It does not give up: chunks that stay without replicas, or
/// that nobody can write, are a failure.
pub async fn settle(cx: Context<Params>, args: Settle) {
    let within = args.deadline.duration();
    let mut files = Recorded { cx: &cx, client: Client::new(&cx.params), slot_bytes: args.slot_bytes, within };
    // Beyond all values of `mixed`.
    let mut value = (1 << 60) + cx.index as u64;
    if cx.index > 0 {
        while cx.index == 1 && !files.client.is_healthy(within).await {
            value += 100;
            let _ = files.write(&format!("file-{}", rand::below(2)), 0, value).await;
            time::sleep(Duration::from_millis(rand::between(1, 20))).await;
        }
        return;
    }
    healthy(&mut files.client, within).await;
    if args.verified {
        let chunks = files.client.chunks(within).await;
        time::sleep(2 * cx.params.scrub_interval.duration() * (chunks + 1)).await;
        healthy(&mut files.client, within).await;
        observe!(Verified {});
    }
    for dir in 0..NamesArgs::default().directories {
        while name_op(&cx, &mut files.client, NameOp::List(format!("dir-{dir}")), within).await.is_err() {}
    }
    let names = loop {
        if let Ok(names) = files.client.list("", within).await {
            break names;
        }
    };
    read_all(&mut files, &names, args.slots).await;
    if !args.full && names.iter().any(|name| has_contents(name)) {
        write_all(&mut files, &names, args.slots, &mut value).await;
    } else {
        // No contents can be changed, but the names must still be writable.
        while name_op(&cx, &mut files.client, NameOp::Create("dir-0/last".to_owned()), within).await.is_err() {}
    }
    // Deleted files are garbage-collected by now, and nothing else is.
    time::sleep(cx.params.trash_retention.duration()).await;
    placed(&mut files.client, within, Audit { is_balanced: args.balanced, ..audit(&cx) }).await;
}

/// Reads all files from each replica.
async fn read_all(files: &mut Recorded<'_>, names: &[String], slots: u32) {
    for nth in 0..files.cx.params.replicas {
        files.client.ask_only(Some(nth));
        for file in names {
            if file.starts_with("log-") {
                while files.records(file).await.is_err() {}
            } else if file.starts_with("file-") || file.starts_with("copy-") {
                for slot in 0..slots {
                    // A copy may be deleted late, by a client whose request was lost.
                    while files.read(file, slot, true).await.is_err()
                        && files.client.stat(file, files.within).await != Ok(None)
                    {}
                }
            }
        }
    }
}

/// Whether the workloads write into a file, and do not only use its name.
fn has_contents(file: &str) -> bool {
    file.starts_with("file-") || file.starts_with("log-")
}

/// Changes each file, also where somebody has only begun to write, copies it, and changes what the copy shares.
async fn write_all(files: &mut Recorded<'_>, names: &[String], slots: u32, value: &mut u64) {
    for file in names.iter().filter(|file| has_contents(file)) {
        change(files, file, slots, value).await;
        let to = format!("last-{file}");
        while !matches!(files.client.snapshot(file, &to, files.within).await, Ok(()) | Err(Error::Name(_))) {}
        change(files, file, slots, value).await;
    }
}

/// Writes into a file, or appends to it if it has records, until that succeeds. Each attempt has another value.
async fn change(files: &mut Recorded<'_>, file: &str, slots: u32, value: &mut u64) {
    loop {
        *value += 100;
        let done = match file.starts_with("log-") {
            true => files.append(file, *value, 1).await,
            false => files.write(file, rand::below(slots.into()) as u32, *value).await,
        };
        if done.is_ok() {
            return;
        }
    }
}
