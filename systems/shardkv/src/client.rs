//! The client library: finds the group of a key, numbers its commands, and retries until the deadline.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Pause, retry};
use kv::store;
use seedbed::collections::{Map, Set};
use seedbed::event::note;
use seedbed::models::{StoreOp, StoreRet};
use seedbed::time::{Instant, SystemTime};
use seedbed::{OpError, always, buggify, planted, sometimes, time};

use crate::config::Config;
use crate::controller::Controller;
use crate::group::{Answer, Group, NotServed, Query, Reply};
use crate::notes::ClientStep;
use crate::session::{Numbers, new_client_id};
use crate::{ClientId, Gid, Params, ShardId, controller, group, groups, notes, shard_of};

/// A client of the sharded store. One operation at a time.
pub struct Client {
    params: Rc<Params>,
    controller: rsm::Client<Controller>,
    /// The latest configuration that it knows.
    config: Config,
    /// The shards whose owner refused a request or timed out. The next attempt on such a shard asks the controller
    /// first.
    in_doubt: Set<ShardId>,
    groups: Map<Gid, rsm::Client<Group>>,
    id: ClientId,
    numbers: Numbers,
}

/// How long a client pauses before it asks again for a shard that nobody serves.
const PAUSE: Pause = Pause::UpTo(Duration::from_millis(20));

impl Client {
    /// A client that knows no configuration yet.
    pub fn new(params: Rc<Params>) -> Client {
        let controller = groups::controller_client(&params);
        let config = Config::none(params.shards);
        let client = Client {
            params,
            controller,
            config,
            in_doubt: Set::new(),
            groups: Map::new(),
            id: new_client_id(),
            numbers: Numbers::new(),
        };
        note(ClientStep::Created(client.id));
        client
    }

    pub(super) fn id(&self) -> ClientId {
        self.id
    }

    /// Performs an operation. With `anywhere`, a read goes to any server of the group instead of the leader.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if it certainly had no effect and never will: the store refused it, it only reads, it is a
    /// scan (there are no operations on several keys), or the controller named no owner. [`OpError::Unknown`] if it may
    /// have an effect.
    pub async fn perform(&mut self, op: StoreOp, anywhere: bool, within: Duration) -> Result<StoreRet, OpError> {
        let deadline = time::now() + within;
        match (&op, store::Command::of(&op)) {
            (StoreOp::Get { key }, _) => self.get(key, anywhere, deadline).await.map(StoreRet::Value),
            (_, Some(command)) => self.execute(command, deadline).await,
            (_, None) => Err(OpError::Failed),
        }
    }

    async fn get(&mut self, key: &str, anywhere: bool, deadline: Instant) -> Result<Option<String>, OpError> {
        let shard = shard_of(key, self.params.shards);
        let anywhere = anywhere || buggify!("shardkv.query-anywhere");
        let query = Query::Get(key.to_owned());
        let found = retry(deadline, PAUSE, async || {
            let Some((group, until)) = self.owner(shard, deadline).await else { return ControlFlow::Continue(()) };
            let answer = match anywhere {
                true => group.query_anywhere(query.clone(), until).await,
                false => group.query(query.clone(), until).await,
            };
            match answer {
                Ok(Answer::Value(value)) => return ControlFlow::Break(value),
                Ok(Answer::NotServed(not_served)) => self.not_served(shard, not_served),
                Ok(other) => always!(false, "shardkv.answer-fits", key, "{other:?} is no value"),
                Err(_) => self.doubt_owner(shard),
            }
            ControlFlow::Continue(())
        });
        found.await.ok_or(OpError::Failed)
    }

