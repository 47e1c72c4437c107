//! Tests of `dst new scenario` with a Compose file.
//!
//! A YAML file needs Docker Compose, so most tests import the normalised JSON that Compose would print for it.
//!
//! `write_image` writes the container image `./layout`, which has only a shell, `cat` and `stat`.

use std::fs;

use e2e::{Exit, Project, assert_has};
use regex_lite::Regex;
use serde_json::json;
use toml::{Table, toml};

use super::images::{isolated_project, only_error, write_image};
use crate::dst::applications::BANK_PROGRAM;

const SCENARIO: &str = "scenarios/programs/app.toml";

/// Imports a file and checks the resulting scenario. Returns its text and its table of roles.
fn import(project: &Project, file: &str) -> (String, Table) {
    project.dst(&format!("new scenario {file} app")).expect(Exit::Passed);
    project.dst("check scenarios --deny-warnings").expect(Exit::Passed);
    let text = project.read(SCENARIO);
    let roles = text.parse::<Table>().unwrap()["system"]["roles"].as_table().unwrap().clone();
    (text, roles)
}

#[test]
fn an_imported_service_gets_its_command_unchanged_and_waits_for_the_health_check_of_an_image() {
    let project = isolated_project();
    let check = json!({ "Test": ["CMD-SHELL", "echo checked >&2"] });
    write_image(&project, json!({ "Entrypoint": ["sh", "-c"], "Healthcheck": check }), &[]);
    project.write_executable("sleep", fs::read("/bin/sleep").unwrap());

    // The image has no `sleep`, so the service mounts that of the host.
    let sleep = json!({ "type": "bind", "source": project.path("sleep"), "target": "/sleep", "read_only": true });

    // Compose escapes `$` as `$$`. The braces in the client's command must not be taken for placeholders.
    let services = json!({
        "db": {
            "image": "./layout",
            "command": ["exec /sleep 999"],
            "volumes": [sleep, { "type": "bind", "source": project.path(""), "target": "/app", "read_only": true }],
            "mem_limit": "1",
            "healthcheck": { "interval": "3m0s", "timeout": "0s" },
        },
        "unused": { "image": "./layout", "command": ["pytest", "--junitxml=/out.xml"], "scale": 0 },
        "client": {
            "image": "./layout",
            "command": ["echo $${a} {name} {{x}} $${B}; exit 3"],
            "environment": { "a": "{ip}", "B": "$$$$" },
            "depends_on": { "db": { "condition": "service_healthy" } },
        },
    });
    project.write("c.json", json!({ "services": services }).to_string());

    // Comments in the scenario name the ignored keys, and give advice.
    let (text, _) = import(&project, "c.json");
    assert_has(&text, &["#     services.db.mem_limit", "placeholder", "any new file", "seeds_per_setup"]);

    let log = project.dst(&format!("replay {SCENARIO} 1 --kind log")).out;
    let (_, after_health_check) = log.split_once("checked").expect(&log);
    assert_has(after_health_check, &["{ip} {name} {{x}} $$"]);
}

#[test]
fn a_version_of_compose_that_would_print_the_secrets_is_refused() {
    let project = isolated_project();
    project.write("compose.yaml", "services: {}");

    // Both commands for Compose are replaced by a script that prints an old version.
    for command in ["bin/docker", "bin/docker-compose"] {
        project.write_executable(command, "#!/bin/sh\necho 2.24.6");
    }
    project.dst("new scenario compose.yaml app").expect(Exit::BadInput).says("in version 2.26 or later, found neither");
}

#[test]
fn each_key_that_cannot_be_honoured_is_named_and_nothing_is_written() {
    let project = isolated_project();
    let services = json!({
        "a": { "volumes": [{ "type": "bind", "source": "/run/docker.sock", "target": "/data" }] },
        "b": { "network_mode": "host", "future": 1, "networks": { "default": { "ipv4_address": "10.1.1.1" } } },
        "c": { "healthcheck": { "disable": true } },
        "d": { "depends_on": { "c": { "condition": "service_healthy" } } },
    });
    project.write("c.json", json!({ "services": services }).to_string());

    let keys =
        ["a.volumes (/data)", "daemons", "b.network_mode", "b.future", "b.networks.ipv4_address", "c.healthcheck"];
    assert_has(&only_error(&project, "new scenario c.json app"), &keys);
    assert!(!project.path("scenarios").exists());
}

