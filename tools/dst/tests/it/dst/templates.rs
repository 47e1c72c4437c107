//! Tests of the built-in client with templates, which give the request and the expected replies of each operation.
//!
//! The *smoke test* is the part of the setup in which the client tries each operation without faults. The client names
//! its keys `k000`, `k001` and so on, and its values like `v0000001`. The main phase of each run lasts 300 ms.
//!
//! The server is `store` of `sim/testing/programs`, which keeps a list of values for each key. It speaks lines of words
//! on port 7000, where `get k` is answered with `VALUES a b END`, and HTTP on port 80. If its file `/leader` names
//! another node, it redirects requests there.

use std::collections::BTreeSet;

use e2e::{Ended, Exit, assert_has};

use super::programs::{dst_on, failure};
use super::verdicts::{STORE, STORE_CLIENT};

// The templates of the server's commands. `put` replaces the list of a key, and `push` appends to it.
const GET: &str = r#"{ send = "get {key}\n", ok = 'END\n' }"#;
const PUT: &str = r#"{ send = "put {key} {value}\n", ok = '^OK\n' }"#;
const PUSH: &str = r#"{ send = "push {key} {value}\n", ok = '^OK\n' }"#;
const CAS: &str = r#"{ send = "cas {key} {old} {value}\n", ok = '^OK\n', fail = '^NO\n' }"#;
const POP: &str = r#"{ send = "pop {key}\n", ok = 'END\n', empty = '^EMPTY\n' }"#;
const SUM: &str = r#"{ send = "sum {key}\n", ok = 'SUM (?<value>\d+)\n' }"#;
const LOCK: &str = r#"{ send = "lock {key} {value}\n", ok = '^OK\n', fail = '^NO\n' }"#;
const UNLOCK: &str = r#"{ send = "unlock {key} {value}\n", ok = '^OK\n', fail = '^NO\n' }"#;

/// Builds a scenario with the store and the built-in client. Each `Vec` has lines of TOML for [`Scenario::toml`].
#[derive(Clone, Default)]
struct Scenario {
    client_count: u32,
    port: u16,
    think_time: &'static str,
    server: Vec<String>,
    client: Vec<String>,
    operations: Vec<String>,
    workload: Vec<String>,
    tables: Vec<String>,
}

impl Scenario {
    /// One server and three clients, which have no operations yet. The default model is `kv`.
    fn new() -> Scenario {
        Scenario { client_count: 3, port: 7000, think_time: "20ms", ..Scenario::default() }
    }

    fn with_model(model: &str) -> Scenario {
        Scenario::new().client(&format!("history.model = '{model}'"))
    }

    fn operation(mut self, name: &str, template: &str) -> Scenario {
        self.operations.push(format!("{name} = {template}"));
        self
    }

    /// Adds a key to the role of the server.
    fn server(mut self, key: &str) -> Scenario {
        self.server.push(key.to_owned());
        self
    }

    /// Adds a key to the role of the client.
    fn client(mut self, key: &str) -> Scenario {
        self.client.push(key.to_owned());
        self
    }

    /// Adds a key to the workload of the main phase.
    fn workload(mut self, key: &str) -> Scenario {
        self.workload.push(key.to_owned());
        self
    }

    /// Adds whole tables, such as `[[fault]]`.
    fn tables(mut self, tables: &str) -> Scenario {
        self.tables.push(tables.to_owned());
        self
    }

    fn toml(&self) -> String {
        let Scenario { client_count, port, think_time, .. } = self;
        let server = self.server.join("\n");
        let client = self.client.join("\n");
        let operations = self.operations.join("\n");
        let workload = self.workload.join("\n");
        let tables = self.tables.join("\n");

        // `STORE` begins the role of the server. With the argument `forgets`, it loses all its data in a restart.
        format!(
            "
            {STORE}
            args = ['forgets']
            {server}

            [system.roles.client]
            count = {client_count}
            connect.port = {port}
            {client}

            [system.roles.client.operations]
            {operations}

            [[workload]]
            name = 'mixed'
            args.think = '{think_time}'
            {workload}

            {tables}
            "
        )
    }

