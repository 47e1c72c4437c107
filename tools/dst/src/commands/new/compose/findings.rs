//! The keys that the import cannot honour. One that an application works without is left out with a note. Any other,
//! and any key that is unknown, stops the import.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::project::Other;

/// The keys that are left out, with the reasons. A key also stands for all keys that begin like it.
const LEFT_OUT: [(&[&str], &str); 11] = [
    (
        &["annotations", "attach", "develop", "label", "logging", "platform", "pull_", "depends_on.restart"],
        "it concerns only Docker's own tools",
    ),
    (
        &["blkio", "cpu", "mem", "oom", "pids_limit", "shm_size", "ulimits", "deploy.resources"],
        "limits are not applied",
    ),
    (&["cap_", "read_only", "security_opt", "sysctls"], "all nodes have the same kernel settings and privileges"),
    (&["init", "stdin_open"], "a program has an init process, and no input"),
    (&["stop_"], "each fault has its own signal and its own grace period"),
    (&["dns", "domainname", "extra_hosts"], "only the names of nodes, roles and aliases resolve"),
    (&["healthcheck.retries"], "a health check is repeated until `setup_timeout`"),
    (&["deploy.restart_policy"], "a server is restarted after 100 ms, however often it exits"),
    (&["deploy."], "it concerns only an orchestrator"),
    (&["volumes."], "the options of mounts are not applied"),
    (&["secrets.", "configs."], "all users can read these files"),
];

/// The reasons for the most common refusals, in the same form.
const REFUSED: [(&[&str], &str); 4] = [
    (&["cgroup", "ipc", "network_mode", "pid", "uts"], "a node shares no namespace with another node or the host"),
    (&["device", "gpus", "privileged", "runtime"], "a node has no access to the host's devices or kernel"),
    (&["mac_address", "networks."], "the simulator assigns all addresses; use host names"),
    (&["volumes_from"], "each node has a disk of its own; list the volumes in `volumes`"),
];

/// The full names of keys, by reason.
type Keys = BTreeMap<&'static str, BTreeSet<String>>;

#[derive(Default)]
pub(super) struct Findings {
    pub notes: Keys,
    pub refusals: Keys,
}

impl Findings {
    pub(super) fn note(&mut self, key: String, why: &'static str) {
        self.notes.entry(why).or_default().insert(key);
    }

    pub(super) fn refuse(&mut self, key: String, why: &'static str) {
        self.refusals.entry(why).or_default().insert(key);
    }

    /// Notes or refuses each of the remaining keys of a table, whose full name is `owner` followed by `table`.
    pub(super) fn add(&mut self, owner: &str, table: &str, other: &Other) {
        for key in set_keys(other).map(|key| format!("{table}{key}")) {
            let reason_in = |rows: &[(&[&str], &'static str)]| {
                rows.iter().find(|(starts, _)| starts.iter().any(|start| key.starts_with(start))).map(|(_, why)| *why)
            };
            let name = format!("{owner}{key}");
            match reason_in(&LEFT_OUT) {
                Some(why) => self.note(name, why),
                None => self.refuse(name, reason_in(&REFUSED).unwrap_or("a scenario has no equivalent")),
            }
        }
    }
}

/// The keys that mean something to Compose, and that it has not added by itself.
pub(super) fn set_keys(table: &Other) -> impl Iterator<Item = &String> {
    let is_empty = |value: &Value| value.as_object().is_some_and(|it| it.keys().all(|key| key == "create_host_path"));
    table.keys().filter(move |&key| !key.starts_with("x-") && key != "name" && !is_empty(&table[key]))
}

/// Lists each reason, followed by its keys.
pub(super) fn list(keys: &Keys) -> String {
    let lines = |keys: &BTreeSet<String>| String::from_iter(keys.iter().map(|key| format!("\n    {key}")));
    keys.iter().map(|(why, keys)| format!("\n  {why}:{}", lines(keys))).collect()
}
