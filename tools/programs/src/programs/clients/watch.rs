//! Watches and subscriptions: the operation `watch`, whose reply is a stream of changes.
//!
//! Each server is watched by one client, from the main phase to the end of the run.

use std::rc::{Rc, Weak};
use std::time::Duration;

use check::jepsen::Value;
use check::recording::{Moment, Notification, Recording, Scale, Subscription, watches};
use seedbed::system::{quiet_time_left, setup_time_left};
use seedbed::{Client, NodeId, OpError, Time, history, node, rand, select, task, time};

use super::drivers::{Change, Unsuccessful};
use super::invoker::Invoker;
use super::log::Log;
use super::values::text;
use crate::programs::base::template::Node;
use crate::programs::base::{Backoff, PAUSE, record};
use crate::programs::config::operations::Kind;
use crate::programs::config::params::Params;
use crate::programs::server;
use crate::programs::wire::Problem;
use crate::programs::wire::process::Channel;

/// The bound on how many versions or revisions a subscription goes back if it begins in the past.
const HISTORY: u64 = 30;

/// How long a new subscription may take at least to deliver a change.
const DELIVERY: Duration = Duration::from_secs(4);

/// A subscription that is or was open.
pub(super) struct OpenWatch {
    /// Its index in the recording.
    index: usize,
    server: NodeId,
    /// When the client began to subscribe. The confirmation may come from a server that has restarted since.
    requested_ns: u64,
    /// It refers to the `_alive` of the [`Watch`], and so can be upgraded only while that exists.
    alive: Weak<()>,
}

/// An open subscription. Dropping it closes the subscription.
struct Watch {
    channel: Channel,
    /// Its index in the recording.
    index: usize,
    _alive: Rc<()>,
}

impl Watch {
    fn recorded<T>(&self, work: impl FnOnce(&mut Subscription) -> T) -> T {
        record::with(|recording| work(&mut recording.subscriptions[self.index]))
    }

    fn end(&self, problem: &Problem) {
        let end = record::completion(Err(problem.failure(OpError::Unknown)));
        self.recorded(|subscription| subscription.end = end);
    }

    /// The number at which a later subscription continues this one.
    fn next_number(&self, scale: Scale) -> Option<u64> {
        self.recorded(|subscription| {
            let latest = subscription.notifications.iter().filter_map(|it| it.numbers.on(scale)).max();
            latest.map(|number| number.saturating_add(1)).or(subscription.from.map(|(_, from)| from))
        })
    }
}

impl Invoker<'_> {
    /// The scale on which a subscription can ask for its beginning, as the notifications so far tell.
    fn scale(&self) -> Option<Scale> {
        let of_recording = |recording: &mut Recording| {
            let (subscription, first) =
                recording.subscriptions.iter().find_map(|it| Some((it, it.notifications.first()?)))?;
            // A version says nothing about the other keys.
            first
                .numbers
                .iter()
                .map(|(scale, _)| scale)
                .filter(|it| *it == Scale::Revision || subscription.key.is_some())
                .last()
        };
        record::with(of_recording)
    }

    /// The number that lies `back` before the next change of a key, as far as the clients have seen.
    fn beginning(&self, key: &str, back: u64) -> Option<(Scale, u64)> {
        let scale = self.scale()?;
        let highest = record::with(|recording| {
            let replies = recording.requests.iter().filter_map(|it| Some((&it.key, it.success()?.1.numbers)));
            let notifications = recording.subscriptions.iter().flat_map(|it| &it.notifications);
            let all = replies.chain(notifications.map(|it| (&it.key, it.numbers)));
            all.filter(|(other, _)| scale.scope(other) == scale.scope(key)).filter_map(|(_, it)| it.on(scale)).max()
        });
        Some((scale, highest.unwrap_or(0).saturating_add(1).saturating_sub(back).max(1)))
    }

    /// Opens a subscription on a connection of its own, and records that attempt.
    async fn subscribe(&mut self, key: &str, from: Option<(Scale, u64)>) -> Result<Watch, Problem> {
        let requested_ns = history::now_ns();
        let mut subscription = Subscription { client: node::this().name().to_string(), ..Subscription::default() };
        let channel = self.driver.subscribe(key, from, &mut subscription).await;
        let entry = self.driver.session.entry().expect("a request chooses a server");
        // The client program's driver may have led to another server.
        let server = self.params.nodes().iter().find(|node| node.name == subscription.server).unwrap_or(entry).id;
        subscription.server = entry.name.clone();
        match &channel {
            Ok(_) => subscription.confirmed = Some(record::now()),
            Err(problem) => subscription.end = record::completion(Err(problem.failure(OpError::Unknown))),
        }
        let index = record::with(|recording| {
            recording.subscriptions.push(subscription);
            recording.subscriptions.len() - 1
        });

        let channel = channel?;
        let alive = Rc::new(());
        self.log.watches.borrow_mut().push(OpenWatch { index, server, requested_ns, alive: Rc::downgrade(&alive) });
        Ok(Watch { channel, index, _alive: alive })
    }

    /// Receives and records one notification. An error means that the subscription has ended. Cancel-safe.
    async fn receive(&self, watch: &mut Watch) -> Result<(), Problem> {
        let change = self.driver.receive(&mut watch.channel).await;
        let Change { key, value, numbers } = change.inspect_err(|it| watch.end(it))?;
        let value = value.as_deref().map(text);
        let notification = Notification { at: record::now(), key, value, numbers };
        watch.recorded(|subscription| subscription.notifications.push(notification));
        Ok(())
    }

    /// Subscribes, performs each kind of change, and waits for the notifications. It is enough that some arrive, since
    /// the check of the run judges the rest.
    pub(super) async fn try_watch(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let failed = |problem| Unsuccessful::unknown(Kind::Watch, problem);
        let mut watch = self.subscribe(key, self.beginning(key, 0)).await.map_err(failed)?;
        let function = self.writes()[0];
        let mut last = self.write(function, key).await?;
        if self.has(Kind::Delete) {
            self.after_own_write(async |client| client.delete(key).await).await?;
            last = self.after_own_write(async |client| client.write(function, key).await).await?;
        }

        let has = |watch: &Watch, is_wanted: &dyn Fn(&Value) -> bool| {
            watch.recorded(|it| it.notifications.iter().filter_map(|it| it.value.as_ref()).any(is_wanted))
        };
        // The trial must leave time for another attempt.
        let limit = setup_time_left().map_or(Duration::MAX, |left| left / 2);
        let timeout = Time::new(self.params.connect().timeout.duration().max(DELIVERY).min(limit));
        let delivery = async {
            while !has(&watch, &|value| *value == last) {
                self.receive(&mut watch).await?;
            }
            Ok(())
        };
        let result = time::timeout(timeout.duration(), delivery).await.unwrap_or_else(|_| {
            let value = last.name().unwrap_or_default();
            let problem = Problem::NoReply(format!("{value} was not delivered within {timeout}"));
            watch.end(&problem);
            Err(problem)
        });
        if has(&watch, &|_| true) { Ok(()) } else { result.map_err(failed) }
    }
}

