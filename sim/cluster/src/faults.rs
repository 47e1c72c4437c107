//! The faults of a scenario file as calls. Each becomes an entry of `[[fault]]`.
//!
//! A method such as `crash` builds an *action*, which is the value of the key `do`. The [`Injector`] adds its timing to
//! form a *rule*, which is the whole entry. The simulator answers with the number that a [`Fault`] holds.

use std::panic::Location;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use crate::channel::call;
use crate::units::{size, time};
use crate::{Bytes, Clock, Cluster, Disk, DnsAnswer, Link, MessageFault, Nodes, Sectors, Trigger};

/// The faults that wait for a trigger or a delay, each with the source line that has asked for it.
static DEFERRED: Mutex<Vec<(Fault, &Location<'_>)>> = Mutex::new(Vec::new());

/// Faults that a test has asked for. They last until they are healed, also if this value is dropped.
#[derive(Clone, Copy, Debug)]
pub struct Fault(pub(crate) u64);

impl Fault {
    #[track_caller]
    pub(crate) fn inject(faults: Value) -> Fault {
        Fault(call(json!({ "inject": faults })).as_u64().expect("the reply is a number"))
    }

    /// Undoes the faults, and waits for the nodes that this boots. It has no effect on faults that are over, or on
    /// [permanent failures](crate::Swarm::permanent_failures).
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let outage = cluster.crash(a);
    /// assert!(!cluster.is_up(a));
    /// outage.heal();
    /// assert!(cluster.is_up(a));
    /// # }
    /// ```
    #[track_caller]
    pub fn heal(self) {
        call(json!({ "heal": self.0 }));
    }

    /// Returns whether any of the faults has been injected.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn write_value() {}
    /// # fn test(cluster: Cluster, a: Node) {
    /// let failure = cluster.when(Trigger::syscall_entry("fsync").on(a)).errno("EIO");
    /// while !failure.has_fired() {
    ///     write_value();
    /// }
    /// # }
    /// ```
    #[track_caller]
    pub fn has_fired(self) -> bool {
        self.why_not_fired().is_none()
    }

    #[track_caller]
    fn why_not_fired(self) -> Option<String> {
        call(json!({ "why_not_fired": self.0 })).as_str().map(str::to_owned)
    }
}

/// Fails the test if a trigger has never fired, since it has then not tested what it says.
#[track_caller]
pub(crate) fn finish() {
    for (fault, place) in DEFERRED.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        if let Some(why) = fault.why_not_fired() {
            panic!("the fault at {place} did not happen: {why}");
        }
    }
}

/// The timing of a fault, which [`Cluster::when`], [`Cluster::delayed`] and [`Cluster::lasting`] return.
///
/// It has the same [named faults](Cluster#named-faults) as a [`Cluster`].
///
/// ```
/// # use std::time::Duration;
/// # use seedbed_test::{Cluster, Node, Trigger};
/// # fn test(cluster: Cluster, a: Node) {
/// cluster.when(Trigger::syscall_entry("fsync").on(a)).lasting(Duration::from_secs(1)).crash(a);
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "it injects nothing until a fault is named"]
pub struct Injector {
    /// The value of the key `when`.
    trigger: Option<Value>,
    /// Whether the trigger fires at each match.
    repeats: bool,
    delay: Option<Duration>,
    duration: Option<Duration>,
}

