//! The scenario that `dst new scenario` writes: it runs as it is, and comments suggest more settings.
//!
//! Comments begin with `# `. TOML lines to uncomment begin with `#` and no space.

use std::fmt::Write;

use anyhow::Result;
use seedbed::Time;
use seedbed::scenario::{Every, FaultEntry, RunTable, When, WorkloadEntry};
use seedbed::system::{Description, EventInfo, Instance};
use toml::{Table, Value, toml};

use crate::base::exit::BadInput;
use crate::base::text::{WIDTH, list, toml_comment};
use crate::catalog::registry::Entry;
use crate::catalog::settings::{Setting, Settings};

/// The first lines of a scenario.
fn head(name: &str, about: &str) -> String {
    format!(
        "# {name}: describe the faults here, and the properties that must hold despite them.\n\
         # For the format of this file, see \"Scenario files\" in the Seedbed book.\n\
         description = \"{about}\"\n\n"
    )
}

const EXPECT: &str = "\
# Bounds on the number of faults, events and operations in a whole sweep. A plain number is a minimum, and
# { max = 0 } means that something must never happen. Use [expect.run] for bounds that apply to each run.
[expect.sweep]
ops_ok = 10
";

/// The text of a scenario with a periodic crash.
///
/// # Errors
///
/// If the system needs parameters without defaults that are not numbers.
pub(crate) fn crashes(entry: &Entry<'_>, name: &str) -> Result<String> {
    let (instance, needed) = instance(entry)?;
    let description = &entry.description;
    let mut text = head(name, "A server crashes periodically") + &system(description, instance.params(), &needed);
    let RunTable { main, quiet, .. } = RunTable::default();
    let _ = write!(
        text,
        "# How long faults are injected, how long the system then has to recover, and how many nodes of one role\n\
         # may be down at the same time. Any value can be a random draw, such as\n\
         # {{ draw = [\"5s\", \"20s\"] }} or {{ one_of = [1, 2] }}.\n\
         [run]\n#main = \"{main}\"\n#quiet = \"{quiet}\"\nmax_down = 1\n\n\
         # The properties of every link.\n\
         #[network]\n#latency = {{ uniform = [\"100us\", \"2ms\"] }}\n#loss = 0.01\n\n"
    );
    text += &workloads(description);
    text += &faults(description, instance.as_ref(), &main_role(instance.as_ref()));
    Ok(text + EXPECT + "crash = 1\n")
}

/// The text of a scenario with a generated swarm. Its comments show what the system declares.
///
/// # Errors
///
/// As [`crashes`].
pub(crate) fn swarm(entry: &Entry<'_>, name: &str) -> Result<String> {
    let (instance, needed) = instance(entry)?;
    let mut params = instance.params();
    for Setting { name, swarm, .. } in Settings::of(entry.system).parameters {
        // A parameter without a default must be set in the file, so its value is not replaced.
        if let Some(draw) = swarm
            && !needed.contains_key(&name)
            && let Some(value) = nested_value(&mut params, &name)
        {
            *value = draw;
        }
    }

    let mut text = head(name, "Random settings, and a random mix of all faults that the system tolerates");
    text += "# The swarm draws each parameter that is shown with a draw, unless this file sets it.\n";
    text += &system(&entry.description, params, &needed);
    text += "# Each run uses a random subset of the faults that the system tolerates. The values below are what the\n\
             # system declares for its default parameters. Set each kind of fault to `true`, `false` or a target.\n\
             [swarm]\n";
    text += &disabled(&toml::to_string(&instance.swarm())?);
    text += "\n# The swarm also chooses the workloads and their arguments, and the keys of [run]. A [[workload]] in\n\
             # this file replaces the generated workload of its phase, and a [[fault]] is added to the generated\n\
             # faults.\n\n";
    Ok(text + EXPECT)
}

/// The value at a dotted path, such as `raft.tick`.
fn nested_value<'a>(table: &'a mut Table, path: &str) -> Option<&'a mut Value> {
    let mut keys = path.split('.');
    let mut value = table.get_mut(keys.next()?)?;
    for key in keys {
        value = value.get_mut(key)?;
    }
    Some(value)
}

