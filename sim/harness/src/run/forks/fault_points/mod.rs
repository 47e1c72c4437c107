//! The fault points of a cluster test: one fault in each run, at each place of the parts that the test has marked.
//!
//! A *site* is a message, a call on a file or an await, and a *fault point* is one fault at one site. At the first
//! mark, a lookahead runs the rest of the test without a fault. This *baseline* lists the points.
//! The run itself then is the same as its baseline up to the site of its point, and draws from its own seed from there
//! on.
//!
//! [`SEEDS_PER_BASELINE`] consecutive seeds share the start of the test and its baseline, and so continue from one
//! snapshot at the mark. With 46 points, these seeds have the following runs:
//!
//! | seeds | runs |
//! |---|---|
//! | 0 | the baseline itself, so that the checkers see it too |
//! | 1 to 46 | each point once, in a random order, so that the first seeds are a fair sample |
//! | 47 to 99,999 | the same points again and again, with other draws after the fault |
//! | from 100,000 | the same for another baseline |
//!
//! | file | contents |
//! |---|---|
//! | `site` | which occurrences are sites |
//! | `list` | the faults at a site, including its crash states |
//! | `point` | injects and describes one fault |

mod list;
mod point;
mod site;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};

use seedbed_core::api::node;
use seedbed_core::base::{NodeId, Time};
use seedbed_core::observation::occurrence::Occurrence;
use seedbed_core::world::{self, EventBudget};
use serde::{Deserialize, Serialize};

use super::attempt::{fail_as_vacuous, fail_for_lost_lookahead};
use super::snapshots::{self, Lookahead};
use crate::run::control::{Control, Rules};
use crate::run::injector::Injector;
use crate::run::prepare::Prepared;
use crate::run::report::Report;
use crate::scenario::PointName;
use list::List;
use point::{CrashState, Moment, Point, PointFault};
pub use site::Await;
use site::Site;

/// The value of `seeds_per_setup` in the scenario of a test with fault points.
pub const SEEDS_PER_BASELINE: u64 = 100_000;

/// After its fault, a run is in a runaway loop if it keeps having this many times the events of its whole baseline in
/// each second. A baseline lasts for at least a second, so steady traffic stays far below that.
const RUNAWAY_FACTOR: u64 = 4;

/// The bounds of the time for which it must do so. A loop of round trips has about 30,000 events per second.
const MIN_RUNAWAY_SECONDS: u64 = 10;
const MAX_RUNAWAY_SECONDS: u64 = 30;

/// A recovery may do much more than a small baseline. This many events take about a CPU second.
const MIN_RUNAWAY_EVENTS: u64 = 500_000;

/// The name of the fault in reports.
const RULE: &str = "fault-point";

thread_local! {
    // Each run has a thread of its own.
    static STATE: RefCell<State> = RefCell::default();
}

/// The kinds of fault in a marked part.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    crashes: bool,
    bad_links: bool,
    disk_errors: bool,
    /// As in the swarms of programs, unreadable data counts as damage, which a system need not survive by default.
    read_errors: bool,
    cancellations: bool,
    /// The names of the nodes that get no fault of their own.
    spare: Vec<String>,
    /// The longest delay of a message.
    delay: Time,
}

impl Default for Settings {
    fn default() -> Settings {
        // Many clients give up after 30 seconds.
        let delay = Time::from_secs(40);
        Settings {
            crashes: true,
            bad_links: true,
            disk_errors: true,
            read_errors: false,
            cancellations: true,
            spare: Vec::new(),
            delay,
        }
    }
}

/// What the report of a run says about the points.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// The number of points of its baseline.
    pub total: usize,
    /// The index of the point whose fault it has injected.
    pub tried: Option<usize>,
    /// The name of the point that its seed has chosen. The baseline has the names of all points, in their order.
    pub names: Vec<PointName>,
    /// The kinds of site that have points: `message`, `await`, or a call on a file, such as `rename`.
    pub sites: BTreeSet<String>,
}

/// A marked part that has not ended yet.
struct Part {
    settings: Settings,
    /// The node of the test itself. Neither it nor another node with its role can lose power or be killed.
    client: NodeId,
    name_message: fn(&[u8]) -> String,
    injector: Weak<Injector>,
    /// The index of the rule that is reserved for its fault.
    rule: usize,
}

/// The result of the lookahead.
#[derive(Serialize, Deserialize)]
struct Baseline {
    points: Vec<Point>,
    /// The number of events of the whole run.
    events: u64,
}

#[derive(Default)]
struct State {
    stage: Stage,
    part: Option<Rc<Part>>,
    /// The number of sites so far, in all parts.
    sites: u64,
    listed: Option<Listed>,
    baseline_events: u64,
}

#[derive(Default)]
enum Stage {
    #[default]
    BeforeMark,
    /// This process is the lookahead.
    Listing(List),
    /// The lookahead had no result, as a rule because the test fails without a fault. The run will show that too.
    Unlisted,
    /// The run is the baseline.
    WithoutFault,
    /// The site of the point with this index is still to come.
    Waiting(usize, Point),
    /// A call on this node has failed, as the sentence says, and the node is to lose power at this moment.
    AwaitingPowerLoss(NodeId, Moment, String),
    /// The sentence describes the fault.
    Injected(String),
}