/// The keys of a service in the Compose specification that are not converted, with a dot for a key within a table.
const LEFT_OUT: &str = "\
    annotations attach blkio_config cap_add cap_drop cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period \
    cpu_rt_runtime cpu_shares cpus cpuset develop dns dns_opt dns_search domainname extra_hosts init label_file labels \
    logging mem_limit mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit platform \
    pull_policy pull_refresh_after read_only security_opt shm_size stdin_open stop_grace_period stop_signal sysctls \
    ulimits healthcheck.retries deploy.endpoint_mode deploy.labels deploy.mode deploy.placement deploy.resources \
    deploy.rollback_config deploy.update_config deploy.restart_policy.delay deploy.restart_policy.max_attempts \
    deploy.restart_policy.window";
const REFUSED: &str = "\
    cgroup cgroup_parent credential_spec device_cgroup_rules devices external_links gpus group_add ipc isolation \
    mac_address models network_mode pid post_start pre_start pre_stop privileged provider runtime storage_opt umask \
    use_api_socket userns_mode uts volumes_from";

/// Writes `c.json` with the service `a`, which has some keys. Returns their full names.
fn write_service_with(project: &Project, keys: &str) -> Vec<String> {
    let mut service = json!({ "image": "a" });
    for key in keys.split_whitespace() {
        *key.split('.').fold(&mut service, |table, name| &mut table[name]) = "1".into();
    }
    project.write("c.json", json!({ "services": { "a": service } }).to_string());
    keys.split_whitespace().map(|key| format!("services.a.{key}")).collect()
}

#[track_caller]
fn assert_names(text: &str, keys: &[String]) {
    let missing = keys.iter().filter(|key| !text.split_whitespace().any(|word| word == *key));
    assert_eq!(Vec::from_iter(missing), [""; 0], "{text}");
}

/// Imports a project with these further arguments, and returns the scenario without checking its images.
#[track_caller]
fn imported(compose: &serde_json::Value, args: &str) -> String {
    let project = isolated_project();
    project.write("c.json", compose.to_string());
    project.dst(&format!("new scenario c.json app {args}")).expect(Exit::Passed);
    project.read(SCENARIO)
}

fn roles_of(scenario: &str) -> toml::Value {
    scenario.parse::<Table>().unwrap()["system"]["roles"].clone()
}

#[test]
fn each_key_of_a_service_that_is_not_converted_is_named() {
    let project = isolated_project();
    let refused = write_service_with(&project, REFUSED);
    assert_names(&only_error(&project, "new scenario c.json app"), &refused);

    let left_out = write_service_with(&project, LEFT_OUT);
    project.dst("new scenario c.json app").expect(Exit::Passed);
    assert_names(&project.read(SCENARIO), &left_out);
}

#[test]
fn the_keys_of_definitions_and_of_the_project_are_named() {
    let services = json!({ "a": { "secrets": [{ "source": "s", "uid": "1" }] } });
    let with_secret = |definition: serde_json::Value| json!({ "services": services, "secrets": { "s": definition } });
    let scenario = imported(&with_secret(json!({ "name": "s", "environment": "S", "labels": { "a": "b" } })), "");
    assert_has(&scenario, &["secrets.s.labels", "services.a.secrets.uid"]);

    let project = isolated_project();
    let mut compose = with_secret(json!({ "environment": "S", "template_driver": "golang" }));
    compose["models"] = json!({ "m": { "model": "m" } });
    compose["jobs"] = json!({ "j": { "image": "j" } });
    project.write("c.json", compose.to_string());
    assert_has(&only_error(&project, "new scenario c.json app"), &["secrets.s.template_driver", "models", "jobs"]);
}

