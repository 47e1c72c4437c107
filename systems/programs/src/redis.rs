//! The installed `redis-server`, with its append-only file.

use std::rc::Rc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim::program::{Executable, Program};
use sim::{Cluster, Manifest, System};

use crate::clients::{PORT, Tcp, read_line};
use crate::workload::{self, Connection};

kit::args! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The number of clients.
        #[schemars(range(min = 1, max = 100))]
        clients: usize = 2,
        /// When Redis syncs its append-only file.
        appendfsync: Fsync = Fsync::Always,
    }
}

/// The values of Redis's `appendfsync`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fsync {
    /// Before it answers a write.
    Always,
    /// Once a second, in the background.
    Everysec,
}

pub(crate) struct Redis;

impl System for Redis {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("redis", "The installed redis-server, with its append-only file");
        m.executable(Executable::installed("redis-server")).role("server", server);
        workload::describe(m, Resp::default);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

async fn server(params: Rc<Params>) {
    let fsync = format!("{:?}", params.appendfsync).to_lowercase();
    let redis = Program::new("redis-server")
        .args(["--bind", "0.0.0.0", "--port", &PORT.to_string(), "--protected-mode", "no"])
        .args(["--appendonly", "yes", "--appendfsync", &fsync])
        // Snapshots and rewrites of the file would fork.
        .args(["--save", "", "--auto-aof-rewrite-percentage", "0"])
        .exit_cause("torn-tail", "Bad file format reading the append only file")
        .exit_cause("missing-file", "Unable to obtain the AOF file");
    redis.serve().await;
}

/// Redis takes our requests as inline commands, and answers in its protocol RESP.
#[derive(Default)]
struct Resp(Tcp);

impl Connection for Resp {
    async fn ask(&mut self, request: &str) -> String {
        let receive = async |stream: &mut _| {
            Ok(match read_line(stream).await?.as_str() {
                "$-1" => "value".into(),
                line if line.starts_with('$') => format!("value {}", read_line(stream).await?),
                line if line.starts_with(['+', ':']) => "done".into(),
                line if line.starts_with("-LOADING") => "failed".into(),
                line => line.into(),
            })
        };
        self.0.exchange(request, receive).await
    }
}
