//! The view service: one node that receives pings and answers with the present view.

use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use seedbed::{codec, event, fs, node, observe, planted, rpc, select, sometimes, time};
use storage::StorageError;
use storage::error::Context;

use crate::Params;
use crate::events::{Acked, GracePeriod, Heard, Proposed, Ready, ViewDecided};
use crate::messages::{Stamp, VIEW_PORT, ViewReply, ViewRequest, ViewService};
use crate::notes::{Announced, Started, Stepped};
use crate::view::{Core, Decision, PING};

const FILE: &str = "view";
const DRAFT: &str = "view.new";

/// The boot function of the view service's node. After an error of its disk the service starts again from its last
/// durable view. It does not recognise rotten sectors: the file of the view has no checksum.
pub async fn boot(_: Rc<Params>) {
    storage::restart(serve).await
}

/// Serves until the disk fails.
async fn serve() -> Result<(), StorageError> {
    if node::has_lost(FILE).await.context("examine", FILE)? {
        // Starting over from view 1 could make a server without the data the primary.
        tracing::error!("the view service has lost its view, and will not serve again");
        return std::future::pending().await;
    }
    let mut saved = load().await?;
    let mut core = Core::new(saved, clock());
    event::note(Started(core.decision()));
    if saved.view.number > 0 {
        observe!(GracePeriod { number: saved.view.number });
    }
    let mut server = rpc::Server::<ViewService>::bind(VIEW_PORT).expect("nobody else binds the port");
    let mut tick = time::interval(PING);
    loop {
        let mut acknowledged = false;
        let call = select! {
            call = server.recv() => Some(call),
            _ = tick.tick() => None,
        };
        match call.as_ref().map(|call| &call.request) {
            Some(&ViewRequest::Ping { server, number, ready, echo }) => {
                let alive = echo.filter(|echo| echo.incarnation == node::incarnation()).map(|echo| echo.at);
                sometimes!(echo.is_some() && alive.is_none(), "pb: a ping echoes an earlier view service");
                acknowledged = core.ping(server, number, ready, alive, clock());
                let alive_ns = alive.map_or(0, |alive| alive.as_nanos() as u64);
                observe!(Heard { server: server.node, incarnation: server.incarnation, alive_ns });
                event::note(Stepped(core.decision()));
            }
            Some(&ViewRequest::Register { node, boot }) => {
                core.register(node, boot, clock());
                event::note(Stepped(core.decision()));
            }
            Some(ViewRequest::Get) => {}
            None => {
                core.tick(clock());
                event::note(Stepped(core.decision()));
            }
        }
        let next = core.decision();
        if next != saved {
            let result = save_and_announce(saved, next, acknowledged).await;
            sometimes!(result.is_err(), "pb: the view service cannot save a decision");
            result?;
            saved = next;
        }
        if let Some(call) = call {
            let stamp = Stamp { incarnation: node::incarnation(), at: clock() };
            let Decision { view, ready, last_incarnation, .. } = saved;
            call.responder.send(&ViewReply { view, ready, last_incarnation, stamp });
        }
    }
}

/// Makes a decision durable before it is announced, so that no number is given to two views.
async fn save_and_announce(before: Decision, now: Decision, acknowledged: bool) -> Result<(), StorageError> {
    let is_new = now.view != before.view;
    if is_new {
        observe!(Proposed::new(&now.view));
    }
    let mut durable = now;
    if planted!("pb.ready-not-saved") {
        durable.ready = false;
    }
    save(&durable).await?;
    event::note(Announced);
    if is_new && acknowledged {
        // The same ping acknowledged the previous view and caused the next one.
        observe!(Acked { number: before.view.number });
    }
    if is_new {
        tracing::info!("{}", now.view);
        observe!(ViewDecided::new(&now.view));
    }
    if now.acked && (is_new || !before.acked) {
        observe!(Acked { number: now.view.number });
    }
    if now.ready && (is_new || !before.ready) {
        observe!(Ready { number: now.view.number });
    }
    Ok(())
}

fn clock() -> Duration {
    Duration::from_nanos(time::now().as_nanos())
}

/// Loads the decision of the previous incarnation, which may have crashed before the decision was durable or announced.
/// So this incarnation first makes the decision durable and then announces it.
async fn load() -> Result<Decision, StorageError> {
    // On a file system that a failed commit has made read-only, the syncs may succeed without writing anything.
    // Then this open fails.
    let mut options = fs::OpenOptions::new().read(true).write(true);
    if planted!("pb.trusts-read-only") {
        options = options.write(false);
    }
    let file = match options.open(FILE).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Decision::default()),
        file => file.context("open", FILE)?,
    };
    file.sync_all().await.context("sync", FILE)?;
    fs::sync_dir("").await.context("sync the directory of", FILE)?;
    node::rely_on(FILE).await.context("rely on", FILE)?;
    let bytes = fs::read(FILE).await.context("read", FILE)?;
    let saved: Decision = codec::decode(&bytes).expect("the view file is written whole");
    if saved.view.number == 0 {
        return Ok(saved);
    }
    if saved.view.number > 1 {
        // The ping that acknowledged the previous view may have caused this one, and neither may have been announced.
        observe!(Acked { number: saved.view.number - 1 });
    }
    observe!(ViewDecided::new(&saved.view));
    if saved.acked {
        observe!(Acked { number: saved.view.number });
    }
    if saved.ready {
        observe!(Ready { number: saved.view.number });
    }
    Ok(saved)
}

/// Replaces the view file atomically: writes a draft, syncs it, renames it and syncs the directory.
async fn save(saved: &Decision) -> Result<(), StorageError> {
    let bytes = codec::encode(saved).expect("a view is small");
    let file = fs::File::create(DRAFT).await.context("create", DRAFT)?;
    file.write_all_at(&bytes, 0).await.context("write", DRAFT)?;
    if planted!("pb.view-not-durable") {
        return fs::rename(DRAFT, FILE).await.context("rename", DRAFT);
    }
    storage::replace(&file, DRAFT, FILE).await?;
    node::rely_on(FILE).await.context("rely on", FILE)
}
