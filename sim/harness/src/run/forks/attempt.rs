//! Attempts: runs that inject one fault into the test suite of an application, in place of the faults and the workloads
//! of their scenario.
//!
//! A *point* is one fault at one of the calls between services that the suite causes, such as "the reply of the
//! database is lost during `POST /orders`". Only the system knows its points, so it provides a *director*: a function
//! that drives the run through the methods of [`Attempt`]. The director proceeds as follows:
//!
//! 1. It runs the suite without faults in a [lookahead](Attempt::look_ahead). This *baseline* yields the points.
//! 2. It [begins](Attempt::begin) the attempt, and runs the suite up to the request during which its point lies. A
//!    *request* is always one that the suite sends to the application.
//! 3. It calls [`Attempt::part_from_others`], injects the fault, and judges the result.
//!
//! # Sharing snapshots
//!
//! The director works between steps and outside of any task, so looking at the run does not change it. All attempts
//! with one setup are therefore the same up to their faults, and a sweep avoids repeating that part. `begin` and
//! `part_from_others` may fork the process, and the sweep then *assigns* another attempt to the copy. In the copy, the
//! call returns with the seed and the point of that attempt, so the director must ask for [`Attempt::index`] again.
//!
//! For example, suppose that a worker makes the attempts A, B, C and D, whose points lie in the requests 1, 3, 3 and 5:
//!
//! | attempt | what happens |
//! |---|---|
//! | A | The worker executes all of A. `begin` leaves a snapshot behind, which has the baseline. |
//! | B | That snapshot forks a *moving snapshot*, which runs the suite to request 3. A fork of it injects the fault. |
//! | C | The moving snapshot still waits at request 3, inside `part_from_others`. Another fork injects the fault. |
//! | D | The moving snapshot itself leaves `part_from_others`, runs the suite to request 5, and forks there. |

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use seedbed_core::api::time::nanos;
use seedbed_core::base::failure::Requirement;
use seedbed_core::base::seed::Seed;
use seedbed_core::base::{Addr, Failure, FailureKind, NodeId, Phase};
use seedbed_core::fault::Fault;
use seedbed_core::programs::HostFiles;
use seedbed_core::world::{self, Crash};
pub use seedbed_core::world::{SeenWrite, Tap, set_tap};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::reseed::Reseed;
pub use super::snapshots::note_progress;
use super::snapshots::{self, Assignment, AtRequest, Lookahead};
use crate::run::prepare::Prepared;
use crate::run::{Scope, phases};
use crate::scenario::ScenarioError;
use crate::scenario::point::PointTable;
use crate::scenario::target::Targets;
use crate::system::{of_role, setup};

/// The name of the fault in reports, and of the check in the signature of an attempt without a verdict.
const NAME: &str = "point";

type Director = Box<dyn FnOnce(&mut Attempt<'_, '_>)>;

thread_local! {
    // Each run has a thread of its own.
    static IS_WANTED: Cell<bool> = const { Cell::new(false) };
    static DIRECTOR: RefCell<Option<Director>> = const { RefCell::new(None) };
}

/// The points of a test suite, as a run has found them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Points {
    /// The index of the point that the run has tried.
    pub tried: usize,
    /// Whether the run could not compare any table that its request changes, so that its point is as good as untried.
    pub is_unjudged: bool,
    /// The number of points at the end of the list that only repeat an endpoint, a statement and a fault.
    pub second_tier: usize,
    /// For each point, the index of its request in `requests`.
    pub request_of: Vec<usize>,
    /// The requests that have points, in the order of the suite.
    pub requests: Vec<SuiteRequest>,
    /// The names of all tests, if the runner has marked them.
    pub tests: Vec<String>,
    /// The names of the pairs of requests that have no points, since they cannot be sent again.
    pub unsendable_pairs: Vec<String>,
    /// The race that has failed the run.
    pub race: Option<Race>,
}

/// Two requests of which one was held at a call while the other ran. The arrays are in the order of [`Contender`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Race {
    /// What the report calls them.
    pub names: [String; 2],
    /// Their statuses. A job has none.
    pub statuses: [Option<String>; 2],
    /// Their calls, in the order in which these went to the servers.
    pub steps: Vec<RaceStep>,
}

