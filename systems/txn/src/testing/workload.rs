//! What clients do.

use std::time::Duration;

use kit::workload::Zipf;
use schemars::JsonSchema;
use seedbed::check::transactions::{Access, Key, Txn as TxnOp};
use seedbed::scenario::Diagnostic;
use seedbed::{OpError, Time, group, rand, time};
use serde::{Deserialize, Serialize};

use super::checks::Bank;
use crate::client::{Aborted, Client, Transaction};
use crate::decisions::Decisions;
use crate::participant::{Query, Reply};
use crate::{Params, groups};

/// The keys of lists.
const LISTS: Key = 0;
/// The keys of registers.
const REGISTERS: Key = 1_000;
/// The keys of accounts.
const ACCOUNTS: Key = 2_000;
/// After all keys.
const END: Key = 3_000;

/// What the transactions of a workload look like.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Reads, writes and scans.
    Any,
    /// Read two keys and, unless read-only, write one of them: snapshot isolation allows write skew here.
    Skew,
    /// Write one key, or read two: readers must agree on the order of the writes (long fork).
    Fork,
}

kit::args! {
    /// Arguments of `lists` and `registers`.
    pub struct Mixed {
        /// How many keys there are, at most 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [2, 20]))]
        keys: u64 = 6,
        /// The exponent of Zipf's law, by which keys are drawn: 0 (all alike), 1 or 2.
        #[schemars(extend("one_of" = [0, 1]))]
        zipf: u32 = 0,
        /// The fewest and the most accesses of a transaction, 1 to 15; only with the shape `any`.
        #[schemars(extend("one_of" = [[1, 4], [1, 4], [1, 8]]))]
        accesses: (u64, u64) = (1, 4),
        /// Share of reads among the accesses, 0 to 1; only with the shape `any`.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.9]))]
        reads: f64 = 0.5,
        /// Share of scans among the reads of lists; only with the shape `any`.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.5]))]
        scans: f64 = 0.1,
        /// Share of read-only transactions. They read a snapshot, except in three-phase commit.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.0, 0.6]))]
        only_reads: f64 = 0.2,
        /// What transactions look like: `any`, `skew` or `fork`.
        #[schemars(extend("one_of" = ["any", "any", "skew", "fork"]))]
        shape: Shape = Shape::Any,
    } paced { think: (Time::from_millis(1), Time::from_millis(50)), deadline: Time::from_secs(4) }
}

impl Mixed {
    /// Whether each argument has an effect, and all values are unique on so many clients.
    pub(super) fn fits(&self, clients: usize, are_lists: bool) -> Result<(), Diagnostic> {
        let default = Mixed::default();
        let (fewest, most) = self.accesses;
        let sets_reads = self.reads != default.reads;
        let sets_scans = self.scans != default.scans && self.scans > 0.0;
        Err(if clients > 100 {
            Diagnostic::error("the written values are unique on at most 100 clients")
                .label(format!("found {clients}"))
                .help("set `on`")
        } else if fewest < 1 || fewest > most || most > 15 {
            Diagnostic::error("`accesses` must be a minimum and a maximum from 1 to 15")
                .label(format!("found {fewest} and {most}"))
        } else if self.shape != Shape::Any && (sets_reads || sets_scans || self.accesses != default.accesses) {
            Diagnostic::error("`accesses`, `reads` and `scans` have no effect, since `shape` decides the accesses")
                .help("remove them, or `shape`")
        } else if sets_scans && !are_lists {
            Diagnostic::error("`scans` has no effect on registers").help("remove it, or use the workload `lists`")
        } else if sets_scans && self.reads == 0.0 && self.only_reads == 0.0 {
            Diagnostic::error("`scans` has no effect without reads").help("raise `reads` or `only_reads`")
        } else if sets_reads && self.only_reads == 1.0 {
            Diagnostic::error("`reads` has no effect, since all transactions are read-only").help("lower `only_reads`")
        } else {
            return Ok(());
        })
    }
}