/// Instantiates the system with its defaults. Also returns the values chosen for parameters without a default.
fn instance(entry: &Entry<'_>) -> Result<(Box<dyn Instance>, Table)> {
    let mut needed = Table::new();
    loop {
        let error = match entry.system.instantiate(needed.clone()) {
            Ok(instance) => return Ok((instance, needed)),
            Err(error) => error,
        };
        match error.missing_key() {
            // Most parameters are numbers of nodes.
            Some(key) if !needed.contains_key(key) => needed.insert(key.to_owned(), Value::Integer(3)),
            _ => {
                let name = &entry.description.name;
                let title = format!("`{name}` has no defaults for its parameters: {error}");
                return Err(BadInput::error(title, "copy a scenario of that system, or give its parameters defaults"));
            }
        };
    }
}

/// The table `[system]`. Only the `needed` parameters are set, and the others are commented out.
fn system(description: &Description, params: Table, needed: &Table) -> String {
    let mut text = format!("{}[system]\nname = {}\n", toml_comment(&description.doc), quoted(&description.name));
    let (tables, values): (Vec<_>, Vec<_>) =
        params.into_iter().partition(|(_, value)| value.is_table() && !is_draw(value));
    for (key, value) in values {
        let line = format!("{key} = {value}\n");
        text += &if needed.contains_key(&key) { line } else { disabled(&line) };
    }
    for (name, table) in tables {
        let _ = write!(text, "\n#[system.{name}]\n");
        for (key, value) in table.as_table().into_iter().flatten() {
            text += &disabled(&format!("{key} = {value}"));
        }
    }
    text + "\n"
}

fn is_draw(value: &Value) -> bool {
    ["limits", "one_of", "chance"].iter().any(|kind| value.get(kind).is_some())
}

/// Comments out each line of a setting.
fn disabled(setting: &str) -> String {
    setting.lines().map(|line| format!("#{line}\n")).collect()
}

fn workloads(description: &Description) -> String {
    let mut text =
        "# The clients' workloads, in the phases \"setup\" (before any fault), \"main\" and \"final\" (after the\n\
         # faults heal). A phase without a workload runs the system's suggested workload, shown below.\n"
            .to_owned();
    text += &comment("workloads", &description.workloads);
    text += &comment("operations", &description.ops);
    for suggested in &description.suggested {
        text += &disabled(&WorkloadEntry::from(suggested).to_string());
        text += "\n";
    }
    text
}

fn faults(description: &Description, instance: &dyn Instance, target: &str) -> String {
    let nodes: Vec<String> = instance.nodes().into_iter().map(|node| node.name).collect();
    let mut text =
        "# The faults. A target is a node, a role, a selector (resolved when the fault is injected), or a draw\n\
         # such as \"random(2, server)\".\n"
            .to_owned();
    text += &comment("nodes", &nodes);
    text += &comment("roles", &description.roles);
    text += &comment("selectors", &description.selectors);
    let any = format!("random({target})");
    let crashes = FaultEntry {
        name: Some("crashes".to_owned()),
        every: Some(between(1_000, 3_000)),
        lasts: Some(between(100, 1_000)),
        ..FaultEntry::new(toml! { crash = any })
    };
    let _ = writeln!(text, "{crashes}");

    text += "# More examples. `when` triggers a fault on an event, and `while` restricts it to the duration of\n\
             # another fault. The target `self` is the node that reported the event.\n";
    text += &comment("events", &description.events.iter().map(|event| event.name.clone()).collect::<Vec<_>>());
    for example in examples(own_event(&description.events), target) {
        text += &disabled(&example.to_string());
        text += "\n";
    }
    text
}

