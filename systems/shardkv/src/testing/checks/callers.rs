//! What clients, operators and reporting leaders send and conclude, compared with the logs.

use rsm::testing::FirstApply;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::Map;
use seedbed::event::{Moment, On};
use seedbed::models::StoreRet;
use seedbed::time::Instant;
use seedbed::{NodeId, OpError, ensure};

use crate::controller::{Command, Refusal, Reply};
use crate::events::{ReadServed, Served};
use crate::load::Report;
use crate::notes::{ClientStep, ControllerStep, Counting, GroupStep, OperatorStep, Reporting};
use crate::{ClientId, Gid, ShardId, group};

/// A client has an id of its own, numbers its commands as [`session`](crate::session) says, returns the reply of the
/// log, and does not give up before its deadline without such a reply. It replaces its cached configuration only by a
/// later one.
#[derive(Default)]
pub struct ClientRules(Map<ClientId, ClientState>);

#[derive(Default)]
struct ClientState {
    config: u64,
    /// The number of the last command, and the time of its beginning.
    last: Option<(u64, Instant)>,
    /// The result of the running command, by the log.
    executed: Option<Result<StoreRet, OpError>>,
    /// The number that the first reply "stale" to the running command named.
    stale: Option<u64>,
    is_writing: bool,
    /// The next command must have a higher number.
    above: u64,
    /// The commands that the client has reported as failed, without a reply.
    failed: Vec<u64>,
}

impl ClientState {
    fn numbered(&mut self, number: u64, wall_us: i128, now: Instant) -> Result<(), Violation> {
        // Each of two readings of the clock may round a microsecond away.
        let ticked = self.last.map_or(0, |(last, at)| (last + (now - at).as_micros() as u64).saturating_sub(2));
        let least = wall_us.max(ticked.max(self.above + 1).into());
        ensure!(
            i128::from(number) >= least,
            about = "number",
            number = self.above,
            "a command has the number {number}, below {least}"
        );
        self.last = Some((number, now));
        self.above = number;
        self.is_writing = true;
        Ok(())
    }

    fn returned(&mut self, result: &Result<StoreRet, OpError>, is_early: bool) -> Result<(), Violation> {
        let executed = self.executed.take();
        let stale = self.stale.take();
        let fits = match result {
            _ if !std::mem::take(&mut self.is_writing) => {
                result.is_ok() || !is_early && *result == Err(OpError::Failed)
            }
            Err(OpError::Unknown) if is_early => {
                self.above = self.above.max(stale.unwrap_or(0));
                stale.is_some()
            }
            Err(OpError::Unknown) => true,
            Err(OpError::Failed) if executed.is_none() => {
                self.failed.push(self.above);
                !is_early
            }
            _ => executed.as_ref() == Some(result),
        };
        let when = if is_early { "before" } else { "at" };
        ensure!(
            fits,
            about = "result",
            number = self.last.map(|(number, _)| number),
            "returns {result:?} {when} the deadline, and the log has {executed:?}"
        );
        Ok(())
    }
}

impl Invariant for ClientRules {
    const NAME: &'static str = "client-rules";

    fn subscribe(on: &mut On<Self>) {
        on.note::<ClientStep>(|this, _, step| match *step {
            ClientStep::Created(client) => {
                ensure!(
                    this.0.insert(client, ClientState::default()).is_none(),
                    about = "id",
                    client,
                    "two clients have the id {client}"
                );
                Ok(())
            }
            ClientStep::Routes { client, config } => {
                let known = std::mem::replace(&mut this.0.entry(client).or_default().config, config);
                ensure!(
                    config >= known,
                    about = "cache",
                    number = known,
                    "goes back from configuration {known} to {config}"
                );
                Ok(())
            }
            ClientStep::Numbered { client, number, wall_us, now } => {
                this.0.entry(client).or_default().numbered(number, wall_us, now)
            }
            ClientStep::Returned { client, ref result, is_early } => {
                this.0.entry(client).or_default().returned(result, is_early)
            }
        });
        on.note::<GroupStep>(|this, _, step| {
            let group::Command::Execute { client, number, .. } = step.command else { return Ok(()) };
            let state = this.0.entry(client).or_default();
            let last = state.last.map_or(0, |(last, _)| last);
            ensure!(
                number <= last,
                about = "number",
                client,
                number,
                "client {client} sent command {number}, and began none after {last}"
            );
            ensure!(
                !state.failed.contains(&number),
                about = "result",
                number,
                "command {number} has failed, and is in a log"
            );
            match step.reply {
                _ if !state.is_writing || number < last => {}
                group::Reply::Executed(reply) => state.executed = Some(reply.result()),
                group::Reply::Stale(highest) => state.stale = state.stale.or(Some(highest)),
                _ => {}
            }
            Ok(())
        });
    }
}

