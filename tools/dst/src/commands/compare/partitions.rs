//! Records the partitions of a run, and assigns each operation to the time before, during or after a partition.

use check::sort;
use seedbed::history::Line;
use seedbed::trace::{Fault, FaultClass, Payload};

/// When an operation was invoked relative to the partitions, and on which side.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    /// Before the first partition.
    Before,
    /// In a partition, on the side of these clients.
    During(Vec<String>),
    /// After a partition.
    After,
}

/// The partitions of a run.
#[derive(Default)]
pub(crate) struct Partitions(Vec<Cut>);

/// One partition, with the virtual times at which it began and was undone.
struct Cut {
    fault: Box<Fault>,
    from: u64,
    /// `u64::MAX` as long as it has not been undone.
    to: u64,
}

impl Partitions {
    /// Notes that a fault begins or is undone. Faults other than partitions are ignored.
    pub(crate) fn note(&mut self, now: u64, payload: Payload) {
        match payload {
            Payload::Fault(fault) if fault.class == FaultClass::Partition => {
                self.0.push(Cut { fault, from: now, to: u64::MAX });
            }
            Payload::Undo(fault) => {
                if let Some(cut) = self.0.iter_mut().find(|cut| cut.fault == fault && cut.to == u64::MAX) {
                    cut.to = now;
                }
            }
            _ => {}
        }
    }

    /// Where an operation was invoked.
    pub(crate) fn place(&self, line: &Line, history: &[Line]) -> Place {
        let now = line.invoked_ns;
        match self.0.iter().find(|cut| cut.from <= now && now < cut.to) {
            Some(cut) => Place::During(clients(&cut.fault, &line.node, history)),
            None if self.0.iter().any(|cut| cut.to <= now) => Place::After,
            None => Place::Before,
        }
    }
}

/// The clients on the side of `client` in a partition, in the order of their names.
fn clients(partition: &Fault, client: &str, history: &[Line]) -> Vec<String> {
    let side = partition.targets.iter().find(|side| side.iter().any(|node| node == client));
    let mut clients = side.cloned().unwrap_or_default();
    clients.retain(|node| history.iter().any(|line| line.node == *node));
    sort::ascending(&mut clients);
    clients
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_belong_to_the_side_of_their_client() {
        let mut partitions = Partitions::default();
        let fault = |class, sides: &[&[&str]]| {
            let targets = sides.iter().map(|side| side.iter().map(|node| (*node).to_owned()).collect()).collect();
            Box::new(Fault {
                class,
                targets,
                is_instant: false,
                message: None,
                description: String::new(),
                brief: String::new(),
            })
        };
        let partition = fault(FaultClass::Partition, &[&["node-0", "client-0"], &["node-1", "client-1", "client-2"]]);
        partitions.note(5, Payload::Fault(fault(FaultClass::PowerLoss, &[&["node-0"]])));
        partitions.note(10, Payload::Fault(partition.clone()));
        partitions.note(20, Payload::Undo(partition));
        let line = |node: &str, invoked_ns| {
            let mut line = Line::default();
            line.node = node.to_owned();
            line.invoked_ns = invoked_ns;
            line
        };
        let history = [
            line("client-0", 9),
            line("client-1", 10),
            line("client-2", 19),
            line("client-0", 19),
            line("client-0", 20),
        ];
        let places: Vec<Place> = history.iter().map(|line| partitions.place(line, &history)).collect();
        let side = |clients: &[&str]| Place::During(clients.iter().map(|client| (*client).to_owned()).collect());
        let two = side(&["client-1", "client-2"]);
        assert_eq!(places, [Place::Before, two.clone(), two, side(&["client-0"]), Place::After]);
    }
}
