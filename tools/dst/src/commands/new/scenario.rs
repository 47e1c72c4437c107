//! The scenario that `dst new scenario` writes for a native system. It runs as it is, and comments suggest more
//! settings.

use anyhow::Result;
use seedbed::Time;
use seedbed::scenario::{Bounds, Every, FaultEntry, Part, RunTable, ScenarioFile, When, WorkloadEntry};
use seedbed::system::{Description, EventInfo, Instance};
use toml::{Table, Value, toml};

use crate::base::exit::BadInput;
use crate::base::text::{WIDTH, list};
use crate::catalog::registry::Entry;
use crate::catalog::settings::{Setting, Settings};

const DESCRIPTION: &str = "\
Describe the faults here, and the properties that must hold despite them.
For the format of this file, see \"Scenario files\" in the Seedbed book.";

const SWARM: &str = "\
Each run uses a random subset of the faults that the system tolerates. The values below are what the
system declares for its default parameters. Set each kind of fault to `true`, `false` or a target.";

const GENERATED: &str = "\
The swarm also chooses the workloads and their arguments, and the keys of [run]. A [[workload]] in
this file replaces the generated workload of its phase, and a [[fault]] is added to the generated faults.";

const RUN: &str = "\
How long faults are injected, how long the system then has to recover, and how many nodes of one role
may be down at the same time. Any value can be a random draw, such as
{ draw = [\"5s\", \"20s\"] } or { one_of = [1, 2] }.";

const WORKLOADS: &str = "\
The clients' workloads, in the phases \"setup\" (before any fault), \"main\" and \"final\" (after the
faults heal). A phase without a workload runs the system's suggested workload, shown below.
";

const FAULTS: &str = "\
The faults. A target is a node, a role, a selector (resolved when the fault is injected), or a draw
such as \"random(2, server)\". `when` triggers a fault on an event, and `while` restricts it to the duration
of another fault. The target `self` is the node that reported the event.
";

const EXPECT: &str = "\
Bounds on the number of faults, events and operations in a whole sweep. A plain number is a minimum, and
{ max = 0 } means that something must never happen. Use [expect.run] for bounds that apply to each run.";

/// The value of a parameter without a default. Most parameters are numbers of nodes.
const GUESSED_PARAMETER: i64 = 3;

/// The parts that all scenarios have. `[system]` sets only the parameters that are `required`.
fn common_parts(system: &Description, about: &str, required: Table) -> ScenarioFile {
    let comments = [(Part::Description, DESCRIPTION), (Part::System, &system.doc), (Part::Expect, EXPECT)];
    let mut file = ScenarioFile { description: about.to_owned(), system: required, ..ScenarioFile::default() };
    file.comments.extend(comments.map(|(part, text)| (part, text.to_owned())));
    file.system.insert("name".to_owned(), system.name.as_str().into());
    file.expect.sweep.insert("ops_ok".to_owned(), Bounds::at_least(10));
    file
}

/// A scenario with a periodic crash.
///
/// # Errors
///
/// If the system needs parameters without defaults that are not numbers.
pub(super) fn crashes(entry: &Entry<'_>) -> Result<ScenarioFile> {
    let (instance, required) = instantiate(entry)?;
    let system = &entry.description;
    let target = main_role(instance.as_ref());
    let RunTable { main, quiet, .. } = RunTable::default();
    let main = main.to_string();
    let quiet = quiet.to_string();
    let any = format!("random({target})");

    // The examples are written as comments, for the user to enable.
    let examples = ScenarioFile {
        system: optional_parameters(instance.as_ref(), &required),
        run: toml! { main = main quiet = quiet },
        network: toml! { latency = { uniform = ["100us", "2ms"] } loss = 0.01 },
        workloads: system.suggested.iter().map(WorkloadEntry::from).collect(),
        faults: example_faults(own_event(&system.events), &target),
        ..ScenarioFile::default()
    };

    let crashes = FaultEntry {
        name: Some("crashes".to_owned()),
        every: Some(between_ms(1_000, 3_000)),
        lasts: Some(between_ms(100, 1_000)),
        ..FaultEntry::new(toml! { crash = any })
    };
    let mut file = ScenarioFile {
        run: toml! { max_down = 1 },
        faults: vec![crashes],
        examples: Some(examples.into()),
        ..common_parts(system, "A server crashes periodically", required)
    };
    file.expect.sweep.insert("crash".to_owned(), Bounds::at_least(1));

    // The comments list the names that the user can put in workloads and faults.
    let nodes: Vec<String> = instance.nodes().into_iter().map(|node| node.name).collect();
    let events: Vec<String> = system.events.iter().map(|event| event.name.clone()).collect();
    let workload_names = lists([("workloads", &system.workloads), ("operations", &system.ops)]);
    let target_names =
        lists([("nodes", &nodes), ("roles", &system.roles), ("selectors", &system.selectors), ("events", &events)]);
    file.comments.extend([
        (Part::Run, RUN.to_owned()),
        (Part::Network, "The properties of every link.".to_owned()),
        (Part::Workloads, format!("{WORKLOADS}{workload_names}")),
        (Part::Faults, format!("{FAULTS}{target_names}")),
    ]);
    Ok(file)
}

/// A scenario with a generated swarm. Its comments show what the system declares.
///
/// # Errors
///
/// As [`crashes`].
pub(super) fn swarm(entry: &Entry<'_>) -> Result<ScenarioFile> {
    let (instance, required) = instantiate(entry)?;
    let mut params = optional_parameters(instance.as_ref(), &required);
    // A parameter that the swarm varies is shown with its draw, in place of its default.
    for Setting { name, swarm, .. } in Settings::of(entry.system).parameters {
        if let Some(draw) = swarm
            && let Some(value) = nested_value(&mut params, &name)
        {
            *value = draw;
        }
    }
    let declared = Table::try_from(instance.swarm())?;
    let examples = ScenarioFile { system: params, swarm: Some(declared), ..ScenarioFile::default() };

    let about = "Random settings, and a random mix of all faults that the system tolerates";
    let mut file = common_parts(&entry.description, about, required);
    file.swarm = Some(Table::new());
    file.examples = Some(examples.into());
    let draws = "The swarm draws each parameter that is shown with a draw, unless this file sets it.";
    file.comments.extend([
        (Part::System, format!("{}\n{draws}", entry.description.doc)),
        (Part::Swarm, SWARM.to_owned()),
        (Part::Workloads, GENERATED.to_owned()),
    ]);
    Ok(file)
}

/// The default values of the parameters that are not `required`.
fn optional_parameters(instance: &dyn Instance, required: &Table) -> Table {
    instance.params().into_iter().filter(|(key, _)| !required.contains_key(key)).collect()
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
fn instantiate(entry: &Entry<'_>) -> Result<(Box<dyn Instance>, Table)> {
    let mut required = Table::new();
    // Each attempt reveals one parameter that has no default.
    loop {
        let error = match entry.system.instantiate(required.clone()) {
            Ok(instance) => return Ok((instance, required)),
            Err(error) => error,
        };
        if let Some(key) = error.missing_key()
            && !required.contains_key(key)
        {
            required.insert(key.to_owned(), Value::Integer(GUESSED_PARAMETER));
            continue;
        }
        let name = &entry.description.name;
        let title = format!("`{name}` has no defaults for its parameters: {error}");
        return Err(BadInput::error(title, "copy a scenario of that system, or give its parameters defaults"));
    }
}

/// Faults for the user to enable. They are aimed at the role `target`, and at an event if the system has one.
fn example_faults(event: Option<&EventInfo>, target: &str) -> Vec<FaultEntry> {
    let any = format!("random({target})");
    let cut = fault_lasting("cut", 1_000, toml! { isolate = any });
    let mut examples = match event {
        None => vec![FaultEntry { at: Some(Time::from_secs(3)), ..cut }],
        Some(event) => {
            let when = |nth| Some(When { event: Some(event.name.clone()), nth, ..When::default() });
            // The second fault strikes a node that reports an event while the first fault is active.
            let aimed = fault_lasting("aimed", 200, toml! { pause = "self" });
            vec![
                FaultEntry { when: when(Some(3)), ..cut },
                FaultEntry { when: when(None), during: Some("cut".to_owned()), ..aimed },
            ]
        }
    };
    let lossy = toml! { link = { from = "all", to = target, set = { loss = { draw = [0.1, 0.5] } } } };
    examples.push(FaultEntry {
        enabled: Some(toml! { chance = 0.5 }.into()),
        every: Some(between_ms(1_000, 3_000)),
        ..fault_lasting("bad-links", 1_000, lossy)
    });
    examples
}

/// A named fault with a fixed duration.
fn fault_lasting(name: &str, duration_ms: u64, fault: Table) -> FaultEntry {
    FaultEntry {
        name: Some(name.to_owned()),
        lasts: Some(Every::Fixed(Time::from_millis(duration_ms))),
        ..FaultEntry::new(fault)
    }
}

fn between_ms(low_ms: u64, high_ms: u64) -> Every {
    Every::Drawn { draw: (Time::from_millis(low_ms), Time::from_millis(high_ms)) }
}

/// An event of the system, not of the simulator.
fn own_event(events: &[EventInfo]) -> Option<&EventInfo> {
    events.iter().find(|event| !["sim.", "action.", "antithesis."].iter().any(|prefix| event.name.starts_with(prefix)))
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

/// Lists of names, each after its title. An empty list is left out.
fn lists<const N: usize>(all: [(&str, &Vec<String>); N]) -> String {
    let mut text = String::new();
    for (title, names) in all {
        if !names.is_empty() {
            let indent = title.len() + 4;
            text += &list(WIDTH, &format!("{title}:"), indent, names.iter().cloned(), ", ");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use seedbed::scenario::{Draft, Source, examine};
    use seedbed::{Client, DynSystem, Manifest, System, Topology};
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
        fn build(&self, params: &Params, cluster: &mut Topology) {
            cluster.nodes("node", params.nodes).nodes("client", params.clients);
        }
    }

    #[test]
    fn parameters_without_defaults_are_given_a_value() {
        let systems: Vec<Box<dyn DynSystem>> = vec![Box::new(Bare)];
        let registry = Registry::new(&systems);
        let text = crashes(&registry.entries()[0]).unwrap().to_string();
        assert!(text.contains("\nclients = 3\n") && text.contains("\nnodes = 3\n"), "{text}");
        assert!(text.contains("crash = \"random(node)\""), "{text}");
        let draft = Draft::new(Source::new("x.toml", &text));
        let findings = examine(&draft, Some(&Bare)).findings;
        assert!(findings.diagnostics().is_empty(), "{findings}");
    }
}