/// An action makes at most one change: each of its commands is applied at most once, and it retries only after a
/// conflict. It does not end before its deadline without a final reply.
#[derive(Default)]
pub struct ChangedOnce {
    first: FirstApply,
    /// The commands that were sent and not applied.
    pending: Vec<Command>,
    /// The last command of each running action, and the replies to equal commands since then: the log does not name the
    /// sender.
    actions: Map<u64, (Command, Vec<Reply>)>,
}

impl Invariant for ChangedOnce {
    const NAME: &'static str = "changed-once";

    fn subscribe(on: &mut On<Self>) {
        on.note::<OperatorStep>(|this, _, step| {
            let is_overtaken = |reply: &Reply| matches!(reply, Reply::Refused(Refusal::Overtaken(_)));
            match step {
                OperatorStep::Sends(action, command) => {
                    this.pending.push(command.clone());
                    if let Some((last, replies)) = this.actions.insert(*action, (command.clone(), Vec::new())) {
                        ensure!(
                            replies.iter().any(is_overtaken),
                            about = "anew",
                            command = last,
                            "retries after {last:?} got {replies:?}"
                        );
                    }
                }
                OperatorStep::Finished(action) => {
                    let replies = this.actions.remove(action).map_or(Vec::new(), |(_, replies)| replies);
                    ensure!(
                        !replies.iter().all(is_overtaken),
                        about = "gave-up",
                        "an action ends early after {replies:?}"
                    );
                }
            }
            Ok(())
        });
        on.note::<ControllerStep>(|this, moment, ControllerStep { at, command, reply, .. }| {
            if matches!(command, Command::Change { .. }) && this.first.is_first(moment, at.index) {
                ensure!(
                    take(&mut this.pending, command),
                    about = "twice",
                    command,
                    "{command:?} is applied more often than sent"
                );
                for (_, replies) in this.actions.values_mut().filter(|(last, _)| last == command) {
                    replies.push(reply.clone());
                }
            }
            Ok(())
        });
    }
}

/// Removes one occurrence. Whether there was one.
fn take<T: PartialEq>(pending: &mut Vec<T>, applied: &T) -> bool {
    pending.iter().rposition(|sent| sent == applied).map(|at| pending.remove(at)).is_some()
}

/// A report comes from a leader, has exactly the operations and the time since the leader's last report, and is applied
/// at most once.
#[derive(Default)]
pub struct LoadCountedOnce {
    first: FirstApply,
    /// What each server has served, and since when.
    served: Map<NodeId, (Map<ShardId, u64>, Instant)>,
    /// The reports that were sent and not applied.
    pending: Map<Gid, Vec<Report>>,
}

impl LoadCountedOnce {
    fn count(&mut self, moment: &Moment, shard: ShardId) {
        if let Some((ops, _)) = self.served.get_mut(&moment.node) {
            *ops.entry(shard).or_default() += 1;
        }
    }
}

impl Invariant for LoadCountedOnce {
    const NAME: &'static str = "load-counted-once";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Served>(|this, moment, event| this.count(moment, event.shard));
        on.fold::<ReadServed>(|this, moment, event| this.count(moment, event.shard));
        on.note::<Counting>(|this, moment, since| {
            this.served.insert(moment.node, (Map::new(), since.0));
            Ok(())
        });
        on.note::<Reporting>(|this, moment, Reporting { report, now, leads, .. }| {
            ensure!(*leads, about = "follower", gid = report.gid, "reports, and does not lead");
            let (ops, since) = this.served.insert(moment.node, (Map::new(), *now)).unwrap_or((Map::new(), *now));
            let millis = (*now - since).as_millis() as u64;
            let is_true = report.ops == ops && report.millis.abs_diff(millis) <= 1;
            ensure!(
                is_true,
                about = "report",
                gid = report.gid,
                expected = (&ops, millis),
                actual = (&report.ops, report.millis),
                "reports other operations per shard, or other milliseconds, than it has served"
            );
            this.pending.entry(report.gid).or_default().push(report.clone());
            Ok(())
        });
        on.note::<ControllerStep>(|this, moment, step| {
            if let Command::Report(report) = &step.command
                && this.first.is_first(moment, step.at.index)
            {
                let was_sent = take(this.pending.entry(report.gid).or_default(), report);
                ensure!(was_sent, about = "twice", report, "{report:?} is applied more often than sent");
            }
            Ok(())
        });
    }
}
