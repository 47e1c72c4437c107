//! Runs the store as real processes, with a client for the command line. See `cargo real primary_backup help`.

use std::process::ExitCode;
use std::rc::Rc;
use std::time::Duration;

use primary_backup::{Params, PrimaryBackup};
use seedbed::OpError;
use seedbed::key_value::{self, KeyValueClient, Request};
use seedbed::models::KvRet;
use seedbed::real::Executable;

/// The client library makes its own retries within a session, so one attempt lasts until the caller gives up.
const TIMEOUT: Duration = Duration::from_secs(60);

struct Client(primary_backup::client::Client);

impl KeyValueClient for Client {
    type Params = Params;

    fn new(_: &Rc<Params>) -> Client {
        Client(primary_backup::client::Client::default())
    }

    async fn attempt(&mut self, request: &Request) -> Result<KvRet, OpError> {
        self.0.execute(request.op.clone(), TIMEOUT).await
    }
}

fn main() -> ExitCode {
    Executable::new(PrimaryBackup).main_with_client(key_value::run_command::<Client>)
}
