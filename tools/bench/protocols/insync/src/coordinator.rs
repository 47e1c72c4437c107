//! The coordinator, which follows the heartbeats of the replicas and decides the views.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::bugs::bug;
use crate::disk::{self, or_exit};
use crate::message::{Reply, Request, View};
use crate::{FAILURE_TIMEOUT, HEARTBEAT_INTERVAL, net};

struct Coordinator {
    path: PathBuf,
    view: View,
    /// The last heartbeat of each replica that counts as alive.
    alive: BTreeMap<String, Instant>,
}

/// Runs the coordinator. `replicas` form the first view, if `directory` has none yet.
pub async fn serve(address: &str, replicas: &[&str], directory: &Path) -> io::Result<()> {
    let path = directory.join("view");
    let members: Vec<_> = replicas.iter().map(|&replica| replica.to_owned()).collect();
    let first = View { epoch: 1, in_sync: members.clone(), members };
    let view = disk::load(&path)?.map_or(first, |(view, _)| view);
    // The last process may have died between the rename and its sync.
    disk::replace(&path, &view)?;
    info!(epoch = view.epoch, members = ?view.members, in_sync = ?view.in_sync, "coordinator started");

    // Each member gets a full timeout to report, so that a restart alone changes no view.
    let alive = view.members.iter().map(|member| (member.clone(), Instant::now())).collect();
    let coordinator = Arc::new(Mutex::new(Coordinator { path, view, alive }));
    let reviewer = coordinator.clone();
    tokio::spawn(async move {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            reviewer.lock().unwrap().review();
        }
    });
    net::listen(address, move |request| std::future::ready(coordinator.lock().unwrap().handle(request))).await
}

impl Coordinator {
    fn handle(&mut self, request: Request) -> Reply {
        match request {
            Request::Lookup => {}
            Request::Heartbeat { replica, synced } => self.heartbeat(replica, synced),
            _ => return Reply::Refused,
        }
        Reply::View { view: self.view.clone() }
    }

    fn heartbeat(&mut self, replica: String, synced: u64) {
        // A report about an earlier epoch says nothing about the members that have joined since.
        let is_current = synced == self.view.epoch || (bug("stale-report") && synced > 0);
        if is_current && self.view.members.first() == Some(&replica) && self.view.in_sync != self.view.members {
            self.publish(View { in_sync: self.view.members.clone(), ..self.view.clone() });
            info!(epoch = self.view.epoch, in_sync = ?self.view.in_sync, "in-sync set expanded");
        }
        if self.alive.insert(replica.clone(), Instant::now()).is_none() {
            info!(%replica, "replica is up");
        }
    }

    /// Begins an epoch if a member has gone silent or another replica has come up.
    fn review(&mut self) {
        for (replica, _) in self.alive.extract_if(.., |_, heard| heard.elapsed() > FAILURE_TIMEOUT) {
            warn!(%replica, "no heartbeat, replica is presumed down");
        }
        let survivors = |replicas: &[String]| -> Vec<String> {
            replicas.iter().filter(|&replica| self.alive.contains_key(replica)).cloned().collect()
        };
        let mut members = survivors(&self.view.members);
        let in_sync = survivors(&self.view.in_sync);
        // Newcomers go last, so the first member is in sync if any is. If none is, we must wait for one to return.
        members.extend(self.alive.keys().filter(|&replica| !self.view.members.contains(replica)).cloned());
        if members != self.view.members && !in_sync.is_empty() {
            self.publish(View { epoch: self.view.epoch + 1, members, in_sync });
            let View { epoch, members, in_sync } = &self.view;
            info!(epoch, primary = %members[0], backups = ?&members[1..], ?in_sync, "new view");
        }
    }

    fn publish(&mut self, view: View) {
        or_exit(disk::replace(&self.path, &view));
        self.view = view;
    }
}
