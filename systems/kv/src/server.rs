//! A server: a replica of the store.

use std::rc::Rc;

use rsm::{Options, PORT, service};

use crate::Params;
use crate::store::{Limits, Store};

/// Runs a server.
pub async fn boot(params: Rc<Params>) {
    let (options, initial) = replica(&params);
    service::run(options, initial, PORT, |_| ()).await;
}

/// The options of this node's replica, and the state before the first command.
pub fn replica(params: &Params) -> (Options, Store) {
    let limits = Limits { value: params.max_value, total: params.max_bytes };
    (params.options("kv"), Store::new(limits))
}
