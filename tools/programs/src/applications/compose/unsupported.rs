//! Collects the keys of a Compose file that a scenario cannot express.
//!
//! If an application works without a key, such as `logging`, the import leaves it out with a *note*. Any other key,
//! including an unknown one, leads to a *refusal*, which stops the import.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::project::Other;

/// Some prefixes of keys, and the reason that is shown for each key that begins with one of them.
type Rule = (&'static [&'static str], &'static str);

pub(super) const DOCKER_ONLY: &str = "it concerns only Docker's own tools";

/// The keys that are left out with a note. The first matching rule applies.
const LEFT_OUT: [Rule; 11] = [
    (&["annotations", "attach", "develop", "label", "logging", "platform", "pull_", "depends_on.restart"], DOCKER_ONLY),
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
const REFUSED: [Rule; 4] = [
    (&["cgroup", "ipc", "network_mode", "pid", "uts"], "a node shares no namespace with another node or the host"),
    (&["device", "gpus", "privileged", "runtime"], "a node has no access to the host's devices or kernel"),
    (&["mac_address", "networks."], "the simulator assigns all addresses; use host names"),
    (&["volumes_from"], "each node has a disk of its own; list the volumes in `volumes`"),
];

/// The full names of keys, by reason.
type Keys = BTreeMap<&'static str, BTreeSet<String>>;

/// The unsupported keys that an import has found so far.
#[derive(Default)]
pub(super) struct UnsupportedKeys {
    pub notes: Keys,
    pub refusals: Keys,
}

impl UnsupportedKeys {
    pub(super) fn note(&mut self, key: String, why: &'static str) {
        self.notes.entry(why).or_default().insert(key);
    }

    pub(super) fn refuse(&mut self, key: String, why: &'static str) {
        self.refusals.entry(why).or_default().insert(key);
    }

    /// Notes or refuses each key of `other`. For the key `services.api.deploy.mode`, `owner` is `services.api.` and
    /// `table` is `deploy.`; rules match the part after `owner`.
    pub(super) fn add(&mut self, owner: &str, table: &str, other: &Other) {
        for key in significant_keys(other) {
            let key = format!("{table}{key}");
            let full_name = format!("{owner}{key}");
            if let Some(why) = find_reason(&LEFT_OUT, &key) {
                self.note(full_name, why);
            } else {
                let why = find_reason(&REFUSED, &key).unwrap_or("a scenario has no equivalent");
                self.refuse(full_name, why);
            }
        }
    }
}

/// The reason of the first rule that matches a key.
fn find_reason(rules: &[Rule], key: &str) -> Option<&'static str> {
    for &(prefixes, reason) in rules {
        if prefixes.iter().any(|prefix| key.starts_with(prefix)) {
            return Some(reason);
        }
    }
    None
}

/// The keys of a table, except for extensions (`x-`) and the defaults that Compose adds by itself.
pub(super) fn significant_keys(table: &Other) -> impl Iterator<Item = &String> {
    table.keys().filter(move |&key| !key.starts_with("x-") && key != "name" && !has_only_defaults(&table[key]))
}

/// Whether a value is a table that is empty, or has only `create_host_path`, which Compose adds to bind mounts.
fn has_only_defaults(value: &Value) -> bool {
    value.as_object().is_some_and(|table| table.keys().all(|key| key == "create_host_path"))
}

/// Lists each reason, followed by its keys.
pub(super) fn list(keys: &Keys) -> String {
    let mut text = String::new();
    for (why, names) in keys {
        text += &format!("\n  {why}:");
        for name in names {
            text += &format!("\n    {name}");
        }
    }
    text
}
