//! The records of a long run that a recording keeps.
//!
//! The fault that explains a failure may be millions of records before it. So besides the last records, the window
//! keeps a limited number of earlier ones, of the kinds that a narrative uses.

use std::collections::VecDeque;

use check::sort;
use seedbed::trace::{Kind, Payload, Record};

/// The number of last events that a page has completely. The limit keeps browsers responsive.
const MAX_RECORDS: usize = 400_000;

/// A generous estimate of the memory for a record, with its share of the earlier records and of a page.
const BYTES_PER_RECORD: usize = 2048;

/// Records with their indexes in the run.
type Numbered = VecDeque<(u64, Record)>;

/// The last records of a run, and the most important ones before them.
pub(super) struct Window {
    /// The most records in `last`.
    size: usize,
    /// The most bytes that their messages may carry, and how many they do.
    max_payloads: usize,
    payloads: usize,
    /// The index in the run of the first record in `last`.
    start: u64,
    last: VecDeque<Record>,
    /// Earlier phases, faults, boots and crashes. They have a limit of their own, so that no chatty node displaces
    /// them.
    faults: Numbered,
    /// Earlier operations, events and lines of logs.
    reports: Numbered,
    /// Earlier messages, if they are wanted.
    messages: Option<Numbered>,
}

impl Window {
    /// Keeps as many records as fit into this many bytes of memory. The estimate does not depend on the host.
    pub(super) fn new(memory: Option<u64>, keeps_messages: bool) -> Window {
        let memory = memory.map_or(usize::MAX, |bytes| bytes as usize);
        Window {
            size: MAX_RECORDS.min(memory / BYTES_PER_RECORD),
            max_payloads: memory / 4,
            payloads: 0,
            start: 0,
            last: VecDeque::new(),
            faults: Numbered::new(),
            reports: Numbered::new(),
            messages: keeps_messages.then(Numbered::new),
        }
    }

    /// Adds a record, and shows `discarded` those that have made room for it.
    pub(super) fn push(&mut self, record: Record, mut discarded: impl FnMut(&Record)) {
        self.payloads += payload_len(&record);
        self.last.push_back(record);
        while self.last.len() > self.size || self.payloads > self.max_payloads {
            self.retire_oldest().iter().for_each(&mut discarded);
        }
    }

    /// Moves the oldest of the last records to the earlier ones, and returns the record that is no longer kept, if any.
    fn retire_oldest(&mut self) -> Option<Record> {
        let record = self.last.pop_front()?;
        let index = self.start;
        self.start += 1;
        self.payloads -= payload_len(&record);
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
        let dropped = self.start as usize - earlier.len();
        let indexes = Vec::from_iter(earlier.iter().map(|(index, _)| *index));
        // The queue becomes the result, since a copy of it would double the memory.
        earlier.into_iter().rev().for_each(|(_, record)| self.last.push_front(record));
        let mut records = Vec::from(std::mem::take(&mut self.last));
        // A cause is an index into the records, so it shifts when some are dropped.
        if dropped > 0 {
            for record in &mut records {
                record.causes.retain_mut(|cause| {
                    *cause = match indexes.binary_search(cause) {
                        Ok(new_index) => new_index as u64,
                        Err(_) if *cause >= self.start => *cause - dropped as u64,
                        Err(_) => return false,
                    };
                    true
                });
            }
        }
        (records, dropped)
    }
}

fn payload_len(record: &Record) -> usize {
    record.message().map_or(0, |message| message.payload.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_fault_outlasts_messages_and_logs_and_stays_a_cause() {
        let mut window = Window::new(Some(8 * BYTES_PER_RECORD as u64), false);
        let kinds = [Kind::Send, Kind::Fault, Kind::Log, Kind::Log, Kind::Send].into_iter().chain([Kind::Recv; 8]);
        for (at_ns, kind) in (0..).zip(kinds) {
            let causes = if at_ns == 12 { vec![1, 4, 11] } else { Vec::new() };
            window.push(Record::new(at_ns, kind, String::new(), Payload::None, causes), |_| {});
        }
        let (records, dropped) = window.take();
        let times: Vec<u64> = records.iter().map(|record| record.at_ns).collect();
        assert_eq!((times, dropped), (vec![1, 3, 5, 6, 7, 8, 9, 10, 11, 12], 3));
        assert_eq!(records[9].causes, [0, 8]);
    }

    #[test]
    fn large_messages_stay_within_a_quarter_of_the_memory() {
        let node = seedbed::NodeId::new(0).port(1);
        let message = serde_json::json!({
            "number": 1, "from": node, "to": node, "name": "", "content": "", "data": null, "payload": vec![0; 10_000],
        });
        let mut window = Window::new(Some(200_000), false);
        for at_ns in 0..50 {
            let payload = Payload::Message(serde_json::from_value(message.clone()).unwrap());
            window.push(Record::new(at_ns, Kind::Send, String::new(), payload, Vec::new()), |_| {});
        }
        let (records, dropped) = window.take();
        assert_eq!((records.len(), dropped), (5, 45));
    }
}
