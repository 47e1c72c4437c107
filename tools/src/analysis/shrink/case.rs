//! The case that is being reduced: a scenario without draws, as tables that a pass can edit.

use anyhow::{Context, Result};
use seedbed::fs::DiskConfig;
use seedbed::net::LinkConfig;
use seedbed::scenario::RunTable;
use seedbed::system::Suggested;
use seedbed::{FailureKind, ListedPreemption, Phase, Time};
use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::ser::ValueSerializer;
use toml::{Table, Value};

use super::observations::Observations;
use crate::base::text::count;
use crate::catalog::registry::Entry;

/// The tables of a scenario that have parameters, in the order of the file.
pub(crate) const SECTIONS: [&str; 5] = ["system", "run", "network", "disk", "images"];

/// A scenario without draws, and the seed with which it fails.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Case {
    /// The seed.
    pub seed: u64,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// The tables named in [`SECTIONS`], without default values.
    pub sections: [Table; 5],
    /// All workloads, including the system's suggested ones.
    pub workloads: Vec<Table>,
    /// The faults, each of which happens once.
    pub faults: Vec<Table>,
    /// `preemptions` of `[run]`. Without a list, the seed draws them.
    pub preemptions: Option<Vec<ListedPreemption>>,
    /// The violated bound of `[expect.run]`, if the failure is such a violation.
    pub expect: Table,
    /// The known failures, which would otherwise end the run first: `known` of `[expect]`.
    pub known: Option<Value>,
}

impl Case {
    /// Reads a frozen run. Each fault strikes at its time, or at the event at which it struck in the middle of a step.
    ///
    /// # Errors
    ///
    /// If the text is not a frozen run.
    pub(crate) fn of_frozen(
        text: &str,
        seed: u64,
        observations: &Observations,
        failure: &FailureKind,
        entry: &Entry<'_>,
    ) -> Result<Case> {
        // A seed may have more bits than a number of TOML.
        let text = text.replace(&format!("\n[frozen]\nseed = {seed}\n"), "\n[frozen]\n");
        let mut all: Table = text.parse().context("the frozen run is not valid TOML")?;
        let faults: Vec<Table> = list("fault", all.remove("fault"))?;
        let faults = faults.into_iter().map(|fault| ordinary(fault, observations)).collect();
        let workloads = list("workload", all.remove("workload"))?;
        let listed = all.get_mut("run").and_then(Value::as_table_mut).and_then(|run| run.remove("preemptions"));
        let preemptions =
            listed.map(Value::try_into).transpose().context("the frozen run has no list of preemptions")?;
        let sections = SECTIONS.map(|name| match all.remove(name) {
            Some(Value::Table(table)) => table,
            _ => Table::new(),
        });
        let mut expect = Table::new();
        if let Some(name) = failure.counter() {
            let bounds = all.get("expect").and_then(|expect| expect.get("run")?.get(name));
            expect.extend(bounds.map(|bounds| (name.to_owned(), bounds.clone())));
        }
        let known = all.get("expect").and_then(|expect| expect.get("known")).cloned();
        let planted = list("planted", all.get("frozen").and_then(|frozen| frozen.get("planted")).cloned())?;
        let mut case = Case { seed, planted, sections, workloads, faults, preemptions, expect, known };
        for (section, defaults) in case.sections.iter_mut().zip(defaults(entry)) {
            drop_defaults(section, &defaults);
        }
        case.drop_default_args(entry);
        Ok(case)
    }

    /// Removes default values from the arguments of workloads and actions.
    fn drop_default_args(&mut self, entry: &Entry<'_>) {
        let Ok(instance) = entry.system.instantiate(self.params()) else { return };
        let drop_from = |task: &mut Table, defaults: &dyn Fn(&str) -> Result<Table, seedbed::system::ReadError>| {
            let defaults = task.get("name").and_then(Value::as_str).and_then(|name| defaults(name).ok());
            if let (Some(Value::Table(args)), Some(defaults)) = (task.get_mut("args"), defaults) {
                drop_defaults(args, &defaults);
                if args.is_empty() {
                    task.remove("args");
                }
            }
        };
        for workload in &mut self.workloads {
            drop_from(workload, &|name| instance.workload_args(name, Table::new()));
        }
        for fault in &mut self.faults {
            if let Some(Value::Table(action)) = fault.get_mut("do").and_then(|what| what.get_mut("action")) {
                drop_from(action, &|name| instance.action_args(name, Table::new()));
            }
        }
    }

    /// The parameters of the system.
    pub(crate) fn params(&self) -> Table {
        let mut params = self.section("system").clone();
        params.remove("name");
        params
    }

