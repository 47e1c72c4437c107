//! The controller stores the assignments, and replaces leaders that have fallen silent.

use std::collections::BTreeMap;
use std::rc::Rc;

use seedbed::time::{self, Instant};
use seedbed::{NodeId, codec, node, observe, rpc};

use crate::bugs::bug;
use crate::events::{Elected, IsrChanged};
use crate::messages::{Assignment, CONTROL_PORT, Control, ControlRequest, SESSION};
use crate::{Params, storage};

const FILE: &str = "assignments";

/// What the heartbeats of a broker have said since the controller started.
struct Session {
    boot: u32,
    heard: Instant,
}

struct Controller {
    assignments: Vec<Assignment>,
    sessions: BTreeMap<NodeId, Session>,
    started: Instant,
}

/// Runs whenever the controller boots.
pub(crate) async fn boot(params: Rc<Params>) {
    let assignments = match storage::read(FILE).await {
        Some(bytes) => codec::decode(&bytes).expect("the file is replaced atomically"),
        None => (0..params.partitions).map(first_assignment).collect(),
    };
    let mut controller = Controller { assignments, sessions: BTreeMap::new(), started: time::now() };
    // If the last process was killed before its sync, the file is only in the page cache.
    controller.save().await;
    let mut calls = rpc::Server::<Control>::bind(CONTROL_PORT).expect("nothing else has the port");
    loop {
        let call = calls.recv().await;
        match call.request {
            ControlRequest::Heartbeat { boot } => controller.on_heartbeat(call.from.node, boot).await,
            ControlRequest::AlterIsr { partition, version, isr } => controller.alter_isr(partition, version, isr).await,
        }
        call.responder.send(&controller.assignments);
    }
}

/// Spreads the leaders over the brokers. No broker has the boot 0, so a leader's first heartbeat starts the epoch 1.
fn first_assignment(partition: usize) -> Assignment {
    let isr = node::of_role("broker");
    Assignment { version: 0, epoch: 0, leader: isr[partition % isr.len()], boot: 0, isr }
}

impl Controller {
    /// Elections happen only here, so the winner is a broker that has just shown itself to be alive.
    async fn on_heartbeat(&mut self, broker: NodeId, boot: u32) {
        let previous = self.sessions.get(&broker).map(|session| session.boot);
        if previous.is_some_and(|previous| boot < previous) {
            return;
        }
        self.sessions.insert(broker, Session { boot, heard: time::now() });
        for partition in 0..self.assignments.len() {
            let current = &self.assignments[partition];
            if current.leader == broker {
                let known = if bug("reboot-noticed-in-memory") && current.epoch > 0 {
                    previous.unwrap_or(boot)
                } else {
                    current.boot
                };
                if boot > known {
                    self.elect(partition, broker, boot).await;
                }
            } else if current.isr.contains(&broker) && self.has_expired(current.leader) {
                let silent = current.leader;
                tracing::info!(partition, leader = silent.name(), "the leader's session has expired");
                self.assignments[partition].isr.retain(|member| *member != silent);
                self.elect(partition, broker, boot).await;
            }
        }
    }

    /// A broker without a session may still hold a lease from before the controller started.
    fn has_expired(&self, broker: NodeId) -> bool {
        self.sessions.get(&broker).map_or(self.started, |session| session.heard).elapsed() > SESSION
    }

    async fn elect(&mut self, partition: usize, leader: NodeId, boot: u32) {
        let Assignment { version, epoch, isr, .. } = self.assignments[partition].clone();
        let version = version + 1;
        let epoch = epoch + 1;
        self.assignments[partition] = Assignment { version, epoch, leader, boot, isr: isr.clone() };
        self.save().await;
        observe!(Elected { partition, epoch, leader, isr });
    }

    async fn alter_isr(&mut self, partition: usize, version: u64, isr: Vec<NodeId>) {
        let current = &mut self.assignments[partition];
        if version != current.version {
            tracing::debug!(partition, version, current = current.version, "refusing an outdated proposal");
            return;
        }
        current.version += 1;
        current.isr.clone_from(&isr);
        self.save().await;
        observe!(IsrChanged { partition, isr });
    }

    async fn save(&self) {
        storage::replace(FILE, &codec::encode(&self.assignments).expect("the assignments are small")).await;
    }
}
