//! Prints the trace of `dst replay` while the run is in progress, one line for each event.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use seedbed::system::Description;
use seedbed::trace::{Kind, Payload, Record};

use super::breakpoint::Breakpoint;
use super::{ReplayArgs, names};
use crate::commands::console::Console;
use crate::exec::divergence::PrintedRecord;
use crate::exec::worker::capture::{Capture, Item};
use crate::report::run::trace_line;

/// Receives the records of a replay: prints the requested ones, and passes all to the breakpoint.
pub(crate) struct Tracer {
    args: ReplayArgs,
    console: Console,
    /// The width of the column of node names.
    width: usize,
    /// The nodes of the scenario, and those that have booted since.
    nodes: Mutex<Vec<String>>,
    /// The names of the events and messages so far, with `--named`.
    names: Mutex<BTreeSet<String>>,
    breakpoint: Option<Mutex<Breakpoint>>,
    /// The first error in printing. The run continues, because its verdict does not depend on the output.
    error: Mutex<Option<anyhow::Error>>,
}

impl Tracer {
    /// Prepares the trace and the breakpoint that `args` ask for.
    ///
    /// # Errors
    ///
    /// If the breakpoint cannot be set.
    pub(crate) fn new(args: &ReplayArgs, nodes: &[String], console: &Console) -> Result<Arc<Tracer>> {
        let width = nodes.iter().map(|name| name.chars().count()).max().unwrap_or(0);
        let breakpoint =
            args.breakpoint().cloned().map(|at| Breakpoint::new(at, console.clone())).transpose()?.map(Mutex::new);
        Ok(Arc::new(Tracer {
            args: args.clone(),
            console: console.clone(),
            width,
            nodes: Mutex::new(nodes.to_vec()),
            names: Mutex::default(),
            breakpoint,
            error: Mutex::default(),
        }))
    }

    /// The records that are needed.
    pub(crate) fn capture(&self) -> Capture {
        let shows_nodes = |kind| kind == Kind::Node && !self.args.node.is_empty();
        let shows_names = |kind| names::KINDS.contains(&kind) && !self.args.named.is_empty();
        let is_needed =
            |kind: &Kind| self.breakpoint.is_some() || self.prints(*kind) || shows_nodes(*kind) || shows_names(*kind);
        let omits_data = self.breakpoint.is_none() && self.args.named.is_empty();
        Capture { omits_data, ..Capture::of_kinds(Kind::ALL.into_iter().filter(is_needed)) }
    }

    fn prints(&self, kind: Kind) -> bool {
        if self.args.kind.is_empty() {
            self.args.wants_trace() && kind.is_default()
        } else {
            self.args.kind.contains(&kind)
        }
    }

    /// Prints each line at once, so that an abort loses none.
    pub(crate) fn receive(&self, item: &Item) {
        let Item::Record(record) = item else { return };
        let Tracer { args, console, .. } = self;
        if let (Payload::Boot { incarnation: 1 }, Some(node)) = (&record.payload, &record.node)
            && !lock(&self.nodes).contains(node)
        {
            lock(&self.nodes).push(node.clone());
        }
        let names = if args.named.is_empty() { Vec::new() } else { names::of(record) };
        lock(&self.names).extend(names.iter().map(|name| (*name).to_owned()));

        let is_wanted = self.prints(record.kind)
            && (args.named.is_empty() || args.named.iter().any(|name| names.contains(&name.as_str())))
            && args.since.is_none_or(|since| u128::from(record.at_ns) >= since.as_nanos())
            && args.until.is_none_or(|until| u128::from(record.at_ns) <= until.as_nanos())
            && (args.node.is_empty() || record.node.as_ref().is_some_and(|node| args.node.contains(node)));
        let print = || {
            if args.json {
                console.json(&object(record))
            } else {
                console.print_unwrapped(&trace_line(record, self.width))
            }
        };
        if is_wanted && let Err(error) = print() {
            lock(&self.error).get_or_insert(error);
        }
        if let Some(breakpoint) = &self.breakpoint {
            lock(breakpoint).observe(record);
        }
    }

    /// Ends the trace.
    ///
    /// # Errors
    ///
    /// If a line could not be printed, a name of `--node` or `--named` is unknown, or the run did not reach the
    /// breakpoint.
    pub(crate) fn finish(&self, system: &Description) -> Result<()> {
        if let Some(error) = lock(&self.error).take() {
            return Err(error);
        }
        super::require_nodes(&self.args.node, &lock(&self.nodes), "with this seed")?;
        names::report_absent(&self.args.named, &lock(&self.names), system, &self.console)?;
        self.breakpoint.as_ref().map_or(Ok(()), |breakpoint| lock(breakpoint).check_hit())
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn object(record: &Record) -> PrintedRecord {
    PrintedRecord { at_ns: record.at_ns, node: record.node.clone(), kind: record.kind, text: record.text.clone() }
}