#[test]
fn the_keys_of_a_service_that_becomes_the_client_are_named() {
    let tests = json!({
        "image": "t",
        "command": ["pytest"],
        "extra_hosts": ["a=10.1.1.1"],
        "ports": [{ "target": 1, "protocol": "tcp" }],
        "depends_on": { "db": { "condition": "service_started", "restart": true } },
    });
    let compose = json!({ "services": { "t": tests, "db": { "image": "db" } } });
    let keys = ["services.t.extra_hosts", "services.t.depends_on.restart"];
    assert_has(&imported(&compose, ""), &[keys[0], keys[1], "services.t.ports"]);
    assert_has(&imported(&compose, "--service t -- true"), &keys);
}

#[test]
fn each_port_is_imported_or_named() {
    let with = |key: &str, value| json!({ "services": { "api": { "image": "api", key: value } } });
    let exposed = with("expose", json!(["7000-7002", 80, "81/tcp"]));
    let all = toml::Value::from(vec![80, 81, 7000, 7001, 7002]);
    let scenario = imported(&exposed, "--exec api -- true");
    assert_eq!(roles_of(&scenario)["client"]["tests"]["forward"]["api"], all);
    assert!(!scenario.contains("services.api.expose"), "{scenario}");
    assert_eq!(roles_of(&imported(&exposed, "-- true"))["api"]["publish"], all);
    assert_has(&imported(&exposed, ""), &["services.api.expose"]);
    assert_has(&imported(&with("expose", json!(["53/udp"])), "-- true"), &["services.api.expose"]);

    let ports = json!([
        { "target": 1, "published": "1", "protocol": "tcp", "mode": "ingress", "host_ip": "127.0.0.2" },
        { "target": 2, "published": "2", "protocol": "udp" },
        { "target": 3, "published": "30-39", "protocol": "tcp" },
        { "target": 4, "protocol": "tcp" },
    ]);
    let scenario = imported(&with("ports", ports), "-- true");
    assert_eq!(roles_of(&scenario)["client"]["tests"]["forward"]["api"], vec![1].into());
    assert_has(&scenario, &["api.ports.host_ip", "api.ports (2/udp)", "api.ports (3/tcp)", "api.ports (4/tcp)"]);
    assert!(!scenario.contains("ports.mode"), "{scenario}");

    let project = isolated_project();
    project.write("c.json", with("expose", json!(["9-1"])).to_string());
    assert_has(&only_error(&project, "new scenario c.json app"), &["`9-1`"]);
}

#[test]
#[ignore = "needs Docker Compose: .ci/run shop"]
fn the_files_of_a_project_are_those_that_compose_merges() {
    // Each file has a service of its own. The rows have the files, the `.env`, and the file that must be named.
    let rows = [
        ("compose.yaml docker-compose.override.yml", "", None),
        ("docker-compose.yml compose.override.yaml", "", None),
        ("compose.yaml compose.override.yml compose.override.yaml", "", Some("compose.override.yaml")),
        ("compose.yaml a.yaml b.yaml", "COMPOSE_FILE=compose.yaml:a.yaml:b.yaml", None),
        ("compose.yaml a.yaml", "COMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=a.yaml,./compose.yaml", None),
        ("compose.yaml a.yaml compose.override.yml", "COMPOSE_FILE=compose.yaml:a.yaml", Some("compose.override.yml")),
    ];
    for (files, variables, unused) in rows {
        let project = isolated_project();
        let files = Vec::from_iter(files.split(' '));
        for (index, file) in files.iter().enumerate() {
            project.write(format!("app/{file}"), format!("services: {{ s{index}: {{ image: a }} }}"));
        }
        project.write("app/.env", variables);
        project.dst(&format!("new scenario app/{} app", files[0])).expect(Exit::Passed);

        let scenario = project.read(SCENARIO);
        let roles = roles_of(&scenario);
        let servers = roles.as_table().unwrap().keys().filter(|name| *name != "client");
        let expected = project.shell("cd app && docker-compose config --services | sort").out;
        assert_eq!(Vec::from_iter(servers), Vec::from_iter(expected.lines()), "{files:?}");
        assert_has(&scenario, unused.as_slice());
    }

    let project = isolated_project().with_env("COMPOSE_FILE", "other.yaml");
    project.write("compose.yaml", "services: { a: { image: a } }");
    project.dst("new scenario compose.yaml app").expect(Exit::Passed);
    assert_has(&project.read(SCENARIO), &["$COMPOSE_FILE"]);
}

