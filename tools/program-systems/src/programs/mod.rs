//! The system `programs`: unmodified servers and clients, which the scenario specifies.
//!
//! It joins `servers` and `applications`. This file declares its roles, workloads, checks and events to the harness, and
//! builds its cluster. `declared` is `[system]` before any draw, with what must be the same in all runs.

mod declared;

use std::any::Any;
use std::collections::BTreeMap;

use seedbed::existing_tests::suite::ORACLE;
use seedbed::scenario::Diagnostic;
use seedbed::system::{ObligationKind, Swarm, skip_smoke_test};
use seedbed::{Client, Date, Manifest, NoArgs, Phase, System, Topology};

use crate::applications;
use crate::image::Image;
use crate::servers::base::template::CLIENT;
use crate::servers::clients::{checks, connect, custom, mixed, program, read_all, restart, smoke_test};
use crate::servers::config::events::{Event, READY, event_name};
use crate::servers::config::folds::{Candidates, Invariant, Metrics, Selector};
use crate::servers::config::operations::COMMAND;
use crate::servers::config::params::Params;
use crate::servers::{Printed, server, setup};
pub(crate) use declared::Programs;

pub(crate) const NAME: &str = "programs";

/// The values for the last argument of [`Manifest::named_event`]. A run without a required event has no verdict.
const REQUIRED: bool = true;
const OPTIONAL: bool = false;

/// The features of a scenario that decide which workloads and checks its client has.
struct ClientFeatures {
    /// The client is a program that chooses its own operations, and prints them.
    prints_history: bool,
    /// The built-in client chooses the operations.
    has_operations: bool,
    has_watches: bool,
    /// The client has neither a program nor operations.
    only_connects: bool,
    is_suite: bool,
    compares_replicas: bool,
    compares_restarts: bool,
}

impl ClientFeatures {
    const ALL: ClientFeatures = ClientFeatures {
        prints_history: true,
        has_operations: true,
        has_watches: true,
        only_connects: true,
        is_suite: true,
        compares_replicas: true,
        compares_restarts: true,
    };
}

impl Programs {
    /// Declares what the nodes need from the host.
    fn declare_host(&self, m: &mut Manifest<Self>) {
        for executable in self.executables() {
            m.executable(executable);
        }
        for image in self.images() {
            m.executable(Image::new(image));
        }
        for path in self.host_paths() {
            m.mount(path);
        }
        for package in self.read::<Vec<String>>("packages") {
            m.package(&package);
        }
    }

    fn client_features(&self) -> ClientFeatures {
        // There is no client if `dst` describes the system without a scenario. It then lists everything.
        let Some(client) = self.role(CLIENT) else { return ClientFeatures::ALL };

        let has_program = declared::has_program(client);
        let has_operations = client.get("operations").is_some();
        let is_suite = client.get("tests").is_some();
        let has_dumps = self.any_role_has("dump");
        ClientFeatures {
            prints_history: has_program && !is_suite && !has_operations,
            has_operations,
            has_watches: self.may_have_operation("watch"),
            only_connects: !has_program && !has_operations,
            is_suite,
            compares_replicas: has_dumps && !is_suite,
            compares_restarts: has_dumps && self.custom_operations().any(|name| name == COMMAND),
        }
    }

