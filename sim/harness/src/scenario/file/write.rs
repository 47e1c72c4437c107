//! The text of a [`ScenarioFile`], laid out as a person would write it.
//!
//! The serializer of the `toml` crate gives every nested table a header, which scatters one fault over many sections.
//! It also rejects seeds that do not fit into 63 bits. So it writes only the values, and this module arranges them.

use std::fmt::{self, Display, Formatter};

use check::sort;
use seedbed_core::base::{Phase, Time};
use serde::{Serialize, Serializer};
use toml::ser::ValueSerializer;
use toml::{Table, Value};

use super::{FaultEntry, Part, ScenarioFile, WorkloadEntry};
use crate::document::quoted_key;
use crate::scenario::fault_rule::Every;
use crate::scenario::plan::Expect;
use crate::scenario::replay::Replay;

/// The longest value that shares one line with its key. With the key, such a line stays within 120 columns.
const MAX_INLINE: usize = 80;

/// The number of tables above the deepest table that gets a header, as in `[system.roles.server]`.
const MAX_HEADER_PARENTS: usize = 2;

/// The arguments that say what a fault strikes. They precede its other arguments, which are in alphabetical order.
const LEADING_ARGUMENTS: [&str; 6] = ["name", "nodes", "groups", "from", "to", "on"];

/// The order in which the parts are written.
const PARTS: [Part; 12] = [
    Part::Description,
    Part::Replay,
    Part::System,
    Part::Swarm,
    Part::Run,
    Part::Network,
    Part::Disk,
    Part::CrashStates,
    Part::Workloads,
    Part::Faults,
    Part::Expect,
    Part::Inputs,
];

impl Display for ScenarioFile {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = PARTS.iter().map(|&part| self.text_of(part)).filter(|text| !text.is_empty()).collect();
        f.write_str(&parts.join("\n"))
    }
}

impl ScenarioFile {
    /// The text of a part, with its comment and its *examples*: settings that are commented out, for the user to
    /// enable.
    fn text_of(&self, part: Part) -> String {
        let mut blocks = self.blocks(part);
        for example in self.examples.iter().flat_map(|examples| examples.blocks(part)) {
            // Unlike an entry of an array, a table cannot be repeated, so its examples follow its own keys.
            let (header, keys) = example.split_once('\n').expect("a block ends with a line break");
            let is_table = !header.starts_with("[[");
            let existing = blocks.iter_mut().find(|block| is_table && block.lines().next() == Some(header));
            match existing {
                Some(table) => *table += &commented_out(keys),
                None => blocks.push(commented_out(&example)),
            }
        }
        let heading = self.comments.get(&part).map(|text| comment(text)).unwrap_or_default();
        heading + &blocks.join("\n")
    }

    /// The tables and entries of a part, which empty lines separate.
    fn blocks(&self, part: Part) -> Vec<String> {
        let mut blocks = Vec::new();
        match part {
            Part::Description if self.description.is_empty() => {}
            Part::Description => blocks.push(line("description", &self.description)),
            Part::Replay => blocks.extend(self.replay.as_ref().map(Replay::to_string)),
            Part::System => add_system_table(&mut blocks, "[system]", &["system"], &self.system),
            Part::Swarm => blocks.extend(self.swarm.as_ref().map(|swarm| format!("[swarm]\n{}", lines(swarm)))),
            Part::Run => {
                let preemptions = self.preemptions.as_ref().map(|listed| one_per_line("preemptions", listed));
                add_block(&mut blocks, "[run]", lines(&self.run) + &preemptions.unwrap_or_default());
            }
            Part::Network => add_block(&mut blocks, "[network]", lines(&self.network)),
            Part::Disk => add_block(&mut blocks, "[disk]", lines(&self.disk)),
            Part::CrashStates => add_block(&mut blocks, "[crash_states]", lines(&self.crash_states)),
            Part::Workloads => blocks.extend(self.workloads.iter().map(WorkloadEntry::to_string)),
            Part::Inputs => {
                add_block(&mut blocks, "[inputs]", self.inputs.iter().map(|(name, hash)| line(name, hash)).collect())
            }
            Part::Faults => blocks.extend(self.faults.iter().map(FaultEntry::to_string)),
            Part::Expect => add_expectations(&mut blocks, &self.expect),
        }
        blocks
    }
}

/// Formats a text as a comment. TOML allows no control characters there.
fn comment(text: &str) -> String {
    text.lines().map(|line| format!("# {}\n", line.replace(char::is_control, " "))).collect()
}