/// Appends to lists, and reads them.
pub async fn lists(cx: seedbed::Client<Params>, args: Mixed) {
    mixed(cx, args, LISTS).await;
}

/// Writes registers, and reads them.
pub async fn registers(cx: seedbed::Client<Params>, args: Mixed) {
    mixed(cx, args, REGISTERS).await;
}

async fn mixed(cx: seedbed::Client<Params>, args: Mixed, first: Key) {
    let mut client = Client::new(cx.params.clone());
    let pace = args.pace();
    let keys = Zipf::new(args.keys, args.zipf);
    let once = async |number: u64| {
        let only_reads = rand::chance(args.only_reads);
        // The values of a client are its own, and each is written once.
        let mut value = (number * 16) * 100 + cx.index as u64;
        let mut write = |key| {
            value += 100;
            if first == LISTS { Access::Append { key, value } } else { Access::Write { key, value } }
        };
        let read = |key| match first {
            LISTS => Access::List { key, found: None },
            _ => Access::Read { key, found: None },
        };
        let draw = || first + keys.draw();
        let accesses: Vec<Access> = match args.shape {
            Shape::Any => {
                let length = rand::between(args.accesses.0, args.accesses.1);
                let one = |_| match only_reads || rand::chance(args.reads) {
                    true if first == LISTS && rand::chance(args.scans) => {
                        let from = draw();
                        Access::Scan { from, to: from + 1 + rand::below(args.keys), found: None }
                    }
                    true => read(draw()),
                    false => write(draw()),
                };
                (0..length).map(one).collect()
            }
            _ if only_reads => vec![read(draw()), read(draw())],
            Shape::Skew => {
                let one = draw();
                let other = draw();
                vec![read(one), read(other), write(one)]
            }
            Shape::Fork => vec![write(draw())],
        };
        let _ = record(&cx, &mut client, accesses, pace.deadline()).await;
    };
    pace.run(&cx, once).await;
}

/// Executes a transaction whose accesses are known, and writes it into the history.
async fn record(
    cx: &seedbed::Client<Params>,
    client: &mut Client,
    accesses: Vec<Access>,
    within: Duration,
) -> Result<Vec<Access>, OpError> {
    let only_reads = !accesses.iter().any(|access| matches!(access, Access::Append { .. } | Access::Write { .. }));
    let op = TxnOp { level: cx.params.level(), accesses: accesses.clone() };
    let code = async |transaction: &mut Transaction<'_>| {
        let mut done = Vec::with_capacity(accesses.len());
        for access in &accesses {
            done.push(transaction.access(access.clone()).await?);
        }
        Ok(done)
    };
    cx.record(op, client.transact(only_reads, within, code)).await
}

kit::args! {
    /// Arguments of `bank`.
    pub struct Accounts {
        /// How many accounts there are: 2 to 1,000.
        #[schemars(range(min = 2, max = 1_000))]
        #[schemars(extend("limits" = [2, 20]))]
        accounts: u64 = 8,
        /// Share of audits, which read all accounts; above 0.
        #[schemars(range(min = 0, max = 1))]
        #[schemars(extend("limits" = [0.1, 0.6]))]
        audits: f64 = 0.2,
    } paced { think: (Time::from_millis(1), Time::from_millis(50)), deadline: Time::from_secs(4) }
}

/// Only an audit shows the sum to [`Conserved`](super::checks::Conserved).
pub(super) fn has_audits(_: &seedbed::Client<Params>, args: Accounts) -> Result<(), Diagnostic> {
    if args.audits == 0.0 {
        return Err(Diagnostic::error("without audits nothing checks the accounts").help("set `audits` above 0"));
    }
    Ok(())
}

/// What is in an account that nobody has used.
const BALANCE: u64 = 100;

async fn balance(transaction: &mut Transaction<'_>, account: u64) -> Result<u64, Aborted> {
    Ok(transaction.read(ACCOUNTS + account).await?.unwrap_or(BALANCE))
}

