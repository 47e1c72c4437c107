//! What runs on a server.

use std::rc::Rc;

use seedbed::system::setup_time_left;
use seedbed::{event, node};

use super::output::{self, READY};
use super::params::Params;
use super::role::Ready;
use super::setup;

/// How many lines of a server an error of the setup shows.
const LAST_LINES: usize = 5;

/// The code of a server.
pub(super) async fn serve(params: Rc<Params>) {
    setup::prepare(&params).await;
    let (server, role) = (params.program(), params.this().role.clone());
    let watcher = move |line: &str, _| {
        let is_ready = matches!(&params.roles[&role].ready, Some(Ready::Line(pattern)) if pattern.0.is_match(line));
        if is_ready || setup_time_left().is_some() {
            let mut starts = params.starts.borrow_mut();
            let start = starts.entry(node::this()).or_default();
            start.is_ready |= is_ready;
            start.last_lines.push_back(line.to_owned());
            start.last_lines.drain(..start.last_lines.len().saturating_sub(LAST_LINES));
        }
        if is_ready {
            event::observe_named(&output::event_name(READY), toml::Table::new());
        }
        output::observe(&params.events, line);
    };
    server.serve_watched(watcher).await;
}