/// Starts the watches of the running client, if the scenario has `watch`. They draw among `keys` keys.
pub(super) fn start(cx: &Client<Params>, keys: u64) {
    if !cx.params.operations().has(Kind::Watch) {
        return;
    }
    // The servers are assigned to the clients round-robin.
    for index in (cx.index..cx.params.servers().len()).step_by(cx.count) {
        let params = cx.params.clone();
        task::spawn(async move {
            let log = Log::shared(&params);
            select! {
                () = keep_watching(&params, params.servers()[index], keys) => {}
                () = log.ends_watches.notified() => {}
            }
        });
    }
}

/// Subscribes at a server, and again whenever the subscription ends.
async fn keep_watching<'a>(params: &'a Rc<Params>, server: &'a Node, keys: u64) {
    let mut client = Invoker::new(params);
    // Some bugs need a subscription that lives through a fault, and others one that begins at a bad moment.
    let resubscribes = rand::chance(0.3);
    let mut resumed = None;
    loop {
        let (key, from) = resumed.take().unwrap_or_else(|| {
            let key = client.log.keys.borrow_mut().draw(keys);
            let from = client.beginning(&key, if rand::chance(0.5) { rand::below(HISTORY) } else { 0 });
            (key, from)
        });
        client.driver.session.choose(server);
        match client.subscribe(&key, from).await {
            Ok(mut watch) => {
                // After the heal, every subscription stays open, so that the final workload can wait for it.
                let is_brief = resubscribes && quiet_time_left().is_none();
                let lifetime = is_brief.then(|| rand::duration(Duration::ZERO, params.connect().timeout.duration()));
                if follow(&client, &mut watch, lifetime).await.is_some_and(|problem| is_interruption(&problem)) {
                    let next = client.scale().and_then(|scale| Some((scale, watch.next_number(scale)?)));
                    resumed = next.map(|next| (key, Some(next)));
                }
            }
            Err(problem) if is_interruption(&problem) => resumed = from.map(|from| (key, Some(from))),
            Err(_) => {}
        }
        time::sleep(PAUSE).await;
    }
}

/// Whether a real client would continue where a subscription has left off. It cannot if the server has refused.
fn is_interruption(problem: &Problem) -> bool {
    matches!(problem, Problem::NoReply(_) | Problem::Reported(OpError::Unknown, _))
}

/// Receives notifications until the subscription ends with a problem, or until its lifetime is over.
async fn follow(client: &Invoker<'_>, watch: &mut Watch, lifetime: Option<Duration>) -> Option<Problem> {
    let receive_all = async {
        loop {
            if let Err(problem) = client.receive(watch).await {
                return problem;
            }
        }
    };
    match lifetime {
        Some(lifetime) => time::timeout(lifetime, receive_all).await.ok(),
        None => Some(receive_all.await),
    }
}

/// Waits until the open subscriptions have delivered all changes before a moment.
pub(super) async fn await_delivery(log: &Log, due: Moment) {
    let is_lagging = || {
        record_due(log, Some(due));
        let findings = record::with(|recording| watches::check(recording));
        // Another failure may end the run during the wait, and nothing is overdue then.
        record_due(log, None);
        findings.violations.iter().any(|violation| violation.about == "stalled")
    };
    let backoff = Backoff::begin();
    while is_lagging() {
        backoff.wait().await;
    }
}

/// Records that the open subscriptions must have delivered all changes before a moment.
pub(super) fn record_due(log: &Log, due: Option<Moment>) {
    for OpenWatch { index, server, requested_ns, alive } in &*log.watches.borrow() {
        // A server that has lost power has not closed its connections, and a client program may never find out.
        let is_served = server::booted_ns(*server) <= *requested_ns && !server::is_lost(*server);
        let due = due.filter(|_| alive.strong_count() > 0 && is_served);
        record::with(|recording| recording.subscriptions[*index].due = due);
    }
}
