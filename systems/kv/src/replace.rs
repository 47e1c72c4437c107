//! The command `replace` of the real executable. The new server runs on the old one's node, under a new id.

use std::rc::Rc;
use std::time::Duration;

use kit::retry::never;
use rsm::{Id, PORT, replacement, service};
use seedbed::real::Replace;
use seedbed::{node, time};

use crate::store::Store;
use crate::{Kv, Params, server};

/// How long the other servers may take to commit an entry, which includes an election.
const TIMEOUT: Duration = Duration::from_secs(10);

impl Replace for Kv {
    async fn serve(params: Rc<Params>, generation: u32) {
        let (mut options, initial) = server::replica(&params);
        options.raft.id = Id::new(node::this(), generation);
        service::run_until_lost(options, initial, PORT).await;
    }

    async fn works_without_this_server(_: Rc<Params>) -> bool {
        replacement::commits_without::<Store>(rsm::servers(), node::this(), time::now() + TIMEOUT).await
    }

    async fn join(_: Rc<Params>, generation: u32) {
        let this = node::this();
        replacement::replace::<Store>(rsm::servers(), this, Id::new(this, generation), never()).await;
    }
}
