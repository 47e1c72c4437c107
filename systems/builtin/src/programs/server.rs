//! What runs on a server.

use std::rc::Rc;

use seedbed::{event, node};

use super::output::{self, READY};
use super::params::Params;
use super::role::Ready;
use super::setup;

/// The code of a server.
pub(super) async fn serve(params: Rc<Params>) {
    setup::prepare(&params).await;
    let (server, role) = (params.program(), params.this().role.clone());
    let watcher = move |line: &str, _| {
        if matches!(&params.roles[&role].ready, Some(Ready::Line(pattern)) if pattern.0.is_match(line)) {
            params.ready.borrow_mut().insert(node::this());
            event::observe_named(&output::event_name(READY), toml::Table::new());
        }
        output::observe(&params.events, line);
    };
    server.serve_watched(watcher).await;
}
