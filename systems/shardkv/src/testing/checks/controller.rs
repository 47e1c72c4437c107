//! The reference model of the controller.

use std::rc::Rc;

use raft::events::BecameLeader;
use seedbed::check::{Invariant, Violation};
use seedbed::collections::Map;
use seedbed::event::On;
use seedbed::{GroupId, ensure};

use super::balancer::Balancer;
use crate::config::{Cause, Config};
use crate::controller::{Answer, Change, Command, Query, Refusal, Reply};
use crate::events::Configured;
use crate::notes::{BalanceChecked, Booted, ControllerStep};
use crate::{Gid, Params, ShardId};

/// The controller makes exactly the changes that are valid, remembers all configurations, and makes the best move by
/// load soon after the reports call for it. [`Balanced`](super::Balanced) judges the owners after a change of the
/// groups.
#[derive(Default)]
pub struct ControllerModel {
    params: Rc<Params>,
    group: Option<GroupId>,
    applied: u64,
    configs: Vec<Config>,
    /// By the latest configuration.
    owned: Map<Gid, Vec<ShardId>>,
    balancer: Balancer,
    /// The periods in which the log has grown since the leader last balanced or saw no need. Outages therefore do not
    /// count.
    neglected: u32,
    period: u64,
}

const PERIOD_NS: u64 = 500_000_000;
/// A leader checks the balance once in a period. Its clock may be slow, and it may refuse its own proposal several
/// times.
const MOST_NEGLECTED: u32 = 12;

/// The configuration that a change must make, with the old owners if shards are balanced anew.
fn changed(latest: &Config, change: &Change, after: Option<u64>) -> Result<Config, Refusal> {
    let need = |holds: bool, refusal| if holds { Ok(()) } else { Err(refusal) };
    need(after.is_none_or(|after| after == latest.number), Refusal::Overtaken(latest.number))?;
    let mut next = Config { number: latest.number + 1, pinned: [].into(), ..latest.clone() };
    next.cause = match change {
        Change::Join(gids) => {
            let are_new = gids.iter().all(|(gid, weight)| next.groups.insert(*gid, *weight).is_none());
            need(are_new && !gids.is_empty(), Refusal::Members)?;
            Cause::Join
        }
        Change::Leave(gids) => {
            need(gids.iter().all(|gid| next.groups.remove(gid).is_some()) && !gids.is_empty(), Refusal::Members)?;
            Cause::Leave
        }
        Change::Weigh(gid, weight) => {
            need(next.groups.insert(*gid, *weight).is_some(), Refusal::NoSuch)?;
            Cause::Weigh
        }
        Change::Move(shard, to) => {
            need(next.groups.contains_key(to), Refusal::NoSuch)?;
            *next.owners.get_mut(usize::from(*shard)).ok_or(Refusal::NoSuch)? = Some(*to);
            next.pinned = latest.pinned.iter().chain([shard]).copied().collect();
            Cause::Move
        }
    };
    need(!next.groups.is_empty(), Refusal::LastGroup)?;
    need(next.groups.values().all(|weight| *weight > 0), Refusal::NoSuch)?;
    Ok(next)
}

impl ControllerModel {
    fn push(&mut self, config: Config) {
        self.owned.clear();
        for (gid, shard) in config.owners.iter().flatten().zip(0..) {
            self.owned.entry(*gid).or_default().push(shard);
        }
        self.configs.push(config);
    }

    fn step(&mut self, ControllerStep { at, command, reply, made }: &ControllerStep) -> Result<(), Violation> {
        let Some(latest) = self.configs.last() else { return Ok(()) };
        let owners = || made.as_ref().unwrap_or(latest).owners.clone();
        let configured = |next: Config| (Reply::Configured(next.number), Some(next));
        let (expected, next) = match command {
            Command::Change { change, after } => match changed(latest, change, *after) {
                Ok(next) if next.cause == Cause::Move => configured(next),
                Ok(next) => configured(Config { owners: owners(), ..next }),
                Err(refusal) => (Reply::Refused(refusal), None),
            },
            Command::Report(report) => {
                self.balancer.report(report, self.owned.get(&report.gid).map_or(&[], |owned| owned));
                (Reply::Noted, None)
            }
            Command::Balance => {
                self.neglected = 0;
                let moved =
                    (0..).zip(owners().into_iter().flatten()).find(|(shard, to)| latest.owner(*shard) != Some(*to));
                self.balancer.judge(&self.params, latest, at.now, moved)?;
                if moved.is_some() {
                    self.balancer.moved(at.now);
                    configured(Config {
                        number: latest.number + 1,
                        cause: Cause::Load,
                        owners: owners(),
                        ..latest.clone()
                    })
                } else {
                    (Reply::Configured(latest.number), None)
                }
            }
        };
        ensure!(
            *reply == expected,
            about = "reply",
            command,
            expected,
            actual = reply,
            "entry {}, {command:?}, gets another reply than in the model",
            at.index
        );
        ensure!(
            *made == next,
            about = "change",
            command,
            number = latest.number,
            expected = next,
            actual = made,
            "entry {}, {command:?}, makes another configuration than in the model",
            at.index
        );
        if let Some(next) = next {
            self.push(next);
        }
        Ok(())
    }

    fn look(&mut self, checked: &BalanceChecked) -> Result<(), Violation> {
        if !checked.is_due {
            self.neglected = 0;
        }
        let Some(latest) = self.configs.last().filter(|_| checked.applied >= self.applied) else { return Ok(()) };
        for (query, answer) in &checked.answers {
            let number = if let Query::Numbered(number) = query { *number } else { latest.number };
            let config = number.checked_sub(1).and_then(|at| self.configs.get(at as usize));
            let expected = Answer::Config(config.cloned());
            ensure!(
                *answer == expected,
                about = "answer",
                number,
                expected,
                actual = answer,
                "{query:?} gets another answer than in the model"
            );
        }
        self.balancer.judge_rates(&checked.rates)?;
        let due = checked.moves.first().and_then(|(_, chosen)| *chosen);
        ensure!(
            checked.is_due == due.is_some(),
            about = "look",
            shard = due.map(|(shard, _)| shard),
            expected = due.is_some(),
            actual = checked.is_due,
            "the leader misjudges whether a move by load is due"
        );
        checked.moves.iter().try_for_each(|(now, chosen)| self.balancer.judge(&self.params, latest, *now, *chosen))
    }
}

impl Invariant for ControllerModel {
    const NAME: &'static str = "controller-model";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Booted>(|this, _, booted| {
            this.params = booted.0.clone();
            Ok(())
        });
        on.fold::<Configured>(|this, moment, first| {
            if this.group.replace(moment.group).is_none() {
                let groups = (1..=this.params.groups).take(this.params.joined.into()).map(|gid| (gid, 1)).collect();
                let owners = first.owners.iter().copied().map(Some).collect();
                this.push(Config { number: 1, groups, owners, ..Config::none(0) });
            }
        });
        on.fold::<BecameLeader>(|this, moment, _| {
            if this.group == Some(moment.group) {
                this.neglected = 0;
            }
        });
        on.note::<BalanceChecked>(|this, _, checked| this.look(checked));
        on.note::<ControllerStep>(|this, moment, step| {
            if step.at.index <= this.applied {
                return Ok(());
            }
            let period = moment.at_ns / PERIOD_NS;
            this.neglected += u32::from(period > this.period && this.params.moves_per_minute > 0);
            this.applied = step.at.index;
            this.period = period;
            ensure!(this.neglected <= MOST_NEGLECTED, about = "neglected", "the leader has stopped balancing by load");
            this.step(step)
        });
    }
}
