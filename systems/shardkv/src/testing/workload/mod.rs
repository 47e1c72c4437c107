//! What clients do.

pub mod skewed;

use std::time::Duration;

use kit::workload::{Zipf, record_retried};
use rsm::testing::operator;
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::models::{StoreOp, StoreRet};
use seedbed::scenario::Diagnostic;
use seedbed::{OpError, Time, always, observe, rand, time};

use crate::client::Client;
use crate::events::{Settled, Unaffected};
use crate::group::{Answer, Query};
use crate::groups::nodes_of;
use crate::notes::ClientStep;
use crate::{Gid, Params, ShardId, controller, groups, shard_of};

kit::args! {
    /// Arguments of `mixed`.
    pub struct Mixed {
        /// How many keys there are.
        #[schemars(range(min = 1, max = 1_000_000))]
        #[schemars(extend("limits" = [2, 30]))]
        keys: u64 = 8,
        /// The exponent of Zipf's law, by which keys are drawn: 0 (uniform), 1 or 2.
        #[schemars(extend("one_of" = [0, 1, 2]))]
        zipf: u32 = 0,
        /// Share of gets among all operations, 0 to 1.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.4,
        /// Share of compare-and-swaps among the writes.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        swaps: f64 = 0.1,
        /// Share of deletes among the other writes.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        deletes: f64 = 0.05,
        /// Share of appends among the other writes; the rest are puts.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        appends: f64 = 0.7,
        /// Share of gets that go to any server of a group, not just to the leader.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 1.0]))]
        anywhere: f64 = 0.2,
        /// The bytes that each written value has at least.
        #[schemars(extend("limits" = [0, 1_000]))]
        value_bytes: usize = 0,
        /// Every n-th operation of a client has the empty value; 0 is none.
        #[schemars(extend("one_of" = [0, 0, 7]))]
        empty_every: u64 = 0,
        /// Whether the first key is the empty string.
        #[schemars(extend("chance" = 0.3))]
        empty_key: bool = false,
        /// Whether each operation must return by its deadline. For runs without `failpoints`, in which no client
        /// pauses.
        punctual: bool = false,
    } paced { think: (Time::from_millis(5), Time::from_millis(100)), deadline: Time::from_secs(4) }
}

/// Selects a share among the arguments.
type Share = fn(&Mixed) -> f64;

impl Mixed {
    /// Whether each argument has an effect. A share that is 0 asks for none.
    pub(super) fn fits(cx: &seedbed::Client<Params>, args: Mixed) -> Result<(), Diagnostic> {
        let default = Mixed::default();
        let is_set = |of: Share| of(&args) != of(&default) && of(&args) > 0.0;
        // Each of these shares is drawn only if those before it are not.
        let shares: [(&str, Share); 4] = [
            ("reads", |of| of.reads),
            ("swaps", |of| of.swaps),
            ("deletes", |of| of.deletes),
            ("appends", |of| of.appends),
        ];
        let mut rest = shares.iter().skip_while(|(_, of)| of(&args) < 1.0);
        let most = cx.params.max_value.min(cx.params.max_bytes);
        Err(if let (Some((all, _)), Some((idle, _))) = (rest.next(), rest.find(|(_, of)| is_set(*of))) {
            Diagnostic::error(format!("`{idle}` has no effect, since `{all} = 1.0` leaves no other operations"))
                .help(format!("lower `{all}`"))
        } else if args.reads == 0.0 && is_set(|of| of.anywhere) {
            Diagnostic::error("`anywhere` has no effect without reads").help("raise `reads`")
        } else if (args.value_bytes > 0 || args.empty_every > 0)
            && (args.reads == 1.0 || args.swaps == 0.0 && args.deletes == 1.0)
        {
            Diagnostic::error("`value_bytes` and `empty_every` have no effect, since no value is written")
                .help("remove them")
        } else if args.value_bytes > 0 && args.empty_every == 1 {
            Diagnostic::error("`value_bytes` has no effect, since `empty_every = 1` makes all values empty")
                .help("remove one of them")
        } else if args.value_bytes > 0 && args.value_bytes >= most {
            Diagnostic::error(format!("no value of {} bytes fits, so nothing is written", args.value_bytes))
                .label(format!("expected fewer than {most} bytes"))
                .help("raise `max_value` and `max_bytes`")
        } else {
            return Ok(());
        })
    }
}

