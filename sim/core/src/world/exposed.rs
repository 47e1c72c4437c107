//! The state that nodes [expose](crate::api::node::expose). Only a recorder or a branch reads it.

use std::rc::Rc;

use serde::Serialize;

use super::{World, panics, with};
use crate::base::NodeId;
use crate::base::data::{Builder, Data};
use crate::kernel::Current;
use crate::trace::{Event, Kind, Payload};

/// A record has about this many characters of a state, since that is read after each poll.
const RECORDED_CHARS: usize = 2_000;

/// Passes a state to a builder, and returns whether the state still exists.
type Read = Rc<dyn Fn(&mut Builder) -> bool>;

/// One value that a node exposes.
pub struct Exposed {
    name: &'static str,
    read: Read,
    /// The value in its last record.
    recorded: Option<Data>,
}

/// See [`crate::api::node::expose`].
pub(crate) fn expose<T: 'static, S: Serialize + 'static>(name: &'static str, source: &Rc<T>, view: fn(&T) -> S) {
    // A strong reference would delay the destructor of the source.
    let source = Rc::downgrade(source);
    let read =
        move |builder: &mut Builder| source.upgrade().map(|source| _ = view(&source).serialize(builder)).is_some();
    let read: Read = Rc::new(read);
    with(|world| world.add_exposed(Exposed { name, read, recorded: None }));
}

impl World {
    fn add_exposed(&mut self, new: Exposed) {
        if self.kernel.current.alive {
            let here = self.kernel.here();
            let exposed = &mut self.node(here).exposed;
            exposed.retain(|old| old.name != new.name);
            exposed.push(new);
        }
    }
}

/// The values that a node exposes, with their names.
pub fn exposed_by(node: NodeId) -> Vec<(&'static str, Data)> {
    read_all(node, Builder::complete)
}

/// Records those values of the node that has just been polled which have changed.
#[cold]
pub(super) fn record_changes() {
    let node = with(|world| world.kernel.current.node);
    for (name, data) in read_all(node, || Builder::summary(RECORDED_CHARS)) {
        with(|world| {
            let exposed = world.node(node).exposed.iter_mut().find(|exposed| exposed.name == name);
            if exposed.is_some_and(|exposed| exposed.recorded.replace(data.clone()).as_ref() != Some(&data)) {
                world.record_with(node, Kind::State, |world| {
                    let text = format!("{name} {}", data.clone().with_node_names(|node| world.name_of(node)));
                    (text, Payload::State(Box::new(Event { name: name.to_owned(), group: None, key: None, data })))
                });
            }
        });
    }
}

/// Calls the views of a node. They are code under test that only some runs execute, so they must not change the run:
/// the node counts as crashed meanwhile, its random numbers are rewound, and a panic only leaves the value out.
fn read_all(node: NodeId, builder: fn() -> Builder) -> Vec<(&'static str, Data)> {
    let entered = with(|world| {
        let state = world.nodes.get(node.index()).filter(|state| !state.exposed.is_empty())?;
        let reads = Vec::from_iter(state.exposed.iter().map(|exposed| (exposed.name, exposed.read.clone())));
        let before = world.kernel.current;
        world.kernel.current = Current { node, alive: false, ..before };
        Some((reads, before, state.draws))
    });
    let Some((reads, before, draws)) = entered else { return Vec::new() };

    let mut values = Vec::new();
    for (name, read) in reads {
        let mut builder = builder();
        if panics::catch(|| read(&mut builder)).is_ok_and(|exists| exists) {
            values.push((name, builder.finish()));
        }
    }
    with(|world| {
        world.kernel.current = before;
        world.node(node).draws = draws;
    });
    values
}
