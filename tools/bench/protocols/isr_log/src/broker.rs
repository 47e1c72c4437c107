//! A broker runs one task for each partition, which leads or follows as the controller says.

use std::rc::Rc;

use seedbed::sync::mpsc;
use seedbed::time::{self, Instant};
use seedbed::{NodeId, node, observe, rpc, select, task};

use crate::Params;
use crate::bugs::bug;
use crate::events::{BecameFollower, Recovered, Truncated};
use crate::leader::Leader;
use crate::messages::{
    Answer, Assignment, Control, ControlRequest, LEASE, REPLICATION_PORT, Replication, STORE_PORT, Step, Store, TICK,
    controller, partition_of,
};
use crate::storage::Log;

/// What the task of a partition reacts to.
pub(crate) enum Input {
    /// A reply from the controller. If it answers a heartbeat, it comes with the end of a lease.
    Assigned(Assignment, Option<Instant>),
    Peer(NodeId, Replication),
    Client(rpc::Incoming<Store>),
    Tick,
}

pub(crate) type Inbox = mpsc::UnboundedSender<Input>;

/// Runs whenever a broker boots.
pub(crate) async fn boot(params: Rc<Params>) {
    let mut inboxes = Vec::new();
    for partition in 0..params.partitions {
        let log = Log::open(partition).await;
        observe!(Recovered { partition, end: log.end() });
        let (inbox, inputs) = mpsc::unbounded_channel();
        inboxes.push(inbox.clone());
        task::spawn(Replica { partition, batch: params.batch, inbox, log, assignment: None, leader: None }.run(inputs));
    }
    let inboxes = Rc::<[Inbox]>::from(inboxes);
    let mut peers = rpc::Server::<Replication>::bind(REPLICATION_PORT).expect("nothing else has the port");
    let mut clients = rpc::Server::<Store>::bind(STORE_PORT).expect("nothing else has the port");
    let mut next_tick = time::now();
    loop {
        select! {
            () = time::sleep_until(next_tick) => {
                next_tick = time::now() + TICK;
                task::spawn(heartbeat(inboxes.clone()));
                inboxes.iter().for_each(|inbox| _ = inbox.send(Input::Tick));
            }
            call = peers.recv() => {
                _ = inboxes[call.request.partition].send(Input::Peer(call.from.node, call.request));
            }
            call = clients.recv() => {
                _ = inboxes[partition_of(call.request.op.key(), params.partitions)].send(Input::Client(call));
            }
        }
    }
}

async fn heartbeat(inboxes: Rc<[Inbox]>) {
    let sent = time::now();
    let request = ControlRequest::Heartbeat { boot: node::incarnation() };
    // Even a reply that is too late for a lease may bring news.
    let Ok(assignments) = rpc::call::<Control>(controller(), &request, 2 * LEASE).await else { return };
    // The controller's timer started at some moment after `sent`.
    let lease = if bug("lease-counted-from-reply") { time::now() } else { sent } + LEASE;
    for (inbox, assignment) in inboxes.iter().zip(assignments) {
        _ = inbox.send(Input::Assigned(assignment, Some(lease)));
    }
}

/// A broker's copy of one partition.
struct Replica {
    partition: usize,
    batch: usize,
    inbox: Inbox,
    log: Log,
    /// The newest one that this boot has seen.
    assignment: Option<Assignment>,
    leader: Option<Leader>,
}

impl Replica {
    async fn run(mut self, mut inputs: mpsc::UnboundedReceiver<Input>) {
        while let Some(input) = inputs.recv().await {
            match (input, &mut self.leader) {
                (Input::Assigned(assignment, lease), _) => self.on_assignment(assignment, lease),
                (Input::Peer(from, message), _) => self.on_peer(from, message).await,
                (Input::Client(call), Some(leader)) => leader.on_request(&mut self.log, call).await,
                (Input::Client(call), None) => {
                    call.responder.send(&Answer::TryAgain(self.assignment.as_ref().map(|known| known.leader)));
                }
                (Input::Tick, Some(leader)) => leader.on_tick(&self.log),
                (Input::Tick, None) => self.fetch(),
            }
        }
    }

    fn on_assignment(&mut self, new: Assignment, lease: Option<Instant>) {
        if self.assignment.as_ref().is_some_and(|old| new.version < old.version) {
            return;
        }
        if self.assignment.replace(new.clone()).is_none_or(|old| old.epoch < new.epoch) {
            let leads = new.leader == node::this() && new.boot == node::incarnation();
            self.leader = leads.then(|| Leader::new(self.partition, self.batch, self.inbox.clone(), &new, &self.log));
            if !leads {
                observe!(BecameFollower { partition: self.partition, epoch: new.epoch });
                self.fetch();
            }
        }
        if let Some(leader) = &mut self.leader {
            leader.on_assignment(&self.log, new, lease);
        }
    }

    async fn on_peer(&mut self, from: NodeId, message: Replication) {
        if self.assignment.as_ref().is_none_or(|known| known.epoch != message.epoch) {
            return;
        }
        let here = self.log.position(self.log.end());
        match (message.step, &mut self.leader) {
            (Step::Fetch { at }, Some(leader)) => leader.on_fetch(&self.log, from, at),
            (Step::Records { offset, records }, None) if offset == here.end => {
                self.log.append(records, !bug("follower-skips-sync")).await;
                self.fetch();
            }
            (Step::Diverged { at, common }, None) if at == here || bug("late-divergence-obeyed") => {
                // The logs may part even earlier. The next fetch finds out.
                let end = common.end.min(self.log.end_of_epoch(common.last_epoch));
                self.log.truncate(end).await;
                observe!(Truncated { partition: self.partition, end });
                self.fetch();
            }
            // A duplicate, or the answer to an earlier fetch.
            _ => {}
        }
    }

    fn fetch(&self) {
        if let Some(Assignment { epoch, leader, .. }) = self.assignment
            && leader != node::this()
        {
            let step = Step::Fetch { at: self.log.position(self.log.end()) };
            Replication { partition: self.partition, epoch, step }.send(leader);
        }
    }
}