    /// Runs a command line in which `FILE` stands for this scenario.
    fn dst(&self, line: &str) -> Ended {
        dst_on(&self.toml(), line)
    }
}

// A scenario for each model, with these templates for its two basic operations.

fn kv(get: &str, put: &str) -> Scenario {
    Scenario::new().operation("get", get).operation("put", put)
}

fn register(read: &str, write: &str) -> Scenario {
    Scenario::with_model("register").operation("read", read).operation("write", write)
}

fn set(read: &str, add: &str) -> Scenario {
    Scenario::with_model("set").operation("read", read).operation("add", add)
}

fn counter(read: &str, add: &str) -> Scenario {
    Scenario::with_model("counter").operation("read", read).operation("add", add)
}

fn queue(dequeue: &str, enqueue: &str) -> Scenario {
    Scenario::with_model("queue").operation("dequeue", dequeue).operation("enqueue", enqueue)
}

fn mutex(acquire: &str, release: &str) -> Scenario {
    Scenario::with_model("mutex").operation("acquire", acquire).operation("release", release)
}

/// Asserts that a run passes, and that enough operations have succeeded for this to mean something.
#[track_caller]
fn assert_passes(scenario: &Scenario) {
    let run = scenario.dst("replay FILE 1 --json").expect(Exit::Passed).last();
    assert!(run["counters"]["ops_ok"].as_u64().unwrap() >= 10, "{run}");
}