    /// The number of faults or of listed preemptions, for the progress bar.
    pub(crate) fn size(&self) -> String {
        match &self.preemptions {
            Some(listed) => count(listed.len() as u64, "preemption"),
            None => count(self.faults.len() as u64, "fault"),
        }
    }

    /// One of the [`SECTIONS`].
    pub(crate) fn section(&self, name: &str) -> &Table {
        let index = SECTIONS.iter().position(|known| *known == name).expect("a section");
        &self.sections[index]
    }

    /// One of the [`SECTIONS`], to be edited.
    pub(crate) fn section_mut(&mut self, name: &str) -> &mut Table {
        let index = SECTIONS.iter().position(|known| *known == name).expect("a section");
        &mut self.sections[index]
    }

    /// All variants of the case in which `edit` has replaced one value in the `do` of one fault.
    pub(crate) fn with_faults(&self, edit: &dyn Fn(&Value) -> Vec<Value>) -> Vec<Case> {
        let mut all = Vec::new();
        for (index, fault) in self.faults.iter().enumerate() {
            for mut what in fault.get("do").map_or_else(Vec::new, |what| edited(what, edit)) {
                unwrap_singletons(&mut what);
                let mut case = self.clone();
                case.faults[index].insert("do".to_owned(), what);
                all.push(case);
            }
        }
        all
    }

    /// The table `[replay]`, with the seed and the planted bugs.
    pub(crate) fn replay_table(&self) -> String {
        let planted = if self.planted.is_empty() { String::new() } else { line("planted", &value(&self.planted)) };
        // By hand, because a serializer of TOML refuses seeds that do not fit into 63 bits.
        format!("[replay]\nseed = {}\n{planted}", self.seed)
    }

    /// The scenario file, with a comment before each fault that has one.
    pub(crate) fn text(&self, suggested: &[Suggested], comments: &[String]) -> String {
        let mut text = String::new();
        for (name, table) in SECTIONS.iter().zip(&self.sections) {
            match self.preemptions.as_deref().filter(|_| *name == "run") {
                Some(listed) => text += &format!("{}\n{}\n", section(name, table).trim_end(), preemptions(listed)),
                None if table.is_empty() => {}
                None => text += &section(name, table),
            }
        }
        for workload in self.workloads_to_write(suggested) {
            text += &entry("workload", &workload, &["name", "phase", "on", "args", "restart", "enabled"]);
        }
        for (i, fault) in self.faults.iter().enumerate() {
            let comment = comments.get(i).map_or(String::new(), |comment| format!("# {comment}\n"));
            let keys = ["name", "at", "when", "after", "while", "delay", "for", "times", "do"];
            text += &(comment + &entry("fault", fault, &keys));
        }
        if let Some(known) = &self.known {
            text += &format!("[expect]\n{}\n", line("known", known));
        }
        if !self.expect.is_empty() {
            text += &section("expect.run", &self.expect);
        }
        text.trim_end().to_owned() + "\n"
    }

    /// The workloads that the file must list. Suggested workloads are implied, so an empty phase needs a disabled
    /// entry.
    pub(crate) fn workloads_to_write(&self, suggested: &[Suggested]) -> Vec<Table> {
        let mut written = Vec::new();
        for phase in [Phase::Setup, Phase::Main, Phase::Final] {
            let name = value(&phase);
            let of_phase = |table: &Table| table.get("phase").cloned().unwrap_or_else(|| value(&Phase::Main)) == name;
            let mine: Vec<Table> = self.workloads.iter().filter(|table| of_phase(table)).cloned().collect();
            let theirs: Vec<Table> =
                suggested.iter().filter(|suggested| suggested.phase == phase).map(table_of).collect();
            if mine == theirs {
                continue;
            }
            if mine.is_empty() {
                written.extend(theirs.into_iter().take(1).map(|mut table| {
                    table.insert("enabled".to_owned(), Value::Boolean(false));
                    table
                }));
            }
            written.extend(mine);
        }
        for table in &mut written {
            if table.get("phase") == Some(&value(&Phase::Main)) {
                table.remove("phase");
            }
        }
        written
    }
}

/// The key `preemptions`, with one of them on each line.
fn preemptions(listed: &[ListedPreemption]) -> String {
    let lines = String::from_iter(listed.iter().map(|preemption| format!("\n  {},", inline(preemption))));
    format!("preemptions = [{lines}{}]\n", if listed.is_empty() { "" } else { "\n" })
}