    /// Declares the workloads and the checks that suit the scenario's kind of client.
    fn declare_clients(&self, m: &mut Manifest<Self>) {
        let features = self.client_features();
        if features.prints_history {
            m.workload("program", program::run);
        }
        if features.has_operations {
            m.workload("mixed", mixed::run).precondition("mixed", mixed::check).workload("read-all", read_all::run);
            m.suggest_on(Phase::Final, "read-all", "client-0");
        }

        if features.prints_history || features.has_operations {
            let client = self.role(CLIENT);
            m.some_ops::<Printed>(|kind| client.is_none_or(|client| declared::may_record(client, kind)));
            m.check::<checks::HistoryIsLinearizable>().check::<checks::TransactionsAreIsolated>();
            m.check::<checks::HistoryFitsModel>();
        }
        if features.has_operations {
            m.check::<checks::RepliesAreIntact>().check::<checks::VersionsHold>().check::<checks::ServersServe>();
        }
        if features.has_operations || self.has("actions") {
            m.check::<checks::RepliesAreUnderstood>();
        }
        if features.has_watches {
            m.check::<checks::WatchesHold>();
        }
        if features.compares_replicas {
            m.check::<checks::ReplicasAgree>().named_event(read_all::AGREED, &[], OPTIONAL);
        }
        if self.custom_operations().next().is_some() {
            m.ops::<custom::Custom>();
        }

        if features.compares_restarts {
            m.workload("restart", restart::run).check::<checks::RestartsChangeNothing>();
            m.named_event(restart::DUMPED, &[], OPTIONAL);
        }
        if features.only_connects {
            m.workload("connect", connect::any).workload("connect-all", connect::all).ops::<connect::Connection>();
            m.suggest_on(Phase::Final, "connect-all", "client-0");
        }
        if features.is_suite {
            m.workload("tests", applications::during_faults).workload("tests-after-heal", applications::after_heal);
            m.ops::<applications::Tests>().suggest_on(Phase::Final, "tests-after-heal", "client-0");
        }
        m.client_role(CLIENT);
    }

    /// Declares the parts of the scenario that must take effect in some run, and that the harness cannot count itself.
    fn declare_obligations(&self, m: &mut Manifest<Self>) {
        const IS_OPTIONAL: bool = false;
        if self.role(CLIENT).is_some_and(declared::has_program) {
            m.obligation(ObligationKind::ClientProgram, CLIENT, "roles.client", IS_OPTIONAL);
        }
        for (kind, name) in [(ObligationKind::Operation, checks::DELETE), (ObligationKind::Watch, checks::WATCH)] {
            if self.may_have_operation(name) {
                m.obligation(kind, name, "roles.client.operations", IS_OPTIONAL);
            }
        }
        for name in self.custom_operations() {
            m.obligation(ObligationKind::Operation, name, "roles.client.custom", IS_OPTIONAL);
        }

        let is_suite = self.role(CLIENT).is_some_and(|client| client.get("tests").is_some());
        if !is_suite && let Some((name, _)) = self.roles().find(|(_, role)| role.get("dump").is_some()) {
            m.obligation(ObligationKind::Comparison, checks::DUMP, &format!("roles.{name}.dump"), IS_OPTIONAL);
        }
        for (name, _) in self.roles().filter(|(_, role)| role.get("after_start").is_some()) {
            let key = format!("roles.{name}.after_start");
            m.obligation(ObligationKind::Step, &key, &key, IS_OPTIONAL);
        }
        for (name, _) in self.actions() {
            m.obligation(ObligationKind::Action, name, &format!("actions.{name}"), IS_OPTIONAL);
        }
    }

    /// Declares the workload `ready`, and the event of the same name.
    fn declare_setup(&self, m: &mut Manifest<Self>) {
        m.workload("ready", get_ready);
        let keys_with_setup = ["ready", "image", "depends_on", "init", "after_start", "operations", "tests"];
        if self.has("setup") || self.has_writable_files() || keys_with_setup.iter().any(|key| self.any_role_has(key)) {
            m.suggest_on(Phase::Setup, "ready", "client-0");
        }

        // Only `ready.line` causes the event.
        let mut conditions = self.roles().filter_map(|(_, role)| role.get("ready"));
        if conditions.any(|ready| ready.is_table() && ready.get("port").is_none() && ready.get("check").is_none()) {
            m.named_event(&event_name(READY), &[], REQUIRED);
        }
    }

