//! The triggers for which the test itself waits. Each is a rule that injects nothing.

use std::rc::{Rc, Weak};

use seedbed::control::{Occurrence, between_steps};
use seedbed::sync::oneshot;
use seedbed::{NodeId, time};
use serde_json::{Value, json};
use toml::{Table, toml};

use super::TestCluster;
use super::calls::WAIT_TIMEOUT;
use super::protocol::Faults;

impl TestCluster {
    /// Watches for the next match of a trigger, and returns the number of the result that describes it.
    pub(super) async fn watch(self: &Rc<Self>, when: Table) -> Result<usize, String> {
        let rule = toml! { name = "the-watch" when = when do = "nothing" };
        let request = self.fault_request(Faults::Rules(vec![rule.into()]))?;
        let (sender, matched) = oneshot::channel();
        let cluster = Rc::downgrade(self);
        let rules = between_steps(move |control| {
            // A watch has no draws, so it takes no number from the faults.
            let rules = request.inject(control, 0)?;
            control.on_match(&rules, move |node, occurrence| _ = sender.send(describe(&cluster, node, occurrence)));
            Ok::<_, String>(rules)
        })
        .await?;

        Ok(self.defer(async move {
            if let Ok(Ok(matched)) = time::timeout(WAIT_TIMEOUT, matched).await {
                return Ok(matched);
            }
            let why = between_steps(move |control| control.why_not_fired(&rules)).await;
            Err(format!("expected a match within {WAIT_TIMEOUT:?}, but {}", why.unwrap_or_default()))
        }))
    }
}

fn describe(cluster: &Weak<TestCluster>, node: NodeId, occurrence: Option<Occurrence<'_>>) -> Value {
    match occurrence {
        Some(Occurrence::Sent(message) | Occurrence::Delivered(message)) => json!({
            "from": message.from.node.name(),
            "from_port": message.from.port,
            "to": message.to.node.name(),
            "to_port": message.to.port,
            "bytes": message.bytes,
        }),
        Some(Occurrence::SyscallEntry(call) | Occurrence::SyscallExit(call)) => {
            json!({ "node": node.name(), "name": call.name, "path": call.path })
        }
        // The only other trigger of a test is an event, which is stored just before it is announced.
        _ => cluster.upgrade().map_or(Value::Null, |cluster| json!(cluster.events.borrow().last())),
    }
}