/// A suggested workload, as a frozen file has it.
fn table_of(suggested: &Suggested) -> Table {
    let mut table = Table::new();
    table.insert("name".to_owned(), Value::String(suggested.workload.clone()));
    table.insert("phase".to_owned(), value(&suggested.phase));
    table.extend(suggested.on.clone().map(|on| ("on".to_owned(), Value::String(on))));
    table
}

/// Replaces the exact coordinates of a frozen fault by an ordinary trigger. A fault that has a `when` keeps it, and
/// gets the time from which it waits.
fn ordinary(mut fault: Table, observations: &Observations) -> Table {
    let number = |exact: &Value, key: &str| exact.get(key).and_then(Value::as_integer).unwrap_or(0) as u64;
    if let Some(exact) = fault.remove("exact") {
        let ns = number(&exact, "ns");
        let observation = number(&exact, "observation");
        match observations.observed(ns, observation) {
            Some(when) => fault.insert("when".to_owned(), Value::Table(when)),
            None => fault.insert("at".to_owned(), time(ns.saturating_sub(observations.main_ns))),
        };
    }
    fault.remove("name");
    if let Some(what) = fault.get_mut("do") {
        unwrap_singletons(what);
    }
    let is_default = |value: &Value| value.as_str() == Some("drop");
    for what in fault.get_mut("do").and_then(Value::as_table_mut).into_iter().flat_map(|what| what.iter_mut()) {
        if let Some(what) = what.1.as_table_mut()
            && what.get("in_flight").is_some_and(is_default)
        {
            what.remove("in_flight");
        }
    }
    fault
}

/// All variants of `value` in which `edit` has replaced one part.
pub(crate) fn edited(value: &Value, edit: &dyn Fn(&Value) -> Vec<Value>) -> Vec<Value> {
    let mut all = edit(value);
    match value {
        Value::Array(parts) => {
            for (index, part) in parts.iter().enumerate() {
                all.extend(edited(part, edit).into_iter().map(|part| {
                    let mut parts = parts.clone();
                    parts[index] = part;
                    Value::Array(parts)
                }));
            }
        }
        Value::Table(table) => {
            for (key, part) in table {
                all.extend(edited(part, edit).into_iter().map(|part| {
                    let mut table = table.clone();
                    table.insert(key.clone(), part);
                    Value::Table(table)
                }));
            }
        }
        _ => {}
    }
    all
}

/// Replaces the name of a node everywhere in `value`.
pub(crate) fn rename(value: &mut Value, name: &str, by: &str) {
    match value {
        Value::String(text) if text == name => by.clone_into(text),
        Value::Array(parts) => parts.iter_mut().for_each(|part| rename(part, name, by)),
        Value::Table(table) => table.iter_mut().for_each(|(_, part)| rename(part, name, by)),
        _ => {}
    }
}

/// Writes a list of one name as the name.
pub(crate) fn unwrap_singletons(value: &mut Value) {
    match value {
        Value::Array(names) if names.len() == 1 && names[0].is_str() => *value = names.remove(0),
        Value::Array(parts) => parts.iter_mut().for_each(unwrap_singletons),
        Value::Table(table) => table.iter_mut().for_each(|(_, part)| unwrap_singletons(part)),
        _ => {}
    }
}

/// A time as scenarios write it.
pub(crate) fn time(ns: u64) -> Value {
    if ns == 0 {
        return Value::String("0s".to_owned());
    }
    Value::String(Time::from_nanos(ns).to_string())
}

/// Parses a time of a scenario to nanoseconds.
pub(crate) fn nanos(value: &Value) -> Option<u64> {
    value.as_str()?.parse::<Time>().ok().map(Time::nanos)
}

fn value(of: &impl Serialize) -> Value {
    Value::try_from(of).expect("what was read from TOML can be written as TOML")
}

/// The default values of the [`SECTIONS`].
fn defaults(entry: &Entry<'_>) -> [Table; 5] {
    let table = |value: Value| value.try_into().unwrap_or_default();
    [
        entry.system.instantiate(Table::new()).map(|instance| instance.params()).unwrap_or_default(),
        table(value(&RunTable::default())),
        table(value(&LinkConfig::default())),
        table(value(&DiskConfig::default())),
        Table::new(),
    ]
}

/// Removes default values, also from nested tables such as `raft`.
fn drop_defaults(table: &mut Table, defaults: &Table) {
    let keys: Vec<String> = table.keys().cloned().collect();
    for key in keys {
        let Some(default) = defaults.get(&key) else { continue };
        if table[&key] == *default {
            table.remove(&key);
        } else if let (Some(Value::Table(inner)), Value::Table(default)) = (table.get_mut(&key), default)
            && !default.is_empty()
            && inner.keys().all(|key| default.contains_key(key))
        {
            drop_defaults(inner, default);
            if inner.is_empty() {
                table.remove(&key);
            }
        }
    }
}

