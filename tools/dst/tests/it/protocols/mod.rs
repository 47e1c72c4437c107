//! Tests of `seedbed-protocols`, with the codecs of `seedbed-programs`. `workers::grpc` tests its use in the commands.

mod http2;
pub(crate) mod tshark;
mod turns;

use protocols::{Call, Codecs, Connection, Part, Side};

fn codecs() -> &'static dyn Codecs {
    &program_systems::Libraries
}

/// The parts that the writes on one connection give, without the routine ones.
fn read<B: AsRef<[u8]>>(writes: &[(Side, B)]) -> Vec<Part> {
    let mut connection = Connection::new(Some(codecs()));
    let parts = writes.iter().flat_map(|(side, bytes)| connection.read(*side, bytes.as_ref()));
    parts.filter(|part| !part.is_routine()).collect()
}

fn calls(parts: &[Part]) -> Vec<Call> {
    let mut calls = std::collections::BTreeMap::new();
    for part in parts.iter().filter(|part| part.call.is_some()) {
        calls.entry(part.call).or_insert_with(|| Call::new(codecs())).add(part);
    }
    calls.into_values().collect()
}

fn text(parts: &[Part], side: Side) -> String {
    protocols::describe(parts.iter().filter(|part| part.side == side))
}