/// An operation may return so long after its deadline: up to three pauses between attempts of 20 ms each.
const GRACE: Duration = Duration::from_millis(61);

/// All operations; each value but the empty one is written once.
pub async fn mixed(cx: seedbed::Client<Params>, args: Mixed) {
    let mut client = Client::new(cx.params.clone());
    let pace = args.pace();
    let keys = Zipf::new(args.keys, args.zipf);
    let filler = ".".repeat(args.value_bytes);
    // What was last read, for compare-and-swaps that succeed now and then.
    let mut seen: Option<(String, Option<String>)> = None;
    let one = async |number| {
        let key = match keys.draw() {
            0 if args.empty_key => String::new(),
            drawn => key(drawn),
        };
        let is_empty = u64::is_multiple_of(number, args.empty_every);
        let value = if is_empty { String::new() } else { format!("{}.{number}{filler};", cx.index) };
        let op = if rand::chance(args.reads) {
            StoreOp::Get { key }
        } else if rand::chance(args.swaps) {
            let (key, expected) = seen.take().unwrap_or((key, None));
            StoreOp::Cas { key, expected, new: value }
        } else if rand::chance(args.deletes) {
            StoreOp::Delete { key }
        } else if rand::chance(args.appends) {
            StoreOp::Append { key, value }
        } else {
            StoreOp::Put { key, value }
        };
        let anywhere = rand::chance(args.anywhere);
        let began = time::now();
        let done = perform(&cx, &mut client, op.clone(), anywhere, pace.deadline()).await;
        let late = began.elapsed().saturating_sub(pace.deadline());
        always!(
            !args.punctual || late <= GRACE,
            "shardkv.deadline-is-kept",
            key = op.key(),
            "{op:?} returns {late:?} late"
        );
        if let (StoreOp::Get { key }, Ok(StoreRet::Value(value))) = (op, done) {
            seen = Some((key, value));
        }
    };
    pace.run(&cx, one).await;
    // The final workload has new clients, so only this read shows that a client with an old configuration recovers.
    until_done(&cx, &mut client, pace.deadline(), StoreOp::Get { key: key(keys.draw()) }).await;
}

/// Performs an operation, and records it for the checks.
pub(super) async fn perform(
    cx: &seedbed::Client<Params>,
    client: &mut Client,
    op: StoreOp,
    anywhere: bool,
    within: Duration,
) -> Result<StoreRet, OpError> {
    let id = client.id();
    let began = time::now();
    let result = record_retried(cx, op.clone(), within, client.perform(op, anywhere, within)).await;
    note(ClientStep::Returned { client: id, result: result.clone(), is_early: began.elapsed() < within });
    result
}

/// Retries an operation until it completes.
async fn until_done(cx: &seedbed::Client<Params>, client: &mut Client, within: Duration, op: StoreOp) {
    while perform(cx, client, op.clone(), false, within).await.is_err() {
        time::sleep(Duration::from_millis(50)).await;
    }
}

pub(super) fn key(at: u64) -> String {
    format!("k{at}")
}

kit::args! {
    /// Arguments of `steady`.
    pub struct Steady {
        /// How many keys there are.
        #[schemars(range(min = 1, max = 1_000_000))]
        keys: u64 = Mixed::default().keys,
        /// The shard that moves: its keys are left out.
        without: ShardId = 0,
        /// The time from the start of the workload to the migration.
        move_after: Time = Time::from_secs(4),
    } paced { think: (Time::from_millis(1), Time::from_millis(20)), deadline: Time::from_secs(4) }
}

impl Steady {
    /// The keys outside of the shard that moves.
    fn staying(&self, params: &Params) -> Vec<String> {
        (0..self.keys).map(key).filter(|key| shard_of(key, params.shards) != self.without).collect()
    }

    /// Whether the shard that moves exists, and another one has a key.
    pub(super) fn fits(cx: &seedbed::Client<Params>, args: Steady) -> Result<(), Diagnostic> {
        let shard = args.without;
        let last = cx.params.shards - 1;
        Err(if shard > last {
            Diagnostic::error(format!("there is no shard {shard} to leave out"))
                .label(format!("expected a shard from 0 to {last}"))
        } else if args.staying(&cx.params).is_empty() {
            Diagnostic::error(format!("all keys are in shard {shard}, which `without` leaves out"))
                .help("raise `keys` or `shards`")
        } else {
            return Ok(());
        })
    }
}

