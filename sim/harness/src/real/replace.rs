//! The command `replace`, and the servers of a system that has it.

use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

use seedbed_core::api::task;
use seedbed_core::base::{BootRecord, NodeId};

use super::cluster::Cluster;
use super::directory::Directory;
use super::node::{Node, ServerCommand};
use super::record::Record;
use super::{Error, System};

/// A system whose servers can be replaced once they have lost data. Its servers must all have one role.
///
/// A server that has forgotten its promises must never speak for its former self. So its replacement has the same name
/// and address, but another *generation*, and the protocol must treat it as another member. The generation is 0 for a
/// server that `init` has created. For a replacement it is random, because no counter would survive the lost disk.
///
/// See [`Executable::replaceable`](super::Executable::replaceable).
pub trait Replace: System {
    /// Runs a server, in place of the function of its role. Returns only if the server has lost data and cannot go on.
    fn serve(params: Rc<Self::Params>, generation: u32) -> impl Future<Output = ()> + 'static;

    /// Returns whether the cluster works without the current node, whose server is not running.
    fn works_without_this_server(params: Rc<Self::Params>) -> impl Future<Output = bool> + 'static;

    /// Makes the running server a member in place of all other generations of its node, and returns once it has caught
    /// up. This is called at every boot of a replacement, since an earlier call may have been interrupted.
    fn join(params: Rc<Self::Params>, generation: u32) -> impl Future<Output = ()> + 'static;
}

/// The commands `node` and `replace` of a system that implements [`Replace`].
pub(super) struct Commands<P> {
    pub node: ServerCommand<P>,
    pub replace: ServerCommand<P>,
}

impl<P> Commands<P> {
    pub(super) fn of<S: Replace<Params = P>>() -> Commands<P> {
        Commands { node: run_server::<S>, replace: replace::<S> }
    }
}

fn run_server<S: Replace>(cluster: &Cluster<S::Params>, server: NodeId) -> Result<u8, Error> {
    let (node, _locked) = Node::server(cluster, server)?;
    let params = cluster.params.clone();
    let generation = node.record.generation;
    let lost = lost_data(&cluster.directory(server));
    let main = async move {
        if generation != 0 {
            task::spawn(join::<S>(params.clone(), generation));
        }
        S::serve(params, generation).await;
        // The exit frees the directory and the address for the replacement.
        lost.report()
    };
    Err(node.run(cluster, main))
}

fn replace<S: Replace>(cluster: &Cluster<S::Params>, server: NodeId) -> Result<u8, Error> {
    // Damage is expected here, but the directory may also be another node's, or have an unknown format.
    cluster.directory(server).inspect()?;
    let locked = cluster.directory(server).lock()?;
    let listener = cluster.listen(server)?;

    let generation = (RandomState::new().hash_one("generation") as u32).max(1);
    let record = Record { boot: BootRecord { boots: 1, ..BootRecord::INITIALISED }, generation };
    let node = Node { id: server, listener: Some(listener), record: record.clone() };
    let params = cluster.params.clone();
    let name = cluster.name_of(server).to_owned();
    let replacement = async move {
        // Otherwise there is nobody to copy from, and the old directory may be all that can save the cluster.
        if !S::works_without_this_server(params.clone()).await {
            return Err(Error::failed(format!(
                "the cluster does not answer without {name}, so nothing was changed\n\
                 help: a majority of the servers must be intact and running; start them with `up` or `node`"
            )));
        }
        let locked = locked.start_over(&record)?;
        tracing::info!("copying the data of the other servers; if this is interrupted, `node {name}` continues it");
        seedbed_core::select! {
            () = S::serve(params.clone(), generation) => return Err(lost_data(&locked.directory)),
            () = S::join(params, generation) => {}
        }
        println!("replaced {name}; the command `node {name}` starts it");
        Ok(())
    };
    Err(node.run(cluster, async { replacement.await.map_or_else(Error::report, |()| 0) }))
}

async fn join<S: Replace>(params: Rc<S::Params>, generation: u32) {
    S::join(params, generation).await;
    tracing::info!("this server is a replacement, and has caught up");
}

fn lost_data(directory: &Directory) -> Error {
    Error::failed(format!("`{}` has lost data\nhelp: {}", directory.path.display(), directory.remedy()))
}