    async fn execute(&mut self, command: store::Command, deadline: Instant) -> Result<StoreRet, OpError> {
        let shard = shard_of(command.key(), self.params.shards);
        let mut number = self.numbers.next();
        notes::begun(self.id, number);
        let wall_us = i128::from(SystemTime::now().as_nanos() / 1_000);
        note(ClientStep::Numbered { client: self.id, number, wall_us, now: time::now() });
        let mut error = OpError::Failed;
        let result = retry(deadline, PAUSE, async || {
            let request = group::Command::Execute { client: self.id, number, command: command.clone() };
            let Some((group, until)) = self.owner(shard, deadline).await else { return ControlFlow::Continue(()) };
            // From now on a delayed duplicate of the request may be executed, whatever the servers answer to another
            // one.
            error = OpError::Unknown;
            match group.command(request, until).await {
                Ok(Reply::Executed(reply)) => return ControlFlow::Break(Some(reply)),
                Ok(Reply::Stale(highest)) => {
                    always!(
                        highest >= number,
                        "shardkv.stale-names-a-higher-number",
                        client = self.id,
                        shard,
                        "command {number} is refused as stale, but the highest number is {highest}"
                    );
                    self.numbers.advance_to(highest);
                    return ControlFlow::Break(None);
                }
                Ok(Reply::NotServed(not_served)) => {
                    self.not_served(shard, not_served);
                    if planted!("shardkv.new-session-elsewhere") {
                        self.id = new_client_id();
                        number = self.numbers.next();
                    }
                }
                Ok(other) => {
                    always!(false, "shardkv.reply-fits", key = command.key(), "{other:?} is no reply to a command")
                }
                Err(_) => self.doubt_owner(shard),
            }
            ControlFlow::Continue(())
        });
        let reply = result.await.flatten().ok_or(error);
        sometimes!(reply == Err(OpError::Unknown), "shardkv: the outcome of a command is unknown");
        let reply = reply?;
        let fits = command.is_answered_by(reply);
        always!(fits, "shardkv.reply-fits", key = command.key(), "{reply:?} is no reply to {command:?}");
        if fits { reply.result() } else { Err(OpError::Unknown) }
    }

    /// The group that owns the shard, as far as this client knows, and the deadline for this group. Asks the controller
    /// if the owner is unknown or in doubt.
    async fn owner(&mut self, shard: ShardId, deadline: Instant) -> Option<(&mut rsm::Client<Group>, Instant)> {
        note(ClientStep::Routes { client: self.id, config: self.config.number });
        if self.in_doubt.remove(&shard) || self.config.owner(shard).is_none() {
            let until = self.until(self.controller.timeout(), deadline);
            if let Ok(controller::Answer::Config(Some(config))) =
                self.controller.query(controller::Query::Latest, until).await
            {
                self.config = config;
            }
        }
        let gid = self.config.owner(shard)?;
        if !self.groups.contains_key(&gid) {
            self.groups.insert(gid, groups::group_client(&self.params, gid)?);
        }
        // Counted from now: an unresponsive controller must not use up the time of the group.
        let until = self.until(self.groups.get(&gid)?.timeout(), deadline);
        Some((self.groups.get_mut(&gid)?, until))
    }

    /// The group does not serve the shard. If the configuration may be old, the next attempt asks for the latest.
    fn not_served(&mut self, shard: ShardId, why: NotServed) {
        match why {
            NotServed::WrongGroup(_) if planted!("shardkv.refusal-empties-cache") => {
                self.config = Config::none(self.params.shards)
            }
            NotServed::WrongGroup(_) => self.doubt_owner(shard),
            NotServed::Arriving => {}
        }
    }

    /// The shard may have another owner. The configuration stays, because the other shards must not depend on the
    /// controller.
    fn doubt_owner(&mut self, shard: ShardId) {
        self.in_doubt.insert(shard);
    }

    /// The deadline for the attempts on one group, whose client has this timeout by now: time for one whole attempt
    /// besides a short one.
    fn until(&self, timeout: Duration, deadline: Instant) -> Instant {
        deadline.min(time::now() + timeout + self.params.attempt_timeout.duration())
    }
}
