//! `software.md`: the software that the presets and the example scenarios run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use seedbed::Scenario;
use seedbed::scenario::Draft;
use toml::{Table, Value};

use super::{code_list, sentence, table};
use crate::{files, root};

const PRESETS: &str = "scenarios/presets";
const EXAMPLES: &str = "systems/examples/scenarios";

/// The sections of the page. Each row is a piece of software, and the example scenario that shows it.
const SECTIONS: [(&str, &[(&str, &str)]); 2] = [
    (
        "Servers and databases",
        &[
            ("etcd", "etcd/cluster.toml"),
            ("HAProxy", "servers/haproxy.toml"),
            ("MariaDB", "servers/mariadb.toml"),
            ("MariaDB Galera", "galera/cluster.toml"),
            ("memcached", "servers/memcached.toml"),
            ("MySQL", "mysql/replica.toml"),
            ("NATS with JetStream", "nats/cluster.toml"),
            ("nginx", "nginx/workers.toml"),
            ("PostgreSQL", "postgres/recovery.toml"),
            ("Redis", "redis/replica.toml"),
            ("Redis from a root directory", "root/redis.toml"),
            ("Redis with TLS", "servers/tls.toml"),
            ("SQLite", "sqlite/swarm.toml"),
            ("ZooKeeper", "zookeeper/cluster.toml"),
        ],
    ),
    (
        "Languages and runtimes",
        &[
            ("C", "redis/replica.toml"),
            ("C# on .NET", "aspnet/swarm.toml"),
            ("C++", "servers/mariadb.toml"),
            ("Erlang", "servers/erlang.toml"),
            ("Go", "go/swarm.toml"),
            ("Java", "zookeeper/cluster.toml"),
            ("JavaScript on Node.js", "scripts/node.toml"),
            ("Python", "scripts/python.toml"),
            ("Ruby", "servers/ruby.toml"),
            ("Rust with threads and `std::net`", "threads/swarm.toml"),
            ("Rust with tokio, axum and reqwest", "axum/swarm.toml"),
            ("Rust with tonic", "tonic/swarm.toml"),
            ("Shell scripts and curl", "scripts/python.toml"),
        ],
    ),
];

pub(super) fn generate() -> String {
    let presets = files(&root().join(PRESETS), "toml").into_iter().map(|file| {
        let (name, preset) = (file.file_stem().unwrap().display(), read(&file));
        let packages = preset["system"]["packages"].as_array().unwrap().iter().filter_map(Value::as_str);
        [format!("`{name}`"), code_list(packages), description(&preset)]
    });
    let mut page = format!("### Presets\n\n{}", table(["Preset", "Packages", "Description"], presets));
    for (heading, software) in SECTIONS {
        let row = |&(name, file): &(&str, &str)| [name.into(), format!("`{file}`"), description(&read(&example(file)))];
        let rows = table(["Software", "Scenario", "Description of the scenario"], software.iter().map(row));
        page += &format!("### {heading}\n\n{rows}");
    }
    page
}

fn example(file: &str) -> PathBuf {
    root().join(EXAMPLES).join(file)
}

fn read(file: &Path) -> Table {
    Scenario::of(&Draft::load(file, seedbed_tools::presets())).unwrap().source().parse().unwrap()
}

fn description(scenario: &Table) -> String {
    sentence(scenario["description"].as_str().unwrap())
}

/// The `command` of each role of a scenario.
fn commands(file: PathBuf) -> Vec<String> {
    let scenario = read(&file);
    let roles = scenario["system"].get("roles").and_then(Value::as_table).into_iter().flat_map(Table::values);
    roles.filter_map(|role| Some(role.get("command")?.as_str()?.to_owned())).collect()
}

#[test]
fn every_command_of_an_example_has_a_row() {
    let rows = SECTIONS.iter().flat_map(|(_, software)| *software);
    let listed: BTreeSet<String> = rows.map(|(_, file)| example(file)).flat_map(commands).collect();
    for command in files(&root().join(EXAMPLES), "toml").into_iter().flat_map(commands) {
        assert!(listed.contains(&command), "add a scenario that runs `{command}` to `SECTIONS`");
    }
}
