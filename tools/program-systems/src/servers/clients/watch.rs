//! Watches and subscriptions: the operation `watch`, whose reply is a stream of changes.
//!
//! Each server is watched by one client, from the main phase to the end of the run.
//!
//! Servers number their changes on a [`Scale`]: *versions* count the changes of one key, and *revisions* those of the
//! whole store. A subscription can ask to begin at such a number, in order to replay old changes or to resume another.

use std::rc::{Rc, Weak};
use std::time::Duration;

use check::jepsen::Value;
use check::recording::{Moment, Notification, Recording, Scale, Subscription, watches};
use seedbed::system::{quiet_time_left, setup_time_left};
use seedbed::{Client, NodeId, OpError, Time, history, node, rand, select, task, time};

use super::drivers::{Change, Unsuccessful};
use super::invoker::Invoker;
use super::shared::SharedState;
use super::values::text;
use crate::servers::base::template::Node;
use crate::servers::base::{Backoff, PAUSE, record};
use crate::servers::config::operations::Kind;
use crate::servers::config::params::Params;
use crate::servers::server;
use crate::servers::wire::Problem;
use crate::servers::wire::process::Channel;

/// The bound on how many versions or revisions a subscription goes back if it begins in the past.
const MAX_LOOKBACK: u64 = 30;

/// The probability that a new subscription begins in the past.
const PAST_CHANCE: f64 = 0.5;

/// The probability that the client of a server keeps closing its subscription and opening a new one. Some bugs need a
/// subscription that lives through a fault, and others one that begins at a bad moment.
const RESUBSCRIBE_CHANCE: f64 = 0.3;

/// The least time that a new subscription gets to deliver a change.
const MIN_DELIVERY_TIMEOUT: Duration = Duration::from_secs(4);

/// The arguments of a subscription.
struct Target {
    key: String,
    /// The number of the first change to deliver. By default, the subscription begins with the next change.
    from: Option<(Scale, u64)>,
}

/// A subscription that a server has confirmed. This entry outlives the [`Watch`], so that [`record_due`] can decide
/// at the end of the run which subscriptions must have caught up.
pub(super) struct ConfirmedWatch {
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
    /// Accesses the entry of this subscription in the recording.
    fn recorded<T>(&self, work: impl FnOnce(&mut Subscription) -> T) -> T {
        record::with(|recording| work(&mut recording.subscriptions[self.index]))
    }

    fn end(&self, problem: &Problem) {
        let end = record::completion(Err(problem.failure(OpError::Unknown)));
        self.recorded(|subscription| subscription.end = end);
    }

    /// The values that have been delivered so far.
    fn delivered_values(&self) -> Vec<Value> {
        self.recorded(|subscription| {
            subscription.notifications.iter().filter_map(|change| change.value.clone()).collect()
        })
    }

    /// The number at which a later subscription continues this one, if that is known.
    fn resume_point(&self) -> Option<(Scale, u64)> {
        let scale = record::with(|recording| usable_scale(recording))?;
        let next = self.recorded(|subscription| {
            let latest = subscription.notifications.iter().filter_map(|change| change.numbers.on(scale)).max();
            match latest {
                Some(number) => Some(number.saturating_add(1)),
                None => subscription.from.map(|(_, first)| first),
            }
        })?;
        Some((scale, next))
    }
}

/// The scale on which a subscription can ask for its beginning, judging by the first notification of the run.
fn usable_scale(recording: &Recording) -> Option<Scale> {
    let subscription = recording.subscriptions.iter().find(|subscription| !subscription.notifications.is_empty())?;
    let numbers = subscription.notifications[0].numbers;
    if numbers.revision.is_some() {
        return Some(Scale::Revision);
    }
    // A version says nothing about the other keys.
    if numbers.version.is_some() && subscription.key.is_some() {
        return Some(Scale::Version);
    }
    None
}

/// The highest number that any reply or notification has shown for a key, or for any key if the scale is global.
fn highest_number(recording: &Recording, scale: Scale, key: &str) -> u64 {
    let is_in_scope = |other: &str| scale.scope(other) == scale.scope(key);
    let mut highest: Option<u64> = None;
    for request in recording.requests.iter().filter(|request| is_in_scope(&request.key)) {
        if let Some((_, reply)) = request.success() {
            highest = highest.max(reply.numbers.on(scale));
        }
    }
    for subscription in &recording.subscriptions {
        for change in subscription.notifications.iter().filter(|change| is_in_scope(&change.key)) {
            highest = highest.max(change.numbers.on(scale));
        }
    }
    highest.unwrap_or(0)
}

/// The number at which a subscription must begin to replay the last `back` changes that the clients have seen. If the
/// highest number is 10, that is 11 for no change and 8 for three. Returns `None` if no scale is known yet.
fn start_point(key: &str, back: u64) -> Option<(Scale, u64)> {
    record::with(|recording| {
        let scale = usable_scale(recording)?;
        let next = highest_number(recording, scale, key).saturating_add(1);
        Some((scale, next.saturating_sub(back).max(1)))
    })
}

