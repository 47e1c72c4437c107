//! The behaviours of the classic primary/backup lab, by their names there, each with the planted bugs that it notices.
//!
//! The tests act from outside: they add servers and clients one by one, inject crashes and partitions, and judge only
//! the answers to clients. An experiment returns `None` if a step timed out.

use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use kit::session::{RequestId, Session};
use primary_backup::client::Client;
use primary_backup::messages::{Answer, Call, PORT, Service, VIEW_PORT, ViewReply, ViewRequest, ViewService};
use primary_backup::store::Request;
use primary_backup::view::{FAILURE_TIMEOUT, PING};
use primary_backup::{server, view_service};
use seedbed::fault::{DirectoryWipe, Fault, Leftover};
use seedbed::models::{KvOp, KvRet};
use seedbed::net::LinkConfig;
use seedbed::{Job, NodeId, Simulated, node, rand, rpc, time};
use testkit::experiments;
use testkit::experiments::{Driver, has_value, ms, simulation, unreliable};

/// How long a client tries before it gives up: longer than any single fault here takes to be repaired.
const TIMEOUT: Duration = Duration::from_secs(8);
/// How many seeds each behaviour is shown with.
fn sample() -> std::ops::Range<u64> {
    seeds::sample(2, 24)
}

/// A view service and servers.
struct Lab<'a> {
    driver: Driver<'a>,
    view: NodeId,
    servers: Vec<NodeId>,
}

impl<'a> Deref for Lab<'a> {
    type Target = Driver<'a>;

    fn deref(&self) -> &Driver<'a> {
        &self.driver
    }
}

impl<'a> Lab<'a> {
    fn new(driver: Driver<'a>, servers: usize) -> Lab<'a> {
        let sim = driver.sim;
        let view = sim.node("view-0", || view_service::boot(Rc::default()));
        let mut lab = Lab { driver, view, servers: Vec::new() };
        (0..servers).for_each(|_| {
            lab.add_server();
        });
        lab
    }

    fn add_server(&mut self) -> NodeId {
        let name = format!("server-{}", self.servers.len());
        self.servers.push(self.sim.node(&name, || server::boot(Rc::default())));
        *self.servers.last().expect("one was added")
    }

    /// Starts a client on a node of its own.
    fn client<T: 'static>(&self, script: impl AsyncFnOnce(&mut Client) -> T + 'static) -> Job<T> {
        self.start_client(async move |_| script(&mut Client::default()).await)
    }

    fn get(&self, key: &str) -> Option<String> {
        let key = key.to_owned();
        self.wait(self.client(async move |client| get(client, &key).await), TIMEOUT)?
    }

    fn put(&self, key: &str, value: &str) -> Option<()> {
        let key = key.to_owned();
        let value = value.to_owned();
        self.wait(self.client(async move |client| put(client, &key, &value).await), TIMEOUT)?
    }

    /// Waits until the view is as wanted.
    fn until(&self, wanted: impl Fn(&ViewReply) -> bool + 'static) -> Option<ViewReply> {
        let service = self.view.port(VIEW_PORT);
        let script = async move |_: &mut Client| loop {
            match rpc::call::<ViewService>(service, &ViewRequest::Get, ms(20)).await {
                Ok(reply) if wanted(&reply) => return reply,
                _ => time::sleep(ms(2)).await,
            }
        };
        self.wait(self.client(script), TIMEOUT)
    }

    /// Waits until there is a backup that could take over. Primary and backup.
    fn settle(&self) -> Option<(NodeId, NodeId)> {
        let view = self.until(|reply| reply.ready)?.view;
        Some((view.primary?.node, view.backup?.node))
    }
}

async fn get(client: &mut Client, key: &str) -> Option<String> {
    match client.execute(KvOp::Get { key: key.to_owned() }, TIMEOUT).await {
        Ok(KvRet::Value(value)) => Some(value),
        _ => None,
    }
}

async fn put(client: &mut Client, key: &str, value: &str) -> Option<()> {
    let op = KvOp::Put { key: key.to_owned(), value: value.to_owned() };
    client.execute(op, TIMEOUT).await.ok().map(drop)
}

async fn append(client: &mut Client, key: &str, value: &str) -> Option<()> {
    let op = KvOp::Append { key: key.to_owned(), value: value.to_owned() };
    client.execute(op, TIMEOUT).await.ok().map(drop)
}

