//! The events that nodes emit, and the waits and invariants that consume them.
//!
//! The simulator collects the events of all nodes in one order. A background thread of the test copies them into a
//! local log, passes each to the invariants, and wakes the tasks that wait for one.

use std::any::{Any, type_name};
use std::panic::Location;
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::thread;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::assertion::Failed;
use crate::{Cluster, Node, channel, panics};

/// The virtual time for which a test waits for an event.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The user's closures are called while this lock is held, so that each invariant sees the events in order, and no two
/// waits take the same event. The lock is not reentrant, so those closures must not wait for events or add invariants.
static LOG: Mutex<Log> = Mutex::new(Log { events: Vec::new(), invariants: Vec::new() });
/// Notified whenever events have been added to the log.
static HAS_GROWN: Notify = Notify::const_new();

struct Log {
    events: Vec<Event>,
    invariants: Vec<Invariant>,
}

struct Event {
    node: Node,
    name: String,
    value: Value,
    /// Whether a wait has returned it.
    is_taken: bool,
}

struct Invariant {
    /// The name of its type of event.
    name: &'static str,
    /// The source line that has declared the invariant.
    place: &'static Location<'static>,
    check: Box<dyn FnMut(&Event) + Send>,
}

/// Reports an event of the running node, for [`Cluster::wait_for`], [`Cluster::invariant`] and
/// [`Trigger::event`](crate::Trigger::event). These find it by its type. Outside of a cluster test, it does nothing.
///
/// # Panics
///
/// If the event cannot be converted to JSON.
///
/// ```
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Elected {
///     term: u64,
/// }
///
/// seedbed_test::emit(Elected { term: 7 });
/// ```
#[track_caller]
pub fn emit<E: Serialize + DeserializeOwned>(event: E) {
    let value = serde_json::to_value(event).expect("an event must be convertible to JSON");
    channel::notify(json!({ "event": { "name": name::<E>(), "value": value } }));
}

/// The name by which events of this type are identified.
pub(crate) fn name<E>() -> &'static str {
    type_name::<E>()
}

fn lock_log() -> MutexGuard<'static, Log> {
    LOG.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Event {
    fn from_json(fields: &Value) -> Event {
        Event {
            node: Node::from_json(&fields["node"]),
            name: fields["name"].as_str().expect("an event has a name").to_owned(),
            value: fields["value"].clone(),
            is_taken: false,
        }
    }

    fn decode<E: DeserializeOwned>(&self) -> E {
        E::deserialize(&self.value).expect("an event must survive a conversion to JSON and back")
    }
}

