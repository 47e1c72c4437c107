//! Functions that the test calls on its nodes, and client nodes.
//!
//! [`expose`] starts a thread to which the simulator sends the calls for one type of handle. Each call then runs on a
//! thread of its own. A node that exposes nothing has no such thread, so the simulator can still tell that it is
//! deadlocked. A client node is an idle node with one call.

use std::any::{Any, type_name};
use std::panic::{self, AssertUnwindSafe};
use std::sync::LazyLock;
use std::{error, fmt, io, process, thread};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::{Handle, Runtime};

use crate::channel::{self, Boxed, Deferred};
use crate::entry::{Awaited, Returned, new_runtime};
use crate::{Cluster, Node, json, node, portable};

/// Lets the test [call](Cluster::call) functions on the running node, which receive a clone of `handle`.
///
/// The handle is whatever leads to the state of your service, such as an `Arc` or the sender of a channel. It is found
/// by its type, so a node can expose one value of each type, and `()` if the functions need none. A handle lasts until
/// another one of its type replaces it, or the node goes down. Outside of a cluster test, this function does nothing.
///
/// ```
/// use std::sync::{Arc, Mutex};
///
/// type Store = Arc<Mutex<Vec<String>>>;
/// # async fn serve(store: Store) {}
///
/// async fn run_node() {
///     let store = Store::default();
///     seedbed_test::expose(store.clone());
///     serve(store).await
/// }
/// ```
pub fn expose<H: Clone + Send + 'static>(handle: H) {
    let runtime = Handle::try_current().ok();
    let request = json!({ "expose": { "handle": type_name::<H>(), "process": process::id() } });
    channel::subscribe(request, move |call| {
        let context = Context { handle: Box::new(handle.clone()), runtime: runtime.clone() };
        thread::spawn(move || context.answer(call));
    });
}

/// What a function needs on its node.
struct Context {
    handle: Box<dyn Any + Send>,
    /// The runtime on which the handle was exposed.
    runtime: Option<Handle>,
}

impl Context {
    fn answer(self, mut call: Value) {
        let _entered = self.runtime.as_ref().map(Handle::enter);
        // A panic normally fails the node at once. If it is allowed, the test must not wait for the result forever.
        let result = panic::catch_unwind(AssertUnwindSafe(|| portable::run(call["function"].take(), &self)));
        let result = result.unwrap_or(json!({ "panicked": true }));
        channel::notify(json!({ "returned": { "number": call["number"], "result": result } }));
    }
}

/// The handle in the context of a call.
fn handle_in<H: Clone + 'static>(context: &dyn Any) -> H {
    let Context { handle, .. } = context.downcast_ref().expect("`answer` passes itself");
    handle.downcast_ref::<H>().expect("two types of handle have the same name").clone()
}

/// What a [called](Cluster::call) function or a [client](Cluster::client) may return: a value that implements
/// `Serialize` and `DeserializeOwned`, or a future of that. `Kind` is inferred.
///
/// Most errors, including `io::Error`, cannot be serialized. Unwrap them, or convert them to strings. The value travels
/// as JSON, and one that would change on the way, such as `Some(())` or `f64::NAN`, is a mistake that fails the test.
pub trait Reply<Kind> {
    /// The value that the test receives.
    type Value: Serialize + DeserializeOwned + 'static;

    #[doc(hidden)]
    fn resolve(self) -> Self::Value;
}

impl<T: Serialize + DeserializeOwned + 'static> Reply<Returned> for T {
    type Value = T;

    fn resolve(self) -> T {
        self
    }
}

impl<F: Future<Output: Serialize + DeserializeOwned + 'static>> Reply<Awaited> for F {
    type Value = F::Output;

    fn resolve(self) -> F::Output {
        // The tasks and sockets that one call creates must outlive it.
        static FALLBACK: LazyLock<Runtime> = LazyLock::new(new_runtime);
        Handle::try_current().unwrap_or_else(|_| FALLBACK.handle().clone()).block_on(self)
    }
}

fn encode<Kind>(reply: impl Reply<Kind>) -> Value {
    match json::encode(&reply.resolve()) {
        Ok(value) => json!({ "returned": value }),
        Err(error) => json!({ "unencodable": error.to_string() }),
    }
}

/// Interprets the result of a call, which is null if its node was down.
fn decode<T: DeserializeOwned>(result: &Value, node: Node) -> Result<T, CallError> {
    if let Some(error) = result["unencodable"].as_str() {
        panic!("the result of a function on {node} must survive a conversion to JSON and back: {error}");
    }
    match result.get("returned") {
        Some(value) => Ok(json::decode(value)),
        None if result.is_null() => Err(CallError::NodeDown(node)),
        None => Err(CallError::Panicked(node)),
    }
}