/// Disables the lines that are not comments already.
fn commented_out(text: &str) -> String {
    text.lines().map(|line| if line.starts_with("# ") { format!("{line}\n") } else { format!("#{line}\n") }).collect()
}

/// Writes the table `[replay]`, with its header.
impl Display for Replay {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "[replay]")?;
        write_optional(f, "format", self.format.as_ref())?;
        writeln!(f, "seed = {}", self.seed)?;
        write_optional(f, "seeds", self.seeds)?;
        write_list(f, "planted", &self.planted)?;
        write_optional(f, "frozen", self.frozen.as_ref())?;
        write_optional(f, "digest", self.digest.as_ref())?;
        write_optional(f, "version", self.version.as_ref())?;
        write_optional(f, "from", self.from.as_ref())?;
        write_list(f, "faults", &self.faults)?;
        write_optional(f, "failure", self.failure.as_ref())?;
        write_list(f, "witnesses", &self.witnesses)?;
        write_optional(f, "rate", self.rate.as_ref())?;
        write_optional(f, "shrunk_rate", self.shrunk_rate.as_ref())?;
        write_optional(f, "request", self.request.as_ref())?;
        write_optional(f, "point", self.point.as_ref())?;
        write_list(f, "sites", &self.sites)?;
        write_list(f, "spin_loops", &self.spin_loops)?;
        write_list(f, "other_failures", &self.other_failures)?;
        if self.also_in.is_empty() { Ok(()) } else { f.write_str(&one_per_line("also_in", &self.also_in)) }
    }
}

/// Writes the entry, with its header.
impl Display for WorkloadEntry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "[[workload]]\n{}", line("name", &self.name))?;
        if self.phase != Phase::Main {
            f.write_str(&line("phase", &self.phase))?;
        }
        write_optional(f, "on", self.on.as_ref())?;
        if !self.args.is_empty() {
            f.write_str(&line("args", &self.args))?;
        }
        write_optional(f, "rate", self.rate)?;
        if self.restart {
            f.write_str(&line("restart", &true))?;
        }
        write_optional(f, "enabled", self.enabled.as_ref())
    }
}

/// Writes the entry, with its comment and its header.
impl Display for FaultEntry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if let Some(text) = &self.comment {
            f.write_str(&comment(text))?;
        }
        writeln!(f, "[[fault]]")?;
        write_optional(f, "name", self.name.as_ref())?;
        write_optional(f, "enabled", self.enabled.as_ref())?;
        write_optional(f, "call", self.call)?;
        write_optional(f, "at", self.at.map(time))?;
        write_optional(f, "every", self.every.map(duration))?;
        write_optional(f, "after", self.after.as_ref())?;
        write_optional(f, "when", self.when.as_ref())?;
        write_optional(f, "while", self.during.as_ref())?;
        write_optional(f, "delay", self.delay.map(time))?;
        write_optional(f, "for", self.lasts.map(duration))?;
        write_optional(f, "times", self.times)?;
        write_optional(f, "optional", self.optional.then_some(true))?;
        match self.what.get("one_of").and_then(Value::as_array) {
            Some(alternatives) => {
                f.write_str(&one_per_line("do.one_of", &Vec::from_iter(alternatives.iter().map(TargetFirst))))
            }
            None => f.write_str(&line("do", &TargetFirst(&self.what))),
        }
    }
}

/// A fault, or a part of one, that is serialized with the [`LEADING_ARGUMENTS`] first.
struct TargetFirst<'a>(&'a Value);

impl Serialize for TargetFirst<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Value::Table(table) = self.0 else { return self.0.serialize(serializer) };
        let mut entries: Vec<_> = table.iter().map(|(key, value)| (key, TargetFirst(value))).collect();
        let rank = |key: &str| LEADING_ARGUMENTS.iter().position(|leading| *leading == key).unwrap_or(usize::MAX);
        sort::by_key(&mut entries, |(key, _)| rank(key));
        serializer.collect_map(entries)
    }
}

fn add_expectations(blocks: &mut Vec<String>, expect: &Expect) {
    let mut table = Table::try_from(expect).expect("expectations are a table");
    let mut take_bounds = |key| table.remove(key).and_then(|bounds| bounds.as_table().map(lines)).unwrap_or_default();
    let of_runs = take_bounds("run");
    let of_sweeps = take_bounds("sweep");
    let windows = table.remove("window");
    add_block(blocks, "[expect]", lines(&table));
    add_block(blocks, "[expect.run]", of_runs);
    add_block(blocks, "[expect.sweep]", of_sweeps);
    for window in windows.iter().filter_map(Value::as_array).flatten().filter_map(Value::as_table) {
        // The keys that select the window precede its bounds.
        let (bounds, selection): (Table, Table) = window.clone().into_iter().partition(|(_, value)| value.is_table());
        blocks.push(format!("[[expect.window]]\n{}{}", lines(&selection), lines(&bounds)));
    }
}