/// Runs an experiment, with a planted bug or without.
fn run<R: Send>(
    seed: u64,
    bug: Option<&str>,
    network: LinkConfig,
    servers: usize,
    experiment: impl FnOnce(&mut Lab) -> R + Send,
) -> Simulated<R> {
    experiments::run(simulation(seed, bug, network), |driver| experiment(&mut Lab::new(driver, servers)))
}

/// Asserts that an experiment ends as it should, with every seed.
fn assert_holds<R: Send + PartialEq + std::fmt::Debug>(
    network: LinkConfig,
    servers: usize,
    expected: &R,
    experiment: impl Fn(&mut Lab) -> R + Sync,
) {
    experiments::assert_holds(sample(), |seed| has_value(run(seed, None, network, servers, &experiment), expected));
}

/// Asserts that an experiment detects a planted bug: with some seed it does not end as it should.
fn assert_detects<R: Send + PartialEq + std::fmt::Debug>(
    bug: &str,
    network: LinkConfig,
    servers: usize,
    expected: &R,
    experiment: impl Fn(&mut Lab) -> R + Sync,
) {
    experiments::assert_detects(bug, 8, |seed| {
        has_value(run(seed, Some(bug), network, servers, &experiment), expected)
    });
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

mod basic_fail {
    use super::*;

    #[test]
    fn a_single_primary_serves() {
        assert_holds(LinkConfig::default(), 1, &Some(("1".to_owned(), String::new())), |lab| {
            lab.put("a", "1")?;
            Some((lab.get("a")?, lab.get("nothing")?))
        });
    }

    /// What was written before there was a backup is there after the takeover.
    fn add_a_backup(lab: &mut Lab) -> Option<String> {
        lab.put("a", "1")?;
        let added = lab.add_server();
        let (primary, backup) = lab.settle()?;
        assert_eq!(backup, added);
        lab.sim.crash(primary);
        lab.get("a")
    }

    #[test]
    fn an_added_backup_gets_everything() {
        assert_holds(LinkConfig::default(), 1, &some("1"), add_a_backup);
    }

    #[test]
    fn the_view_service_is_not_asked_for_every_operation() {
        const PUTS: u64 = 100;
        for seed in sample() {
            let run = run(seed, None, LinkConfig::default(), 2, |lab| {
                lab.settle()?;
                let before = lab.sim.received(lab.view);
                let began = lab.now();
                let job = lab.client(async |client| {
                    for i in 0..PUTS {
                        put(client, "a", &i.to_string()).await?;
                        time::sleep(ms(20)).await;
                    }
                    Some(())
                });
                let client = job.node();
                lab.wait(job, TIMEOUT)??;
                // Nothing is lost, so each request has one answer: the client's are those of the puts, or of the view
                // service; and what is not a client's request to the view service is a ping.
                let asked = lab.sim.received(client) - PUTS;
                let pings = lab.sim.received(lab.view) - before - asked;
                Some((asked, pings, lab.now() - began))
            });
            assert_eq!(run.failures, []);
            let (asked, pings, took) = run.value.expect("all puts are answered");
            assert!((1..=20).contains(&asked), "asked for the view {asked} times");
            let due = 2 * took.as_millis() as u64 / PING.as_millis() as u64;
            assert!(pings.abs_diff(due) <= 4, "{pings} pings of two servers in {took:?}");
        }
    }

    #[test]
    fn the_backup_takes_over_within_ten_pings() {
        for seed in sample() {
            let run = run(seed, None, LinkConfig::default(), 2, |lab| {
                lab.put("a", "1")?;
                let (primary, backup) = lab.settle()?;
                let crashed = lab.now();
                lab.sim.crash(primary);
                let reader = lab.client(async |client| get(client, "a").await);
                lab.until(move |reply| reply.view.primary.is_some_and(|primary| primary.node == backup))?;
                let decided = lab.now() - crashed;
                let value = lab.wait(reader, TIMEOUT)??;
                Some((decided, lab.now() - crashed, value))
            });
            assert_eq!(run.failures, []);
            let (decided, served, value) = run.value.expect("the backup takes over");
            assert_eq!(value, "1");
            // A sign of life is as old as the answer that the last ping echoed: up to a ping before the crash, or two.
            assert!(decided >= FAILURE_TIMEOUT - 2 * PING, "a view after {decided:?}: nobody was silent for so long");
            assert!(decided <= 10 * PING, "a view after {decided:?}");
            // For a client that asks the crashed one until then, one more attempt (200 ms) and its pause (30 ms) are
            // added.
            assert!(served <= 10 * PING + ms(230), "an answer after {served:?}");
            println!("a view after {decided:?}, an answer after {served:?}");
        }
    }

    /// When both have died, neither the one that starts again nor a new server has the data. What does a client get?
    fn last_server_dead(lab: &mut Lab) -> Option<Vec<Option<String>>> {
        lab.put("a", "1")?;
        let (primary, backup) = lab.settle()?;
        lab.sim.crash(primary);
        lab.until(move |reply| reply.view.primary.is_some_and(|primary| primary.node == backup))?;
        let before = lab.get("a");
        lab.sim.crash(backup);
        lab.sim.boot(backup);
        let of_the_restarted = lab.get("a");
        lab.sim.boot(primary);
        lab.add_server();
        Some(vec![before, of_the_restarted, lab.get("a")])
    }

    #[test]
    fn nobody_serves_when_the_last_server_has_died() {
        let expected = Some(vec![some("1"), None, None]);
        assert_holds(LinkConfig::default(), 2, &expected, last_server_dead);
    }

    /// The only server dies and starts again at once. What does it say of what was written?
    fn only_server_restarts(lab: &mut Lab) -> Option<Option<String>> {
        lab.put("a", "1")?;
        lab.sim.crash(lab.servers[0]);
        lab.sim.boot(lab.servers[0]);
        Some(lab.get("a"))
    }

    #[test]
    fn an_only_server_that_restarted_does_not_serve() {
        assert_holds(LinkConfig::default(), 1, &Some(None), only_server_restarts);
        assert_detects("pb.empty-keeps-role", LinkConfig::default(), 1, &Some(None), only_server_restarts);
    }

    /// All nodes restart, and the view service has lost its file. A first view would have a primary without the data.
    fn view_is_lost(lab: &mut Lab) -> Option<Option<String>> {
        lab.put("a", "1")?;
        lab.sim.crash(lab.servers[0]);
        let wipe = DirectoryWipe { nodes: vec![lab.view], directory: "/".to_owned(), leaves: Leftover::Nothing };
        drop(lab.sim.inject(Fault::WipeDirectory(wipe)));
        lab.sim.boot(lab.servers[0]);
        Some(lab.get("a"))
    }

    #[test]
    fn a_view_service_without_its_file_does_not_start_over() {
        assert_holds(LinkConfig::default(), 1, &Some(None), view_is_lost);
    }
}

mod at_most_once {
    use super::*;

    /// What a hundred appends add up to.
    fn hundred_appends(lab: &mut Lab) -> Option<String> {
        lab.settle()?;
        let job = lab.client(async |client| {
            for i in 0..100 {
                append(client, "a", &format!("{i};")).await?;
            }
            get(client, "a").await
        });
        lab.wait(job, Duration::from_secs(120))?
    }

    fn all() -> Option<String> {
        Some((0..100).map(|i| format!("{i};")).collect())
    }

    #[test]
    fn each_append_takes_effect_once_and_in_order() {
        assert_holds(unreliable(), 2, &all(), hundred_appends);
        assert_detects("pb.operations-side-by-side", unreliable(), 2, &all(), hundred_appends);
    }

    /// The backup has an append, and the client no answer; the primary dies. Is the retry answered from the table?
    fn retry_at_the_new_primary(lab: &mut Lab) -> Option<String> {
        let (primary, _) = lab.settle()?;
        let job = lab.client(async |client| {
            append(client, "a", "x").await?;
            time::sleep(ms(100)).await;
            append(client, "a", "y").await?;
            get(client, "a").await
        });
        lab.sim.run_for(ms(50));
        let mute = Fault::OneWay { from: vec![primary], to: vec![job.node()] };
        let mute = lab.sim.inject(mute);
        lab.sim.run_for(ms(100));
        lab.sim.crash(primary);
        let value = lab.wait(job, TIMEOUT)?;
        assert!(lab.sim.effect("net.partitioned") > 0, "an answer was stopped");
        drop(mute);
        value
    }

    /// As above, but the append came before the backup did: what tells a retry from a request is in the transfer only.
    fn retry_at_a_later_backup(lab: &mut Lab) -> Option<String> {
        lab.put("b", "1")?;
        let job = lab.client(async |client| {
            get(client, "b").await?;
            time::sleep(ms(100)).await;
            append(client, "a", "x").await?;
            get(client, "a").await
        });
        lab.sim.run_for(ms(50));
        let primary = lab.servers[0];
        let mute = Fault::OneWay { from: vec![primary], to: vec![job.node()] };
        let mute = lab.sim.inject(mute);
        lab.sim.run_for(ms(100));
        lab.add_server();
        lab.settle()?;
        lab.sim.crash(primary);
        let value = lab.wait(job, TIMEOUT)?;
        assert!(lab.sim.effect("net.partitioned") > 0, "an answer was stopped");
        drop(mute);
        value
    }

    #[test]
    fn a_retry_at_the_next_primary_is_answered_from_the_table() {
        assert_holds(LinkConfig::default(), 2, &some("xy"), retry_at_the_new_primary);
        assert_holds(LinkConfig::default(), 1, &some("x"), retry_at_a_later_backup);
        assert_detects("pb.transfer-without-sessions", LinkConfig::default(), 1, &some("x"), retry_at_a_later_backup);
    }
}

mod fail_put {
    use super::*;

    #[test]
    fn a_put_right_after_the_backup_died_is_kept() {
        assert_holds(LinkConfig::default(), 3, &some("2"), |lab| {
            lab.put("a", "1")?;
            let (primary, backup) = lab.settle()?;
            lab.sim.crash(backup);
            lab.put("a", "2")?;
            let (still, third) = lab.settle()?;
            assert!(still == primary && third != backup);
            // The one that was idle has the put, too.
            lab.sim.crash(primary);
            lab.get("a")
        });
    }

    #[test]
    fn a_put_right_after_the_primary_died_is_kept() {
        assert_holds(LinkConfig::default(), 3, &some("2"), |lab| {
            lab.put("a", "1")?;
            let (primary, backup) = lab.settle()?;
            lab.sim.crash(primary);
            lab.put("a", "2")?;
            let (next, _) = lab.settle()?;
            assert_eq!(next, backup);
            lab.sim.crash(next);
            lab.get("a")
        });
    }

    /// The put does not reach the backup, and then the primary dies. Was it answered, and is it there?
    fn put_that_only_the_primary_gets(lab: &mut Lab) -> Option<String> {
        lab.put("a", "1")?;
        let (primary, backup) = lab.settle()?;
        let cut = Fault::OneWay { from: vec![primary], to: vec![backup] };
        let cut = lab.sim.inject(cut);
        let job = lab.client(async |client| {
            put(client, "a", "2").await?;
            get(client, "a").await
        });
        lab.sim.run_for(ms(20));
        lab.sim.crash(primary);
        drop(cut);
        lab.wait(job, TIMEOUT)?;
        lab.get("a")
    }

    #[test]
    fn a_put_that_only_the_primary_got_is_not_answered() {
        assert_holds(LinkConfig::default(), 2, &some("2"), put_that_only_the_primary_gets);
        assert_detects("pb.no-backup-ack", LinkConfig::default(), 2, &some("2"), put_that_only_the_primary_gets);
    }
}

mod concurrent_same {
    use super::*;

    const KEYS: u64 = 10;

    fn read_all(lab: &Lab) -> Option<Vec<String>> {
        let job = lab.client(async |client| {
            let mut values = Vec::new();
            for key in 0..KEYS {
                values.push(get(client, &key.to_string()).await?);
            }
            Some(values)
        });
        lab.wait(job, Duration::from_secs(20))?
    }

    /// Clients write at the same time: does the backup, once it is primary, answer what the primary answered?
    fn same(lab: &mut Lab, appends: bool) -> Option<bool> {
        let (primary, backup) = lab.settle()?;
        let writer = async move |client: &mut Client| {
            for i in 0..40 {
                let key = rand::below(KEYS).to_string();
                let value = format!("{}.{i};", node::this().name());
                match appends {
                    true => append(client, &key, &value).await?,
                    false => put(client, &key, &value).await?,
                }
            }
            Some(())
        };
        let writers: Vec<_> = (0..3).map(|_| lab.client(writer)).collect();
        for job in writers {
            lab.wait(job, Duration::from_secs(60))??;
        }
        let of_the_primary = read_all(lab)?;
        assert!(of_the_primary.iter().all(|value| !value.is_empty()), "120 writes on ten keys leave none out");
        assert_eq!(lab.settle()?, (primary, backup), "nobody was taken for dead");
        lab.sim.crash(primary);
        Some(read_all(lab)? == of_the_primary)
    }

    #[test]
    fn replicas_agree_after_concurrent_puts() {
        assert_holds(LinkConfig::default(), 2, &Some(true), |lab| same(lab, false));
        assert_detects("pb.operations-side-by-side", LinkConfig::default(), 2, &Some(true), |lab| same(lab, false));
    }

    #[test]
    fn replicas_agree_after_concurrent_appends() {
        assert_holds(LinkConfig::default(), 2, &Some(true), |lab| same(lab, true));
        assert_detects("pb.operations-side-by-side", LinkConfig::default(), 2, &Some(true), |lab| same(lab, true));
    }

    #[test]
    fn replicas_agree_after_concurrent_puts_over_an_unreliable_network() {
        assert_holds(unreliable(), 2, &Some(true), |lab| same(lab, false));
        assert_detects("pb.no-backup-ack", unreliable(), 2, &Some(true), |lab| same(lab, false));
    }

    #[test]
    fn replicas_agree_after_concurrent_appends_over_an_unreliable_network() {
        assert_holds(unreliable(), 2, &Some(true), |lab| same(lab, true));
        assert_detects("pb.no-backup-ack", unreliable(), 2, &Some(true), |lab| same(lab, true));
    }
}

mod repeated_crash {
    use super::*;

    const KILLS: u64 = 10;

    /// For 20 seconds a server is killed every two, and starts again a second later. Each client writes a key of its
    /// own and reads it back. How often did it read something else, and did all of them get on, at most `late` after
    /// the next crash?
    fn crashes(lab: &mut Lab, late: Duration) -> Option<(u64, bool)> {
        lab.settle()?;
        let wrong = Rc::new(Cell::new(0));
        let done: Vec<Rc<Cell<u64>>> = (0..3).map(|_| Rc::default()).collect();
        for done in &done {
            let wrong = wrong.clone();
            let done = done.clone();
            let _endless: Job<()> = lab.client(async move |client| {
                let mine = node::this().name();
                let mut written = String::new();
                loop {
                    let more = format!("{};", done.get());
                    match rand::chance(0.5) {
                        true => {
                            written.clone_from(&more);
                            put(client, &mine, &more).await
                        }
                        false => {
                            written += &more;
                            append(client, &mine, &more).await
                        }
                    }
                    .expect("no crash takes eight seconds to recover from");
                    if get(client, &mine).await.as_ref() != Some(&written) {
                        wrong.set(wrong.get() + 1);
                    }
                    done.set(done.get() + 1);
                    time::sleep(ms(10)).await;
                }
            });
        }
        let began = lab.now();
        for kill in 0..KILLS {
            let next = began + ms(2_000) * kill as u32;
            lab.sim.run_for(next.saturating_sub(lab.now()));
            // Two crashes in a row must not take both copies: that would be a genuine loss.
            let (primary, backup) = lab.settle()?;
            let idle = *lab.servers.iter().find(|server| ![primary, backup].contains(server))?;
            let victim = [primary, backup, primary, idle][kill as usize % 4];
            let before: Vec<u64> = done.iter().map(|done| done.get()).collect();
            lab.sim.crash(victim);
            lab.sim.run_for(ms(1_000));
            lab.sim.boot(victim);
            lab.sim.run_for(ms(900));
            let all_got_on = || before.iter().zip(&done).all(|(before, now)| now.get() > *before);
            if lab.sim.until(late, all_got_on).is_err() {
                return Some((wrong.get(), false));
            }
        }
        assert!(lab.now() - began <= Duration::from_secs(21) + late, "took {:?}", lab.now() - began);
        Some((wrong.get(), true))
    }

    #[test]
    fn writes_survive_repeated_crashes() {
        assert_holds(LinkConfig::default(), 3, &Some((0, true)), |lab| crashes(lab, Duration::ZERO));
        for bug in ["pb.no-backup-ack", "pb.operations-side-by-side"] {
            assert_detects(bug, LinkConfig::default(), 3, &Some((0, true)), |lab| crashes(lab, Duration::ZERO));
        }
    }

    #[test]
    fn writes_survive_repeated_crashes_over_an_unreliable_network() {
        // A client that loses a few messages in a row needs longer.
        let crashes = |lab: &mut Lab| crashes(lab, ms(1_000));
        assert_holds(unreliable(), 3, &Some((0, true)), crashes);
        for bug in ["pb.no-backup-ack", "pb.transfer-beside-operations"] {
            assert_detects(bug, unreliable(), 3, &Some((0, true)), crashes);
        }
    }
}

mod partition {
    use super::*;

    fn read(key: &str) -> Call {
        let id = RequestId { session: Session::begin(), number: 1 };
        Call::Execute(Request { id, op: KvOp::Get { key: key.to_owned() } })
    }

    /// The primary hears no more of the view service and is deposed. A read that was sent to it before arrives only
    /// now, after another client wrote at the new primary. What is the reader told, and what do readers find elsewhere?
    fn delayed_read(lab: &mut Lab) -> Option<(Option<Answer>, String)> {
        lab.put("a", "old")?;
        let (old, backup) = lab.settle()?;
        let reader = lab.client(async move |_| {
            time::sleep(ms(10)).await;
            // Not by a client: it would give up and ask elsewhere.
            rpc::call::<Service>(old.port(PORT), &read("a"), ms(3_000)).await.ok()
        });
        let delayed = lab.sim.inject(Fault::Clog { from: vec![reader.node()], to: vec![old] });
        let cut = lab.sim.partition([[old], [lab.view]]);
        lab.until(move |reply| reply.view.primary.is_some_and(|primary| primary.node == backup))?;
        lab.put("a", "new")?;
        drop(delayed);
        let answer = lab.wait(reader, TIMEOUT)?;
        drop(cut);
        Some((answer, lab.get("a")?))
    }

    #[test]
    fn partition_1_a_deposed_primary_does_not_serve_a_delayed_read() {
        // It cannot tell that it was deposed, but it must ask its backup, which refuses: there is no answer.
        let expected = Some((None, "new".to_owned()));
        assert_holds(LinkConfig::default(), 2, &expected, delayed_read);
        assert_detects("pb.stale-read", LinkConfig::default(), 2, &expected, delayed_read);
        let stale = run(0, Some("pb.stale-read"), LinkConfig::default(), 2, delayed_read).value;
        assert_eq!(stale, Some((Some(Answer::Done(KvRet::Value("old".into()))), "new".into())));
    }

    /// Primary and a client that knows it on one side, everybody else on the other. What does the client read during
    /// the partition, and what after it?
    fn read_on_the_wrong_side(lab: &mut Lab) -> Option<(Option<String>, Option<String>)> {
        lab.put("a", "old")?;
        let (old, backup) = lab.settle()?;
        let reader = lab.client(async |client| {
            get(client, "a").await?;
            time::sleep(ms(2_000)).await;
            let during = client.execute(KvOp::Get { key: "a".into() }, ms(1_000)).await;
            let during = during.ok().map(|answer| match answer {
                KvRet::Value(value) => value,
                KvRet::Done => "no value".to_owned(),
            });
            time::sleep(ms(4_000)).await;
            Some((during, get(client, "a").await))
        });
        lab.sim.run_for(ms(100));
        // A client that is in no group reaches both sides; this one is on the primary's.
        let others = lab.servers.iter().copied().filter(|&server| server != old).chain([lab.view]).collect();
        let cut = lab.sim.partition([vec![old, reader.node()], others]);
        lab.until(move |reply| reply.view.primary.is_some_and(|primary| primary.node == backup))?;
        lab.put("a", "new")?;
        lab.sim.run_for(ms(2_500));
        drop(cut);
        lab.wait(reader, TIMEOUT)?
    }

    #[test]
    fn partition_2_a_primary_that_is_cut_off_completes_no_read() {
        let expected = Some((None, some("new")));
        assert_holds(LinkConfig::default(), 2, &expected, read_on_the_wrong_side);
        assert_detects("pb.stale-read", LinkConfig::default(), 2, &expected, read_on_the_wrong_side);
        let stale = run(0, Some("pb.stale-read"), LinkConfig::default(), 2, read_on_the_wrong_side).value;
        assert_eq!(stale, Some((some("old"), some("new"))));
    }
}