impl Cluster {
    /// Calls a function on a node, with a clone of the handle that the node has [exposed](expose) and an argument.
    ///
    /// The call begins at once, and the result can be awaited. It passes through no network, so partitions and lost
    /// messages do not affect it, but it waits while the node is paused. The function runs on a thread of its own, in
    /// the context of the tokio runtime on which the handle was exposed. Like the function of a node, it cannot capture
    /// variables.
    ///
    /// # Errors
    ///
    /// The result is a [`CallError`] if the node is down, or goes down before the function returns.
    ///
    /// # Panics
    ///
    /// Awaiting the result panics if the node does not expose a handle of this type within a virtual minute, even
    /// if a pause is the reason.
    ///
    /// ```
    /// # use std::sync::{Arc, Mutex};
    /// # type Store = Arc<Mutex<Vec<String>>>;
    /// # async fn test(cluster: seedbed_test::Cluster, a: seedbed_test::Node) -> std::io::Result<()> {
    /// let item = cluster.call(a, 0, |store: Store, index: usize| store.lock().unwrap().get(index).cloned()).await?;
    /// assert_eq!(item.as_deref(), Some("apple"));
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn call<H, A, R, Kind>(&self, node: Node, argument: A, function: fn(H, A) -> R) -> Call<R::Value>
    where
        H: Clone + 'static,
        A: Serialize + DeserializeOwned,
        R: Reply<Kind>,
    {
        let packed = portable::pack(function, &argument, |function, argument, context| {
            encode(function(handle_in(context), argument))
        });
        Call::begin::<H>(node, &packed)
    }

    /// Adds a *client node*, which runs `main` once. Its result can be awaited.
    ///
    /// Like the node of the test itself, a client can be paused and cut off by swarms, but neither swarms nor fault
    /// points stop it. If the test does that, the result is an error, and `main` does not run again. The node stays
    /// up after `main` has returned, and so do the tasks that it has spawned.
    ///
    /// # Panics
    ///
    /// As [`Cluster::node`].
    ///
    /// ```
    /// # async fn count_items() -> usize { 0 }
    /// # async fn test(cluster: seedbed_test::Cluster, server: seedbed_test::Node) -> std::io::Result<()> {
    /// let reader = cluster.client("reader", count_items);
    /// cluster.lasting(std::time::Duration::from_secs(1)).partition(reader.node(), server);
    /// assert_eq!(reader.await?, 3);
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn client<R: Reply<Kind>, Kind>(&self, name: &str, main: fn() -> R) -> Call<R::Value> {
        self.add_client(name, &portable::pack(main, &(), |main, (), _| encode(main())))
    }

    /// As [`Cluster::client`], with an argument that reaches the node as JSON.
    ///
    /// ```
    /// # async fn add_item(item: String) {}
    /// # async fn test(cluster: seedbed_test::Cluster) -> std::io::Result<()> {
    /// let writers = ["apple", "pear"].map(|item| cluster.client_with(item, item.to_owned(), add_item));
    /// for writer in writers {
    ///     writer.await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn client_with<A, R, Kind>(&self, name: &str, argument: A, main: fn(A) -> R) -> Call<R::Value>
    where
        A: Serialize + DeserializeOwned,
        R: Reply<Kind>,
    {
        self.add_client(name, &portable::pack(main, &argument, |main, argument, _| encode(main(argument))))
    }

    #[track_caller]
    fn add_client<T: DeserializeOwned + 'static>(&self, name: &str, main: &Value) -> Call<T> {
        fn idle() {
            expose(());
            loop {
                thread::park();
            }
        }
        channel::call(json!({ "add_client": { "name": name, "code": node::code(self.test, idle) } }));
        Call::begin::<()>(Node::named(name), main)
    }
}

/// A function that runs on a node. Await it for its result. If this value is dropped, the function still runs.
#[must_use = "nothing checks that the function returns unless this is awaited"]
pub struct Call<T> {
    node: Node,
    result: Deferred<Result<T, CallError>>,
}

impl<T: DeserializeOwned + 'static> Call<T> {
    #[track_caller]
    fn begin<H>(node: Node, function: &Value) -> Call<T> {
        let request = json!({ "invoke": { "name": node.name(), "handle": type_name::<H>(), "function": function } });
        Call { node, result: Deferred::begin(request, move |result| decode(&result, node)) }
    }

    /// Returns the node on which the function runs. [`Cluster::client`] has an example.
    pub fn node(&self) -> Node {
        self.node
    }

    /// Waits for the result, in a test that is not `async`.
    ///
    /// # Errors
    ///
    /// If the function has not returned, because its node was down or it panicked.
    ///
    /// ```
    /// # fn test(cluster: seedbed_test::Cluster) {
    /// assert_eq!(cluster.client("adder", || 1 + 2).blocking_wait(), Ok(3));
    /// # }
    /// ```
    #[track_caller]
    pub fn blocking_wait(self) -> Result<T, CallError> {
        self.result.blocking_wait()
    }
}

impl<T: 'static> IntoFuture for Call<T> {
    type Output = Result<T, CallError>;
    type IntoFuture = Boxed<Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.result.wait()
    }
}

impl<T> fmt::Debug for Call<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").field("node", &self.node).finish_non_exhaustive()
    }
}

/// Why the function of a [`Call`] has not returned. It may have run in part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// The node was down, or went down.
    NodeDown(Node),
    /// The function panicked on a node that [may panic](Cluster::allow_panics_on), or after the disk error of a fault
    /// point. Any other panic fails the test at once.
    Panicked(Node),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::NodeDown(node) => write!(f, "{node} was down before the function returned"),
            CallError::Panicked(node) => write!(f, "the function panicked on {node}"),
        }
    }
}

impl error::Error for CallError {}

impl From<CallError> for io::Error {
    fn from(error: CallError) -> io::Error {
        io::Error::other(error)
    }
}
