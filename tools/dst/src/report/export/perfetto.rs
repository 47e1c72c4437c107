//! The run on a timeline: Chrome's trace-event format as JSON, which ui.perfetto.dev opens.
//!
//! A node is shown as a process, each of its tasks as a thread, and each poll as a slice. Messages are flows from the
//! poll that sends them to the thread `network` of the receiver. Operations and faults are slices, and events are
//! instants.
//!
//! The slices of one thread must nest, or Perfetto drops or misplaces them. So concurrent operations and faults get
//! threads of their own, and a poll or an arrival that begins during another one ends with it.
//!
//! The field `ph` is the type of a trace event: `X` for a slice, `i` for an instant, `s` and `f` for the start and the
//! end of a flow, and `M` for metadata.

use std::collections::BTreeMap;
use std::io::{self, Write};

use seedbed::trace::{Fault, Kind, Payload, Record};
use serde_json::{Value, json};

use crate::exec::spool::Spool;

/// The id of the process that shows the faults. The ids of nodes begin at 1.
const FAULTS: usize = 0;
/// The id of the thread of a node that receives its messages. The ids of its other threads follow.
const NETWORK: u64 = 0;
/// The length in nanoseconds of a slice that has no duration of its own. It is the time that a poll takes by default.
const SHORT_NS: u64 = 500;
/// The length in nanoseconds of the slice for the arrival of a message.
const ARRIVAL_NS: u64 = 100;

/// Whether a timeline needs the records of a kind.
pub(crate) fn needs(kind: Kind) -> bool {
    !matches!(kind, Kind::Timer | Kind::Syscall)
}

/// Writes the trace. Times are microseconds, as the format has them, with nanoseconds behind the point.
pub(crate) fn write(run: &Spool, file: &mut dyn Write) -> io::Result<()> {
    write!(file, r#"{{"displayTimeUnit":"ns","traceEvents":[{}"#, name(FAULTS, None, "faults"))?;
    let mut timeline = Timeline {
        run,
        file,
        threads: BTreeMap::new(),
        busy_until: BTreeMap::new(),
        running: None,
        faults: Vec::new(),
    };
    for (node, title) in run.nodes.iter().enumerate() {
        timeline.add(name(node + 1, None, title))?;
        timeline.add(name(node + 1, Some(NETWORK), "network"))?;
    }
    run.for_each(|record| timeline.add_record(&record))?;
    timeline.add_faults()?;
    timeline.add_operations()?;
    file.write_all(b"]}")
}

/// A trace that is being written.
struct Timeline<'a> {
    run: &'a Spool,
    file: &'a mut dyn Write,
    /// The thread id of each task, by process, incarnation and task number.
    threads: BTreeMap<(usize, u32, u32), u64>,
    /// The end of the last poll or arrival of each process and thread, in nanoseconds.
    busy_until: BTreeMap<(usize, u64), u64>,
    /// The process and the thread of the current poll. Events outside polls belong to the node's `network` thread.
    running: Option<(usize, u64)>,
    faults: Vec<FaultSlice>,
}

/// A fault with its virtual times, in nanoseconds.
struct FaultSlice {
    fault: Box<Fault>,
    from: u64,
    /// `None` unless it was undone.
    to: Option<u64>,
}

/// Rows in which no two slices overlap. It holds the time at which each row becomes free.
#[derive(Default)]
struct Rows(Vec<u64>);

impl Rows {
    /// Puts a slice into the first free row, and returns the index of that row.
    fn place(&mut self, from: u64, to: u64) -> u64 {
        let row = self.0.iter().position(|end| *end <= from).unwrap_or(self.0.len());
        self.0.resize(self.0.len().max(row + 1), 0);
        self.0[row] = to;
        row as u64
    }
}