const APPLICATION: &str = r#"
services:
  db:
    image: ./layout
    hostname: primary
    networks: { default: { aliases: [store] } }
    volumes: ["data:/data", "./api.env:/settings:ro"]
    healthcheck: { test: "test -e $$HOME", interval: 1500ms }
  migrate:
    image: ./layout
    entrypoint: sh -c
    command: ["true"]
    depends_on: { db: { condition: service_healthy } }
  api:
    build: .
    image: ./layout
    env_file: api.env
    restart: always
    tty: true
    deploy: { replicas: 2 }
    links: ["db:sql"]
    depends_on: { migrate: { condition: service_completed_successfully } }
  tests: { image: ./layout, profiles: [test], working_dir: /app, command: tox -- --junitxml out.xml }
  debug: { image: other, profiles: [debug], privileged: true }
volumes: { data: {} }
"#;

#[test]
#[ignore = "needs Docker Compose: .ci/run shop"]
fn each_service_becomes_a_role() {
    let project = isolated_project();
    write_image(&project, json!({}), &[]);
    project.write("compose.yaml", APPLICATION);
    project.write("compose.override.yaml", "services: { api: { user: app } }");
    project.write("api.env", "A=1");

    let expected = toml! {
        [db]
        image = "./layout"
        hostname = "primary"
        aliases = ["sql", "store"]
        files = { "/data" = {}, "/settings" = { host = "api.env" } }
        ready.check = { run = "test -e $HOME", retry = "1500ms" }
        terminal = false
        [migrate]
        image = "./layout"
        command = "sh"
        args = ["-c", "true"]
        depends_on.db = "ready"
        ready = "exit"
        terminal = false
        [api]
        terminal = true
        image = "./layout"
        env_file = ["api.env"]
        user = "app"
        restart_on_exit = true
        count = 2
        depends_on = { db = "started", migrate = "ready" }
        [client]
        image = "./layout"
        aliases = ["tests"]
        working_dir = "/app"
        args = ["tox", "--", "--junitxml", "out.xml"]
        tests.report = "/app/out.xml"
    };

    let (text, roles) = import(&project, "compose.yaml");
    assert_eq!(roles, expected, "{text}");
    assert_has(&text, &[r#"application = ["api", "db", "migrate"]"#, "#     services.debug"]);
}

#[test]
#[ignore = "needs Docker Compose: .ci/run shop"]
fn variables_profiles_and_cycles_are_treated_as_by_compose() {
    let project = isolated_project();
    write_image(&project, json!({}), &[]);
    project.write("compose.yaml", "services: { a: { image: a, depends_on: [b] }, b: { image: b, depends_on: [a] } }");
    assert_has(&only_error(&project, "new scenario compose.yaml app"), &["cycle"]);

    project.write(".env", "COMPOSE_PROFILES=web");
    project.write("compose.yaml", "services: { web: { image: './layout${NO_SUCH_TAG}', profiles: [web] } }");
    let (text, _) = import(&project, "compose.yaml");
    assert_has(&text, &["web = { image", "#     $NO_SUCH_TAG"]);
}

#[test]
fn a_test_command_gets_a_report_and_only_the_services_that_it_needs() {
    let project = isolated_project();

    // The tests of `api` need `db`, on which it depends, `mail`, which its environment names, and `worker`, which has
    // the same image. `admin` and `browser` must be left out.
    let on_db = json!({ "db": { "condition": "service_started" } });
    let services = json!({
        "api": { "image": "app", "depends_on": on_db, "environment": { "MAIL": "smtp://mail:25" }, "expose": ["80"] },
        "worker": { "image": "app", "build": {}, "depends_on": on_db },
        "db": { "image": "library/postgres:16" },
        "mail": { "image": "mail" },
        "admin": { "image": "adminer", "depends_on": on_db },
        "browser": { "image": "app", "ipc": "host", "depends_on": on_db },
    });
    project.write("c.json", json!({ "services": services }).to_string());

    assert_has(&only_error(&project, "new scenario c.json app --service apl -- pytest"), &["did you mean `api`"]);

    // Any command will do, even if it writes no report.
    project.dst("new scenario c.json make --service api -- make test").expect(Exit::Passed);
    assert_has(&project.read("scenarios/programs/make.toml"), &["tests = {}"]);

    project
        .dst("new scenario c.json app --exec api -- python -m pytest -n 4 --junitxml r.xml tests")
        .expect(Exit::Passed);
    let text = project.read(SCENARIO);
    let scenario: Table = text.parse().unwrap();
    let roles = scenario["system"]["roles"].as_table().unwrap();
    assert_eq!(Vec::from_iter(roles.keys()), ["api", "client", "db", "mail", "worker"]);
    assert_eq!(roles["client"]["tests"], toml! { report = "/tmp/report.xml" forward.api = [80] }.into());
    assert_has(
        &text,
        &[r#""pytest", "--junitxml=/tmp/report.xml", "tests""#, r#"["api", "worker"]"#, "dumps/postgres.sh"],
    );
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn tests_on_the_host_see_its_files_and_reach_the_published_ports() {
    let project = isolated_project();
    project.write("expected", "ready");
    let ports = json!([{ "target": 7000, "published": "7001", "protocol": "tcp" }]);
    let ledger = json!({ "image": "/", "entrypoint": [*BANK_PROGRAM, "ledger"], "ports": ports });
    let services = json!({ "db": ledger, "console": { "image": "dpage/pgadmin4" } });
    project.write("c.json", json!({ "services": services }).to_string());
    project.write_executable(
        "test",
        "#!/bin/bash\nset -e; grep -q ready expected; echo changed >expected; : <>/dev/tcp/127.0.0.1/7001",
    );

    project.dst("new scenario c.json app -- ./test").expect(Exit::Passed);
    let text = project.read(SCENARIO);
    assert_has(&text, &["from = 7001, to = 7000", "#     services.console"]);

    // The suite passes, but the ledger calls no other service.
    project.dst(&format!("sweep {SCENARIO}")).expect(Exit::Inconclusive).prints("the suite has no fault points");
    assert_eq!(project.read("expected"), "ready");
}

#[test]
fn the_private_keys_of_job_queues_are_exempt() {
    let project = isolated_project();
    project.write("c.json", json!({ "services": { "cache": { "image": "redis:7" } } }).to_string());
    project.dst("new scenario c.json app -- true").expect(Exit::Passed);
    let scenario: Table = project.read(SCENARIO).parse().unwrap();
    let patterns = scenario["system"]["roles"]["client"]["tests"]["exempt"].as_array().unwrap();
    let is_exempt =
        |table: &str| patterns.iter().any(|pattern| Regex::new(pattern.as_str().unwrap()).unwrap().is_match(table));

    assert!(
        ["_kombu.binding.celeryev", "unacked_index", "bull:mail:events", "bull:mail:*", "stat:processed"]
            .map(is_exempt)
            == [true; 5]
    );
    assert!(["celery", "bull:mail:wait", "queue:default", "unacked_orders"].map(is_exempt) == [false; 4]);
}

#[test]
fn a_run_says_when_a_node_misses_a_file_of_a_shared_volume() {
    let project = isolated_project();
    write_image(&project, json!({ "Entrypoint": ["sh", "-c"] }), &[]);

    // Nodes cannot share a volume: each gets a directory of its own, so the reader fails.
    let volume = |target| json!([{ "type": "volume", "source": "v", "target": target }]);
    let services = json!({
        "writer": { "image": "./layout", "command": ["echo 1 >/out/file"], "volumes": volume("/out") },
        "reader": {
            "image": "./layout",
            "command": ["cat /in/file"],
            "volumes": volume("/in"),
            "depends_on": { "writer": { "condition": "service_completed_successfully" } },
        },
    });
    project.write("c.json", json!({ "services": services }).to_string());
    import(&project, "c.json");

    let ended = project.dst(&format!("replay {SCENARIO} 1"));
    ended.mentions(&["reader-0 has asked for a file in /in that only writer-0 has"]);
}