/// One side of a [`Race`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Contender {
    /// The request that began first, and was held.
    Held,
    /// The request or the job that ran meanwhile.
    Rival,
}

/// A call between services in a [`Race`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaceStep {
    /// The side that has caused it.
    pub contender: Contender,
    /// The name of the calling node.
    pub caller: String,
    /// The text of the call.
    pub request: String,
    /// The text of its reply, which may be empty.
    pub reply: String,
    /// Whether this is the call that was held.
    pub is_held: bool,
}

/// A request of a test suite, or a pair of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuiteRequest {
    /// The name that similar requests share, such as `POST /orders/*`.
    pub name: String,
    /// The test that has made it, if the runner has marked that.
    pub test: Option<String>,
}

impl Points {
    /// The number of points that a sweep tries by default. They come first.
    pub fn first_tier(&self) -> usize {
        self.request_of.len() - self.second_tier
    }

    /// The request of the point that the run has tried.
    pub fn disturbed_request(&self) -> &SuiteRequest {
        &self.requests[self.request_of[self.tried]]
    }
}

/// What an attempt adds to the report.
#[derive(Default)]
pub(in crate::run) struct Notes {
    pub points: Option<Points>,
    pub warnings: Vec<String>,
}

/// The nodes that the swarm has named for each purpose.
pub struct Nodes {
    /// The nodes of the application.
    pub application: Vec<NodeId>,
    /// The nodes whose messages may be lost or late.
    pub bad_links: Vec<NodeId>,
    /// The nodes that may be killed.
    pub kills: Vec<NodeId>,
}

/// The run must not go on, and its director must return. The reason, such as a failure, has been recorded already.
#[derive(Clone, Copy, Debug)]
pub struct RunOver;

/// What the director must do after [`Attempt::part_from_others`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextMove {
    /// The point lies in the request that the suite has reached, so the director injects its fault.
    InjectFault,
    /// The point lies in a later request. The director runs the suite up to there, and calls the method again.
    AdvanceSuite,
}

/// A run between two steps, as its director sees it.
pub struct Attempt<'p, 'a> {
    prepared: &'p mut Prepared<'a>,
    scope: Scope,
    /// The files of the host that the lookaheads since the baseline have seen. A replay needs them too.
    files: HostFiles,
    /// The nodes whose tasks the director has suspended.
    held: RefCell<Vec<NodeId>>,
    /// Set if this process was assigned an attempt whose scenario is invalid.
    error: Option<ScenarioError>,
}

/// Notes that this run has a point, so that its system provides a director.
pub(in crate::run) fn mark_as_wanted() {
    IS_WANTED.set(true);
}

/// Returns whether the scenario has given this run a point.
pub fn is_wanted() -> bool {
    IS_WANTED.get()
}

/// Lets `director` take over when the workloads of the setup have ended. It must [begin](Attempt::begin) the attempt,
/// or end the run.
pub fn direct(director: impl FnOnce(&mut Attempt<'_, '_>) + 'static) {
    DIRECTOR.set(Some(Box::new(director)));
}

/// Lets the director look at the run after the current poll.
pub fn halt() {
    world::with(|world| world.kernel.halted = true);
}

/// Returns whether a process still holds the end `local` of a TCP connection.
pub fn is_connected(local: Addr, remote: Addr) -> bool {
    world::with(|world| world.is_connected(local, remote))
}

/// Keeps the data in one direction of a TCP connection from its receiver, including that which is on its way. This does
/// not count as a fault.
pub fn hold_stream(from: Addr, to: Addr) {
    world::with(|world| world.hold_stream(from, to));
}

/// Undoes [`hold_stream`], and delivers the data.
pub fn release_stream(from: Addr, to: Addr) {
    world::with(|world| world.release_stream(from, to));
}

/// Ends a TCP connection between two nodes, as if its client had closed it. This does not count as a fault.
pub fn close_connection(client: Addr, server: Addr) {
    world::with(|world| world.close_connection(client, server));
}