/// Defines each method for [`Injector`], and for [`Cluster`], where it uses an injector without any timing. The
/// documentation goes to `Cluster`, where most tests call the method.
macro_rules! on_cluster_and_injector {
    ($(
        $(#[$doc:meta])*
        pub fn $name:ident $(<$generic:ident>)? (&$this:ident $(, $argument:ident: $type:ty)*) -> $result:ty $body:block
    )+) => {
        /// # Named faults
        ///
        /// These faults have the names and the effects of those in scenario files; see "Faults" in the Seedbed book.
        /// They begin at once, unless they follow [`when`](Cluster::when) or [`delayed`](Cluster::delayed).
        ///
        /// Each method panics if its fault cannot happen, such as the crash of a node that the test has already
        /// crashed. A node that a swarm or a fault point has stopped is booted for it.
        impl Cluster {$(
            $(#[$doc])*
            #[track_caller]
            pub fn $name $(<$generic>)? (&self $(, $argument: $type)*) -> $result {
                Injector::new().$name($($argument),*)
            }
        )+}

        impl Injector {$(
            #[doc = concat!("As [`Cluster::", stringify!($name), "`], with the timing of this injector.")]
            #[track_caller]
            pub fn $name $(<$generic>)? (&$this $(, $argument: $type)*) -> $result $body
        )+}
    };
}

on_cluster_and_injector! {
    /// Returns an injector whose faults wait for a trigger. The test fails at its end if that has never fired.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::delivered("^COMMIT").on(a)).crash(a);
    /// # }
    /// ```
    pub fn when<M>(&self, trigger: Trigger<M>) -> Injector {
        Injector { trigger: Some(trigger.when), repeats: trigger.repeats, ..*self }
    }

    /// Returns an injector whose faults heal by themselves after this much virtual time.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.lasting(Duration::from_secs(5)).isolate(a);
    /// # }
    /// ```
    pub fn lasting(&self, duration: Duration) -> Injector {
        Injector { duration: Some(duration), ..self.clone() }
    }

    /// Returns an injector whose faults begin this much virtual time after their trigger, or else after the call.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.delayed(Duration::from_millis(10)).kill(a);
    /// # }
    /// ```
    pub fn delayed(&self, delay: Duration) -> Injector {
        Injector { delay: Some(delay), ..self.clone() }
    }

    /// Loses all packets between two sets of nodes. Any other node still reaches both.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// let split = cluster.partition(nodes[0], &nodes[1..]);
    /// # }
    /// ```
    pub fn partition(&self, one: impl Nodes, other: impl Nodes) -> Fault {
        self.inject(json!({ "partition": { "groups": [one.names(), other.names()] } }))
    }

    /// Holds back the packets between two sets of nodes, in both directions. Healing the fault releases them.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node, b: Node) {
    /// let held = cluster.hold(a, b);
    /// std::thread::sleep(Duration::from_secs(3));
    /// held.heal();
    /// # }
    /// ```
    pub fn hold(&self, one: impl Nodes, other: impl Nodes) -> Fault {
        let clog = |from, to| json!({ "clog": { "from": from, "to": to } });
        self.send_rules(&[clog(one.names(), other.names()), clog(other.names(), one.names())])
    }

    /// Resets the TCP connections between two sets of nodes, if there are any.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.reset(Node::CLIENT, a);
    /// # }
    /// ```
    pub fn reset(&self, one: impl Nodes, other: impl Nodes) -> Fault {
        self.send_rules(&[json!({ "reset": { "from": one.names(), "to": other.names() } })])
    }

    /// Makes a firewall between two sets of nodes forget their TCP connections, if there are any. Until the fault is
    /// healed, these connections get silence in both directions, while new ones work.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.forget(Node::CLIENT, a);
    /// # }
    /// ```
    pub fn forget(&self, one: impl Nodes, other: impl Nodes) -> Fault {
        self.send_rules(&[json!({ "forget": { "from": one.names(), "to": other.names() } })])
    }

    /// Cuts the power, so that unsynced data may be lost. The nodes boot when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node, b: Node) {
    /// cluster.crash([a, b]);
    /// cluster.boot(a);
    /// # }
    /// ```
    pub fn crash(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "crash": nodes.names() }))
    }

    /// Cuts the power, and boots the nodes at once.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.crash_restart(a);
    /// # }
    /// ```
    pub fn crash_restart(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "crash_restart": nodes.names() }))
    }

    /// Cuts the power, and erases the disks. The nodes boot when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.wipe(a).heal();
    /// # }
    /// ```
    pub fn wipe(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "wipe": nodes.names() }))
    }

    /// Copies the disks for [`Cluster::restore_disk`]. The copies may lack unsynced data, as after a power loss.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn write_values() {}
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.snapshot_disk(a);
    /// write_values();
    /// cluster.restore_disk(a).heal();
    /// # }
    /// ```
    pub fn snapshot_disk(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "snapshot_disk": nodes.names() }))
    }

    /// Cuts the power, and reverts the disks to their latest snapshots. The nodes boot when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.snapshot_disk(a);
    /// cluster.delayed(Duration::from_secs(5)).lasting(Duration::from_secs(1)).restore_disk(a);
    /// # }
    /// ```
    pub fn restore_disk(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "restore_disk": nodes.names() }))
    }

    /// Kills the processes, whose unsynced data survives. They start again when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.kill(a).heal();
    /// # }
    /// ```
    pub fn kill(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "kill": nodes.names() }))
    }

    /// Sends `SIGTERM`. When the fault is healed, what is left is killed, and the nodes start again.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let grace_period = Duration::from_secs(10);
    /// cluster.lasting(grace_period).terminate(a);
    /// # }
    /// ```
    pub fn terminate(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "terminate": nodes.names() }))
    }

    /// As [`Cluster::kill`], and gives the nodes new IP addresses, which their names follow.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.readdress(a).heal();
    /// # }
    /// ```
    pub fn readdress(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "readdress": nodes.names() }))
    }

    /// Suspends all threads. Clocks and the network keep running.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.lasting(Duration::from_secs(10)).pause(a);
    /// # }
    /// ```
    pub fn pause(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "pause": nodes.names() }))
    }

    /// Suspends one thread on each node: that of the trigger, or else the next to complete a system call.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::syscall_exit("fsync").on(a)).lasting(Duration::from_secs(1)).preempt(a);
    /// # }
    /// ```
    pub fn preempt(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "preempt": nodes.names() }))
    }

    /// Cuts off each of the nodes from all others, including the client.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let cut = cluster.isolate(a);
    /// # }
    /// ```
    pub fn isolate(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "isolate": nodes.names() }))
    }

    /// Lets each node receive only from enough of its neighbours in this order to form a majority.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// let split = cluster.ring(&nodes);
    /// # }
    /// ```
    pub fn ring(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "ring": nodes.names() }))
    }

    /// Partitions the nodes into two random halves.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// let split = cluster.halves(&nodes);
    /// # }
    /// ```
    pub fn halves(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "halves": nodes.names() }))
    }

    /// Partitions the nodes into two random halves, except for one that reaches both.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// let split = cluster.bridge(&nodes);
    /// # }
    /// ```
    pub fn bridge(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "bridge": nodes.names() }))
    }

    /// Lets no read, write or sync complete.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.lasting(Duration::from_secs(3)).disk_stall(a);
    /// # }
    /// ```
    pub fn disk_stall(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "disk_stall": nodes.names() }))
    }

    /// Makes the next sync abort the file system's journal. Such a node reboots when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let aborted = cluster.abort_journal(a);
    /// # }
    /// ```
    pub fn abort_journal(&self, nodes: impl Nodes) -> Fault {
        self.inject(json!({ "abort_journal": nodes.names() }))
    }

    /// Sends `SIGKILL` to one process on each node whose command line contains a text.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, postgres: Node) {
    /// cluster.kill_process(postgres, "checkpointer");
    /// # }
    /// ```
    pub fn kill_process(&self, nodes: impl Nodes, matching: &str) -> Fault {
        self.inject(json!({ "kill_process": { "nodes": nodes.names(), "matching": matching } }))
    }

    /// Loses the packets in one direction.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node, b: Node) {
    /// let cut = cluster.one_way(a, b);
    /// # }
    /// ```
    pub fn one_way(&self, from: impl Nodes, to: impl Nodes) -> Fault {
        self.inject(json!({ "one_way": { "from": from.names(), "to": to.names() } }))
    }

    /// Holds back the packets in one direction. They arrive when the fault is healed.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let late_replies = cluster.clog(a, Node::CLIENT);
    /// # }
    /// ```
    pub fn clog(&self, from: impl Nodes, to: impl Nodes) -> Fault {
        self.inject(json!({ "clog": { "from": from.names(), "to": to.names() } }))
    }

    /// Changes the links in one direction.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// cluster.link(&nodes, &nodes, Link::new().latency(Duration::from_millis(20)));
    /// # }
    /// ```
    pub fn link(&self, from: impl Nodes, to: impl Nodes, set: Link) -> Fault {
        self.inject(json!({ "link": { "from": from.names(), "to": to.names(), "set": set.0 } }))
    }

    /// Disturbs the one message at which a [trigger](Cluster::when) has fired.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::sent("^HTTP/1.1 200").on(a)).message(MessageFault::Status(502));
    /// # }
    /// ```
    pub fn message(&self, fault: MessageFault) -> Fault {
        self.inject(json!({ "message": fault.value() }))
    }

    /// Fails the one system call at which [`Trigger::syscall_entry`] has fired, with an error such as `ENOSPC`.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.when(Trigger::syscall_entry("rename").on(a)).errno("ENOSPC");
    /// # }
    /// ```
    pub fn errno(&self, name: &str) -> Fault {
        self.inject(json!({ "errno": name }))
    }

    /// Disturbs the lookups of names on the nodes.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.dns(Node::CLIENT, DnsAnswer::Stale);
    /// cluster.readdress(a).heal();
    /// # }
    /// ```
    pub fn dns(&self, nodes: impl Nodes, answer: DnsAnswer) -> Fault {
        self.inject(json!({ "dns": { "nodes": nodes.names(), "answer": answer.name() } }))
    }

    /// Lets each step of a thread take this much virtual time.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.slow_cpu(a, Duration::from_millis(1));
    /// # }
    /// ```
    pub fn slow_cpu(&self, nodes: impl Nodes, poll: Duration) -> Fault {
        self.inject(json!({ "slow_cpu": { "nodes": nodes.names(), "poll": time(poll) } }))
    }

    /// Leaves only this much space free.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.disk_full(a, Bytes(4096));
    /// # }
    /// ```
    pub fn disk_full(&self, nodes: impl Nodes, free: Bytes) -> Fault {
        self.inject(json!({ "disk_full": { "nodes": nodes.names(), "free": size(free) } }))
    }

    /// Flips one bit in each of some durable sectors. In the pattern `files`, `*` matches any characters.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.bit_rot(a, "*.log", Sectors(1));
    /// // The page cache hides the damage until the next power loss.
    /// cluster.crash_restart(a);
    /// # }
    /// ```
    pub fn bit_rot(&self, nodes: impl Nodes, files: &str, sectors: Sectors) -> Fault {
        self.inject(json!({ "bit_rot": { "nodes": nodes.names(), "files": files, "sectors": sectors.0 } }))
    }

    /// Makes some durable sectors unreadable. In the pattern `files`, `*` matches any characters.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.bad_sectors(a, "/data/*", Sectors(2));
    /// # }
    /// ```
    pub fn bad_sectors(&self, nodes: impl Nodes, files: &str, sectors: Sectors) -> Fault {
        self.inject(json!({ "bad_sectors": { "nodes": nodes.names(), "files": files, "sectors": sectors.0 } }))
    }

    /// Crashes and boots the nodes again and again.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// let up = Duration::from_millis(300);
    /// let down = Duration::from_millis(100);
    /// cluster.crash_loop(a, up, down);
    /// # }
    /// ```
    pub fn crash_loop(&self, nodes: impl Nodes, up: Duration, down: Duration) -> Fault {
        self.inject(json!({ "crash_loop": { "nodes": nodes.names(), "up": time(up), "down": time(down) } }))
    }

    /// Skews the clocks. When the fault is healed, their rate and the time of the wall clock are correct again.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.clock(a, Clock::new().ahead(Duration::from_secs(30)));
    /// # }
    /// ```
    pub fn clock(&self, nodes: impl Nodes, error: Clock) -> Fault {
        let Clock(mut error) = error;
        error.insert("nodes".to_owned(), nodes.names().into());
        self.inject(json!({ "clock": error }))
    }

    /// Changes the disks of the nodes.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, a: Node) {
    /// cluster.disk(a, Disk::new().sync(Duration::from_millis(50)));
    /// # }
    /// ```
    pub fn disk(&self, nodes: impl Nodes, set: Disk) -> Fault {
        let Disk(mut set) = set;
        let mut fault = json!({ "nodes": nodes.names() });
        // In a scenario, `files` is a key of the fault itself, and not one of the settings of the disk.
        if let Some(files) = set.remove("files") {
            fault["files"] = files;
        }
        fault["set"] = set.into();
        self.inject(json!({ "disk": fault }))
    }

    /// Clogs the links of one node after another, and releases them in another order, all within a duration.
    ///
    /// ```
    /// # use seedbed_test::*;
    /// # use std::time::Duration;
    /// # fn test(cluster: Cluster, nodes: Vec<Node>) {
    /// cluster.swizzle(&nodes, Duration::from_secs(5));
    /// # }
    /// ```
    pub fn swizzle(&self, nodes: impl Nodes, within: Duration) -> Fault {
        self.lasting(within).inject(json!({ "swizzle": nodes.names() }))
    }
}

