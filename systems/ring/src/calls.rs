//! How a node calls others, and replies to them.

use std::future::poll_fn;
use std::task::Poll;

use seedbed::rpc::Responder;
use seedbed::{NodeId, buggify, reachable, rpc};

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

    /// Calls several nodes at once, and passes each reply to `on_reply` as it arrives.
    pub(super) async fn ask_each(
        &self,
        nodes: &[NodeId],
        request: &Request,
        mut on_reply: impl FnMut(NodeId, Option<Reply>),
    ) {
        let mut calls: Vec<_> = nodes.iter().map(|&node| (node, Box::pin(self.ask(node, request)))).collect();
        poll_fn(|cx| {
            calls.retain_mut(|(node, call)| {
                let Poll::Ready(reply) = call.as_mut().poll(cx) else { return true };
                on_reply(*node, reply);
                false
            });
            if calls.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Calls several nodes at once. Returns each with its reply.
    pub(super) async fn ask_all(&self, nodes: &[NodeId], request: &Request) -> Vec<(NodeId, Option<Reply>)> {
        let mut replies = Vec::with_capacity(nodes.len());
        self.ask_each(nodes, request, |node, reply| replies.push((node, reply))).await;
        replies
    }

    /// Sends a request, and waits for no reply.
    pub(super) fn tell(&self, node: NodeId, request: &Request) {
        self.monitor.called(node, request, None, false);
        let _ = rpc::send::<Ring>(node.port(PORT), request);
    }
}

/// Sends the reply to a request.
pub(super) fn respond(responder: Responder<Ring>, reply: &Reply) {
    if !buggify!("ring.reply-dropped") {
        responder.send(reply);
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