/// Adds `[system]`, or the table below it at `path`. The tables directly in `[system]` get headers of their own, and so
/// do the tables in these that would not fit on a line, such as the roles of programs. Deeper ones get dotted keys.
///
/// ```toml
/// [system.roles]
/// server = { command = "server" }  # A short table stays inline.
///
/// [system.roles.client]            # A long one gets a header.
/// operations.put.send = "..."      # A long one below that gets dotted keys.
/// ```
fn add_system_table(blocks: &mut Vec<String>, header: &str, path: &[&str], table: &Table) {
    let mut entries = Vec::new();
    let is_dotted = path.len() > MAX_HEADER_PARENTS;
    add_entries(&mut entries, "", table, is_dotted);
    // `name` comes first.
    sort::by_key(&mut entries, |(key, _)| key != "name");

    let has_header = |value: &Value| match value {
        Value::Table(inner) => !inner.is_empty() && !is_draw(inner) && (path.len() == 1 || is_long(value)),
        Value::Array(elements) => elements.iter().all(Value::is_table) && is_long(value),
        _ => false,
    };
    let (nested, plain): (Vec<_>, Vec<_>) = entries.into_iter().partition(|(_, value)| has_header(value));

    // The headers of its nested tables imply a table, but they do not begin a new element of an array.
    let body: String = plain.into_iter().map(|(key, value)| format!("{key} = {}\n", format_parameter(value))).collect();
    if !body.is_empty() || header.starts_with("[[") {
        blocks.push(format!("{header}\n{body}"));
    }

    for (key, value) in nested {
        let path = [path, &[&key]].concat();
        if let Value::Table(inner) = value {
            add_system_table(blocks, &format!("[{}]", path.join(".")), &path, inner);
        }
        for element in value.as_array().into_iter().flatten().filter_map(Value::as_table) {
            add_system_table(blocks, &format!("[[{}]]", path.join(".")), &path, element);
        }
    }
}

/// Lists the values of a table with their quoted keys. If `is_dotted`, a long table is listed as its own values.
fn add_entries<'a>(entries: &mut Vec<(String, &'a Value)>, prefix: &str, table: &'a Table, is_dotted: bool) {
    for (key, value) in table {
        let key = format!("{prefix}{}", quoted_key(key));
        match value {
            Value::Table(inner) if is_dotted && is_long(value) && !is_draw(inner) => {
                add_entries(entries, &format!("{key}."), inner, is_dotted);
            }
            _ => entries.push((key, value)),
        }
    }
}

fn is_long(value: &Value) -> bool {
    let text = inline(value);
    text.len() > MAX_INLINE || text.contains('\n')
}

/// Formats a parameter of the system. A text with carriage returns is a request, and stays on one line.
fn format_parameter(value: &Value) -> String {
    match value {
        // A string of JSON is one of TOML too, unless it contains DEL.
        Value::String(text) if text.contains('\r') && !text.contains('\x7f') => serde_json::json!(text).to_string(),
        _ => inline(value),
    }
}

fn is_draw(table: &Table) -> bool {
    table.len() == 1 && ["draw", "limits", "one_of", "chance"].iter().any(|kind| table.contains_key(*kind))
}

/// Adds a table with these lines, unless there are none.
fn add_block(blocks: &mut Vec<String>, header: &str, lines: String) {
    if !lines.is_empty() {
        blocks.push(format!("{header}\n{lines}"));
    }
}

fn lines(table: &Table) -> String {
    table.iter().map(|(key, value)| line(key, value)).collect()
}

fn line(key: &str, value: &impl Serialize) -> String {
    format!("{} = {}\n", quoted_key(key), inline(value))
}

fn write_optional(f: &mut Formatter<'_>, key: &str, value: Option<impl Serialize>) -> fmt::Result {
    value.map_or(Ok(()), |value| f.write_str(&line(key, &value)))
}

/// Writes a list, unless it is empty.
fn write_list(f: &mut Formatter<'_>, key: &str, items: &[impl Serialize]) -> fmt::Result {
    if items.is_empty() { Ok(()) } else { f.write_str(&line(key, &items)) }
}