impl Control<'_> {
    /// Begins a marked part of the test that runs on `client`. `name_message` describes a message in a few words.
    ///
    /// # Errors
    ///
    /// If another part has not ended.
    pub fn begin_fault_points(
        &self,
        settings: Settings,
        client: NodeId,
        name_message: fn(&[u8]) -> String,
    ) -> Result<Rules, &'static str> {
        if STATE.with_borrow(|state| state.part.is_some()) {
            return Err("expected one marked part at a time, found a second; heal the first `fault_points` before it");
        }
        if STATE.with_borrow(|state| matches!(state.stage, Stage::BeforeMark)) {
            let stage = self.prepared.choose_point();
            STATE.with_borrow_mut(|state| state.stage = stage);
        }

        let injector = &self.prepared.injector;
        let rule = injector.reserve_rule(RULE);
        let part = Part { settings, client, name_message, injector: Rc::downgrade(injector), rule };
        STATE.with_borrow_mut(|state| state.part = Some(Rc::new(part)));
        injector.set_observer(Some((site::watch(), Rc::new(observe))));
        Ok(Rules(rule..rule + 1))
    }

    /// Ends the marked part. Its fault must still be [healed](Control::heal).
    pub fn end_fault_points(&self) {
        let part = STATE.with_borrow_mut(|state| state.part.take());
        let due =
            STATE.with_borrow_mut(|state| state.take_due_power_loss(Moment::Heal, "at the end of the marked part"));
        if let Some((part, node)) = part.zip(due) {
            part.cut_power(node, CrashState::AllLost);
        }
        // After a disk error, the messages of a node still show whether it carries on.
        if world::with(|world| world.faults.disk_error.is_none()) {
            self.prepared.injector.set_observer(None);
        }
    }
}

impl Prepared<'_> {
    /// Lists the points, and chooses one by the seed. The call also returns in the lookahead and in each continuation.
    fn choose_point(&self) -> Stage {
        let Baseline { mut points, events } = match self.fork_lookahead() {
            Lookahead::InChild => {
                // A later reseeding must not give the seed another point.
                self.injector.cancel_reseeding();
                return Stage::Listing(List::new());
            }
            Lookahead::Ended(baseline, files) => {
                world::with(|world| world.host.files.include(&files));
                baseline
            }
            Lookahead::Failed => return Stage::Unlisted,
        };
        snapshots::note_progress();

        let total = points.len();
        let sites = points.iter().map(|point| point.site.kind().to_owned()).collect();
        let listed = Listed { total, tried: None, names: point::names(&points), sites };
        STATE.with_borrow_mut(|state| state.listed = Some(listed));
        STATE.with_borrow_mut(|state| state.baseline_events = events);
        let position = self.pass_mark().unwrap_or(self.run.seed) % SEEDS_PER_BASELINE;
        if position == 0 || total == 0 {
            return Stage::WithoutFault;
        }
        let index = (position - 1) as usize % total;
        STATE.with_borrow_mut(|state| {
            let listed = state.listed.as_mut().expect("the points have just been listed");
            listed.names = vec![listed.names.swap_remove(index)];
        });
        Stage::Waiting(index, points.swap_remove(index))
    }
}

/// Shows an await on the running node to the faults, and returns whether one has cancelled its future. `report` must
/// report the event for which rules wait.
pub fn announce_await(at: Await, report: impl FnOnce()) -> bool {
    let node = node::this();
    world::with(|world| world.faults.cancellable = Some((node, at.place.clone())));
    report();
    if world::with(|world| world.faults.cancellable.is_some()) {
        visit(|_| Some(Site::Await(node, at)));
    }
    world::with(|world| world.faults.cancellable.take()).is_none()
}

/// Whether the test has reached its first marked part.
pub(in crate::run) fn has_begun() -> bool {
    STATE.with_borrow(|state| !matches!(state.stage, Stage::BeforeMark))
}

/// Whether the running incarnation of a node has had the disk error of a fault point, and so may be about to stop.
pub fn has_had_disk_error(node: NodeId) -> bool {
    world::with(|world| world.has_had_disk_error(node))
}

/// Follows what a node does after its disk error, and passes the sites on.
fn observe(node: NodeId, occurrence: Occurrence<'_>) {
    match occurrence {
        Occurrence::Sent(seen) if seen.peer != node => world::with(|world| world.note_answer_after_disk_error(node)),
        Occurrence::Delivered(seen) if seen.peer != node => world::with(|world| world.note_work_after_disk_error(node)),
        _ => {}
    }
    visit(|part| Site::of(node, occurrence, part));
}