impl Invariant {
    /// Checks an event if it has the type of this invariant, and reports a panic of the check as a violation.
    fn apply(&mut self, event: &Event) {
        if event.name != self.name {
            return;
        }
        let result = panics::catch(|| (self.check)(event));
        let Err(panic) = result else { return };

        let Event { node, name, value, .. } = event;
        let Failed { message, fields } = match panic.downcast() {
            Ok(assertion) => *assertion,
            Err(panic) => Failed { message: panic_message(&*panic).to_owned(), fields: json!([]) },
        };
        let place = self.place.to_string();
        let message = format!("the invariant at {place} fails for {name} {value} of {node}: {message}");
        channel::notify(
            json!({ "violation": { "event": name, "place": place, "message": message, "fields": fields } }),
        );
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let owned = panic.downcast_ref::<String>().map(String::as_str);
    owned.or(panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked")
}

/// Adds the new events to the log, and passes them to the invariants. If `wait` is true, this blocks until
/// the simulator has a new event.
fn fetch(wait: bool) {
    let from = lock_log().events.len();
    let fetched = channel::call(json!({ "events": { "from": from, "wait": wait } }));

    let mut log = lock_log();
    // Another thread may have fetched some of them meanwhile.
    let already_fetched = log.events.len() - from;
    for fields in fetched.as_array().into_iter().flatten().skip(already_fetched) {
        let event = Event::from_json(fields);
        for invariant in &mut log.invariants {
            invariant.apply(&event);
        }
        log.events.push(event);
    }
    HAS_GROWN.notify_waiters();
}

/// Starts the background thread, unless it is running.
fn start_fetching() {
    static START: Once = Once::new();
    START.call_once(|| {
        thread::spawn(|| {
            loop {
                fetch(true);
            }
        });
    });
}

/// Takes the earliest event that is wanted.
fn take<E: DeserializeOwned>(is_wanted: &mut impl FnMut(Node, &E) -> bool) -> Option<(Node, E)> {
    for event in lock_log().events.iter_mut().filter(|event| event.name == name::<E>() && !event.is_taken) {
        let decoded = event.decode();
        if is_wanted(event.node, &decoded) {
            event.is_taken = true;
            return Some((event.node, decoded));
        }
    }
    None
}

/// Passes the last events to the invariants.
pub(crate) fn finish() {
    if !lock_log().invariants.is_empty() {
        fetch(false);
    }
}

impl Cluster {
    /// Returns the earliest [emitted](emit) event that is wanted, and that no other wait has returned. That may be one
    /// from before this call.
    ///
    /// `is_wanted` runs while the log of events is locked. It must not wait for an event or add an
    /// [invariant](Cluster::invariant), which would deadlock. While it blocks, all other waits and invariants do too.
    ///
    /// # Panics
    ///
    /// If there is none within a virtual minute.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Elected(u64);
    ///
    /// # async fn test(cluster: Cluster) {
    /// let (leader, _) = cluster.wait_for(|_, Elected(term)| *term > 1).await;
    /// cluster.isolate(leader);
    /// # }
    /// ```
    #[track_caller]
    pub fn wait_for<E: DeserializeOwned>(
        &self,
        mut is_wanted: impl FnMut(Node, &E) -> bool,
    ) -> impl Future<Output = (Node, E)> {
        let place = Location::caller();
        start_fetching();
        async move {
            let deadline = tokio::time::Instant::now() + TIMEOUT;
            loop {
                // Subscribe before searching, so that an event which arrives in between is not missed.
                let has_grown = HAS_GROWN.notified();
                if let Some(found) = take(&mut is_wanted) {
                    return found;
                }
                if tokio::time::timeout_at(deadline, has_grown).await.is_err() {
                    let name = name::<E>();
                    let count = lock_log().events.iter().filter(|event| event.name == name).count();
                    panic!("{place} timed out after {TIMEOUT:?}; the nodes emitted {count} of `{name}`");
                }
            }
        }
    }

    /// As [`Cluster::wait_for`], for a test that is not `async`.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let (_, applied) = cluster.blocking_wait_for(|node, _: &u64| node == a);
    /// # }
    /// ```
    #[track_caller]
    pub fn blocking_wait_for<E: DeserializeOwned>(&self, is_wanted: impl FnMut(Node, &E) -> bool) -> (Node, E) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.expect("a timer needs no resources").block_on(self.wait_for(is_wanted))
    }

    /// Calls `check` with each [emitted](emit) event of a type, from all nodes and in the order of their occurrence. A
    /// panic in it ends the run. With 20 seeds or more, the test has no verdict unless some run has such an event.
    ///
    /// `check` runs while the log of events is locked, usually on a background thread. It must not
    /// [wait for an event](Cluster::wait_for) or add an invariant, and must not take a lock that the test holds during
    /// such a call. Each of these would deadlock.
    ///
    /// ```
    /// # fn test(cluster: seedbed_test::Cluster) {
    /// type Term = u64;
    /// let mut leaders = std::collections::BTreeMap::new();
    /// cluster.invariant(move |node, term: Term| assert_eq!(*leaders.entry(term).or_insert(node), node));
    /// # }
    /// ```
    #[track_caller]
    pub fn invariant<E: DeserializeOwned>(&self, mut check: impl FnMut(Node, E) + Send + 'static) {
        let check = Box::new(move |event: &Event| check(event.node, event.decode()));
        let mut invariant = Invariant { name: name::<E>(), place: Location::caller(), check };
        channel::notify(json!({ "invariant": invariant.name }));

        // The invariant also sees the events that preceded its declaration.
        let mut log = lock_log();
        for event in &log.events {
            invariant.apply(event);
        }
        log.invariants.push(invariant);
        start_fetching();
    }
}
