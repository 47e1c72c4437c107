//! The pairs of a baseline, and their points. A point holds one request of a pair before one of its writes.

use std::collections::BTreeSet;

use check::sort;
use seedbed::attempt::{Nodes, SuiteRequest};
use serde::{Deserialize, Serialize};

use super::candidates::{self, Candidate};
use super::users::Users;
use super::writes::Write;
use crate::applications::JOB_DELAY;
use crate::applications::traffic::{Key, Traffic};
use crate::servers::config::suite::Suite;

/// A request is paired with at most this many of the candidates that follow it.
const NEIGHBOURS: usize = 3;

#[derive(Clone, Serialize, Deserialize)]
pub(in super::super) struct Pair {
    /// The index of the earlier request. Both are sent on the data from before it.
    pub request: usize,
    pub(super) rival: Rival,
    /// A name such as `PUT /prices/* with GET /prices/*`, and the test of the earlier request.
    pub identity: SuiteRequest,
    /// Whether either request causes writes for which it does not wait.
    pub(super) has_job: bool,
    /// Whether the job of an earlier request may still be running.
    pub(super) follows_job: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rival {
    OwnJob,
    Copy,
    /// The later request with this index.
    Neighbour(usize),
}

#[derive(Clone, Serialize, Deserialize)]
pub(in super::super) struct RacePoint {
    /// The index of the pair.
    pub pair: usize,
    /// Which request is held: 0 for the earlier one, and 1 for its neighbour.
    pub(super) held: usize,
    /// The write before which it is held, as that was in the baseline.
    pub(super) write: Write,
    rank: Rank,
}

/// The groups of points, in the order in which they are tried.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Rank {
    /// The two requests have a test, a resource or a statement in common.
    Related,
    /// One follows the other, and the runner does not tell whether they are in the same test.
    Adjacent,
    /// The second tier: the write is bookkeeping, or an earlier point has the same endpoints and the same statements.
    SecondTier,
}

#[derive(Default, Serialize, Deserialize)]
pub(in super::super) struct Pairs {
    /// In the order of their earlier requests.
    pub all: Vec<Pair>,
    /// The names of the further pairs that cannot be sent.
    pub unsendable: BTreeSet<String>,
}

impl RacePoint {
    /// Finds the write among those that its request makes on the data of the pair, which may be others. For example, an
    /// `UPDATE` of the baseline is an `INSERT` if the earlier request has not created its row.
    pub(super) fn write_among<'w>(&self, writes: &'w [Write]) -> Option<&'w Write> {
        let same = writes.iter().find(|write| write.name == self.write.name && write.namesakes == self.write.namesakes);
        same.or_else(|| writes.get(self.write.position))
    }

    pub(in super::super) fn is_in_first_tier(&self) -> bool {
        self.rank != Rank::SecondTier
    }
}

impl Pairs {
    /// Lists the pairs of a baseline, and their points in the order in which they are tried.
    pub(in super::super) fn list(
        traffic: &Traffic,
        suite: &Suite,
        nodes: &Nodes,
        polls: &BTreeSet<Key>,
    ) -> (Pairs, Vec<RacePoint>) {
        let candidates = candidates::list(traffic, suite, nodes, polls);
        let users = Users::of(traffic);
        let mut pairs = Pairs::default();
        let mut points = Vec::new();
        let mut seen = BTreeSet::new();
        for (position, first) in candidates.iter().enumerate().filter(|(_, first)| first.changes_data()) {
            let began = |candidate: &Candidate| traffic.requests[candidate.index].began;
            let latest_with_job = candidates[..position].iter().rfind(|earlier| earlier.has_job());
            let follows_job = latest_with_job.is_some_and(|earlier| began(first) < began(earlier) + JOB_DELAY);
            for (rival, second, rank) in rivals(first, &candidates[position + 1..], &users) {
                let pair = Pair::new(first, rival, second, follows_job);
                if !first.is_sendable || !second.is_sendable {
                    pairs.unsendable.insert(pair.identity.name);
                    continue;
                }

                for (held, write) in holds(first, rival, second) {
                    let endpoints = (pair.identity.name.clone(), &first.status, &second.status);
                    // The same write may be safe after the creation of its row, and racy after a mere read of that.
                    let window = (&write.previous, &write.name, write.namesakes > 0);
                    let kind = (endpoints, first.subject == second.subject, held, window);
                    let rank = if !write.is_bookkeeping && seen.insert(kind) { rank } else { Rank::SecondTier };
                    points.push(RacePoint { pair: pairs.all.len(), held, write: write.clone(), rank });
                }
                pairs.all.push(pair);
            }
        }
        // The points of one pair stay together, so that they share its serial orders through a snapshot.
        sort::by_key(&mut points, |point| (point.rank, point.pair));
        (pairs, points)
    }
}

impl Pair {
    fn new(first: &Candidate, rival: Rival, second: &Candidate, follows_job: bool) -> Pair {
        let rival_name = match rival {
            Rival::OwnJob => "its job",
            Rival::Copy => "its copy",
            Rival::Neighbour(_) => &second.name,
        };
        let identity = SuiteRequest { name: format!("{} with {rival_name}", first.name), test: first.test.clone() };
        Pair { request: first.index, rival, identity, has_job: first.has_job() || second.has_job(), follows_job }
    }
}

/// The rivals of a request, each with the request that provides it.
fn rivals<'c>(first: &'c Candidate, later: &'c [Candidate], users: &Users) -> Vec<(Rival, &'c Candidate, Rank)> {
    let mut rivals = Vec::new();
    if first.has_job() && !holds(first, Rival::OwnJob, first).is_empty() {
        rivals.push((Rival::OwnJob, first, Rank::Related));
    }
    rivals.push((Rival::Copy, first, Rank::Related));

    for (distance, second) in later.iter().take(NEIGHBOURS).enumerate() {
        // No client could send a request before it has got the identifiers that it uses.
        let must_follow = second.depends_on >= Some(first.index);
        if must_follow || second.is_copy_of(first, users) {
            continue;
        }
        if first.is_related_to(second) {
            rivals.push((Rival::Neighbour(second.index), second, Rank::Related));
        } else if distance == 0 && first.test.is_none() {
            rivals.push((Rival::Neighbour(second.index), second, Rank::Adjacent));
        }
    }
    rivals
}

/// The values of [`RacePoint::held`] and [`RacePoint::write`] for a pair.
fn holds<'c>(first: &'c Candidate, rival: Rival, second: &'c Candidate) -> Vec<(usize, &'c Write)> {
    let of_first = first.writes.iter().map(|write| (0, write));
    match rival {
        // No job exists before the first write.
        Rival::OwnJob => of_first.skip(1).filter(|(_, write)| !write.is_background).collect(),
        Rival::Copy => of_first.collect(),
        Rival::Neighbour(_) => {
            // The baseline does not show what a refused request would write. Its competitor's writes stand for that.
            let model = if second.writes.is_empty() && second.is_refused() { first } else { second };
            of_first.chain(model.writes.iter().map(|write| (1, write))).collect()
        }
    }
}