/// Faults for the user to enable. They are aimed at the role `target`, and at an event if the system has one.
fn examples(event: Option<&EventInfo>, target: &str) -> Vec<FaultEntry> {
    let lasting = |name: &str, ms, what: Table| FaultEntry {
        name: Some(name.to_owned()),
        lasts: Some(Every::Fixed(Time::from_millis(ms))),
        ..FaultEntry::new(what)
    };
    let any = format!("random({target})");
    let cut = lasting("cut", 1_000, toml! { isolate = any });
    let mut examples = match event {
        None => vec![FaultEntry { at: Some(Time::from_secs(3)), ..cut }],
        Some(event) => {
            let when = |nth| Some(When { event: Some(event.name.clone()), nth, ..When::default() });
            // The second fault strikes a node that reports an event while the first fault is active.
            let aimed = lasting("aimed", 200, toml! { pause = "self" });
            vec![
                FaultEntry { when: when(Some(3)), ..cut },
                FaultEntry { when: when(None), during: Some("cut".to_owned()), ..aimed },
            ]
        }
    };
    let lossy = toml! { link = { from = "all", to = target, set = { loss = { draw = [0.1, 0.5] } } } };
    examples.push(FaultEntry {
        enabled: Some(toml! { chance = 0.5 }.into()),
        every: Some(between(1_000, 3_000)),
        ..lasting("bad-links", 1_000, lossy)
    });
    examples
}

fn between(low_ms: u64, high_ms: u64) -> Every {
    Every::Drawn { draw: (Time::from_millis(low_ms), Time::from_millis(high_ms)) }
}

/// An event of the system, not of the simulator.
fn own_event(events: &[EventInfo]) -> Option<&EventInfo> {
    events.iter().find(|event| !["sim.", "antithesis."].iter().any(|prefix| event.name.starts_with(prefix)))
}

/// The role that faults should hit: the role with the most nodes, except the clients' role.
fn main_role(instance: &dyn Instance) -> String {
    let clients = instance.client_role();
    let nodes = instance.nodes();
    let count = |role: &String| nodes.iter().filter(|node| node.role == *role).count();
    let mut roles: Vec<&String> =
        nodes.iter().map(|node| &node.role).filter(|role| Some(*role) != clients.as_ref()).collect();
    // `max_by_key` returns the last of equal elements, but the first role should win a tie.
    roles.reverse();
    roles.into_iter().max_by_key(|role| count(role)).cloned().unwrap_or_else(|| "all".to_owned())
}

/// A list of names as comment lines.
fn comment(title: &str, names: &[String]) -> String {
    if names.is_empty() {
        return String::new();
    }
    let width = title.len() + 4;
    toml_comment(&list(WIDTH, &format!("{title}:"), width, names.iter().cloned(), ", "))
}

fn quoted(text: &str) -> String {
    Value::String(text.to_owned()).to_string()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use seedbed::scenario::{Draft, Source, examine};
    use seedbed::{Client, Cluster, DynSystem, Manifest, System};
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::catalog::registry::Registry;

    /// A system whose author gives no defaults and no hints.
    struct Bare;

    #[derive(Clone, Serialize, Deserialize, schemars::JsonSchema)]
    #[serde(deny_unknown_fields)]
    struct Params {
        nodes: usize,
        clients: usize,
    }

    impl System for Bare {
        type Params = Params;
        fn describe(m: &mut Manifest<Self>) {
            m.name("bare", "Nothing.").role("node", async |_: Rc<Params>| {}).client_role("client");
            m.workload("load", async |_: Client<Params>, _: seedbed::NoArgs| {});
        }
        fn build(&self, params: &Params, cluster: &mut Cluster) {
            cluster.nodes("node", params.nodes).nodes("client", params.clients);
        }
    }

    #[test]
    fn parameters_without_defaults_are_given_a_value() {
        let systems: Vec<Box<dyn DynSystem>> = vec![Box::new(Bare)];
        let registry = Registry::new(&systems);
        let text = crashes(&registry.entries()[0], "x").unwrap();
        assert!(text.contains("\nclients = 3\n") && text.contains("\nnodes = 3\n"), "{text}");
        assert!(text.contains("crash = \"random(node)\""), "{text}");
        let draft = Draft::new(Source::new("x.toml", &text));
        let findings = examine(&draft, Some(&Bare)).findings;
        assert!(findings.diagnostics().is_empty(), "{findings}");
    }
}
