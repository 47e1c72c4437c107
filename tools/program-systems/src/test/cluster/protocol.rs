//! The requests of the crate `seedbed-test`, which are lines of JSON on `/dev/seedbed`.
//!
//! The reply to a [`Call`] is `{"Ok": VALUE}`, or `{"Err": TEXT}` for a mistake of the test. A [`Notice`] has none. Any
//! incompatible change must raise [`VERSION`](seedbed::existing_tests::CLUSTER_PROTOCOL) in both crates.

use std::collections::BTreeMap;

use seedbed::NodeId;
use seedbed::failpoints::KnobRange;
use seedbed::fault_points::{self, Await};
use seedbed::fs::FileSystem;
use seedbed::scenario::WindowTable;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::servers::CheckSettings;

/// The reply to a [`Call`]. An error describes a mistake of the test, which then panics with this text.
pub(super) type Answer = Result<Value, String>;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    Call(Call),
    Notice(Notice),
    /// The reply is whether the future must be dropped. Unlike that of a call, it takes no virtual time.
    Await(Await),
    /// The reply is whether the failpoint with this name fires, or `null` if it never will. Like the next request, it
    /// comes from `seedbed-buggify`, which has no JSON parser.
    Failpoint(String),
    /// The reply is a number, `null` for the default of the knob, or the bare text of a mistake.
    Knob {
        name: String,
        range: KnobRange,
    },
    /// From a node. Each reply is a function to call: `{"number": NUMBER, "function": FUNCTION}`.
    Expose(Exposed),
}

/// A request for which the test waits. Nodes are identified by their names.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    /// The first request of a test.
    Hello {
        version: u32,
    },
    /// Adds a node without code. `AddNodes` may name it later.
    Declare(String),
    AddNodes(Vec<(String, Code)>),
    /// Adds a node with the role of the test itself.
    AddClient {
        name: String,
        code: Code,
    },
    /// Restarts a node with other code.
    Reconfigure {
        name: String,
        code: Code,
    },
    /// Chooses the file system of the nodes that are added later.
    FileSystem(FileSystem),
    Boot(String),
    Supervise(String),
    AllowPanics(String),
    IsUp(String),
    HasFailedPermanently(String),
    AwaitPort {
        name: String,
        port: u16,
    },
    /// Returns the number by which `Heal` and `WhyNotFired` refer to these faults.
    Inject(Faults),
    Heal(usize),
    /// Begins a marked part, and returns a number as `Inject` does.
    FaultPoints(fault_points::Settings),
    EndSetup,
    DisableFailpoints,
    /// Returns the reason as text, or `null` if one of the faults has fired.
    WhyNotFired(usize),
    /// Returns the [`Emitted`] events from an index on. With `wait`, there is at least one.
    Events {
        from: usize,
        wait: bool,
    },
    /// Begins to call a function on a node, and returns the number of its result.
    Invoke(Invocation),
    /// Begins to watch for a trigger, and returns the number of the result that describes its match.
    Watch(toml::Table),
    /// Waits for the result with this number.
    Result(usize),
    /// Chooses the model against which the operations are checked.
    CheckHistory(CheckSettings),
    /// The same for a model that the test has defined.
    CheckCustomHistory(CustomModel),
    /// Checks the bounds of a window on the operations so far. `fault` is a number that `Inject` has returned.
    CheckWindow {
        fault: Option<usize>,
        window: Box<WindowTable>,
    },
    /// Sets for how long the last operations may be tried in vain.
    RecoveryTimeout {
        ns: u64,
    },
}

/// A request without a reply.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Notice {
    Event {
        name: String,
        value: Value,
    },
    /// The function of the call with this number has ended. Only the test interprets the result, which is not null.
    Returned {
        number: usize,
        result: Value,
    },
    /// An invocation or a completion, in Jepsen's format.
    Operation(Value),
    /// A `sometimes!` has been evaluated. One in the function of the test is also reported as false at the start.
    Sometimes {
        name: String,
        holds: bool,
    },
    /// The test has declared an invariant over the events of this type.
    Invariant(String),
    /// The invariant that was declared at this source line has been violated by an event of the type `event`.
    Violation {
        event: String,
        place: String,
        message: String,
        #[serde(default)]
        fields: Vec<(String, Value)>,
    },
    /// The `always!` at this source line has failed. The fields are its subjects and values, with their names.
    Assertion {
        place: String,
        message: String,
        fields: Vec<(String, Value)>,
    },
}

#[derive(Deserialize)]
pub(super) struct CustomModel {
    /// The name of its type.
    pub name: String,
    /// The number of steps that the search may take.
    pub budget: u64,
    /// The program that checks the history. `custom` has its requests.
    pub checker: Code,
}

/// What a node runs at each boot.
#[derive(Deserialize)]
pub(super) struct Code {
    /// A command. By default it is the executable of the test.
    pub command: Option<String>,
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub directory: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Faults {
    /// Entries of `[[fault]]`.
    Rules(Vec<toml::Value>),
    Swarm(SwarmSettings),
    /// The text of a scenario file.
    File(String),
}

#[derive(Deserialize)]
pub(super) struct SwarmSettings {
    /// The nodes that may only have faults of the network.
    #[serde(default)]
    pub spare: Vec<String>,
    /// The type of the event with which a node says that it leads.
    pub leader: Option<String>,
    pub cancellations: Option<bool>,
    /// The keys of `[swarm]`, with a list of names in place of a target.
    #[serde(flatten)]
    pub keys: toml::Table,
}

/// A handle with which the functions of a node can be called.
#[derive(Deserialize)]
pub(super) struct Exposed {
    /// The name of its type.
    pub handle: String,
    /// The id of its process.
    pub process: u32,
}

#[derive(Deserialize)]
pub(super) struct Invocation {
    /// The name of the node.
    pub name: String,
    /// The type of the handle that the function takes.
    pub handle: String,
    /// The function with its argument. Only the test's executable can interpret it.
    pub function: Value,
}

/// An event that a node has emitted.
#[derive(Serialize)]
pub(super) struct Emitted {
    #[serde(skip)]
    pub id: NodeId,
    pub node: String,
    /// The name of its type.
    pub name: String,
    pub value: Value,
}