impl Injector {
    fn new() -> Injector {
        Injector { trigger: None, repeats: false, delay: None, duration: None }
    }

    fn acts_at_once(&self) -> bool {
        self.trigger.is_none() && self.delay.is_none()
    }

    /// Sends one action to the simulator. If it should act at once, this panics unless it has done so.
    #[track_caller]
    fn inject(&self, action: Value) -> Fault {
        let fault = self.send_rules(&[action]);
        if self.acts_at_once()
            && let Some(why) = fault.why_not_fired()
        {
            panic!("the fault cannot be injected: {why}");
        }
        fault
    }

    /// The entry of `[[fault]]` that performs an action with the timing of this injector.
    fn rule(&self, name: &str, action: &Value) -> Value {
        let mut rule = json!({ "name": name, "do": action });
        if let Some(trigger) = &self.trigger {
            rule["when"] = trigger.clone();
            if self.repeats {
                // This is the largest number in TOML.
                rule["times"] = i64::MAX.into();
            }
            if let Some(delay) = self.delay {
                rule["delay"] = time(delay);
            }
        } else {
            rule["at"] = time(self.delay.unwrap_or_default());
        }
        if let Some(duration) = self.duration {
            rule["for"] = time(duration);
        }
        rule
    }

    /// Sends the actions to the simulator, as faults that are healed together. Unlike `inject`, this does not
    /// check that an immediate fault has fired. A deferred fault is checked by [`finish`].
    #[track_caller]
    fn send_rules(&self, actions: &[Value]) -> Fault {
        let place = Location::caller();
        let mut rules = Vec::new();
        for action in actions {
            // Reports show this name. Only `hold` has a second action, for the opposite direction.
            let suffix = if rules.is_empty() { "" } else { "-back" };
            let name = format!("line-{}{suffix}", place.line());
            rules.push(self.rule(&name, action));
        }

        let fault = Fault::inject(json!({ "rules": rules }));
        if !self.acts_at_once() {
            DEFERRED.lock().unwrap_or_else(PoisonError::into_inner).push((fault, place));
        }
        fault
    }
}
