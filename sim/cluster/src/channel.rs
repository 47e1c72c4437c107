//! The connection to the simulator: lines of JSON on a device. `seedbed-programs` defines the requests.

use std::cell::RefCell;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::panic::Location;
use std::pin::Pin;
use std::thread;

use serde_json::{Value, json};
use tokio::sync::oneshot;

/// The version of the protocol.
pub(crate) const VERSION: u32 = 5;

const DEVICE: &str = "/dev/seedbed";

thread_local! {
    // Each thread opens the device itself, so a thread that waits for a reply blocks no other. Outside of the simulator
    // the device does not exist, and the value is `None`.
    static CHANNEL: Option<RefCell<BufReader<File>>> = open();
}

fn open() -> Option<RefCell<BufReader<File>>> {
    let file = File::options().read(true).write(true).open(DEVICE).ok()?;
    Some(RefCell::new(BufReader::new(file)))
}

/// Whether this process runs in the simulator.
pub(crate) fn is_simulated() -> bool {
    CHANNEL.with(Option::is_some)
}

fn send(channel: &RefCell<BufReader<File>>, request: &Value) {
    let line = format!("{request}\n");
    channel.borrow_mut().get_mut().write_all(line.as_bytes()).expect("the device accepts any line");
}

/// Sends a request that has no reply. Outside of the simulator it does nothing.
pub(crate) fn notify(notice: Value) {
    // An operation sends a notice when it is dropped, which may happen after its thread has destroyed the channel.
    _ = CHANNEL.try_with(|channel| {
        if let Some(channel) = channel {
            send(channel, &json!({ "notice": notice }));
        }
    });
}

/// Sends a request, and waits for its reply. An error describes a mistake of the test.
pub(crate) fn request(request: Value) -> Result<Value, String> {
    CHANNEL.with(|channel| {
        let channel = channel.as_ref().ok_or("expected a call within `#[seedbed_test::cluster]`")?;
        send(channel, &request);
        serde_json::from_str(&read_line(channel)).expect("the simulator replies with a result")
    })
}

/// Sends a request that has any number of replies, and starts a thread that passes each to a function. Outside of the
/// simulator it does nothing.
pub(crate) fn subscribe(request: Value, mut receive: impl FnMut(Value) + Send + 'static) {
    // The calling thread sends the request, so that two subscriptions keep their order.
    let Some(channel) = open() else { return };
    send(&channel, &request);
    thread::spawn(move || {
        loop {
            receive(read_line(&channel).parse().expect("the simulator replies with JSON"));
        }
    });
}

fn read_line(channel: &RefCell<BufReader<File>>) -> String {
    let mut line = String::new();
    channel.borrow_mut().read_line(&mut line).expect("the device can be read");
    line
}

/// Makes a call, and waits for its reply. A mistake is a panic at the caller's line.
#[track_caller]
pub(crate) fn call(call: Value) -> Value {
    match request(json!({ "call": call })) {
        Ok(value) => value,
        Err(mistake) => panic!("{mistake}"),
    }
}

/// The future of a [`Deferred`].
pub(crate) type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The result of a call that the simulator keeps until the test asks for it.
pub(crate) struct Deferred<T> {
    number: Value,
    /// The source line that has made the call.
    place: &'static Location<'static>,
    decode: Box<dyn FnOnce(Value) -> T + Send>,
}

impl<T: 'static> Deferred<T> {
    /// Makes a call that takes effect at once, and has its result later.
    #[track_caller]
    pub(crate) fn begin(request: Value, decode: impl FnOnce(Value) -> T + Send + 'static) -> Deferred<T> {
        Deferred { number: call(request), place: Location::caller(), decode: Box::new(decode) }
    }

    /// Blocks the thread until the result is there.
    #[track_caller]
    pub(crate) fn blocking_wait(self) -> T {
        let reply = request(self.request());
        self.finish(reply)
    }

    /// Waits for the result without blocking a worker of the runtime.
    pub(crate) fn wait(self) -> Boxed<T> {
        Box::pin(async move {
            // The runtime would wait for a task of `spawn_blocking` when it is dropped, even if nobody wants the reply.
            let (sender, reply) = oneshot::channel();
            let question = self.request();
            thread::spawn(move || sender.send(request(question)));
            self.finish(reply.await.expect("the thread sends a reply"))
        })
    }

    fn request(&self) -> Value {
        json!({ "call": { "result": self.number } })
    }

    #[track_caller]
    fn finish(self, reply: Result<Value, String>) -> T {
        match reply {
            Ok(value) => (self.decode)(value),
            Err(mistake) => panic!("{}: {mistake}", self.place),
        }
    }
}