/// Moves money between accounts, and adds them up.
pub async fn bank(cx: seedbed::Client<Params>, args: Accounts) {
    let mut client = Client::new(cx.params.clone());
    let pace = args.pace();
    let accounts = args.accounts;
    let once = async |_| {
        if rand::chance(args.audits) {
            let sum = async |transaction: &mut Transaction<'_>| {
                let mut sum = 0;
                for account in 0..accounts {
                    sum += balance(transaction, account).await?;
                }
                Ok(Some((sum, accounts * BALANCE)))
            };
            let _ = cx.record(Bank::Audit, client.transact(true, pace.deadline(), sum)).await;
            return;
        }
        let from = rand::below(accounts);
        let to = (from + 1 + rand::below(accounts - 1)) % accounts;
        let amount = rand::between(1, 10);
        let transfer = async |transaction: &mut Transaction<'_>| {
            let left = balance(transaction, from).await?;
            let there = balance(transaction, to).await?;
            if let Some(left) = left.checked_sub(amount) {
                transaction.write(ACCOUNTS + from, left).await?;
                transaction.write(ACCOUNTS + to, there + amount).await?;
            }
            Ok(None)
        };
        let op = Bank::Transfer { from, to, amount };
        let _ = cx.record(op, client.transact(false, pace.deadline(), transfer)).await;
    };
    pace.run(&cx, once).await;
}

kit::args! {
    /// Arguments of `settle`.
    pub struct Settle {
        /// An attempt times out after this time, and is made again.
        #[schemars(extend("minDuration" = "1ms"))]
        deadline: Time = Time::from_secs(4),
    }
}

/// Reads all keys and writes one at each participant, and tries until that is committed. Then it waits until no
/// participant has an active or prepared transaction, and the coordinator has no record of a commit: a leaked lock or
/// record is a failure.
pub async fn settle(cx: seedbed::Client<Params>, args: Settle) {
    if cx.index > 0 {
        return;
    }
    let mut client = Client::new(cx.params.clone());
    let within = args.deadline.duration();
    let pause = Duration::from_millis(20);
    let all = async |transaction: &mut Transaction<'_>| {
        transaction.access(Access::Scan { from: REGISTERS, to: END, found: None }).await.map(drop)
    };
    while client.transact(false, within, all).await.is_err() {
        time::sleep(pause).await;
    }
    // A write could repair what a read would show.
    let lists = || vec![Access::Scan { from: LISTS, to: REGISTERS, found: None }];
    while record(&cx, &mut client, lists(), within).await.is_err() {
        time::sleep(pause).await;
    }
    let participants = cx.params.participants;
    for attempt in 1.. {
        let last = (REGISTERS - u64::from(participants)..REGISTERS).zip(1..);
        // Far above the values of all clients.
        let append = |(key, nth): (Key, u64)| Access::Append { key, value: (1 << 52) + attempt * 1_000 + nth };
        let mut accesses = lists();
        accesses.extend(last.map(append));
        if record(&cx, &mut client, accesses, within).await.is_ok() {
            break;
        }
        time::sleep(pause).await;
    }
    nothing_is_left(&cx.params, within).await;
}

async fn nothing_is_left(params: &Params, within: Duration) {
    let pause = Duration::from_millis(100);
    for number in 1..=params.participants {
        let mut participant = groups::participant_client(params, number);
        while participant.query(Query::Unfinished, time::now() + within).await != Ok(Reply::Unfinished(Vec::new())) {
            time::sleep(pause).await;
        }
    }
    let servers = group::lookup(groups::COORDINATOR).expect("the system has a coordinator");
    let mut coordinator = rsm::Client::<Decisions>::new(servers, params.timeouts());
    while !coordinator.query((), time::now() + within).await.is_ok_and(|summary| summary.commits == 0) {
        time::sleep(pause).await;
    }
}
