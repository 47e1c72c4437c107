//! A server: a replica of the store.

use rsm::Options;

use crate::Params;
use crate::store::{Limits, Store};

/// The options of this node's replica, and the state before the first command.
pub fn replica(params: &Params) -> (Options, Store) {
    let limits = Limits { value: params.max_value, total: params.max_bytes };
    (params.options("kv"), Store::new(limits))
}
