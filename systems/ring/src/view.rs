//! The ring as a node knows it. A *view* is the statuses of all members, without their health.

use std::cell::RefCell;
use std::rc::Rc;

use seedbed::event::note;
use seedbed::{NodeId, always};

use crate::Params;
use crate::hashing::{HashRing, Layout};
use crate::members::{Members, Status};
use crate::notes::Viewed;

/// The ring before and after the changes that are under way.
pub struct Rings {
    /// The layout of both.
    pub layout: Layout,
    /// The table that they follow from. Its health is out of date.
    pub members: Members,
    /// The nodes that join, leave or are being removed. With strict quorums, the changes take effect in this order.
    pub changes: Vec<NodeId>,
    /// The present owners.
    pub now: HashRing,
    /// The next owners, if the ring changes: after the first change with strict quorums, and otherwise after all.
    pub next: Option<HashRing>,
}

impl Rings {
    fn new(members: &Members, params: &Params) -> Rc<Rings> {
        let layout = params.layout();
        // Removals come first: every other change waits for the dead node.
        let changes = [members.with(&[Status::Removing]), members.with(&[Status::Joining, Status::Leaving])].concat();
        let due = if params.sloppy { &changes } else { &changes[..changes.len().min(1)] };
        let now = members.with(&[Status::Up, Status::Leaving, Status::Removing]);
        let is_next = |node: &NodeId| now.contains(node) != due.contains(node);
        let next: Vec<NodeId> = members.iter().map(|(node, _)| node).filter(is_next).collect();
        let after = (next != now && !next.is_empty()).then(|| HashRing::new(&next, layout));
        let rings = Rings { layout, members: members.clone(), changes, now: HashRing::new(&now, layout), next: after };
        let rings = Rc::new(rings);
        note(Viewed(rings.clone()));
        // A bound on loads moves a few more.
        if layout.load_bound == 0.0 {
            let moves = (0..layout.partitions).find(|partition| rings.moves_needlessly(*partition, &now, &next));
            always!(
                moves.is_none(),
                "ring.only-changes-move-keys",
                partition = moves,
                "partition {} moves needlessly when the members change from {now:?} to {next:?}",
                moves.unwrap()
            );
        }
        rings
    }

    /// Whether a node that neither joins nor leaves gains a partition, although no owner of it leaves.
    fn moves_needlessly(&self, partition: u32, before: &[NodeId], after: &[NodeId]) -> bool {
        let [now, next] = self.owners(partition);
        let gains = |node: &NodeId| before.contains(node) && !now.contains(node);
        now.iter().all(|owner| after.contains(owner)) && next.iter().any(gains)
    }

    /// The owners of a partition now, and after the changes.
    pub fn owners(&self, partition: u32) -> [&[NodeId]; 2] {
        let now = self.now.owners(partition);
        [now, self.next.as_ref().map_or(now, |next| next.owners(partition))]
    }

    /// The nodes that each write of a partition goes to: the owners now, and after the changes.
    pub fn writers(&self, partition: u32) -> Vec<NodeId> {
        let [now, next] = self.owners(partition);
        let mut all = now.to_vec();
        all.extend(next.iter().filter(|node| !now.contains(node)));
        all
    }
}

/// What a node knows of the members, and the rings that follow from it.
pub struct View {
    params: Rc<Params>,
    members: RefCell<Rc<Members>>,
    rings: RefCell<Rc<Rings>>,
}

impl View {
    /// The view of a node that knows these members.
    pub fn new(members: Members, params: &Rc<Params>) -> View {
        let rings = RefCell::new(Rings::new(&members, params));
        View { params: params.clone(), members: RefCell::new(Rc::new(members)), rings }
    }

    /// The present rings.
    pub fn rings(&self) -> Rc<Rings> {
        self.rings.borrow().clone()
    }

    /// Whether no status has changed since these were the present rings.
    pub fn is_current(&self, rings: &Rc<Rings>) -> bool {
        Rc::ptr_eq(&self.rings.borrow(), rings)
    }

    /// The present table of members.
    pub fn members(&self) -> Rc<Members> {
        self.members.borrow().clone()
    }

    /// Changes the membership table, and rebuilds the rings if a status has changed.
    pub fn change<T>(&self, change: impl FnOnce(&mut Members) -> T) {
        change(Rc::make_mut(&mut self.members.borrow_mut()));
        let members = self.members();
        if !members.has_view_of(&self.rings().members) {
            self.rings.replace(Rings::new(&members, &self.params));
        }
    }
}
