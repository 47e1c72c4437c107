//! Repeats a run for an export, and keeps its records in a temporary file, so that they need not fit in memory.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::path::Path;

use anyhow::{Context, Result};
use seedbed::Report;
use seedbed::trace::{Kind, Payload, Record};

use crate::base::exit::BadScenarios;
use crate::catalog::programs;
use crate::exec::batch::Batch;
use crate::exec::recording::{self, add_booted_node, conclude_unfinished};
use crate::exec::secrets::Secrets;
use crate::exec::segments::Reassembler;
use crate::exec::worker::capture::{Capture, Item, Tracing};
use crate::exec::worker::death;
use crate::exec::worker::task::Task;

/// The records that the formats of an export need.
pub(crate) struct Needs {
    pub kinds: Vec<Kind>,
    /// Whether messages have their bytes.
    pub packets: bool,
}

/// A run whose records are on disk.
pub(crate) struct Spool {
    /// The nodes, in the order of their numbers.
    pub nodes: Vec<String>,
    /// The report, including the history.
    pub report: Report,
    /// For programs, the input of the checks: the operations with their versions, watches and dumps.
    pub of_clients: Option<check::recording::Recording>,
    /// Each record after its length, which has four bytes.
    file: File,
}

impl Spool {
    /// Makes the run, with the file in `directory`. If the run hangs, aborts or is interrupted, the records end there.
    ///
    /// # Errors
    ///
    /// If the scenario is wrong, the harness fails, or the file cannot be written.
    pub(crate) fn make(task: &Task<'_>, seed: u64, needs: Needs, directory: &Path, batch: &Batch) -> Result<Spool> {
        let plan = task.plan(seed).map_err(BadScenarios::from)?;
        let mut nodes = recording::nodes(task.system, &plan)?;
        let secrets = Secrets::of(&plan);

        // The messages of programs are named after the calls in their bytes.
        let has_programs = !task.system.description().executables.is_empty();
        let trace = match needs {
            Needs { kinds, .. } if kinds.is_empty() => Tracing::Off,
            Needs { kinds, packets } if packets || has_programs => Tracing::WithPackets(kinds),
            Needs { kinds, .. } => Tracing::Only(kinds),
        };
        let codecs = programs::codecs().filter(|_| matches!(trace, Tracing::WithPackets(_)));
        let mut reassembler = Reassembler::new(codecs, secrets.clone());
        let capture = Capture { trace, omits_data: true, history: true, ..Capture::default() };

        let cannot_write = || format!("cannot write a temporary file in `{}`", directory.display());
        let mut file = BufWriter::new(tempfile::tempfile_in(directory).with_context(cannot_write)?);
        // The callback cannot return an error, so the first one is kept until the run has ended.
        let mut written = Ok(());
        let mut last = None;
        let mut history = None;
        let mut report = batch.observe(task, seed, &capture, |item| match item {
            Item::Record(mut record) => {
                add_booted_node(&mut nodes, &record);
                reassembler.read(&mut record);
                reassembler.segments.forget_old();
                if let Payload::Message(message) = &mut record.payload {
                    secrets.mask_bytes(&mut message.payload);
                }
                if written.is_ok() {
                    written = write(&mut file, &record);
                }
                last = Some(record);
            }
            Item::History(whole) => history = Some(whole),
            Item::Diagnosis(_) => unreachable!("none was requested"),
        })?;

        if death::is_death(&report) {
            let mut end = Vec::from_iter(last);
            let known = end.len();
            conclude_unfinished(&mut report, &mut end);
            written = written.and_then(|()| end[known..].iter().try_for_each(|failure| write(&mut file, failure)));
        }
        let file = written.and_then(|()| Ok(file.into_inner()?)).with_context(cannot_write)?;
        let of_clients = history.as_mut().and_then(|history| history.recording.take());
        report.history = history.map(|history| history.operations);
        Ok(Spool { nodes, report, of_clients, file })
    }

    /// Reads the records from the start.
    ///
    /// # Errors
    ///
    /// If the file cannot be read, or `visit` fails.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(Record) -> io::Result<()>) -> io::Result<()> {
        let mut file = BufReader::new(&self.file);
        file.rewind()?;
        let mut bytes = Vec::new();
        while !file.fill_buf()?.is_empty() {
            let mut length = [0; 4];
            file.read_exact(&mut length)?;
            bytes.clear();
            file.by_ref().take(u32::from_le_bytes(length).into()).read_to_end(&mut bytes)?;
            visit(Record::decode(&bytes).ok_or(io::ErrorKind::InvalidData)?)?;
        }
        Ok(())
    }

    /// The number of a node.
    pub(crate) fn node(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node == name)
    }
}

fn write(file: &mut impl Write, record: &Record) -> io::Result<()> {
    let mut bytes = Vec::new();
    record.encode(&mut bytes);
    file.write_all(&(bytes.len() as u32).to_le_bytes())?;
    file.write_all(&bytes)
}
