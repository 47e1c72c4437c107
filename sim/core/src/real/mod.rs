//! The real back end: one node in one process, on tokio's current-thread runtime.
//!
//! It is compiled in place of the simulator under `--cfg seedbed_real`. Most modules of `api`, such as `time`, `task`
//! and `rpc`, are the same files in both builds, and find a [`world`] and a [`kernel`] with the same methods. The other
//! modules have a second implementation here.
//!
//! | file | contents |
//! |---|---|
//! | `world`, `kernel` | the cluster as this node sees it; tasks, timers and clocks |
//! | `fs`, `net`, `tcp` | the API for files, datagrams and streams |
//! | `event`, `probe` | events become log lines, and only `always!` is still checked |
//! | `transport` | carries datagrams between processes, over TCP |
//! | `lookup` | finds the addresses for host names |
//! | `wire` | the handshake and the frames of those connections |

pub mod event;
pub mod fs;
pub mod kernel;
mod lookup;
pub mod net;
pub mod probe;
mod tcp;
mod transport;
mod wire;
pub mod world;

use std::io;
use std::path::PathBuf;

pub use transport::foreign_cluster;

use crate::base::{BootRecord, NodeId, NodeSpec};

/// Files whose names begin with this belong to the back end. `fs::read_dir` does not list them in the disk's root.
pub const RESERVED_PREFIX: &str = "seedbed-node.";

/// A node of the cluster.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its name, role and group.
    pub spec: NodeSpec,
    /// The `HOST:PORT` at which it listens. A client has none, and is answered over its own connections.
    pub address: Option<String>,
}

/// Replaces the stored record of a node's boots, atomically and durably.
pub type SaveBootRecord = Box<dyn Fn(&BootRecord) -> io::Result<()>>;

/// Everything that a process needs in order to run a node.
pub struct Config {
    /// Identifies the cluster. Peers with another value are refused.
    pub fingerprint: u64,
    /// All nodes, in the order of their ids.
    pub members: Vec<Member>,
    /// The node that this process runs.
    pub this: NodeId,
    /// The socket at the node's address, unless it is a client.
    pub listener: Option<std::net::TcpListener>,
    /// The absolute path of the directory that stands for the node's disk.
    pub files: PathBuf,
    /// The record of boots, which includes this boot.
    pub boot_record: BootRecord,
    /// Stores a change to that record.
    pub save_boot_record: SaveBootRecord,
}

/// Runs `main` as the first task of the node, and exits the process with the code that it returns.
///
/// Every exit is like the fault `kill`, so no destructor runs. A panic in any task exits with the code 101.
///
/// # Errors
///
/// Returns only if the runtime cannot start.
pub fn run(mut config: Config, main: impl Future<Output = u8> + 'static) -> io::Error {
    // In the simulator a panic crashes the whole node, whereas tokio would let the other tasks go on.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(101);
    }));

    let listener = config.listener.take();
    world::enter(config);
    let node = async {
        if let Some(Err(error)) = listener.map(transport::start_accepting) {
            return error;
        }
        let main = Box::pin(async { std::process::exit(main.await.into()) });
        world::with(|world| world.kernel.spawn(main, std::panic::Location::caller()));
        kernel::fire_timers().await
    };
    match tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(fs::SYNC_THREADS).build() {
        Ok(runtime) => tokio::task::LocalSet::new().block_on(&runtime, node),
        Err(error) => error,
    }
}