impl Invoker<'_> {
    /// Opens a subscription on a connection of its own, and records that attempt.
    async fn subscribe(&mut self, key: &str, from: Option<(Scale, u64)>) -> Result<Watch, Problem> {
        let requested_ns = history::now_ns();
        let mut subscription = Subscription { client: node::this().name().to_string(), ..Subscription::default() };
        let channel = self.driver.subscribe(key, from, &mut subscription).await;

        let entry = self.driver.session.entry().expect("a request chooses a server");
        // The client program may have subscribed at another server than the one that it was given. The recording
        // names the given server, but the subscription lives and dies with the actual one.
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
        self.shared.watches.borrow_mut().push(ConfirmedWatch {
            index,
            server,
            requested_ns,
            alive: Rc::downgrade(&alive),
        });
        Ok(Watch { channel, index, _alive: alive })
    }

    /// Receives and records one notification. An error means that the subscription has ended. Cancel-safe.
    async fn receive(&self, watch: &mut Watch) -> Result<(), Problem> {
        let change = self.driver.receive(&mut watch.channel).await;
        if let Err(problem) = &change {
            watch.end(problem);
        }
        let Change { key, value, numbers } = change?;
        let value = value.as_deref().map(text);
        let notification = Notification { at: record::now(), key, value, numbers };
        watch.recorded(|subscription| subscription.notifications.push(notification));
        Ok(())
    }

    /// Subscribes, performs each kind of change, and waits for the notifications. It is enough that some arrive, since
    /// the check of the run judges the rest.
    pub(super) async fn try_watch(&mut self, key: &str) -> Result<(), Unsuccessful> {
        let failed = |problem| Unsuccessful::unknown(Kind::Watch, problem);
        let mut watch = self.subscribe(key, start_point(key, 0)).await.map_err(failed)?;
        let function = self.writes()[0];
        let mut last = self.write(function, key).await?;
        if self.has(Kind::Delete) {
            self.after_own_write(async |client| client.delete(key).await).await?;
            last = self.after_own_write(async |client| client.write(function, key).await).await?;
        }

        let result = self.await_value(&mut watch, &last).await;
        if watch.delivered_values().is_empty() { result.map_err(failed) } else { Ok(()) }
    }

    /// Receives notifications until one has this value. After a timeout, the subscription is recorded as ended.
    async fn await_value(&self, watch: &mut Watch, value: &Value) -> Result<(), Problem> {
        // The smoke test must leave time for another attempt.
        let limit = setup_time_left().map_or(Duration::MAX, |left| left / 2);
        let timeout = Time::new(self.params.connect().timeout.duration().max(MIN_DELIVERY_TIMEOUT).min(limit));
        let delivery = async {
            while !watch.delivered_values().contains(value) {
                self.receive(watch).await?;
            }
            Ok(())
        };
        if let Ok(result) = time::timeout(timeout.duration(), delivery).await {
            return result;
        }

        let name = value.name().unwrap_or_default();
        let problem = Problem::NoReply(format!("{name} was not delivered within {timeout}"));
        watch.end(&problem);
        Err(problem)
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
            let shared = SharedState::current(&params);
            select! {
                () = keep_watching(&params, params.servers()[index], keys) => {}
                () = shared.ends_watches.notified() => {}
            }
        });
    }
}

/// Subscribes at a server, and again whenever the subscription ends.
async fn keep_watching<'a>(params: &'a Rc<Params>, server: &'a Node, keys: u64) {
    let mut client = Invoker::new(params);
    let resubscribes = rand::chance(RESUBSCRIBE_CHANCE);
    let mut target = draw_target(&client.shared, keys);
    loop {
        client.driver.session.choose(server);
        let resume_point = watch_once(&mut client, &target, resubscribes).await;
        time::sleep(PAUSE).await;
        if resume_point.is_some() {
            target.from = resume_point;
        } else {
            target = draw_target(&client.shared, keys);
        }
    }
}

fn draw_target(shared: &SharedState, keys: u64) -> Target {
    let key = shared.keys.borrow_mut().draw(keys);
    let back = if rand::chance(PAST_CHANCE) { rand::below(MAX_LOOKBACK) } else { 0 };
    let from = start_point(&key, back);
    Target { key, from }
}

/// Opens one subscription, and follows it to its end. If it was interrupted, returns the number at which to resume.
/// `None` means that the next subscription starts afresh.
async fn watch_once(client: &mut Invoker<'_>, target: &Target, resubscribes: bool) -> Option<(Scale, u64)> {
    let mut watch = match client.subscribe(&target.key, target.from).await {
        Ok(watch) => watch,
        Err(problem) if is_interruption(&problem) => return target.from,
        Err(_) => return None,
    };

    // After the heal, every subscription stays open, so that the final workload can wait for it.
    let mut lifetime = None;
    if resubscribes && quiet_time_left().is_none() {
        lifetime = Some(rand::duration(Duration::ZERO, client.params.connect().timeout.duration()));
    }
    let problem = follow(client, &mut watch, lifetime).await?;
    if is_interruption(&problem) { watch.resume_point() } else { None }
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
pub(super) async fn await_delivery(shared: &SharedState, due: Moment) {
    let backoff = Backoff::begin();
    while is_lagging(shared, due) {
        backoff.wait().await;
    }
}

/// Whether the check of the watches would report a stalled subscription if the changes before a moment were due now.
fn is_lagging(shared: &SharedState, due: Moment) -> bool {
    record_due(shared, Some(due));
    let conclusion = record::with(|recording| watches::check(recording));
    // The requirement was only tentative. If it stayed, a run that ends during the wait would report a false stall.
    record_due(shared, None);
    conclusion.violations.iter().any(|violation| violation.about == "stalled")
}

/// Records that the open subscriptions must have delivered all changes before the moment `due`. `None` withdraws
/// that requirement.
pub(super) fn record_due(shared: &SharedState, due: Option<Moment>) {
    for ConfirmedWatch { index, server, requested_ns, alive } in &*shared.watches.borrow() {
        // A server that has lost power has not closed its connections, and a client program may never find out.
        let is_served = server::booted_ns(*server) <= *requested_ns && !server::is_lost(*server);
        let due = if alive.strong_count() > 0 && is_served { due } else { None };
        record::with(|recording| recording.subscriptions[*index].due = due);
    }
}
