//! What a system survives: the declaration from which its swarms are generated.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use seedbed_core::base::Time;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The faults that a system is designed to survive, and the workloads and actions to combine with them.
///
/// A scenario with the table `[swarm]` injects a different subset of these faults in each run. The technique is
/// described in Groce et al., "Swarm Testing", ISSTA 2012. [`System::swarm`](crate::System::swarm) returns the system's
/// own declaration. The keys of `[swarm]` are fields of this struct, and override that declaration.
///
/// ```
/// use seedbed::system::Swarm;
///
/// // A store with leases, which repairs the disks of its data nodes.
/// let swarm = Swarm { drift_ppm: 10_000, corruption: "data".into(), wipes: "data".into(), ..Swarm::default() };
/// assert_eq!(swarm.partitions, true.into());
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Swarm {
    /// The time that the system takes to detect a failure. All durations in the swarm are proportional to it, and the
    /// longest outages last several times as long.
    pub timeout: Time,
    /// The nodes that may lose power, individually or as whole groups, and also in quick succession.
    pub crashes: Affected,
    /// The nodes whose processes may be killed. Programs may also receive `SIGTERM`.
    pub kills: Affected,
    /// The nodes that may be paused or given a slow CPU. `true` includes the clients.
    pub pauses: Affected,
    /// The nodes that may be partitioned, in any shape and also in one direction only. `true` includes the clients.
    pub partitions: Affected,
    /// The nodes whose links may lose, duplicate, reorder and delay messages, by up to three times `timeout`. The
    /// connections of programs may also be reset or closed. `true` includes the clients.
    pub bad_links: Affected,
    /// The nodes whose disks may be slow or stall.
    pub slow_disks: Affected,
    /// The nodes whose reads, writes and syncs may fail, and whose file systems may abort their journal.
    pub disk_errors: Affected,
    /// The nodes whose disks may run out of space.
    pub full_disks: Affected,
    /// The nodes whose disks may have bit rot or unreadable sectors, or return wrong bytes.
    pub corruption: Affected,
    /// The nodes that may lose their whole disk, or one directory. Programs lose a directory only if `corruption`
    /// includes them too.
    pub wipes: Affected,
    /// The nodes of which a minority of each group may lose power, be isolated or be paused forever. The others must
    /// then make progress. Such a run has no actions, corruption or wipes, since these need the missing nodes.
    pub permanent_failures: Affected,
    /// Whether clients may lose power, and native clients also their disks. They restart their workloads afterwards.
    pub client_restarts: bool,
    /// The maximum drift of a clock, in parts per million, from 0 to 250,000.
    pub drift_ppm: u32,
    /// The maximum offset of a wall clock, in either direction.
    pub clock_offset: Time,
    /// Whether some runs enable the system's failpoints. A scenario overrides this with `failpoints` in `[run]`.
    #[serde(skip)]
    pub failpoints: bool,
    /// Whether some runs enumerate the crash states of the nodes that survive `crashes`.
    pub crash_states: bool,
    /// The candidate workloads for the main phase. Each run uses one of them. By default, half of the runs use the
    /// workload that the system suggests, and the others any workload that it does not suggest for another phase. A
    /// scenario overrides this with a `[[workload]]`, whose name can be drawn.
    #[serde(skip)]
    pub workloads: Vec<String>,
    /// The lease of the locks that clients take with the operation `acquire`. Some runs then pause the holder of a lock
    /// for longer than that. For programs, this is the key `leases` of the client role.
    #[serde(skip)]
    pub lease: Option<Time>,
    /// The actions that operators may perform, without arguments. The default is all actions of the system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actions: Option<Vec<String>>,
    /// An action that writes so much that a server which has missed it cannot catch up from the log of the others. Some
    /// runs perform it while one server is partitioned, and no run performs it otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
    /// The keys of `[system]` that an upgrade changes, such as `{ version = "next" }`. Half of the runs then restart
    /// one server after another with these values, while the clients keep working.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<std::collections::BTreeMap<String, serde_json::Value>>")]
    pub upgrade: Option<toml::Table>,
    /// The rules and fault sequences to leave out, such as `"growing-delay"`. The generated faults of a run have these
    /// names after `swarm-`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// The roles that run your own code, if the system is an application of several services. The other servers are its
    /// dependencies. The swarm then draws the faults that applications meet, and fails system calls only in these
    /// roles. `crashes`, `partitions` and `crash_states` default to `false`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub application: Option<Vec<String>>,
    /// For an `application` whose client is a test suite: the number of seeds that each try one fault at one call,
    /// before one seed draws a mix of faults. The default is 15. With 0, all seeds draw a mix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub points: Option<u8>,
}

impl Default for Swarm {
    /// The faults that any fault-tolerant system is expected to survive.
    fn default() -> Swarm {
        Swarm {
            timeout: Time::from_secs(1),
            crashes: Affected::All,
            kills: Affected::All,
            pauses: Affected::All,
            partitions: Affected::All,
            bad_links: Affected::All,
            slow_disks: Affected::All,
            disk_errors: Affected::All,
            full_disks: Affected::None,
            corruption: Affected::None,
            wipes: Affected::None,
            permanent_failures: Affected::None,
            client_restarts: false,
            drift_ppm: 0,
            clock_offset: Time::ZERO,
            failpoints: true,
            crash_states: true,
            workloads: Vec::new(),
            lease: None,
            actions: None,
            load: None,
            upgrade: None,
            without: Vec::new(),
            application: None,
            points: None,
        }
    }
}

/// The nodes that a kind of fault may affect in a [`Swarm`]. In a scenario, the value is `false`, `true` or a target.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Affected {
    /// The swarm never injects this kind of fault.
    None,
    /// All servers, which are the nodes that are neither clients nor operators.
    All,
    /// The nodes that match a target, such as `chunkserver` or `server & !server-0`. The target must not contain draws.
    Only(String),
}

impl From<bool> for Affected {
    fn from(is_survived: bool) -> Affected {
        if is_survived { Affected::All } else { Affected::None }
    }
}

impl From<&str> for Affected {
    fn from(target: &str) -> Affected {
        Affected::Only(target.to_owned())
    }
}

impl Serialize for Affected {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Affected::Only(target) => serializer.serialize_str(target),
            _ => serializer.serialize_bool(*self == Affected::All),
        }
    }
}

impl<'de> Deserialize<'de> for Affected {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Affected, D::Error> {
        struct AffectedVisitor;
        impl Visitor<'_> for AffectedVisitor {
            type Value = Affected;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("true, false or a target such as \"server\"")
            }
            fn visit_bool<E: Error>(self, is_survived: bool) -> Result<Affected, E> {
                Ok(is_survived.into())
            }
            fn visit_str<E: Error>(self, target: &str) -> Result<Affected, E> {
                Ok(target.into())
            }
        }
        deserializer.deserialize_any(AffectedVisitor)
    }
}

impl JsonSchema for Affected {
    fn schema_name() -> Cow<'static, str> {
        "Affected".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["boolean", "string"] })
    }
}