/// Formats a table with its header.
fn section(name: &str, table: &Table) -> String {
    with_header(&format!("[{name}]"), name, table)
}

/// Formats the table at the path `name`. The tables in `[system]` get their own headers, and so do the deeper ones that
/// would not fit on a line, such as the roles of programs and their requests.
fn with_header(header: &str, name: &str, table: &Table) -> String {
    const MAX_INLINE: usize = 80;
    let is_long =
        |value: &Value| Some(inline(value)).is_some_and(|text| text.len() > MAX_INLINE || text.contains('\n'));
    let has_header = |value: &Value| match value {
        _ if !name.starts_with("system") => false,
        Value::Table(_) => name == "system" || is_long(value),
        Value::Array(parts) => parts.iter().all(Value::is_table) && is_long(value),
        _ => false,
    };
    // The system's name comes first.
    let (first, rest): (Vec<_>, Vec<_>) = table.iter().partition(|(key, _)| *key == "name");
    let (nested, plain): (Vec<_>, Vec<_>) = first.into_iter().chain(rest).partition(|(_, value)| has_header(value));
    let lines = String::from_iter(plain.into_iter().map(|(key, value)| line(key, value)));
    let is_implied = lines.is_empty() && !nested.is_empty() && !header.starts_with("[[");
    let mut text = if is_implied { String::new() } else { format!("{header}\n{lines}\n") };
    for (key, value) in nested {
        let name = format!("{name}.{}", quoted_key(key));
        text.extend(value.as_table().map(|table| section(&name, table)));
        for table in value.as_array().into_iter().flatten().filter_map(Value::as_table) {
            text += &with_header(&format!("[[{name}]]"), &name, table);
        }
    }
    text
}

/// An entry of a list of tables, its keys in this order.
fn entry(name: &str, table: &Table, order: &[&str]) -> String {
    let lines = order.iter().filter_map(|key| table.get(*key).map(|value| line(key, value)));
    format!("[[{name}]]\n{}\n", lines.collect::<String>())
}

/// The list under a key of a frozen run, which omits empty lists.
fn list<T: DeserializeOwned>(key: &str, value: Option<Value>) -> Result<Vec<T>> {
    let Some(value) = value else { return Ok(Vec::new()) };
    value.try_into().with_context(|| format!("cannot read the list `{key}` of the frozen run"))
}

fn line(key: &str, value: &Value) -> String {
    format!("{} = {}\n", quoted_key(key), inline(value))
}

/// A key, quoted if necessary. Unlike a string, a key must stay on one line.
fn quoted_key(key: &str) -> String {
    let line = Table::from_iter([(key.to_owned(), Value::Integer(0))]).to_string();
    line.trim_end_matches(" = 0\n").to_owned()
}

fn inline(value: &impl Serialize) -> String {
    let mut buffer = String::new();
    value.serialize(ValueSerializer::new(&mut buffer)).expect("what was read from TOML can be written as TOML");
    buffer
}

#[cfg(test)]
mod tests {
    use toml::Table;

    #[test]
    fn only_an_absent_list_is_empty() {
        let faults = |text: &str| super::list::<Table>("fault", text.parse::<Table>().unwrap().remove("fault"));
        assert_eq!(faults("").unwrap(), []);
        assert_eq!(faults("[[fault]]\nat = '1s'").unwrap().len(), 1);
        assert!(faults("[fault]\nat = '1s'").is_err() && faults("fault = [{ at = '1s' }, 2]").is_err());
    }

    #[test]
    fn long_tables_of_a_system_get_headers_and_keep_their_values() {
        let file: Table = r#"
            [system]
            name = "programs"
            setup = [{ send = "a\r\n" }, { on = "server", run = "sync" }]
            roles.server = { command = "server", ready = { port = 80 } }
            roles.client.operations.get = [{ send = "b\r\n" }, { nested = { send = "c\r\n" } }]
        "#
        .parse()
        .unwrap();
        let text = super::section("system", file["system"].as_table().unwrap());
        assert_eq!(text.parse::<Table>().unwrap(), file, "{text}");
        assert!(text.contains("\n[[system.roles.client.operations.get]]\nsend = "), "{text}");
        assert!(text.contains("\nserver = { command = \"server\", ready = { port = 80 } }\n"), "{text}");
    }
}
