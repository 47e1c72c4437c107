//! The pytest plugin, which marks the tests, and the requests that never leave the process of the suite.
//!
//! It sends each mark as a line of JSON over loopback, and waits for one byte. Withholding that byte holds the suite,
//! while the threads of an application in its process go on.

use std::future::pending;
use std::io;
use std::time::Duration;

use seedbed::net::{TcpListener, TcpStream};
use seedbed::{attempt, task, time};
use seedbed_linux::program::Program;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::content::{Content, Response};
use super::junit::Test;
use super::status::Status;
use super::traffic::{self, Kind, Traffic};

const DIRECTORY: &str = "/seedbed/pytest";

/// The plugin as an installed package. Unlike with `PYTEST_PLUGINS`, nothing fails if a command ignores `PYTHONPATH`.
const FILES: [(&str, &str); 3] = [
    ("seedbed_pytest.py", include_str!("../../python/seedbed_pytest.py")),
    ("seedbed_pytest-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: seedbed-pytest\nVersion: 1\n"),
    ("seedbed_pytest-1.dist-info/entry_points.txt", "[pytest11]\nseedbed = seedbed_pytest\n"),
];

/// A line from the plugin, such as `{"mark": "test", "name": "test_order"}`. A `Request` ends with a `Response`, a
/// `Return` or an `Exception`.
#[derive(Deserialize)]
#[serde(tag = "mark", rename_all = "snake_case")]
enum Mark {
    Test { name: String },
    TestEnd { name: String, failure: Option<String> },
    Request { method: String, path: String },
    Response { status: u16, location: Option<String>, body: String },
    Return,
    Exception { name: String },
}

/// The listener to which the plugin connects.
pub(super) struct Marks(TcpListener);

impl Marks {
    pub(super) fn listen() -> Marks {
        Marks(TcpListener::bind(0).expect("a client has a free port"))
    }

    /// Lets any pytest that a program starts find the plugin.
    pub(super) fn install_plugin(&self, mut program: Program) -> Program {
        for (name, text) in FILES {
            program = program.file(&format!("{DIRECTORY}/{name}"), text);
        }
        program.append_to_path("PYTHONPATH", DIRECTORY).env("SEEDBED_MARKS", self.0.local_addr().port)
    }

    pub(super) async fn serve(&self) {
        while let Ok((stream, _)) = self.0.accept().await {
            task::spawn(read_marks(stream));
        }
        pending().await
    }
}

async fn read_marks(stream: TcpStream) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        let mark: Mark = serde_json::from_str(&line)?;
        traffic::with(|traffic| mark.add_to(traffic));

        // The sleep ends this poll, so that the attempt can look at the mark and decide whether the suite goes on.
        attempt::halt();
        time::sleep(Duration::from_micros(1)).await;
        while traffic::with(|traffic| traffic.is_held) {
            time::sleep(Duration::from_secs(1)).await;
        }
        lines.get_mut().write_all(b"\n").await?;
    }
    Ok(())
}

impl Mark {
    fn add_to(self, traffic: &mut Traffic) {
        match self {
            Mark::Test { name } => traffic.test = Some(name),
            Mark::TestEnd { name, failure } => {
                attempt::note_progress();
                traffic.test = None;
                traffic.ended_tests.push(Test { name, failure });
            }
            Mark::Request { method, path } => {
                traffic.begin_request(Kind::Marked { name: protocols::route(&method, &path), response: None })
            }
            Mark::Response { status, location, body } => end_request(traffic, |name| Response {
                status: Status::from_http(name, status, body.as_bytes()),
                content: Content::new(
                    traffic::is_marked_write(name),
                    location.as_deref().map(|location| ("location", location)),
                    body.as_bytes(),
                ),
            }),
            Mark::Return => end_request(traffic, |_| Response::without_content(Status::Answer("a result".to_owned()))),
            Mark::Exception { name } => end_request(traffic, |_| Response::without_content(Status::Error(name))),
        }
    }
}

/// Ends the latest marked request that is in progress. `end` computes its response from its name.
fn end_request(traffic: &mut Traffic, end: impl FnOnce(&str) -> Response) {
    for request in traffic.requests.iter_mut().rev() {
        if let Kind::Marked { response: response @ None, name } = &mut request.kind {
            *response = Some(end(name));
            return;
        }
    }
}
