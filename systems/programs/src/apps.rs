//! A system for each example in `apps`: one server, and some clients.

use sim::program::{Executable, Program};
use sim::{Cluster, Manifest, System, planted};

use crate::clients::{Datagrams, SERVER, Tcp};
use crate::workload;

kit::args! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The number of clients.
        #[schemars(range(min = 1, max = 100))]
        clients: usize = 2,
    }
}

pub(crate) fn app(name: &str) -> Executable {
    Executable::cargo(concat!(env!("CARGO_MANIFEST_DIR"), "/apps"), name)
}

pub(crate) struct Threads;

impl System for Threads {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("threads", "A server with a thread for each connection, and its client, on std::net");
        m.executable(app("threads-server")).executable(app("threads-client"));
        m.role("server", async |_| {
            let bug = planted!("threads.lost-update").then_some("--split-appends");
            Program::new("threads-server").args(bug).serve().await;
        });
        workload::describe(m, || {
            let bug = planted!("threads.half-open").then_some("--no-read-timeout");
            Program::new("threads-client").arg(SERVER).args(bug).spawn()
        });
        m.planted("threads.lost-update").breaks(["linearizable"]).found_by("contention", 50);
        m.planted("threads.half-open").breaks(["deadlock", "liveness"]).found_by("swarm", 20);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

pub(crate) struct Axum;

impl System for Axum {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("axum", "An HTTP server on axum, and a client on reqwest");
        m.executable(app("axum-server")).executable(app("reqwest-client"));
        m.role("server", async |_| Program::new("axum-server").serve().await);
        workload::describe(m, || {
            let bug = planted!("axum.retry").then_some("--retry-writes");
            Program::new("reqwest-client").arg(SERVER).args(bug).spawn()
        });
        m.planted("axum.retry").breaks(["linearizable"]).found_by("swarm", 50);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

pub(crate) struct Tonic;

impl System for Tonic {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("tonic", "A gRPC server and client on tonic, with a stream in each direction");
        m.executable(app("tonic-server")).executable(app("tonic-client"));
        m.role("server", async |_| Program::new("tonic-server").serve().await);
        workload::describe(m, || Program::new("tonic-client").arg(SERVER).spawn());
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

pub(crate) struct Udp;

impl System for Udp {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("udp", "A server on UDP that executes each request at most once");
        m.executable(app("udp-server")).role("server", async |_| Program::new("udp-server").serve().await);
        workload::describe(m, || Datagrams);
    }

    fn build(&self, params: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}

kit::args! {
    /// The keys of `[system]`.
    pub struct SqliteParams {
        /// The number of clients.
        #[schemars(range(min = 1, max = 100))]
        clients: usize = 2,
        /// Whether each commit syncs the log: `synchronous = FULL`, or else `NORMAL`.
        full_sync: bool = true,
    }
}

pub(crate) struct Sqlite;

impl System for Sqlite {
    type Params = SqliteParams;

    fn describe(m: &mut Manifest<Self>) {
        m.name("sqlite", "The threaded server, with its data in SQLite in WAL mode").executable(app("sqlite-server"));
        m.role("server", async |params| {
            Program::new("sqlite-server").args((!params.full_sync).then_some("--normal")).serve().await;
        });
        workload::describe(m, Tcp::default);
    }

    fn build(&self, params: &SqliteParams, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", params.clients);
    }
}