impl Timeline<'_> {
    fn add(&mut self, event: Value) -> io::Result<()> {
        // `Display` would pass each token to the file separately.
        self.file.write_all(format!(",{event}").as_bytes())
    }

    fn process_of(&self, node: Option<&str>) -> usize {
        node.and_then(|node| self.run.node(node)).map_or(FAULTS, |node| node + 1)
    }

    /// Begins a slice that would like to last `length_ns`, and returns its duration in microseconds.
    fn begin_slice(&mut self, pid: usize, tid: u64, at_ns: u64, length_ns: u64) -> f64 {
        let end = self.busy_until.entry((pid, tid)).or_default();
        if *end <= at_ns {
            *end = at_ns + length_ns;
        }
        micros(*end - at_ns)
    }

    /// The first thread id that no task has.
    fn next_thread(&self) -> u64 {
        NETWORK + 1 + self.threads.len() as u64
    }

    fn add_record(&mut self, record: &Record) -> io::Result<()> {
        let ts = micros(record.at_ns);
        let pid = self.process_of(record.node.as_deref());
        match &record.payload {
            Payload::Poll(task) => {
                let next = self.next_thread();
                let tid = *self.threads.entry((pid, task.incarnation, task.number)).or_insert(next);
                if tid == next {
                    let title =
                        format!("task {} of incarnation {}, {}", task.number, task.incarnation, task.spawned_at);
                    self.add(name(pid, Some(tid), &title))?;
                }
                self.running = Some((pid, tid));
                let dur = self.begin_slice(pid, tid, record.at_ns, SHORT_NS);
                return self.add(json!({ "ph": "X", "name": "poll", "pid": pid, "tid": tid, "ts": ts, "dur": dur }));
            }
            Payload::Fault(fault) => {
                self.faults.push(FaultSlice { fault: fault.clone(), from: record.at_ns, to: None })
            }
            Payload::Undo(fault) => {
                if let Some(slice) = self.faults.iter_mut().find(|slice| slice.to.is_none() && slice.fault == *fault) {
                    slice.to = Some(record.at_ns);
                }
            }
            _ => {}
        }

        let tid = self.running.filter(|(of, _)| *of == pid).map_or(NETWORK, |(_, tid)| tid);
        match (record.kind, record.message()) {
            (_, Some(message)) if message.segment.is_some_and(|segment| segment.is_bare_ack()) => Ok(()),
            (Kind::Send, Some(message)) => {
                let id = message.number;
                self.add(json!({ "ph": "s", "name": "message", "cat": "message", "id": id, "pid": pid, "tid": tid, "ts": ts }))?;
                self.add(instant(record, pid, tid, "send"))
            }
            (Kind::Recv, Some(message)) => {
                self.running = None;
                let id = message.number;
                let title = if message.name.is_empty() { "message" } else { &message.name };
                let dur = self.begin_slice(pid, NETWORK, record.at_ns, ARRIVAL_NS);
                self.add(json!({
                    "ph": "X", "name": title, "pid": pid, "tid": NETWORK, "ts": ts, "dur": dur,
                    "args": { "text": record.text },
                }))?;
                self.add(json!({
                    "ph": "f", "bp": "e", "name": "message", "cat": "message", "id": id, "pid": pid, "tid": NETWORK, "ts": ts,
                }))
            }
            // These faults become slices at the end.
            (Kind::Fault, _) if record.node.is_none() => Ok(()),
            _ => self.add(instant(record, pid, tid, record.kind.name())),
        }
    }

    fn add_faults(&mut self) -> io::Result<()> {
        let mut rows = Rows::default();
        for FaultSlice { fault, from, to } in std::mem::take(&mut self.faults) {
            let to = to.unwrap_or(if fault.is_instant { from } else { self.run.report.virtual_ns });
            let to = to.max(from + SHORT_NS);
            let row = rows.place(from, to);
            let lasts = micros(to - from);
            self.add(json!({
                "ph": "X", "name": fault.description, "pid": FAULTS, "tid": row + 1, "ts": micros(from), "dur": lasts,
            }))?;
        }
        Ok(())
    }

    fn add_operations(&mut self) -> io::Result<()> {
        let report = &self.run.report;
        let mut rows_by_process: BTreeMap<usize, Rows> = BTreeMap::new();
        for line in report.history.iter().flatten() {
            let pid = self.process_of(Some(&line.node));
            let ended_ns = line.ended_ns.unwrap_or(report.virtual_ns);
            let rows = rows_by_process.entry(pid).or_default();
            let row_count = rows.0.len();
            let tid = self.next_thread() + rows.place(line.invoked_ns, ended_ns);
            if rows.0.len() > row_count {
                self.add(name(pid, Some(tid), "operations"))?;
            }

            let lasts = micros(ended_ns - line.invoked_ns);
            let args = json!({ "outcome": line.outcome, "output": line.output });
            self.add(json!({
                "ph": "X", "name": line.input, "pid": pid, "tid": tid, "ts": micros(line.invoked_ns), "dur": lasts,
                "args": args,
            }))?;
        }
        Ok(())
    }
}

fn micros(ns: u64) -> f64 {
    ns as f64 / 1000.0
}

fn instant(record: &Record, pid: usize, tid: u64, category: &str) -> Value {
    let title = record.event().map_or(category, |event| &event.name);
    let args = json!({ "text": record.text });
    json!({ "ph": "i", "s": "t", "name": title, "cat": category, "pid": pid, "tid": tid, "ts": micros(record.at_ns), "args": args })
}

/// Names a process, or a thread of it.
fn name(pid: usize, tid: Option<u64>, title: &str) -> Value {
    let what = if tid.is_some() { "thread_name" } else { "process_name" };
    json!({ "ph": "M", "name": what, "pid": pid, "tid": tid.unwrap_or(0), "args": { "name": title } })
}
