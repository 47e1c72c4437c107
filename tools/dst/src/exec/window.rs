//! The records of a long run that a recording keeps.
//!
//! The fault that explains a failure may be millions of records before it. So besides the last records, the window
//! keeps a limited number of earlier ones, of the kinds that a narrative uses.

use std::collections::VecDeque;

use check::sort;
use seedbed::trace::{Kind, Payload, Record};

/// Records with their indexes in the run.
type Numbered = VecDeque<(u64, Record)>;

/// The last records of a run, and the most important ones before them.
pub(super) struct Window {
    size: usize,
    /// The number of records that were pushed, including the discarded ones.
    count: u64,
    last: Numbered,
    /// Earlier phases, faults, boots and crashes. They have a limit of their own, so that no chatty node displaces
    /// them.
    faults: Numbered,
    /// Earlier operations, events and lines of logs.
    reports: Numbered,
    /// Earlier messages, if they are wanted.
    messages: Option<Numbered>,
}

impl Window {
    /// Keeps the last `size` records, or all.
    pub(super) fn new(size: Option<usize>, keeps_messages: bool) -> Window {
        let size = size.unwrap_or(usize::MAX);
        let messages = keeps_messages.then(Numbered::new);
        Window { size, count: 0, last: Numbered::new(), faults: Numbered::new(), reports: Numbered::new(), messages }
    }

    /// Adds a record, and returns the one that was discarded to make room.
    pub(super) fn push(&mut self, record: Record) -> Option<Record> {
        self.last.push_back((self.count, record));
        self.count += 1;
        if self.last.len() <= self.size {
            return None;
        }
        let (index, record) = self.last.pop_front()?;
        let earlier = match (record.kind, &record.payload) {
            (Kind::Phase | Kind::Node | Kind::Fault, _) | (_, Payload::DiskFault { .. } | Payload::Unsynced(_)) => {
                &mut self.faults
            }
            (Kind::Op | Kind::Event | Kind::Log, _) => &mut self.reports,
            (_, Payload::Message(_)) => match &mut self.messages {
                Some(messages) => messages,
                None => return Some(record),
            },
            _ => return Some(record),
        };
        earlier.push_back((index, record));
        if earlier.len() <= self.size / 8 {
            return None;
        }
        earlier.pop_front().map(|(_, record)| record)
    }

    /// Removes the records, and returns them with the number of the discarded ones.
    pub(super) fn take(&mut self) -> (Vec<Record>, usize) {
        let mut earlier: Vec<_> = self.faults.drain(..).chain(self.reports.drain(..)).collect();
        earlier.extend(self.messages.take().into_iter().flatten());
        sort::by_key(&mut earlier, |(index, _)| *index);
        let (indexes, mut records): (Vec<u64>, Vec<Record>) = earlier.into_iter().chain(self.last.drain(..)).unzip();
        let dropped = self.count as usize - records.len();
        // A cause is an index into the records, so it shifts when some are dropped.
        if dropped > 0 {
            for record in &mut records {
                record.causes.retain_mut(|cause| {
                    let Ok(new_index) = indexes.binary_search(cause) else { return false };
                    *cause = new_index as u64;
                    true
                });
            }
        }
        (records, dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_fault_outlasts_messages_and_logs_and_stays_a_cause() {
        let mut window = Window::new(Some(8), false);
        let kinds = [Kind::Send, Kind::Fault, Kind::Log, Kind::Log, Kind::Send].into_iter().chain([Kind::Recv; 8]);
        for (at_ns, kind) in (0..).zip(kinds) {
            let causes = if at_ns == 12 { vec![1, 4, 11] } else { Vec::new() };
            window.push(Record::new(at_ns, kind, String::new(), Payload::None, causes));
        }
        let (records, dropped) = window.take();
        let times: Vec<u64> = records.iter().map(|record| record.at_ns).collect();
        assert_eq!((times, dropped), (vec![1, 3, 5, 6, 7, 8, 9, 10, 11, 12], 3));
        assert_eq!(records[9].causes, [0, 8]);
    }
}
