//! The data of all servers at one moment, and the lines in which two such dumps differ.

use std::collections::BTreeMap;
use std::rc::Rc;

use check::recording::replicas;
use seedbed::system::Witness;
use seedbed::time::SystemTime;
use serde::{Deserialize, Serialize};

use crate::applications::suite;
use crate::servers::config::params::Params;
use crate::servers::setup;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in super::super) struct Table {
    /// The name of the node.
    pub server: String,
    pub name: String,
    pub kind: Kind,
}

/// What the rows of a table are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in super::super) enum Kind {
    /// The data of a server with a `dump`.
    Stored,
    /// Such data that expires, like the entries of a cache. A dump marks it with `~` before the name of its table.
    Expiring,
    /// The [outgoing calls](crate::applications::outgoing) with one name that a service has accepted.
    Calls,
    /// The same for a service that the scenario lists in `at_least_once`.
    RepeatableCalls,
}

impl Table {
    pub(super) fn has_calls(&self) -> bool {
        matches!(self.kind, Kind::Calls | Kind::RepeatableCalls)
    }

    pub(in super::super) fn as_witness(&self) -> Witness {
        Witness::Table(self.name.clone())
    }
}

/// How often each table has each line. Most rows never change, so only those in a [`Delta`] are split into columns.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(in super::super) struct Dump {
    tables: BTreeMap<Table, BTreeMap<String, usize>>,
    /// The Unix time at which the servers were dumped, in seconds.
    pub(super) taken_at: u64,
}

/// The lines that one table gains and loses. An update counts as both.
#[derive(Default)]
pub(super) struct Lines<'a> {
    pub gained: Vec<&'a str>,
    pub lost: Vec<&'a str>,
}

/// The tables that have changed between two dumps.
pub(super) type Delta<'a> = BTreeMap<&'a Table, Lines<'a>>;

/// Why a server has no dump.
#[derive(Clone, Serialize, Deserialize)]
pub(in super::super) struct DumpError {
    pub role: String,
    pub why: String,
}

impl Dump {
    /// Adds the data of all servers that have a `dump`, and leaves out the exempt tables.
    pub(in super::super) async fn with_servers(mut self, params: Rc<Params>) -> Result<Dump, DumpError> {
        self.taken_at = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        for server in params.replicas() {
            let error = |why| DumpError { role: server.role.clone(), why };
            let lines = match setup::dump(&params, server).await {
                replicas::Dump::Lines(lines) => lines,
                replicas::Dump::NotReplica => Vec::new(),
                replicas::Dump::Failed(why) => return Err(error(why)),
            };
            for line in lines.iter().filter(|line| !line.is_empty()) {
                let parts = line.split_once([' ', '\t']);
                let (name, row) = parts.ok_or_else(|| error(format!("expected a table and a row, found {line:?}")))?;
                let (name, kind) = name.strip_prefix('~').map_or((name, Kind::Stored), |name| (name, Kind::Expiring));
                self.add(Table { server: server.name.clone(), name: name.to_owned(), kind }, row);
            }
        }
        self.tables.retain(|table, _| !suite(&params).is_exempt(&table.name));
        Ok(self)
    }

    pub(in super::super) fn without_expiring(mut self) -> Dump {
        self.tables.retain(|table, _| table.kind != Kind::Expiring);
        self
    }

    pub(in super::super) fn add(&mut self, table: Table, line: &str) {
        *self.tables.entry(table).or_default().entry(line.to_owned()).or_default() += 1;
    }

    pub(in super::super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.tables.keys()
    }

    pub(super) fn has(&self, table: &Table) -> bool {
        self.tables.contains_key(table)
    }

    /// The different lines of a table.
    pub(super) fn lines(&self, table: &Table) -> impl Iterator<Item = &str> {
        self.tables.get(table).into_iter().flat_map(BTreeMap::keys).map(String::as_str)
    }

    /// What has changed since an earlier dump.
    pub(super) fn since<'a>(&'a self, before: &'a Dump) -> Delta<'a> {
        let mut delta = Delta::new();
        for (table, line) in self.surplus(before) {
            delta.entry(table).or_default().gained.push(line);
        }
        for (table, line) in before.surplus(self) {
            delta.entry(table).or_default().lost.push(line);
        }
        delta
    }

    /// The lines that another dump lacks, each as often as it is missing there.
    fn surplus(&self, other: &Dump) -> Vec<(&Table, &str)> {
        let mut surplus = Vec::new();
        for (table, lines) in &self.tables {
            let other_lines = other.tables.get(table);
            for (line, count) in lines {
                let other_count = other_lines.and_then(|lines| lines.get(line)).copied().unwrap_or(0);
                surplus.extend(std::iter::repeat_n((table, line.as_str()), count.saturating_sub(other_count)));
            }
        }
        surplus
    }
}
