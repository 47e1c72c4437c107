//! Chooses the operations that the final workload repeats, and the servers that must perform them.

use std::collections::{BTreeMap, BTreeSet};

use check::jepsen::Model;
use check::recording::service::{self, Duty};
use check::recording::{Cause, Function, Moment, Purpose, Request, replies};
use seedbed::time;

use super::{Examination, unhurried, within_quiet};
use crate::programs::base::template::{CLIENT, Node};
use crate::programs::base::{Backoff, PAUSE, record};
use crate::programs::clients::drivers::Unsuccessful;
use crate::programs::clients::keys::key;
use crate::programs::clients::values::Length;
use crate::programs::config::operations::Kind;
use crate::programs::server;

/// How often an operation with unrecognized replies is repeated. If a third of its replies are unrecognized, most runs
/// then see the three relapses that [`replies::understood`] requires.
const REPETITIONS: usize = 20;

impl<'a> Examination<'a> {
    /// The keys on which clients have tried each kind of write, with success or not.
    pub(super) fn tried_writes(&self) -> BTreeSet<(String, Function)> {
        let is_earlier = |request: &&Request| request.invoked < self.recovery.began;
        let mut tried = record::with(|recording| accesses(recording.requests.iter().filter(is_earlier)));
        tried.retain(|(_, it)| {
            !matches!(it, Function::Read | Function::Dequeue | Function::Ack | Function::Drain | Function::Release)
        });
        // A short run may not have drawn each kind.
        if let Some((key, _)) = tried.first().cloned() {
            let others = [Kind::Cas, Kind::Delete].into_iter().filter(|kind| self.client.has(*kind));
            let functions = self.client.writes().into_iter().chain(others.filter_map(Kind::function));
            tried.extend(functions.map(|function| (key.clone(), function)));
        }
        tried
    }

    /// Performs one kind of write on each server that owes it, and on each of these keys until it has succeeded.
    pub(super) async fn repeat_write(&mut self, function: Function, keys: impl Iterator<Item = &str>) {
        let is_wanted = |duty: &Duty| matches!(duty, Duty::Operation(_, its) if *its == function);
        let began = record::now();
        // Most of the writes are duties, so one attempt at each of those comes first.
        within_quiet(self.do_duties(&is_wanted)).await;
        let mut done = successes_since(began);
        for key in keys {
            let began = record::now();
            let backoff = Backoff::begin();
            while !done.contains(&(key.to_owned(), function)) && unhurried(self.exercise(function, key)).await.is_err()
            {
                backoff.wait().await;
            }
            done.extend(successes_since(began));
        }
        self.await_duties(is_wanted).await;
    }

    /// Repeats the forms of operation that the other stages do not use, until each succeeds: the shortest values, and
    /// transactions of several steps. One that runs alone has no reason to abort.
    pub(super) async fn repeat_variants(&mut self, key: &str) {
        if !matches!(self.client.model, Model::Lock | Model::Counter) {
            self.client.length = Length::Least;
            for function in self.client.writes() {
                let backoff = Backoff::begin();
                while unhurried(self.exercise(function, key)).await.is_err() {
                    backoff.wait().await;
                }
            }
            self.client.length = Length::Greatest;
        }
        if self.client.model == Model::ListAppend {
            let has_several_keys = |steps: &[(_, &str)]| steps.iter().any(|(_, key)| *key != steps[0].1);
            let appends = |steps: &[(_, &str)]| steps.iter().filter(|(it, _)| *it == Function::Append).count();
            let worked =
                [0, 1, 2].map(|count| self.shortest_transaction(|it| has_several_keys(it) && appends(it) == count));
            let read_and_append = vec![(Function::Read, key.to_owned()), (Function::Append, key.to_owned())];
            for steps in worked.into_iter().flatten().chain([read_and_append]) {
                let backoff = Backoff::begin();
                while unhurried(self.transact(&steps)).await.is_err() {
                    backoff.wait().await;
                }
            }
        }
    }

    /// Tries each custom operation on each server, and repeats it until it has succeeded on one.
    pub(super) async fn repeat_custom(&mut self) {
        let params = self.client.params;
        for name in &params.roles[CLIENT].custom {
            let mut has_succeeded = false;
            let backoff = Backoff::begin();
            for server in server::surviving(params) {
                self.client.driver.session.return_to(server);
                has_succeeded |= unhurried(self.client.custom(name, None)).await.is_ok();
            }
            while !has_succeeded && unhurried(self.client.custom(name, None)).await.is_err() {
                backoff.wait().await;
            }
        }
    }

    /// Notes which servers must serve. More may be lost as time goes on.
    pub(super) fn update_servers(&mut self) {
        let params = self.client.params;
        let required = server::surviving(params).into_iter().filter(|_| !params.connect().leader_only);
        self.recovery.servers = required.map(|server| server.name.clone()).collect();
        let lost = params.nodes().iter().filter(|node| server::is_lost(node.id));
        self.recovery.lost = lost.map(|node| node.name.clone()).collect();
    }