    /// Declares the scenario's events, and the invariants, selectors and metrics over them.
    fn declare_events(&self, m: &mut Manifest<Self>) {
        let invariants: BTreeMap<String, Invariant> = self.read("invariants");
        let events: BTreeMap<String, Event> = self.read("events");
        for (name, event) in &events {
            let is_forbidden = invariants.values().any(|invariant| invariant.never && invariant.event == *name);
            let is_required = !event.optional && !is_forbidden;
            m.named_event(&event_name(name), &event.field_names(), is_required);
        }

        for (name, invariant) in invariants {
            let check = format!("invariant:{name}");
            if !invariant.never {
                let is_optional = events.get(&invariant.event).is_some_and(|event| event.optional);
                m.obligation(ObligationKind::Check, &check, &format!("invariants.{name}"), is_optional);
            }
            m.named_invariant(&check.clone(), move |on| invariant.subscribe(&check, on));
        }
        for (name, selector) in self.read::<BTreeMap<String, Selector>>("selectors") {
            m.named_selector(&name, move |on| selector.subscribe(on), Candidates::nodes);
        }

        // An error can be ignored here, because the validation of the parameters reports it.
        let Metrics { work, consistency } = Metrics::from_events(&events).unwrap_or_default();
        if let Some(event) = work {
            m.named_work(&event_name(&event));
        }
        if let Some(consistency) = consistency {
            m.named_consistency(move |on| consistency.subscribe(on));
        }
    }
}

/// The workload `ready`: it waits for the servers, runs the steps of `setup`, and tries the operations or the tests.
async fn get_ready(cx: Client<Params>, _: NoArgs) {
    if cx.index != 0 {
        return;
    }
    let is_set_up = setup::run(&cx.params).await;
    if !is_set_up {
        return;
    }

    let client = &cx.params.roles[CLIENT];
    if client.tests.is_some() {
        applications::end_setup(&cx.params).await;
    }
    if client.operations.is_empty() {
        return;
    }
    // Even with `smoke_test = false`, the harness asks for the smoke test when it repeats a run that has not passed.
    // `skip_smoke_test` also records the skip, so it must be called only if there is a smoke test to skip.
    if cx.params.smoke_test || !skip_smoke_test() {
        smoke_test::run(&cx.params).await;
    }
}

impl System for Programs {
    type Params = Params;

    fn describe(m: &mut Manifest<Self>) {
        m.name(NAME, "Unmodified executables that the scenario specifies");
        m.named_invariant(ORACLE, crate::violations::oracle);
        m.allow_snapshots();
    }

    fn declare(&self, m: &mut Manifest<Self>) {
        for (name, _) in self.roles().filter(|(name, _)| *name != CLIENT) {
            m.role(name, server::serve);
        }
        self.declare_host(m);
        self.declare_clients(m);
        self.declare_obligations(m);
        self.declare_setup(m);
        self.declare_events(m);
        for (name, _) in self.actions() {
            let action = name.clone();
            m.action(name, move |cx, NoArgs {}| setup::act(cx, action.clone()));
        }
    }

    fn before_run(&self, params: &dyn Fn() -> Option<Params>, date: Date) -> Result<Box<dyn Any>, Diagnostic> {
        // Only `init` can have cached steps. If the parameters are invalid, `build` reports that.
        if self.any_role_has("init")
            && let Some(params) = params()
            && self.first_error(&params).is_none()
        {
            return setup::hold_initial_disks(&params, date);
        }
        Ok(Box::new(()))
    }

    fn build(&self, params: &Params, cluster: &mut Topology) {
        if let Some(error) = self.first_error(params) {
            cluster.refuse(error);
            return;
        }
        // The roles are added in the order of `Params::nodes`, which has already given each node its id.
        for first in params.nodes().iter().filter(|node| node.index == 0) {
            cluster.nodes(&first.role, params.roles[&first.role].count);
        }
    }

    fn swarm(&self, params: &Params) -> Swarm {
        // Most servers exit at a disk error by design, and an action such as a promotion is safe only at some times.
        let mut swarm = Swarm {
            disk_errors: false.into(),
            actions: Some(Vec::new()),
            client_restarts: false,
            workloads: Vec::new(),
            points: None,
            ..Swarm::default()
        };
        let Some(client) = params.roles.get(CLIENT) else { return swarm };

        // A program that chooses its own operations may write the same values again after a restart.
        swarm.client_restarts = !client.has_program() || client.operations.are_calls();
        if !client.operations.is_empty() {
            // The workload `restart` is not drawn, because it needs the faults of its episode.
            swarm.workloads.push("mixed".to_owned());
        }
        swarm.lease = client.leases.duration();
        if client.tests.is_some() {
            swarm.points = Some(applications::POINTS_PER_SWARM);
        }
        swarm
    }
}
