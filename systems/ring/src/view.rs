//! The ring as a node knows it.

use std::cell::RefCell;
use std::rc::Rc;

use sim::{NodeId, always};

use crate::hashing::{HashRing, Layout};
use crate::members::{Members, Status};

/// The ring before and after the changes that are under way.
pub struct Rings {
    /// The layout of both.
    pub layout: Layout,
    /// The present owners, which serve reads.
    pub now: HashRing,
    /// The next owners, if the ring changes.
    pub next: Option<HashRing>,
}

impl Rings {
    fn new(members: &Members, layout: Layout) -> Rings {
        let now = members.with(&[Status::Up, Status::Leaving]);
        let next = members.with(&[Status::Up, Status::Joining]);
        let after = (next != now && !next.is_empty()).then(|| HashRing::new(&next, layout));
        let rings = Rings { layout, now: HashRing::new(&now, layout), next: after };
        // A bound on loads moves a few more.
        if layout.load_bound == 0.0 {
            let moves = (0..layout.partitions).find(|partition| rings.moves_needlessly(*partition, &now, &next));
            always!(moves.is_none(), "ring.only-changes-move-keys", "partition {moves:?} of {now:?} and {next:?}");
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
        let are_different = (1..now.len()).all(|nth| !now[..nth].contains(&now[nth]));
        always!(are_different, "ring.owners-are-different", "{now:?} own partition {partition}");
        let mut all = now.to_vec();
        all.extend(next.iter().filter(|node| !now.contains(node)));
        all
    }
}

/// What a node knows of the members, and the rings that follow from it.
pub struct View {
    layout: Layout,
    members: RefCell<Members>,
    rings: RefCell<Rc<Rings>>,
}

impl View {
    /// The view of a node that knows these members.
    pub fn new(members: Members, layout: Layout) -> View {
        let rings = Rc::new(Rings::new(&members, layout));
        View { layout, members: RefCell::new(members), rings: RefCell::new(rings) }
    }

    /// The present rings.
    pub fn rings(&self) -> Rc<Rings> {
        self.rings.borrow().clone()
    }

    /// Reads the table of members.
    pub fn members<T>(&self, read: impl FnOnce(&Members) -> T) -> T {
        read(&self.members.borrow())
    }

    /// Changes the membership table, and rebuilds the rings if a status has changed, which it reports.
    pub fn change<T>(&self, change: impl FnOnce(&mut Members) -> T) -> (T, bool) {
        let mut members = self.members.borrow_mut();
        let before = members.statuses();
        let result = change(&mut members);
        let has_changed = members.statuses() != before;
        if has_changed {
            *self.rings.borrow_mut() = Rc::new(Rings::new(&members, self.layout));
        }
        (result, has_changed)
    }
}
