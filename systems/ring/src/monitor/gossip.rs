//! The rules of the failure detector and of gossip (SWIM, sections 3 and 4).

use seedbed::collections::{Map, Set};
use seedbed::time::{self, Instant};
use seedbed::{NodeId, always};

use crate::gossip::INDIRECT_PROBES;
use crate::members::{Health, Member, Members, Status};
use crate::messages::{Reply, Request};
use crate::server::Node;

/// What the monitor has seen of the protocol periods.
#[derive(Default)]
pub(super) struct Rounds {
    /// The entry of each suspect, and the end of the first period in which it had that entry.
    suspects: Map<NodeId, (Member, Instant)>,
    /// For how many periods each member was not probed, by its generation.
    unprobed: Map<(NodeId, u64), usize>,
}

/// The order of entries: a later membership, a later status, a later incarnation, and then bad news.
fn rank(member: Option<Member>) -> Option<(u64, Status, u64, bool, bool)> {
    member.map(|of| (of.generation, of.status, of.incarnation, of.health == Health::Dead, of.health == Health::Suspect))
}

/// This node's table is nowhere older than that one.
pub(super) fn has_merged(node: &Node, theirs: &Members) {
    let mine = node.view.members();
    let older = theirs.iter().find(|(of, member)| rank(mine.get(*of)) < rank(Some(*member))).map(|(of, _)| of);
    always!(
        older.is_none() || node.monitor.records.has_failed.get(),
        "ring.tables-are-merged",
        expected = theirs.get(older.unwrap()),
        actual = mine.get(older.unwrap()),
        "keeps an older entry of {} than it has received",
        older.unwrap().name()
    );
}

/// A merge takes the later of two entries, and refutes a suspicion of the node itself. `before` is the node's table.
pub(crate) fn merged(node: &Node, before: &Members, theirs: &Members) {
    for (of, member) in node.view.members().iter() {
        let later = [before.get(of), theirs.get(of)].into_iter().max_by_key(|member| rank(*member)).flatten();
        let refuted = later.filter(|later| of == node.me && later.health != Health::Alive);
        let refuted = refuted.map(|of| Member { incarnation: of.incarnation + 1, health: Health::Alive, ..of });
        always!(
            Some(member) == refuted.or(later),
            "ring.later-entries-win",
            expected = refuted.or(later),
            actual = member,
            "a merge leaves the wrong entry of {}",
            of.name()
        );
    }
}

pub(super) fn answered(node: &Node, request: &Request, reply: &Reply) {
    match (request, reply) {
        (Request::Gossip(theirs), Reply::Ok) => has_merged(node, theirs),
        (Request::Ping(hash), Reply::Up(table)) => {
            let mine = node.view.members();
            always!(
                table.as_ref().map_or(mine.hash() == *hash, |table| *table == *mine),
                "ring.probes-carry-news",
                "answers a probe without its current table, which the sender lacks"
            );
        }
        (Request::PingReq(other), _) => {
            let calls = node.monitor.step().calls.borrow();
            let is_up = calls.iter().any(|call| call.to == *other && matches!(call.reply, Some(Reply::Up(_))));
            always!(
                is_up == matches!(reply, Reply::Ok),
                "ring.indirect-probes-are-relayed",
                "answers {reply:?} to an indirect probe of {} (reached: {is_up})",
                other.name()
            );
        }
        _ => {}
    }
}

/// A probe that is answered exchanges the tables. One that is not, is repeated through other nodes. The node is
/// suspected exactly if none of these has an answer. Each member is probed in every round.
pub(crate) fn probed(node: &Node, other: NodeId, is_suspected: bool) {
    let step = node.monitor.step();
    let members = node.view.members();
    let calls = step.calls.borrow();
    let direct = calls.iter().find(|call| call.to == other && matches!(call.request, Request::Ping(_)));
    let indirect = || calls.iter().filter(|call| matches!(call.request, Request::PingReq(of) if of == other));
    let helpers: Set<NodeId> = indirect().map(|call| call.to).filter(|to| ![node.me, other].contains(to)).collect();
    let reply = direct.and_then(|call| call.reply.as_ref());

    // After an answer, each side must have learned what the other knows.
    if let Some(Reply::Up(Some(theirs))) = reply {
        has_merged(node, theirs);
        let has_news = step.members.iter().any(|(of, member)| rank(Some(member)) > rank(theirs.get(of)));
        let is_sent = calls.iter().any(|call| call.to == other && matches!(call.request, Request::Gossip(_)));
        always!(
            is_sent || !has_news,
            "ring.gossip-goes-both-ways",
            "does not send its newer entries to {}",
            other.name()
        );
    }

    // Only a node whose state has not changed during the probe must have been asked to help.
    let is_silent = direct.is_some() && reply.is_none() && !indirect().any(|call| call.is_ok());
    let could_help = |of: &NodeId| ![node.me, other].contains(of) && step.members.get(*of) == members.get(*of);
    let enough = members.with(&[Status::Up]).into_iter().filter(could_help).count().min(INDIRECT_PROBES);
    let is_right = match is_suspected {
        true => is_silent && helpers.len() >= enough && !members.is_alive(other),
        false => !is_silent || !step.was_alive(node, other),
    };
    always!(
        is_right,
        "ring.silent-nodes-are-suspected",
        "misjudges {} after probes through {helpers:?} (silent: {is_silent}, suspected: {is_suspected})",
        other.name()
    );

    // A member that is probed first in one round and last in the next waits for almost two rounds.
    let unprobed = &mut node.monitor.records.rounds.borrow_mut().unprobed;
    let most = 2 * members.iter().count();
    for (of, member) in members.iter() {
        let periods = unprobed.entry((of, member.generation)).or_default();
        *periods = if [node.me, other].contains(&of) || member.status == Status::Left { 0 } else { *periods + 1 };
        always!(*periods < most, "ring.each-member-is-probed", "has not probed {} for {periods} periods", of.name());
    }
}

/// A node ends a period without a probe only if it is the only member.
pub(crate) fn probed_nobody(node: &Node) {
    let members = node.view.members().with(&Status::MEMBERS);
    always!(
        members.iter().all(|of| *of == node.me),
        "ring.only-the-last-member-is-alone",
        "probes nobody, although the members are {members:?}"
    );
    node.monitor.records.has_heard.set(true);
}

/// At the end of a period, exactly those are declared dead that were suspects in one incarnation for the timeout.
/// `before` is the table before that.
pub(crate) fn declared_dead(node: &Node, before: &Members) {
    let suspects = &mut node.monitor.records.rounds.borrow_mut().suspects;
    suspects.retain(|of, (member, _)| before.get(*of) == Some(*member));
    let after = node.view.members();
    let timeout = node.params.suspicion_timeout.duration();
    for (of, member) in before.iter() {
        let is_due = member.health == Health::Suspect
            && suspects.entry(of).or_insert((member, time::now())).1.elapsed() >= timeout;
        let due = if is_due { Member { health: Health::Dead, ..member } } else { member };
        always!(
            after.get(of) == Some(due),
            "ring.suspects-die-at-the-timeout",
            expected = due,
            actual = after.get(of),
            "ends a period with the wrong entry of {}; a suspect is dead after {timeout:?} in one incarnation",
            of.name()
        );
    }
}