/// Formats a list with each element on a line of its own. The key is written as it is.
fn one_per_line(key: &str, elements: &[impl Serialize]) -> String {
    if elements.is_empty() {
        return format!("{key} = []\n");
    }
    let lines: String = elements.iter().map(|element| format!("  {},\n", inline(element))).collect();
    format!("{key} = [\n{lines}]\n")
}

/// Formats a time. `Time` itself would write zero as `0ns`.
fn time(time: Time) -> String {
    if time.nanos() == 0 { "0s".to_owned() } else { time.to_string() }
}

fn duration(every: Every) -> Value {
    match every {
        Every::Fixed(fixed) => time(fixed).into(),
        Every::Drawn { draw: (low, high) } => {
            Table::from_iter([("draw".to_owned(), vec![time(low), time(high)].into())]).into()
        }
        Every::Forever => every.to_string().into(),
    }
}

/// Formats a value without headers.
fn inline(value: &impl Serialize) -> String {
    let mut buffer = String::new();
    value.serialize(ValueSerializer::new(&mut buffer)).expect("each part of a scenario can be written as TOML");
    buffer
}

#[cfg(test)]
mod tests {
    use super::{Part, ScenarioFile};

    fn rewritten(text: &str) -> String {
        let file = ScenarioFile::read("in.toml", text).unwrap();
        let written = file.to_string();
        assert_eq!(ScenarioFile::read("out.toml", &written).unwrap(), file, "{written}");
        written
    }

    #[test]
    fn long_tables_of_a_system_get_headers_and_keep_their_values() {
        // A value with a line break counts as long, so each `\r\n` keeps its tables from being written inline.
        let text = rewritten(
            r#"
            [system]
            name = "programs"
            events = {}
            setup = [{ send = "a\r\n" }, { on = "server", run = "sync" }]
            roles.server = { command = "server", ready = { port = 80 } }
            roles.client.operations.get = [{ send = "b\r\n" }, { nested = { send = "c\r\n" } }]
            roles.client.operations.put = { send = "d\r\n", body = "\u007f\r\n" }
            "#,
        );
        assert!(text.contains("\n[[system.roles.client.operations.get]]\nsend = "), "{text}");
        assert!(text.contains("\noperations.put.send = \"d\\r\\n\"\n"), "{text}");
        assert!(text.contains("\nserver = { command = \"server\", ready = { port = 80 } }\n"), "{text}");
    }

    #[test]
    fn a_file_in_the_layout_of_the_writer_stays_as_it_is() {
        let text = r#"description = "All tables"

[replay]
seed = 18446744073709551615
planted = ["kv.stale-read"]

[system]
name = "kv"
servers = { draw = [3, 5] }

[run]
main = "2s"
preemptions = []

[[workload]]
name = "mixed"
phase = "final"
on = "client-0"
args = { ops = 3 }

[[fault]]
at = "0s"
when = { event = "elected", nth = 2 }
for = "forever"
do = { crash = "self" }

[[fault]]
every = { draw = ["1s", "2s"] }
do.one_of = [
  { pause = "leader" },
  { one_way = { from = "leader", to = "client" } },
]

[expect]
known = ["panic"]
"#;
        assert_eq!(rewritten(text), text);
    }

    #[test]
    fn comments_precede_a_part_and_examples_follow_its_settings() {
        let read = |text| ScenarioFile::read("in.toml", text).unwrap();
        let settings = read("system.name = 'kv'\nswarm = {}\n[[workload]]\nname = 'a'");
        let examples = read("system.servers = 3\nnetwork.loss = 0.5\n[[workload]]\nname = 'b'");
        let comments = [(Part::System, "One\ntwo\0".to_owned()), (Part::Run, "Nothing".to_owned())].into();
        let text = ScenarioFile { comments, examples: Some(examples.into()), ..settings.clone() }.to_string();
        let expected = "# One\n# two \n[system]\nname = \"kv\"\n#servers = 3\n\n[swarm]\n\n# Nothing\n\n\
                        #[network]\n#loss = 0.5\n\n[[workload]]\nname = \"a\"\n\n#[[workload]]\n#name = \"b\"\n";
        assert_eq!(text, expected);
        assert_eq!(ScenarioFile::read("out.toml", &text).unwrap(), settings);
    }

    #[test]
    fn reading_an_unsupported_key_or_value_is_an_error() {
        for text in [
            "[[fault]]\nat.draw = [1, 2]\ndo = {}",
            "[fault]\nat = '1s'",
            "[[fault]]\nuntil = 'other'\ndo = {}",
            "run.preemptions = 1",
        ] {
            assert!(ScenarioFile::read("in.toml", text).is_err(), "{text}");
        }
    }
}