impl Prepared<'_> {
    /// Hands the run to its director, if it has one.
    pub(in crate::run) fn make_attempt(&mut self, scope: Scope) -> Result<(), ScenarioError> {
        let Some(director) = DIRECTOR.take() else { return Ok(()) };
        if world::has_failed() {
            return Ok(());
        }

        // Links and disks do not fail at random in this phase.
        world::begin_phase(Phase::Final);
        let mut attempt =
            Attempt { prepared: self, scope, files: HostFiles::default(), held: RefCell::default(), error: None };
        director(&mut attempt);
        attempt.keep_files();

        // Threads that are held oversleep their deadlines, which the invariants at the end of a run would not accept.
        // A run that has stopped so that the user can look inside a node must stay as it is.
        let held = attempt.held.take();
        if !held.is_empty() && !attempt.prepared.injector.has_stopped() {
            world::crash(&held, Crash::Process);
        }
        attempt.error.map_or(Ok(()), Err)
    }
}

impl Attempt<'_, '_> {
    fn table(&self) -> &PointTable {
        self.prepared.run.plan.run.point.as_ref().expect("only a run with a point has a director")
    }

    /// Returns the index of this run's point, given the number of points. The result changes when the process is a
    /// snapshot and continues as another run.
    pub fn index(&self, points: usize) -> usize {
        point_index(self.table().number, points)
    }

    /// Returns the nodes that the swarm has named.
    pub fn nodes(&self) -> Nodes {
        let PointTable { application, bad_links, kills, .. } = self.table();
        let resolve = |targets: &Option<Targets>| match targets {
            Some(targets) => self.prepared.injector.nodes_of(targets),
            None => Vec::new(),
        };
        let application = application.iter().flat_map(|role| of_role(&self.prepared.nodes, Some(role)));
        Nodes { application: application.collect(), bad_links: resolve(bad_links), kills: resolve(kills) }
    }

    /// Returns the virtual nanoseconds since the run began.
    pub fn now_ns(&self) -> u64 {
        world::now()
    }

    /// Runs the world for at most `limit`, or until `done` is true after a [`halt`].
    ///
    /// # Errors
    ///
    /// If the run has failed.
    pub fn run_until(&self, limit: Duration, done: &dyn Fn() -> bool) -> Result<(), RunOver> {
        let deadline = world::now().saturating_add(nanos(limit));
        let is_live = self.prepared.injector.run_until(deadline, done);
        if !is_live {
            self.prepared.injector.idle_until(deadline);
        }
        self.check_alive()
    }

    /// Checks that the run may go on.
    ///
    /// # Errors
    ///
    /// If the run has failed.
    pub fn check_alive(&self) -> Result<(), RunOver> {
        if world::has_failed() { Err(RunOver) } else { Ok(()) }
    }

