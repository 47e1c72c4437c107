//! The connection to the simulator: lines of JSON on a device. `seedbed-programs` defines the requests.

use std::cell::RefCell;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};

use serde_json::{Value, json};

/// The version of the protocol.
pub(crate) const VERSION: u32 = 2;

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
        let mut reply = String::new();
        channel.borrow_mut().read_line(&mut reply).expect("the device can be read");
        serde_json::from_str(&reply).expect("the simulator replies with a result")
    })
}

/// Makes a call, and waits for its reply. A mistake is a panic at the caller's line.
#[track_caller]
pub(crate) fn call(call: Value) -> Value {
    match request(json!({ "call": call })) {
        Ok(value) => value,
        Err(mistake) => panic!("{mistake}"),
    }
}