    /// Whether each server has answered the reads that it owes, and has completed its steps.
    pub(super) fn have_all_recovered(&mut self) -> bool {
        self.duties(&Duty::is_read).is_empty()
            && record::with(|recording| service::unfinished_steps(recording, &self.recovery).is_empty())
    }

    /// Asks the servers for some kinds of duty, until none is left or the time is up.
    pub(super) async fn await_duties(&mut self, is_wanted: impl Fn(&Duty) -> bool) {
        let backoff = Backoff::begin();
        let attempts = async {
            while self.do_duties(&is_wanted).await && !self.duties(&is_wanted).is_empty() {
                backoff.wait().await;
            }
        };
        within_quiet(attempts).await;
    }

    /// The duties that are left, by the name of their server.
    fn duties(&mut self, is_wanted: &dyn Fn(&Duty) -> bool) -> BTreeMap<Option<String>, Vec<Duty>> {
        self.update_servers();
        let all = record::with(|recording| service::duties(recording, &self.recovery)).into_iter();
        let wanted = all.map(|(server, all)| (server.map(str::to_owned), all.into_iter().filter(is_wanted).collect()));
        wanted.filter(|(_, duties): &(_, Vec<Duty>)| !duties.is_empty()).collect()
    }

    /// Asks each server for its duties, until one of them fails. Returns whether there were any.
    async fn do_duties(&mut self, is_wanted: &dyn Fn(&Duty) -> bool) -> bool {
        let all = self.duties(is_wanted);
        for (server, duties) in &all {
            let server = server.as_ref().map(|name| self.client.params.named(name)[0]);
            // One transaction may meet several duties.
            let mut done = BTreeSet::new();
            for duty in duties {
                let began = record::now();
                let is_done = matches!(duty, Duty::Operation(key, it) if done.contains(&(key.clone(), *it)));
                if !is_done && unhurried(self.do_duty(server, duty)).await.is_err() {
                    break;
                }
                done.extend(successes_since(began).into_iter().filter(|(_, it)| *it == Function::Append));
            }
        }
        !all.is_empty()
    }

    async fn do_duty(&mut self, server: Option<&'a Node>, duty: &Duty) -> Result<(), Unsuccessful> {
        server.inspect(|server| self.client.driver.session.return_to(server));
        match duty {
            Duty::Operation(key, function) => self.exercise(*function, key).await,
            Duty::Watch(watched) => self.client.try_watch(watched.as_ref().unwrap_or(&key(0))).await,
            // A server may only read, or only write.
            Duty::AnyOperation => {
                if self.exercise(Function::Read, &key(0)).await.is_err() {
                    server.inspect(|server| self.client.driver.session.choose(server));
                    self.exercise(self.client.writes()[0], &key(0)).await?;
                }
                Ok(())
            }
        }
    }

    /// Waits for the steps that are still being repeated, or that a start of a server has not run yet.
    pub(super) async fn await_steps(&mut self) {
        // The attempt that is under way has yet to fail.
        if record::with(|recording| {
            recording.steps.iter().any(|step| step.completion.is_none() && step.setback.is_some())
        }) {
            time::sleep(self.client.params.connect().timeout.duration() + 2 * PAUSE).await;
        }
        let backoff = Backoff::begin();
        while record::with(|recording| !service::unfinished_steps(recording, &self.recovery).is_empty()) {
            backoff.wait().await;
            self.update_servers();
        }
    }

    /// Repeats each kind of operation that has had an unrecognized reply, until the run has had too many relapses.
    pub(super) async fn repeat_unrecognized(&mut self) {
        let is_unrecognized = |it: &&Request| {
            it.purpose != Purpose::Trial && it.failure().is_some_and(|failure| failure.cause == Cause::Unrecognized)
        };
        let unrecognized = record::with(|recording| accesses(recording.requests.iter().filter(is_unrecognized)));
        for (function, key) in BTreeMap::from_iter(unrecognized.into_iter().map(|(key, function)| (function, key))) {
            for _ in 0..REPETITIONS {
                if record::with(|recording| replies::understood(recording).undecided.is_some()) {
                    return;
                }
                _ = unhurried(self.exercise(function, &key)).await;
            }
        }
    }
}

/// The keys and the functions of some requests.
fn accesses<'r>(requests: impl Iterator<Item = &'r Request>) -> BTreeSet<(String, Function)> {
    requests.flat_map(Request::accesses).map(|(function, key)| (key.to_owned(), function)).collect()
}

/// What has succeeded since a moment.
fn successes_since(began: Moment) -> BTreeSet<(String, Function)> {
    record::with(|recording| {
        let recent = recording.requests.iter().rev().take_while(|request| request.invoked > began);
        accesses(recent.filter(|request| request.success().is_some()))
    })
}
