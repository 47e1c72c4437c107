//! The key `avoid_known` of `[expect]`, which leaves out the causes of the known bugs that no entry can excuse.
//!
//! The keys of an entry's `avoid` are set once, when the files of a scenario are merged, because only then is it known
//! which file has set which key. Each entry is marked with `is_avoided`, so the merged text needs no second pass.

use std::fmt::{self, Display};
use std::ops::Range;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use toml::Spanned;

use super::Known;
use crate::document::{self, Table, Value, quoted_key};
use crate::scenario::draw::is_draw;
use crate::scenario::locate::value_at;
use crate::scenario::source::{self, Source};
use crate::system::Release;

/// The keys of `[swarm]` without which no run would test durability. `avoid_known` never sets them.
const ESSENTIAL_FAULTS: [&str; 2] = ["kills", "crashes"];

/// The value of `avoid_known`: whose known bugs a scenario avoids.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String", inline)]
#[non_exhaustive]
pub enum AvoidKnown {
    /// Those of all releases.
    All,
    /// Those of one release.
    Of(Release),
}

impl AvoidKnown {
    /// Whether the bug of an entry is among these.
    pub(crate) fn covers(&self, known: &Known) -> bool {
        match self {
            AvoidKnown::All => true,
            AvoidKnown::Of(release) => known.releases.is_empty() || known.affects(release),
        }
    }
}

impl TryFrom<String> for AvoidKnown {
    type Error = String;

    fn try_from(text: String) -> Result<AvoidKnown, String> {
        if text == "all" {
            return Ok(AvoidKnown::All);
        }
        text.parse().map(AvoidKnown::Of).map_err(|why| format!("{why}; for all releases, write \"all\""))
    }
}

impl From<AvoidKnown> for String {
    fn from(avoid: AvoidKnown) -> String {
        match avoid {
            AvoidKnown::All => "all".to_owned(),
            AvoidKnown::Of(release) => release.to_string(),
        }
    }
}

/// How to leave out the cause of a bug that cannot be told from a new one. It is displayed as its keys.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Avoidance {
    /// The keys of the scenario that leave out the cause, below their top-level tables.
    pub keys: toml::Table,
    /// What the runs then no longer test, such as "puts that name a lease".
    pub untested: String,
    /// The signatures of the failures that may be this bug. It is empty if no failure has evidence for it.
    pub symptoms: Vec<String>,
    /// Whether the scenario has the keys, or `None` if it has no `avoid_known`.
    pub is_avoided: Option<bool>,
}

impl Avoidance {
    fn turns_off_essential_faults(&self) -> bool {
        self.keys.get("swarm").is_some_and(|swarm| ESSENTIAL_FAULTS.iter().any(|key| swarm.get(key).is_some()))
    }
}

impl Display for Avoidance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&assignments("", &self.keys).join(" and "))
    }
}

/// The values of a table with dotted keys, as in `disk.model = "ext4"`.
fn assignments(prefix: &str, table: &toml::Table) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, value) in table {
        let path = format!("{prefix}{}", quoted_key(key));
        match value.as_table() {
            Some(table) => lines.extend(assignments(&format!("{path}."), table)),
            None => lines.push(format!("{path} = {value}")),
        }
    }
    lines
}

/// Applies `avoid_known` to the merged tree of some files. Invalid keys are left for the validation to report.
pub(in crate::scenario) fn avoid_known(tree: &mut Table, files: &[Source]) {
    let Some(written) = value_at(tree, &["expect", "avoid_known"]) else { return };
    let Ok(wanted) = document::from_value::<AvoidKnown>(written) else { return };
    let Some(mut entries) = value_at(tree, &["expect", "known"]).cloned() else { return };
    let Value::Array(list) = entries.get_mut() else { return };

    for entry in list {
        let Ok(known) = document::from_value::<Known>(entry) else { continue };
        let Some(avoidance) = known.avoid.as_ref().filter(|avoidance| avoidance.is_avoided.is_none()) else { continue };
        let span = entry.span();
        let entry = entry.get_mut().as_table_mut().expect("only a table can have `avoid`");
        let mut keys = entry["avoid"].get_ref().as_table().expect("it has been read as a table").clone();
        // Setting a key of `[swarm]` would add a swarm to a scenario that has none.
        keys.retain(|table, _| table.get_ref() != "swarm" || tree.contains_key("swarm"));

        let is_avoided = wanted.covers(&known)
            && !avoidance.turns_off_essential_faults()
            && !keys.is_empty()
            && !is_overridden(tree, &keys, start_of_file(files, &span));
        if is_avoided {
            narrow(tree, keys);
        }
        let mark = Spanned::new(span.clone(), Value::Boolean(is_avoided));
        entry.insert(Spanned::new(span, "is_avoided".to_owned()), mark);
    }

    let expect = tree.get_mut("expect").and_then(|expect| expect.get_mut().as_table_mut());
    *expect.and_then(|expect| expect.get_mut("known")).expect("the entries were read from there") = entries;
}

/// The offset at which the file of a span begins. All files that extend it have lower offsets.
fn start_of_file(files: &[Source], span: &Range<usize>) -> usize {
    let starts = (0..files.len()).map(|index| source::offset_after(&files[..index]));
    starts.take_while(|start| *start <= span.start).last().unwrap_or(0)
}

/// The keys of a value, unless it stands for one value.
fn subtable(value: &Value) -> Option<&Table> {
    value.as_table().filter(|_| !is_draw(value))
}

/// Whether a file before the offset `start` has set one of the keys. Its author has asked for that value.
fn is_overridden(table: &Table, keys: &Table, start: usize) -> bool {
    keys.iter().any(|(key, new)| {
        let Some(old) = table.get(key) else { return false };
        match (subtable(old.get_ref()), subtable(new.get_ref())) {
            (Some(old), Some(new)) => is_overridden(old, new, start),
            _ => key.get_ref() != "without" && old.span().start < start,
        }
    })
}

/// Sets the keys. Several entries may name the same list, so `without` gains their elements, and any other list keeps
/// only the elements that all of them have.
fn narrow(table: &mut Table, keys: Table) {
    for (key, new) in keys {
        let Some(old) = table.get_mut(&key) else {
            table.insert(key, new);
            continue;
        };
        if subtable(old.get_ref()).is_some()
            && let Some(keys) = subtable(new.get_ref())
        {
            narrow(old.get_mut().as_table_mut().expect("it has keys"), keys.clone());
            continue;
        }

        let has = |list: &[Spanned<Value>], wanted: &Spanned<Value>| {
            list.iter().any(|element| element.get_ref().to_string() == wanted.get_ref().to_string())
        };
        match (old.get_mut(), new.get_ref()) {
            (Value::Array(old), Value::Array(new)) if key.get_ref() == "without" => {
                let missing = Vec::from_iter(new.iter().filter(|element| !has(old, element)).cloned());
                old.extend(missing);
            }
            (Value::Array(old), Value::Array(new)) => old.retain(|element| has(new, element)),
            _ => *old = new,
        }
    }
}
