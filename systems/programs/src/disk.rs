//! Six ways to keep a state on a disk, each with a bug that real file systems show. See `apps/disk`.

use sim::program::Program;
use sim::{Cluster, Manifest, System, planted};

use crate::apps::app;
use crate::clients::Tcp;
use crate::workload;

/// A module of `apps/disk`.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Storage {
    Truncation,
    Eviction,
    Full,
    Abort,
    Dsync,
    Moves,
}

kit::args! {
    /// The keys of `[system]`.
    pub struct Params {
        /// How the server keeps its state.
        storage: Storage = Storage::Truncation,
    }
}

pub(crate) struct Disk;

impl System for Disk {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name("disk", "The threaded server, with six ways to keep its state").executable(app("disk-server"));
        m.role("server", async |params| {
            let (module, has_bug) = match params.storage {
                Storage::Truncation => ("truncation", planted!("disk.cut-within-block")),
                Storage::Eviction => ("eviction", planted!("disk.reads-back")),
                Storage::Full => ("full", planted!("disk.reserves-a-hole")),
                Storage::Abort => ("abort", planted!("disk.unreadable-is-missing")),
                Storage::Dsync => ("dsync", planted!("disk.dsync-of-pointer")),
                Storage::Moves => ("moves", planted!("disk.truncates-draft")),
            };
            Program::new("disk-server").arg(module).args(has_bug.then_some("--bug")).serve().await;
        });
        workload::describe(m, Tcp::default);
        m.planted("disk.cut-within-block").breaks(["program"]).found_by("truncation", 3);
        m.planted("disk.reads-back").breaks(["linearizable"]).found_by("eviction", 20);
        m.planted("disk.reserves-a-hole").breaks(["linearizable"]).found_by("full", 20);
        m.planted("disk.unreadable-is-missing").breaks(["linearizable"]).found_by("abort", 20);
        m.planted("disk.dsync-of-pointer").breaks(["linearizable"]).found_by("dsync", 3);
        m.planted("disk.truncates-draft").breaks(["linearizable"]).found_by("moves", 3);
    }

    fn build(&self, _: &Params, cluster: &mut Cluster) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}
