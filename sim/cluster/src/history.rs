//! The operations of clients, which the simulator checks against a model.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::Serialize;
use serde_json::{Value, json};

use crate::channel;

/// The data type that the operations read and write. `dst check-history --help` has the details of each.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Model {
    /// A value for each key, at first `None`: `read`, `write`, `cas`.
    Register,
    /// A string for each key, at first empty: `get`, `put`, and the function `append`.
    Kv,
    /// A number for each key: `read`, and the function `add`.
    Counter,
    /// A set for each key: `read`, and the functions `add`, `remove` and `contains`.
    Set,
    /// A queue for each key: the functions `enqueue` and `dequeue`.
    Queue,
    /// A lock for each key: the functions `acquire` and `release`.
    Lock,
    /// Transactions on lists, such as `[["append", "k", 1], ["r", "k", null]]`.
    ListAppend,
    /// Transactions on registers, such as `[["w", "k", 1], ["r", "k", null]]`.
    RwRegister,
}

impl Model {
    fn name(self) -> &'static str {
        match self {
            Model::Register => "register",
            Model::Kv => "kv",
            Model::Counter => "counter",
            Model::Set => "set",
            Model::Queue => "queue",
            Model::Lock => "mutex",
            Model::ListAppend => "list-append",
            Model::RwRegister => "rw-register",
        }
    }
}

/// Records operations. The test fails if they do not fit the model, and it does not pass if none succeeds. It also
/// fails if they [stop succeeding](crate::Cluster::recovery_timeout) for good.
///
/// Begin an operation before its request is sent, and end it after its reply. Give each write a value of its own, so
/// that a read shows which one it has seen. Any thread or task may record, also on a node.
///
/// ```
/// # use seedbed_test::{History, Model};
/// # async fn put(key: &str, value: u64) -> std::io::Result<()> { Ok(()) }
/// # async fn get(key: &str) -> std::io::Result<Option<u64>> { Ok(None) }
/// # async fn test() {
/// let history = History::new(Model::Register);
/// history.write("k", 1).end(put("k", 1).await);
/// history.read("k").end(get("k").await);
/// # }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct History(());

impl History {
    /// Checks for linearizability or, with transactions, for strict serializability.
    ///
    /// # Panics
    ///
    /// If the test has chosen another model or level. It has only one history.
    #[track_caller]
    pub fn new(model: Model) -> History {
        channel::call(json!({ "check_history": { "model": model.name() } }));
        History(())
    }

    /// As [`History::new`], with a level such as `snapshot-isolation` or `eventual`.
    #[track_caller]
    pub fn with_level(model: Model, level: &str) -> History {
        channel::call(json!({ "check_history": { "model": model.name(), "level": level } }));
        History(())
    }

    /// Begins a read, whose result is the value.
    pub fn read(self, key: impl Serialize) -> Operation {
        self.invoke("read", key, ())
    }

    /// Begins a write, whose result is `()`.
    pub fn write(self, key: impl Serialize, value: impl Serialize) -> Operation {
        self.invoke("write", key, value)
    }

    /// Begins a read of [`Model::Kv`], whose result is the string.
    pub fn get(self, key: impl Serialize) -> Operation {
        self.invoke("get", key, ())
    }

    /// Begins a write of [`Model::Kv`], whose result is `()`.
    pub fn put(self, key: impl Serialize, value: &str) -> Operation {
        self.invoke("put", key, value)
    }

    /// Begins a compare-and-set, whose result is whether it has found the old value.
    pub fn cas(self, key: impl Serialize, old: impl Serialize, new: impl Serialize) -> Operation {
        self.invoke("cas", key, (old, new))
    }

    /// Begins a transaction, whose result is its steps with the values that it has read.
    pub fn txn(self, steps: impl Serialize) -> Operation {
        Operation::begin(json!({ "f": "txn", "value": steps }))
    }

    /// Begins any function of the [`Model`].
    pub fn invoke(self, function: &str, key: impl Serialize, value: impl Serialize) -> Operation {
        Operation::begin(json!({ "f": function, "key": key, "value": value }))
    }
}

/// An operation that has begun. If it is dropped, as by a timeout, its outcome is unknown.
#[derive(Debug)]
#[must_use = "an operation that is dropped has an unknown outcome"]
pub struct Operation {
    /// The completion in Jepsen's format, which is sent when this value is dropped.
    event: Value,
}

impl Operation {
    fn begin(mut event: Value) -> Operation {
        // In a history, a process has only one operation at a time, whereas a task may have several. So each operation
        // gets a process of its own.
        static PROCESSES: AtomicU64 = AtomicU64::new(0);
        event["process"] = PROCESSES.fetch_add(1, Ordering::Relaxed).into();
        event["type"] = "invoke".into();
        channel::notify(json!({ "operation": event }));

        // `info` means that the outcome is unknown. It stays so unless `ok` or `fail` is called.
        event["type"] = "info".into();
        Operation { event }
    }

    /// Ends the operation as a success with this result.
    pub fn ok(mut self, result: impl Serialize) {
        self.event["type"] = "ok".into();
        let result = json!(result);
        // The completion of an operation without a result repeats its argument.
        if !result.is_null() {
            self.event["value"] = result;
        }
    }

    /// Ends the operation as one that has certainly had no effect.
    pub fn fail(mut self) {
        self.event["type"] = "fail".into();
    }

    /// Like [`Operation::fail`], for an answer that a healthy system may give, such as the abort of a transaction. It
    /// does not count against the bounds of a [`Window`](crate::Window).
    pub fn refuse(mut self) {
        self.event["refused"] = true.into();
        self.fail();
    }

    /// Ends the operation with the result of its request. An error counts as an unknown outcome, since most errors
    /// leave open whether the request has arrived.
    pub fn end(mut self, result: Result<impl Serialize, impl Display>) {
        match result {
            Ok(result) => self.ok(result),
            Err(error) => self.event["error"] = error.to_string().into(),
        }
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        channel::notify(json!({ "operation": self.event }));
    }
}