/// Puts and gets of keys in shards that stay. Observes whether they took about as long while another shard moved.
pub async fn steady(cx: seedbed::Client<Params>, args: Steady) {
    let mut client = Client::new(cx.params.clone());
    let pace = args.pace();
    let moves = time::now() + args.move_after.duration();
    let keys = args.staying(&cx.params);
    let mut before = Vec::new();
    let mut during = Vec::new();
    let one = async |number| {
        let key = keys[rand::below(keys.len() as u64) as usize].clone();
        let op = match rand::chance(0.5) {
            true => StoreOp::Get { key },
            false => StoreOp::Put { key, value: format!("{}.{number};", cx.index) },
        };
        let began = time::now();
        let _ = perform(&cx, &mut client, op, false, pace.deadline()).await;
        let took = time::now().duration_since(began).as_nanos() as u64;
        if began < moves { before.push(took) } else { during.push(took) }
    };
    pace.run(&cx, one).await;
    if let (Some(before_ns), Some(during_ns)) = (p99(before), p99(during))
        && during_ns <= 2 * before_ns
    {
        observe!(Unaffected { before_ns, during_ns });
    }
}

/// The 99th percentile, if there are enough values for one.
fn p99(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    (values.len() >= 100).then(|| values[values.len() * 99 / 100])
}

kit::args! {
    /// Arguments of `settle`.
    pub struct Settle {
        /// How many keys there are.
        #[schemars(range(min = 1, max = 1_000_000))]
        keys: u64 = Mixed::default().keys,
        /// The timeout of an operation.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(10),
    }
}

/// Reads and deletes every key. The first client then waits until all groups have adopted the latest configuration and
/// hold exactly the shards that they own. There is no deadline: groups that do not converge after the faults have
/// healed are a liveness failure.
pub async fn settle(cx: seedbed::Client<Params>, args: Settle) {
    let mut client = Client::new(cx.params.clone());
    for at in 0..args.keys {
        let within = args.deadline.duration();
        until_done(&cx, &mut client, within, StoreOp::Get { key: key(at) }).await;
        // A full shard refuses other writes.
        until_done(&cx, &mut client, within, StoreOp::Delete { key: key(at) }).await;
    }
    if cx.index == 0 {
        // This change moves nothing. It shows that the present leaders still follow the controller, and report to it.
        super::operator::change(&cx, |config| controller::Change::Move(0, config.owner(0).unwrap_or(0))).await;
        reported(&cx.params).await;
        settled(&cx.params).await;
        for gid in 1..=cx.params.groups {
            let group = nodes_of(gid).expect("it was built");
            operator::converged(group).await;
        }
    }
}

/// Waits until each member of the latest configuration has reported in it, if groups report at all.
async fn reported(params: &Params) {
    let mut controller = groups::controller_client(params);
    let mut ask = async || controller.query(controller::Query::Reported, time::now() + Duration::from_secs(1)).await;
    while params.report_interval > Time::ZERO && ask().await != Ok(controller::Answer::Reported(true)) {
        time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until each group has adopted the latest configuration, and serves what it holds. Observes what each holds
/// then.
pub async fn settled(params: &Params) {
    let mut controller = groups::controller_client(params);
    let step = Duration::from_secs(1);
    // Kept from round to round: on a bad network the groups hardly ever answer all at once.
    let mut held: Map<Gid, Vec<_>> = Map::new();
    let mut of = 0;
    loop {
        let latest = controller.query(controller::Query::Latest, time::now() + step).await;
        if let Ok(controller::Answer::Config(Some(latest))) = latest {
            if latest.number != of {
                held = Map::new();
                of = latest.number;
            }
            for gid in 1..=params.groups {
                if held.contains_key(&gid) {
                    continue;
                }
                let mut group = groups::group_client(params, gid).expect("it was built");
                if let Ok(Answer::Held(number, shards)) = group.query(Query::Held, time::now() + step).await
                    && number == latest.number
                    && shards.values().all(|served| *served)
                {
                    held.insert(gid, shards.into_keys().collect());
                }
            }
            if held.len() == usize::from(params.groups) {
                for (gid, held) in held {
                    observe!(Settled { gid, config: latest.number, held });
                }
                return;
            }
        }
        time::sleep(Duration::from_millis(50)).await;
    }
}