/// Lists the points of a site, or injects the fault of the run there.
fn visit(find_site: impl FnOnce(&Part) -> Option<Site>) {
    let Some(part) = STATE.with_borrow(State::part_with_sites) else { return };
    let Some(site) = find_site(&part) else { return };
    // The fault may cause further occurrences, so the state is released first.
    if let Some(point) = STATE.with_borrow_mut(|state| state.count(&site, &part)) {
        limit_events();
        point.inject(&part);
    } else if let Some(node) = STATE.with_borrow_mut(|state| state.take_power_loss_after(&site)) {
        part.cut_power(node, CrashState::AllLost);
    }
}

/// Lets a loop that the fault sets off fail the run quickly, and not only at the limit of CPU time.
fn limit_events() {
    let rate = RUNAWAY_FACTOR * STATE.with_borrow(|state| state.baseline_events).max(1);
    let seconds = (MIN_RUNAWAY_EVENTS / rate).clamp(MIN_RUNAWAY_SECONDS, MAX_RUNAWAY_SECONDS);
    let events = (rate * seconds).max(MIN_RUNAWAY_EVENTS);
    let within_ns = Time::from_secs(seconds).nanos();
    let remark = "the test does far less without a fault, so this is a runaway loop, such as a retry without a delay";
    world::with(|world| world.set_event_budget(EventBudget { events, within_ns, remark }));
}

impl State {
    fn part_with_sites(&self) -> Option<Rc<Part>> {
        let needs_sites = matches!(self.stage, Stage::Listing(_) | Stage::Waiting(..) | Stage::AwaitingPowerLoss(..));
        self.part.clone().filter(|_| needs_sites)
    }

    /// Returns the node whose call has failed, if this site is its next message and it is to lose power then.
    fn take_power_loss_after(&mut self, site: &Site) -> Option<NodeId> {
        match (&self.stage, site) {
            (Stage::AwaitingPowerLoss(node, ..), Site::Sent(message)) if message.from == *node => {
                self.take_due_power_loss(Moment::NextMessage, &format!("after sending {site}"))
            }
            _ => None,
        }
    }

    /// Returns the node whose call has failed, if it is to lose power at this moment, which `when` describes. A node that
    /// has exited instead has already shown what its disk holds.
    fn take_due_power_loss(&mut self, now: Moment, when: &str) -> Option<NodeId> {
        let Stage::AwaitingPowerLoss(node, moment, ref sentence) = self.stage else { return None };
        if moment != now || !has_had_disk_error(node) {
            return None;
        }
        self.stage = Stage::Injected(format!("{sentence}, and {} lost power {when}", node.name()));
        Some(node)
    }

    /// Counts a site, and returns the point of the run if it lies there.
    fn count(&mut self, site: &Site, part: &Part) -> Option<Point> {
        self.sites += 1;
        match &mut self.stage {
            Stage::Listing(list) => list.add(self.sites, site, part),
            // The sites differ only if an option has changed the run, as a reseeding does.
            Stage::Waiting(index, point) if point.position == self.sites && point.site == *site => {
                let point = point.clone();
                let listed = self.listed.as_mut().expect("the point is from a list");
                listed.tried = Some(*index);
                let sentence = format!("fault point {} of {}: {point}", *index + 1, listed.total);
                self.stage = match point.fault {
                    PointFault::ErrnoAndPowerLoss(node, moment) => Stage::AwaitingPowerLoss(node, moment, sentence),
                    _ => Stage::Injected(sentence),
                };
                return Some(point);
            }
            _ => {}
        }
        None
    }
}

/// Called after the last phase. It does not return in the lookahead.
pub(in crate::run) fn finish() {
    STATE.with_borrow_mut(|state| match &mut state.stage {
        Stage::Listing(list) => {
            let events = world::with(|world| world.kernel.digest.events());
            snapshots::end_lookahead((!world::has_failed()).then(|| Baseline { points: list.take_shuffled(), events }))
        }
        Stage::Unlisted => fail_for_lost_lookahead(),
        Stage::Waiting(..) => fail_as_vacuous("the run did not reach its fault point"),
        Stage::WithoutFault if state.listed.as_ref().is_some_and(|listed| listed.total == 0) => fail_as_vacuous(
            "the marked part has no fault point; it needs a message between nodes, a call on a file, or a \
             `cancellable` future that waits",
        ),
        Stage::BeforeMark | Stage::WithoutFault | Stage::AwaitingPowerLoss(..) | Stage::Injected(_) => {}
    });
}

/// Adds the points to the report of the run, and the sentence about its fault to each failure.
pub(in crate::run) fn mention_in(report: &mut Report) {
    let State { stage, listed, .. } = STATE.take();
    report.programs.fault_points = listed;
    let sentence = match &stage {
        Stage::AwaitingPowerLoss(_, _, sentence) | Stage::Injected(sentence) => sentence,
        Stage::Unlisted | Stage::WithoutFault if !report.is_only_vacuous() => "this run tried no fault point",
        _ => return,
    };
    let Report { failure, later_failures, declared, known, vacuous, .. } = report;
    for failure in failure.iter_mut().chain(later_failures).chain(declared).chain(known).chain(vacuous) {
        failure.explanation = format!("{}\n{sentence}", failure.explanation.trim_end());
    }
}