    /// Starts a task on a node. When it ends, its result is stored in the returned cell, and the run [halts](halt).
    pub fn spawn<T: 'static>(&self, node: NodeId, task: impl Future<Output = T> + 'static) -> Rc<RefCell<Option<T>>> {
        let result = Rc::new(RefCell::new(None));
        let shared = result.clone();
        let task = async move {
            let value = task.await;
            shared.replace(Some(value));
            halt();
        };
        world::spawn_on(node, Box::pin(task));
        result
    }

    /// Suspends the present tasks of a node until [`Attempt::release`].
    pub fn hold(&self, node: NodeId) {
        let mut held = self.held.borrow_mut();
        if !held.contains(&node) {
            held.push(node);
        }
        world::with(|world| world.kernel.hold_tasks(node));
    }

    /// Lets the tasks of a node go on, if they are held. Their clocks have not stood still.
    pub fn release(&self, node: NodeId) {
        if self.held.borrow().contains(&node) {
            self.held.borrow_mut().retain(|held| *held != node);
            world::with(|world| world.kernel.release_tasks(node));
        }
    }

    /// Lets time pass while no node runs, which costs almost nothing. The timers that expire meanwhile fire afterwards.
    ///
    /// # Errors
    ///
    /// If the run has failed.
    pub fn skip(&self, duration: Duration) -> Result<(), RunOver> {
        let nodes = Vec::from_iter((0..self.prepared.nodes.len() as u16).map(NodeId::new));
        world::with(|world| nodes.iter().for_each(|node| world.kernel.pause(*node)));
        let result = self.run_until(duration, &|| false);
        world::with(|world| nodes.iter().for_each(|node| world.kernel.resume(*node)));
        result
    }

    /// Returns the number of events so far, such as system calls. Unlike CPU time, it is the same on every host.
    pub fn steps(&self) -> u64 {
        world::with(|world| world.kernel.digest.events())
    }

    /// Switches to the draws of the run's own seed.
    pub fn reseed(&self) {
        self.prepared.injector.reseed_world(Reseed { at_ns: world::now(), number: 0, only: None });
    }

    /// Switches to other draws that do not depend on the run's seed, so that attempts can share what follows.
    pub fn reseed_shared(&self) {
        let reseed = Reseed { at_ns: world::now(), number: 1, only: None };
        let clients = self.prepared.instance.client_role();
        world::with(|world| reseed.apply(world, Seed(0), clients.as_deref()));
    }

    /// Lets some time pass before the setup goes on. It does not count towards `setup_timeout`.
    ///
    /// # Errors
    ///
    /// If the run has failed.
    pub fn pause_setup(&self, pause: Duration) -> Result<(), RunOver> {
        setup::set_setup_end(setup::setup_time_left().map(|left| world::now() + nanos(left + pause)));
        self.run_until(pause, &|| false)
    }

    /// Returns a function that injects the fault. For a fault of a message, it must be called from a [`Tap`], which is
    /// shown each write to a TCP connection. The fault then acts on that write.
    pub fn prepare_fault(&self, fault: &Fault<Vec<String>>, lasts: Duration) -> Box<dyn FnOnce()> {
        let fault = fault.clone();
        let injector = Rc::downgrade(&self.prepared.injector);
        Box::new(move || {
            let injector = injector.upgrade().expect("the run is in progress");
            let rule = injector.reserve_rule(NAME);
            injector.fire_reserved(rule, &fault, lasts);
        })
    }

    /// Does `work` in a forked copy of the process, and returns its result. The run itself stays as it is.
    ///
    /// # Errors
    ///
    /// If the copy delivers no result, because `work` has returned `None`, or the copy has died or exceeded a limit.
    /// The run has then failed.
    pub fn look_ahead<T: Serialize + DeserializeOwned>(
        &mut self,
        work: impl Fn(&Self) -> Option<T>,
    ) -> Result<T, RunOver> {
        match self.prepared.fork_lookahead() {
            Lookahead::InChild => {
                let result = catch_unwind(AssertUnwindSafe(|| work(self)));
                snapshots::end_lookahead(result.ok().flatten())
            }
            Lookahead::Ended(result, files) => {
                self.files.include(&files);
                Ok(result)
            }
            Lookahead::Failed => {
                // The run repeats the work, so that its own trace and report show what went wrong.
                work(self);
                fail_for_lost_lookahead();
                Err(RunOver)
            }
        }
    }

    /// Ends the setup, and begins the attempt. For each point, `point_requests` has the position of its request among
    /// all requests of the suite. Points in one request that need different lookaheads have different positions.
    ///
    /// # Errors
    ///
    /// If the run is executed only to see whether its servers start, or if an assigned attempt is invalid.
    pub fn begin(&mut self, point_requests: &[usize]) -> Result<(), RunOver> {
        if self.scope != Scope::AllPhases {
            return Err(RunOver);
        }
        self.keep_files();
        phases::end_setup();
        self.prepared.attempt = Some(Notes::default());
        self.prepared.injector.begin_attempt();

        // The worker gets no assignment, and goes on with its own attempt. A new moving snapshot gets its first one.
        let assignment = snapshots::after_baseline(&|assignment| request_of(assignment, point_requests));
        if let Some(assignment) = assignment {
            self.continue_as(&assignment)?;
        }
        Ok(())
    }

    /// Declares that the suite has reached the request of this run's point, which is the last moment that the run
    /// shares with other attempts. `point_requests` must be the same as for [`Attempt::begin`].
    ///
    /// # Errors
    ///
    /// If an assigned attempt is invalid.
    pub fn part_from_others(&mut self, point_requests: &[usize]) -> Result<NextMove, RunOver> {
        let reached = point_requests[self.index(point_requests.len())];
        match snapshots::at_request(&|assignment| request_of(assignment, point_requests) > reached) {
            // Attempt A in the example at the top of this file.
            AtRequest::NoSnapshot => Ok(NextMove::InjectFault),
            // Attempts B and C: this process is a new fork of the moving snapshot.
            AtRequest::InContinuation(assignment) => {
                self.continue_as(&assignment)?;
                Ok(NextMove::InjectFault)
            }
            // Attempt D: this process is the moving snapshot itself.
            AtRequest::MustAdvance(assignment) => {
                // The assigned attempt would not have looked ahead at this request, so it does not need these files.
                self.files = HostFiles::default();
                self.continue_as(&assignment)?;
                Ok(NextMove::AdvanceSuite)
            }
        }
    }

    /// Adopts the scenario, the seed and the point of an assigned attempt.
    fn continue_as(&mut self, assignment: &Assignment) -> Result<(), RunOver> {
        self.error = self.prepared.continue_as(assignment).err();
        // The new scenario has brought its own faults, which an attempt must not inject.
        self.prepared.injector.clear_rules();
        if self.error.is_some() { Err(RunOver) } else { Ok(()) }
    }

    /// Adds the host files that the lookaheads have read to those of the run.
    fn keep_files(&mut self) {
        let files = std::mem::take(&mut self.files);
        world::with(|world| world.host.files.include(&files));
    }

    /// Adds the points to the report.
    pub fn report_points(&mut self, points: Points) {
        self.prepared.attempt.get_or_insert_default().points = Some(points);
    }

    /// Sets [`Points::is_unjudged`] in the report.
    pub fn leave_unjudged(&mut self) {
        self.reported_points().is_unjudged = true;
    }

    /// Ends the run without a verdict, with the signature `unknown:CHECK`. Its point does not count as tried.
    pub fn leave_undecided(&mut self, check: &str, why: &str) {
        self.leave_unjudged();
        fail(FailureKind::Undecided { check: check.to_owned() }, why);
    }

    /// Sets [`Points::race`] in the report.
    pub fn report_race(&mut self, race: Race) {
        self.reported_points().race = Some(race);
    }

    fn reported_points(&mut self) -> &mut Points {
        let points = self.prepared.attempt.as_mut().and_then(|notes| notes.points.as_mut());
        points.expect("the points have been reported")
    }

    /// Adds a warning to the report.
    pub fn warn(&mut self, warning: String) {
        self.prepared.attempt.get_or_insert_default().warnings.push(warning);
    }

    /// Ends the run as one that has tested nothing, with the signature `vacuous:point`.
    pub fn give_up(&mut self, why: &str) {
        // The notes mark the run as an attempt, even if it has not begun.
        self.prepared.attempt.get_or_insert_default();
        fail_as_vacuous(why);
    }
}

/// A swarm numbers its attempts without knowing how many points there are, so the numbers wrap around.
fn point_index(number: u64, points: usize) -> usize {
    assert!(points > 0, "a suite without points has no attempts");
    (number % points as u64) as usize
}

/// Returns the position of the request in which an assigned attempt has its point.
fn request_of(assignment: &Assignment, point_requests: &[usize]) -> usize {
    let number = assignment.point.expect("the snapshot of an attempt serves only attempts");
    point_requests[point_index(number, point_requests.len())]
}

/// Ends the run as one that has tested nothing, with the signature `vacuous:point`.
pub fn fail_as_vacuous(why: &str) {
    fail(FailureKind::Vacuous(Requirement::OfCheck(NAME.to_owned())), why);
}

/// Ends the run without a verdict, because a lookahead had no result.
pub(in crate::run) fn fail_for_lost_lookahead() {
    let why = "a forked copy of the run has died, or has exceeded --timeout or --memory";
    fail(FailureKind::Undecided { check: NAME.to_owned() }, why);
}

/// Fails the run, unless it has failed already.
fn fail(kind: FailureKind, why: &str) {
    if !world::has_failed() {
        world::with(|world| world.fail(Failure::new(kind, world.kernel.now, why)));
    }
}