/// The error of a scenario that only a run shows to be wrong.
#[track_caller]
pub(super) fn run_error(scenario: &str) -> String {
    dst_on(scenario, "check FILE").expect(Exit::Passed);
    dst_on(scenario, "replay FILE 1").expect(Exit::BadInput).err
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn each_model_accepts_a_correct_server_and_rejects_one_that_forgets() {
    let eventual = "history.level = 'eventual'";
    let kill = "
        [[fault]]
        at = '150ms'
        for = '1ms'
        do.kill = 'server'
    ";
    for (scenario, expected_signature) in [
        (kv(GET, PUT).operation("append", PUSH), "linearizable"),
        (register(GET, PUT).operation("cas", CAS), "linearizable"),
        (set(GET, PUSH), "linearizable"),
        (set(GET, PUSH).client(eventual), "history"),
        (counter(SUM, PUSH), "linearizable"),
        (counter(SUM, PUSH).client(eventual), "history"),
        (queue(POP, PUSH), "linearizable"),
        (queue(POP, PUSH).client(eventual), "history"),
        (mutex(LOCK, UNLOCK), "linearizable"),
    ] {
        let correct = scenario.client("keys = 1");
        correct.dst(&format!("sweep FILE --seeds {:?} --strict --verify", seeds::sample(1, 4))).expect(Exit::Passed);

        let forgetful = correct.tables(kill);
        let summary = forgetful.dst("sweep FILE --seeds 20 --fail-fast --jobs 1 --json").expect(Exit::BugFound).last();
        let signature = summary["failures"][0]["signature"].as_str().unwrap();
        assert!(signature.starts_with(expected_signature), "{}\n{summary}", forgetful.toml());
    }
}

#[test]
fn the_lock_of_a_client_that_has_crashed_may_go_to_another() {
    // Only client-1 works in the main phase. It takes the lock, and is still thinking when it is killed.
    let mut scenario = mutex(LOCK, UNLOCK).client("keys = 1").workload("on = 'client-1'");
    scenario.think_time = "10s";

    // The action frees the lock, as the expiry of a lease would. Then client-0 takes it in the final workload.
    let kill_and_expire = r#"
        [system.actions]
        expire = [{ send = "get k000\n", ok = ' (?<owner>\w*) END' }, { send = "unlock k000 {owner}\n", ok = '\n' }]

        [[fault]]
        at = '100ms'
        for = '100ms'
        do.kill = 'client-1'

        [[fault]]
        at = '102ms'
        do.action.name = 'expire'

        [expect.run]
        'action.expire' = 1
    "#;
    scenario.tables(kill_and_expire).dst("replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_release_that_names_no_owner_never_frees_the_lock_of_another() {
    // This release frees the lock whoever holds it, so a client must not send it unless it knows that it is the owner.
    let release = r#"{ send = "pop {key}\n", ok = '\n' }"#;

    // Each pause outlasts the timeout, which leaves clients in doubt whether they have the lock.
    let pauses = "
        [[fault]]
        every = '60ms'
        for = '30ms'
        do.pause = 'server'
    ";
    let scenario = mutex(LOCK, release).client("keys = 1").client("connect.timeout = '25ms'").tables(pauses);

    // The exit code is not checked: such a lock stays taken, so many of these runs test nothing after the heal.
    let summary = scenario.dst("sweep FILE --seeds 10 --json").last();
    assert!(summary["failures"][0].is_null(), "{summary}");
    assert!(summary["counters"]["ops_unknown"].as_u64().unwrap() > 5, "{summary}");
}

#[test]
fn a_rejection_of_a_later_request_leaves_the_outcome_unknown() {
    // A put has two requests. For the key k001, the second is rejected after the first has stored the value.
    let second_request = "{ run = 'test {key} != k001 || echo busy' }";
    let scenario = kv(GET, &format!("[{PUT}, {second_request}]")).client("connect.fail = 'busy'");

    // The final workload cannot write that key either, which does not matter here.
    let expect = "
        [expect]
        known = ['liveness:final']
        run.ops_unknown = 1
    ";
    scenario.tables(expect).dst("replay FILE 1").expect(Exit::Passed);
}

/// A register that the clients only read in the main phase, so that they see what these steps have done to it.
fn register_spoiled_by(steps: &str) -> Scenario {
    let action = format!(
        "
        [system.actions]
        spoil = {steps}

        [[fault]]
        at = '9ms'
        do.action.name = 'spoil'
        "
    );
    register(GET, PUT).client("keys = 1").workload("args.reads = 1.0").tables(&action)
}

#[test]
fn a_reply_that_the_model_cannot_represent_is_a_failure() {
    // A register cannot have a second value.
    let scenario = register_spoiled_by(r#"{ send = "push k000 v9999999\n", ok = 'OK' }"#);
    assert_has(&failure(&scenario.toml()), &["program:bad-reply", "v9999999"]);
}

#[test]
fn long_values_are_sent_whole_and_the_history_has_their_names() {
    for (scenario, command) in [(register(GET, PUT).operation("cas", CAS), "cas"), (set(GET, PUSH), "push")] {
        let scenario = scenario.client("value_bytes = 103");
        assert_passes(&scenario);

        // The lengths of values vary in steps of 4, so the greatest is 100. The shortest word is a key, with 4 bytes.
        let words = requests(&scenario, command).join(" ");
        let lengths: BTreeSet<_> = words.split(' ').map(str::len).collect();
        assert!(lengths.len() > 5 && lengths.iter().all(|len| len % 4 == 0), "{command}: {lengths:?}");
        assert_eq!(lengths.first(), Some(&4), "{command}");
        assert_eq!(lengths.last(), Some(&100), "{command}");

        // The history has only the first 8 bytes of a value, which identify it. The trace shows them in quotes.
        let trace = scenario.dst("replay FILE 1 --trace").out;
        assert!(trace.split('"').any(|text| text.starts_with("v0") && text.len() == 8), "{trace}");
    }
}

#[test]
fn a_long_value_that_is_cut_short_or_mixed_with_another_is_a_failure() {
    // The first step reads a value of 40 bytes in three parts. The second writes it back with some damage.
    let read = r#"{ send = "get k000\n", ok = '(?<head>v\d{7})(?<middle>\d{28})(?<tail>\d{4}) END\n' }"#;
    let drop_tail = r#"{ send = "put k000 {head}{middle}\n", ok = 'OK' }"#;
    let change_head = r#"{ send = "put k000 v9999999{middle}{tail}\n", ok = 'OK' }"#;

    for (write, expected) in [(drop_tail, "the 40 bytes of"), (change_head, "after the value v9999999")] {
        let scenario = register_spoiled_by(&format!("[{read}, {write}]")).client("value_bytes = 40");
        assert_has(&failure(&scenario.toml()), &["program:bad-reply", expected]);
    }
}

/// Makes a run, and returns the arguments of each request with this command, such as `k000 v0000001` for `put`.
fn requests(scenario: &Scenario, command: &str) -> Vec<String> {
    let log = scenario.dst("replay FILE 1 --kind log").expect(Exit::Passed).out;
    let marker = format!("request to server-0: {command} ");
    log.lines().filter_map(|line| line.split_once(&marker)).map(|(_, arguments)| arguments.to_owned()).collect()
}

/// Like [`requests`], but returns only the key of each.
fn requested_keys(scenario: &Scenario, command: &str) -> Vec<String> {
    let mut keys = Vec::new();
    for arguments in requests(scenario, command) {
        let key = arguments.split(' ').find(|word| word.starts_with('k')).unwrap();
        keys.push(key.to_owned());
    }
    keys
}

#[test]
fn a_share_of_zero_leaves_an_operation_out_of_the_main_phase() {
    for (scenario, command, zero_share) in [
        (register(GET, PUT).operation("cas", CAS), "cas", "args.cas = 0.0"),
        (kv(GET, PUT).operation("append", PUSH), "push", "args.appends = 0.0"),
    ] {
        assert!(requests(&scenario, command).len() > 5);

        // Only the two requests of the smoke test remain, and one or two of the final workload.
        let remaining = requests(&scenario.workload(zero_share), command);
        assert!((3..=4).contains(&remaining.len()), "{remaining:?}");
    }
}

#[test]
fn a_key_is_retired_after_its_writes_and_read_in_the_end() {
    let scenario = kv(GET, PUT).workload("args.reads = 0.0").workload("args.writes_per_key = 2");
    let written = requested_keys(&scenario, "put");
    let read = requested_keys(&scenario, "get");
    assert!(BTreeSet::from_iter(&written).len() > 10);
    assert!(written.iter().all(|key| read.contains(key)));

    // A key gets its two writes in the main phase, and a third from the final workload.
    assert_eq!(written.iter().filter(|key| *key == "k010").count(), 3);
}

/// The longest time in a run during which no client sends a request, in seconds.
fn longest_pause(scenario: &Scenario) -> f64 {
    let log = scenario.dst("replay FILE 1 --kind log").expect(Exit::Passed).out;
    let mut times: Vec<f64> = Vec::new();
    for line in log.lines().filter(|line| line.contains("request to")) {
        // Each line begins with its time, such as `0.020000000s`.
        let (seconds, _) = line.split_once('s').unwrap();
        times.push(seconds.trim().parse().unwrap());
    }
    times.windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max)
}

#[test]
fn the_clients_are_idle_together_between_their_bursts() {
    // Steady clients pause for little more than their think time of 20 ms.
    assert!(longest_pause(&kv(GET, PUT)) < 0.03);

    let in_bursts = kv(GET, PUT).workload("args.burst = 10").workload("args.idle = '200ms'");
    assert!(longest_pause(&in_bursts) > 0.06);
}

#[test]
fn a_run_without_its_smoke_test_sends_nothing_during_the_setup() {
    // The workload only reads, so there are puts only if there is a smoke test.
    let scenario = kv(GET, PUT).workload("args.reads = 1.0");
    assert!(!requests(&scenario, "put").is_empty());

    // A key before the first table belongs to `[system]`.
    let without_smoke_test = format!("smoke_test = false\n{}", scenario.toml());
    let log = dst_on(&without_smoke_test, "replay FILE 1 --kind log").expect(Exit::Passed).out;
    assert!(!log.contains("request to server-0: put "), "{log}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_level_of_the_history_can_be_drawn_with_a_setting() {
    // Transactions need the store's client program. The server does not isolate them.
    let scenario = format!(
        "
        settings.isolation.level = 'serializable'

        {STORE}
        args = ['unisolated']

        {STORE_CLIENT}
        args = ['list-append']
        operations = ['txn']
        count = 3
        history.model = 'list-append'
        history.level = '{{isolation.level}}'

        [[workload]]
        name = 'mixed'
        args.think = '1ms'
        "
    );
    assert_has(&dst_on(&scenario, "sweep FILE --seeds 5").expect(Exit::BugFound).out, &["not serializable"]);

    let misspelled = scenario.replace("serializable", "serialisable");
    assert_has(&dst_on(&misspelled, "check FILE").expect(Exit::BadInput).out, &["`serialisable`"]);
}

#[test]
fn a_client_that_restarts_writes_no_value_again() {
    let crashes = "
        [[fault]]
        every = '50ms'
        for = '5ms'
        do.crash = 'client'

        [expect.run]
        'client.restarted' = 10
    ";
    let appends = Scenario::new().operation("get", GET).operation("append", PUSH);
    let scenario = appends.client("keys = 1").workload("restart = true").tables(crashes);

    let written = requests(&scenario, "push");
    assert!(written.len() > 20, "{written:?}");
    assert_eq!(written.len(), BTreeSet::from_iter(&written).len(), "{written:?}");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_swarm_draws_the_operations_and_restarts_the_clients() {
    let swarm = "
        [swarm]
        timeout = '100ms'
        crashes = false
        kills = false
    ";
    let scenario = kv(GET, PUT).operation("append", PUSH).tables(swarm).toml();
    dst_on(&scenario, &format!("sweep FILE --seeds {:?}", seeds::sample(3, 30))).expect(Exit::Passed);

    // One of the first 30 seeds restarts a client.
    seeds::find("client.restarted", 30, |seed| {
        let run = dst_on(&scenario, &format!("replay FILE {seed} --json")).expect(Exit::Passed).last();
        run["counters"]["client.restarted"].as_u64()
    });

    // Each of these shares is drawn by one of the first 20 seeds.
    let extremes = ["args.appends = 0.0", "args.appends = 1.0", "args.reads = 0.0"];
    seeds::reach(&extremes, 20, |seed| {
        let plan = dst_on(&scenario, &format!("check --plan FILE --seed {seed}")).out;
        extremes.into_iter().filter(move |draw| plan.contains(draw))
    });
}

/// A register over HTTP whose writes use this command of the server.
fn http_register(write_command: &str) -> Scenario {
    let read = "{ http = 'GET /get/{key}' }";
    let write = "{ http = 'PUT /COMMAND/{key}', body = '{value}' }".replace("COMMAND", write_command);
    let cas = "{ http = 'POST /cas/{key}', body = '{old} {value}', fail = '^409' }";
    Scenario { port: 80, ..register(read, &write).operation("cas", cas) }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn http_follows_redirects_and_judges_statuses() {
    let three_servers = http_register("put").server("count = 3");
    assert_passes(&three_servers.clone().server("files.'/leader' = 'server-1'"));

    // Without a leader, each server has data of its own.
    three_servers.dst("sweep FILE --seeds 3").expect(Exit::BugFound);

    let error = run_error(&http_register("set").toml());
    assert_has(&error, &["`write` does not work", "500 Internal Server Error unknown command set"]);
}

#[test]
fn a_redirect_or_a_handshake_leads_to_the_leader() {
    let cluster = kv(GET, PUT).server("count = 3").server("files.'/leader' = '{server-1.name}'");
    let redirect = r"connect.redirect = '^MOVED (?<host>\S+)\n'";
    let handshake = r#"connect.handshake = { send = "leader\n", ok = 'LEADER (?<host>\S+)\n' }"#;
    assert_passes(&cluster.clone().client(redirect));
    assert_passes(&cluster.clone().client(handshake));

    // With neither, the client does not understand a follower's reply.
    let asks_followers = cluster.client("connect.server = ['server-0', 'server-2']");
    assert_has(&run_error(&asks_followers.toml()), &["MOVED server-1"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn later_requests_use_the_groups_of_the_handshake_and_of_earlier_replies() {
    // The server answers its password with `WELCOME session-7`. The requests put that name in front of their keys.
    let handshake = r#"connect.handshake = { send = "open\n", ok = 'WELCOME (?<session>\S+)\n' }"#;
    let get = r#"{ send = "get {session}{key}\n", ok = 'END\n' }"#;
    let append = r#"[
        { send = "get {session}{key}\n", ok = 'VALUES (?<seen>\w*) END\n' },
        { send = "put {session}{key} {body}\n", body = "{seen}{value}", ok = 'OK\n' },
    ]"#;
    let mut scenario = Scenario::new()
        .server("env.PASSWORD = 'open'")
        .client("keys = 1")
        .client(handshake)
        .operation("get", get)
        .operation("append", append);
    scenario.client_count = 1;

    assert_passes(&scenario);
    assert_has(&scenario.dst("replay FILE 1 --kind log").out, &["request to server-0: get session-7k000"]);

    let wrong_password = scenario.toml().replace(r"open\n", r"shut\n");
    assert_has(&run_error(&wrong_password), &["in the handshake", "ERROR no password"]);

    // An append that reads and then writes is not atomic, so concurrent clients lose updates.
    let concurrent = Scenario { client_count: 4, think_time: "1ms", ..scenario };
    assert_has(&failure(&concurrent.toml()), &["linearizable"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_command_takes_the_place_of_a_connection() {
    let get = "{ run = 'cat /{key}', empty = 'No such file' }";
    let put = "{ run = ['sh', '-c', 'echo $0 >/{key}', '{value}'] }";
    let one_client = Scenario { client_count: 1, ..kv(get, put) };
    assert_passes(&one_client);

    // Several clients miss each other's writes, because each has a disk of its own.
    assert_has(&failure(&kv(get, put).toml()), &["linearizable"]);

    let misspelled = one_client.toml().replace("cat /", "cta /");
    assert_has(&run_error(&misspelled), &["`get` does not work", "exited with code 127", "cta: not found"]);
}

#[test]
fn a_reply_can_match_the_pattern_of_an_event() {
    let event = "
        [system.events]
        empty.line = '^VALUES  END$'

        [expect.run]
        'program.empty' = 1
    ";
    assert_passes(&kv(GET, PUT).tables(event));
}

/// Asserts that the smoke test stops at this operation, with an error that contains `help`.
#[track_caller]
fn assert_smoke_test_fails(scenario: &Scenario, operation: &str, help: &str) {
    assert_has(&run_error(&scenario.toml()), &[&format!("`{operation}` does not work, although no fault"), help]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_smoke_test_notices_a_wrong_request() {
    let unknown_command = PUT.replace("put", "set");
    assert_smoke_test_fails(&register(GET, &unknown_command), "write", r"found `ERROR unknown command set\n`");

    let reads_another_key = GET.replace("get ", "get x");
    assert_smoke_test_fails(&register(&reads_another_key, PUT), "read", r"succeeded, found the reply `VALUES  END\n`");

    let reads_twice = r#"{ send = "get {key}\nget {key}\n", ok = 'END.*END\n' }"#;
    assert_smoke_test_fails(&kv(reads_twice, PUT), "get", "but found one twice in `VALUES v");

    // A write to a register must replace the old value, whereas an addition to a set must keep it.
    assert_smoke_test_fails(&register(GET, PUSH), "read", "but found several in `VALUES v");
    assert_smoke_test_fails(&set(GET, PUT), "read", "after `add` succeeded, found the reply `VALUES v");

    let keeps_the_lock = UNLOCK.replace("unlock {key}", "put x");
    assert_smoke_test_fails(&mutex(LOCK, &keeps_the_lock), "acquire", r"`fail` matches the reply `NO\n`");

    let wrong_port = Scenario { port: 7001, ..kv(GET, PUT) };
    assert_smoke_test_fails(&wrong_port, "get", "cannot connect to server-0:7001");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_smoke_test_notices_a_wrong_pattern() {
    let never_matches = PUT.replace("OK", "STORED");
    assert_smoke_test_fails(&register(GET, &never_matches), "write", r"matches `^STORED\n`, found `OK\n`");

    let needs_a_value = GET.replace("END", r"\d END");
    assert_smoke_test_fails(&register(&needs_a_value, PUT), "read", r"matches `\d END\n`, found `VALUES  END\n`");

    let matches_too_early = GET.replace(r"END\n", r"VALUES( \w*)*");
    assert_smoke_test_fails(&set(&matches_too_early, PUSH), "read", "matches before the last value in `VALUES v");

    let cas_always_succeeds = register(GET, PUT).operation("cas", &CAS.replace("^OK", "^(OK|NO)"));
    assert_smoke_test_fails(&cas_always_succeeds, "cas", r"`ok` still matches the reply `NO\n`");

    let cas_never_fails = register(GET, PUT).operation("cas", &CAS.replace("^NO", "^DENIED"));
    assert_smoke_test_fails(&cas_never_fails, "cas", "`fail` must match the reply to a wrong old value");

    let lock_always_succeeds = mutex(&LOCK.replace("^OK", "^(OK|NO)"), UNLOCK);
    assert_smoke_test_fails(&lock_always_succeeds, "acquire", "although another client holds the lock");
}

#[test]
fn the_trace_of_a_wrong_template_is_shown() {
    let scenario = kv(GET, &PUT.replace("put", "set")).toml();
    let trace = dst_on(&scenario, "replay FILE 1 --kind log").expect(Exit::BadInput).out;
    assert_has(&trace, &["request to server-0: set k000 v", "reply: ERROR unknown command set"]);
}

#[test]
fn an_error_in_a_template_is_found_without_a_run() {
    for (scenario, expected) in [
        (kv(GET, &PUT.replace("{value}", "{valeu}")), "unknown placeholder `valeu`"),
        (kv(GET, &PUT.replace("{value}", "x")), "expected `{value}` in this operation"),
        (kv(GET, &PUT.replace("{key}", "x")), "expected `{key}` in this operation"),
        (kv(GET, &PUT.replace("^OK", "(")), "expected a regular expression"),
        (kv(GET, &PUT.replace("ok", "empty")), "`empty` has no effect here"),
        (kv(GET, "{ send = '{key} {value}' }"), "expected a last request with `ok`"),
        (kv(GET, "{ http = '/{key}/{value}' }"), "expected a method and a path"),
        (kv(GET, "{ ok = '{key} {value}' }"), "expected `run`, `send`, `http` or `call`"),
        (kv(GET, "[['echo', '{key} {value}']]"), "expected a request, found a list"),
        (kv(GET, "{ run = ['no-such-client', '{key} {value}'] }"), "no-such-client"),
        (kv(GET, PUT).client("history.model = 'set'"), "the model set has no operation `get`"),
        (kv(GET, PUT).client("history.model = 'bank'"), "does not support this model"),
        (kv(GET, PUT).client("history.initial = 'x'"), "`history.initial` has no effect here"),
        (kv(GET, PUT).client("value_bytes = 4"), "value_bytes"),
        (kv(GET, PUT).client("connect.redirect = 'MOVED'"), "expected a group `host`"),
        (kv(GET, PUT).operation("watch", "{ send = 'watch', ok = '.' }"), "need a client program"),
        (kv(GET, PUT).client("custom = ['scan']"), "`custom` has no effect here"),
        (kv(GET, PUT).client("keys = 2").workload("args.writes_per_key = 4"), "`writes_per_key` has no effect here"),
        (kv(GET, PUT).client("history.level = '{levle}'"), "unknown placeholder `levle`"),
        (Scenario::new().operation("put", PUT), "expected the operation `get`"),
        (counter(GET, PUSH), "expected a group `value`"),
    ] {
        assert_has(&scenario.dst("check FILE").expect(Exit::BadInput).out, &[expected, "1 error in 1"]);
    }

    let without_port = kv(GET, PUT).toml().replace("connect.port = 7000", "");
    let report = dst_on(&without_port, "check FILE").expect(Exit::BadInput).out;
    assert_has(&report, &["`send` needs a connection", "1 error in 1"]);
}
