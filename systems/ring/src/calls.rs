//! How a node calls others.

use kit::tasks::Tasks;
use seedbed::{NodeId, reachable, rpc};

use crate::messages::{PORT, Reply, Request, Ring};
use crate::server::Node;

impl Node {
    /// This node, for a step that relies on its present view. With strict quorums the step's requests are *fenced*: a
    /// node with another view refuses them.
    pub(super) fn fenced(&self) -> Node {
        Node { fence: (!self.params.sloppy).then(|| self.view.rings()), ..self.clone() }
    }

    /// Calls a node. None if it does not reply in time.
    pub(super) async fn ask(&self, node: NodeId, request: &Request) -> Option<Reply> {
        let fenced = self.fence.as_ref().map(|rings| Request::Fenced(rings.members.clone(), Box::new(request.clone())));
        let reply = rpc::call::<Ring>(node.port(PORT), fenced.as_ref().unwrap_or(request), self.params.attempt()).await;
        let reply = reply.ok();
        self.monitor.called(node, request, reply.as_ref(), fenced.is_some());
        match &reply {
            Some(Reply::OtherView(theirs)) => drop(self.merge_members(theirs).await),
            Some(_) => {}
            None => timed_out(request),
        }
        reply
    }

    /// Calls several nodes at once. Returns each with its reply.
    pub(super) async fn ask_all(&self, nodes: &[NodeId], request: &Request) -> Vec<(NodeId, Option<Reply>)> {
        let mut tasks = Tasks::default();
        for &other in nodes {
            let node = self.clone();
            let request = request.clone();
            tasks.spawn(async move { (other, node.ask(other, &request).await) });
        }
        tasks.join().await
    }

    /// Sends a request, and waits for no reply.
    pub(super) fn tell(&self, node: NodeId, request: &Request) {
        self.monitor.called(node, request, None, false);
        let _ = rpc::send::<Ring>(node.port(PORT), request);
    }
}

fn timed_out(request: &Request) {
    match request {
        Request::Read(_) => reachable!("ring: the read of a replica times out"),
        Request::Merge(_) => reachable!("ring: the write of a replica times out"),
        Request::Compare(_) => reachable!("ring: a comparison of Merkle trees times out"),
        Request::MayPurge(..) => reachable!("ring: the proposal of a purge times out"),
        Request::Purge(_) => reachable!("ring: a purge times out"),
        Request::Ping(_) => reachable!("ring: a probe times out"),
        Request::PingReq(_) => reachable!("ring: an indirect probe times out"),
        Request::Gossip(_) => reachable!("ring: gossip times out"),
        Request::Transferred => reachable!("ring: the poll of a transfer times out"),
        _ => {}
    }
}
