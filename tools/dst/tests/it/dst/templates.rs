//! Tests of the built-in client with templates, which give the request and the expected replies of each operation.
//!
//! The server is `store` of `sim/testing/programs`, which keeps a list of values for each key. The *smoke test* is the part
//! of the setup in which the client tries each operation without faults.

use std::collections::BTreeSet;

use seedbed_tools::Exit;

use super::assert_has;
use super::programs::{dst_on, failure};
use super::verdicts::{STORE, STORE_CLIENT};

const GET: &str = r#"{ send = "get {key}\n", ok = 'END\n' }"#;
const PUT: &str = r#"{ send = "put {key} {value}\n", ok = '^OK\n' }"#;
const PUSH: &str = r#"{ send = "push {key} {value}\n", ok = '^OK\n' }"#;
const CAS: &str = r#"{ send = "cas {key} {old} {value}\n", ok = '^OK\n', fail = '^NO\n' }"#;
const POP: &str = r#"{ send = "pop {key}\n", ok = 'END\n', empty = '^EMPTY\n' }"#;
const LOCK: &str = r#"acquire = { send = "lock {key} {value}\n", ok = '^OK\n', fail = '^NO\n' }
release = { send = "unlock {key} {value}\n", ok = '^OK\n', fail = '^NO\n' }"#;

/// A fault at which the server loses all its data, because [`lists`] gives it the quirk `forgets`.
const KILL: &str = "[[fault]]\nat = '150ms'\nfor = '1ms'\ndo.kill = 'server'\n";

/// A scenario with further keys for the server and for the client, and with these operations. There are three clients
/// on port 7000 unless `client` says otherwise. The text ends inside the workload, so a test can append `args`.
pub(super) fn lists(server: &str, client: &str, operations: &str) -> String {
    let port = if client.contains("connect.port") { "" } else { "connect.port = 7000" };
    let count = if client.contains("count") { "" } else { "count = 3" };
    format!(
        "
        {STORE}args = ['forgets']
        {server}

        [system.roles.client]
        {count}
        {port}
        {client}

        [system.roles.client.operations]
        {operations}

        [[workload]]
        name = 'mixed'
        args.think = '20ms'
        "
    )
}

/// The simplest scenario, with only the operations `get` and `put`.
fn gets_and_puts() -> String {
    lists("", "", &format!("get = {GET}\nput = {PUT}"))
}

#[track_caller]
fn assert_passes(scenario: &str) {
    let run = dst_on(scenario, "replay FILE 1 --json").expect(Exit::Passed).last();
    assert!(run["counters"]["ops_ok"].as_u64().unwrap() >= 10, "{run}");
}

/// The error of a scenario that only a run shows to be wrong.
#[track_caller]
pub(super) fn refusal(scenario: &str) -> String {
    dst_on(scenario, "check FILE").expect(Exit::Passed);
    dst_on(scenario, "replay FILE 1").expect(Exit::BadInput).err
}

#[test]
fn each_model_accepts_a_correct_server_and_rejects_one_that_forgets() {
    let sum = r#"{ send = "sum {key}\n", ok = 'SUM (?<value>\d+)\n' }"#;
    for (history, operations, signature) in [
        ("model = 'kv'", format!("get = {GET}\nput = {PUT}\nappend = {PUSH}"), "linearizable"),
        ("model = 'register'", format!("read = {GET}\nwrite = {PUT}\ncas = {CAS}"), "linearizable"),
        ("model = 'set'", format!("read = {GET}\nadd = {PUSH}"), "linearizable"),
        ("model = 'set', level = 'eventual'", format!("read = {GET}\nadd = {PUSH}"), "history"),
        ("model = 'counter'", format!("read = {sum}\nadd = {PUSH}"), "linearizable"),
        ("model = 'counter', level = 'eventual'", format!("read = {sum}\nadd = {PUSH}"), "history"),
        ("model = 'queue'", format!("dequeue = {POP}\nenqueue = {PUSH}"), "linearizable"),
        ("model = 'queue', level = 'eventual'", format!("dequeue = {POP}\nenqueue = {PUSH}"), "history"),
        ("model = 'mutex'", LOCK.to_owned(), "linearizable"),
    ] {
        let scenario = lists("", &format!("keys = 1\nhistory = {{ {history} }}"), &operations);
        dst_on(&scenario, &format!("sweep FILE --seeds {:?} --strict --verify", seeds::sample(1, 4)))
            .expect(Exit::Passed);

        let found = dst_on(&(scenario + KILL), "sweep FILE --seeds 20 --fail-fast --jobs 1 --json")
            .expect(Exit::BugFound)
            .last();
        assert!(found["failures"][0]["signature"].as_str().unwrap().starts_with(signature), "{history}: {found}");
    }
}

#[test]
fn the_lock_of_a_client_that_has_crashed_may_go_to_another() {
    let expire = "[[fault]]\nat = '102ms'\ndo.action = { name = 'expire' }\n";
    let crash = "[[fault]]\nat = '100ms'\nfor = '100ms'\ndo.kill = 'client-1'\n";
    let action = r#"[system.actions]
expire = [{ send = "get k000\n", ok = ' (?<owner>\w*) END' }, { send = "unlock k000 {owner}\n", ok = '\n' }]"#;
    // Client 1 takes the lock, and keeps it. At the end client 0 asks for it.
    let scenario = lists(action, "keys = 1\nhistory.model = 'mutex'", LOCK).replace("'20ms'", "'10s'\non = 'client-1'");
    dst_on(&format!("{scenario}{crash}{expire}[expect.run]\n'action.expire' = 1"), "replay FILE 1")
        .expect(Exit::Passed);
}

#[test]
fn a_release_that_names_no_owner_never_frees_the_lock_of_another() {
    let acquire = LOCK.lines().next().unwrap();
    let operations = format!("{acquire}\nrelease = {{ send = \"pop {{key}}\\n\", ok = '\\n' }}");
    let pauses = "[[fault]]\nevery = '60ms'\nfor = '30ms'\ndo.pause = 'server'\n";
    let scenario = lists("", "keys = 1\nhistory.model = 'mutex'\nconnect.timeout = '25ms'", &operations) + pauses;
    // A lock whose acquire has timed out stays taken, so many of these runs test nothing after the heal.
    let summary = dst_on(&scenario, "sweep FILE --seeds 10 --json").last();
    assert!(summary["failures"][0].is_null(), "{summary}");
    assert!(summary["counters"]["ops_unknown"].as_u64() > Some(5), "{summary}");
}

#[test]
fn a_rejection_of_a_later_request_leaves_the_outcome_unknown() {
    // The second request is rejected for one key in three.
    let put = format!("[{PUT}, {{ run = 'test {{key}} != k001 || echo busy' }}]");
    let scenario = lists("", "connect.fail = 'busy'", &format!("get = {GET}\nput = {put}"));
    let expect = "[expect]\nknown = ['liveness:final']\nrun.ops_unknown = 1";
    dst_on(&(scenario + expect), "replay FILE 1").expect(Exit::Passed);
}

#[test]
fn a_reply_that_the_model_cannot_represent_is_a_failure() {
    let action = r#"[system.actions]
spoil = { send = "push k000 v9999999\n", ok = 'OK' }
"#;
    let scenario = lists(action, "keys = 1\nhistory.model = 'register'", &format!("read = {GET}\nwrite = {PUT}"));
    let scenario = scenario.replace("args.think", "args.reads = 1.0\nargs.think");
    assert_has(
        &failure(&(scenario + "[[fault]]\nat = '9ms'\ndo.action.name = 'spoil'")),
        &["program:bad-reply", "v9999999"],
    );
}

#[test]
fn long_values_are_sent_whole_and_the_history_has_their_names() {
    for (model, word, operations) in [
        ("register", "cas", format!("read = {GET}\nwrite = {PUT}\ncas = {CAS}")),
        ("set", "push", format!("read = {GET}\nadd = {PUSH}")),
    ] {
        let scenario = lists("", &format!("value_bytes = 103\nhistory.model = '{model}'"), &operations);
        assert_passes(&scenario);

        // The lengths of values are multiples of 4, so the greatest is 100. The shortest word is a key, with 4 bytes.
        let lengths: BTreeSet<_> = requests(&scenario, word).join(" ").split(' ').map(str::len).collect();
        assert!(lengths.len() > 5 && lengths.iter().all(|len| len % 4 == 0), "{model}: {lengths:?}");
        assert_eq!(lengths.first(), Some(&4), "{model}");
        assert_eq!(lengths.last(), Some(&100), "{model}");

        // The history has only the first 8 bytes of a value, which identify it.
        let trace = dst_on(&scenario, "replay FILE 1 --trace").out;
        assert!(trace.split('"').any(|text| text.starts_with("v0") && text.len() == 8), "{trace}");
    }
}

#[test]
fn a_long_value_that_is_cut_short_or_mixed_with_another_is_a_failure() {
    for (spoiled, expected) in
        [("{head}{middle}", "the 40 bytes of"), ("v9999999{middle}{tail}", "after the value v9999999")]
    {
        // The action reads the value, and writes it back without its tail or with another head.
        let action = format!(
            r#"[system.actions]
spoil = [
  {{ send = "get k000\n", ok = '(?<head>v\d{{7}})(?<middle>\d{{28}})(?<tail>\d{{4}}) END\n' }},
  {{ send = "put k000 {spoiled}\n", ok = 'OK' }},
]"#
        );
        let client = "keys = 1\nvalue_bytes = 40\nhistory.model = 'register'";
        let scenario = lists(&action, client, &format!("read = {GET}\nwrite = {PUT}"));
        let scenario = scenario + "args.reads = 1.0\n[[fault]]\nat = '9ms'\ndo.action.name = 'spoil'";
        assert_has(&failure(&scenario), &["program:bad-reply", expected]);
    }
}

/// The requests of a run that begin with this word, without it.
fn requests(scenario: &str, word: &str) -> Vec<String> {
    let trace = dst_on(scenario, "replay FILE 1 --kind log").expect(Exit::Passed).out;
    let marker = format!("request to server-0: {word} ");
    trace.lines().filter_map(|line| Some(line.split_once(&marker)?.1.to_owned())).collect()
}

#[test]
fn a_share_of_zero_leaves_an_operation_out_of_the_main_phase() {
    let register = lists("", "history.model = 'register'", &format!("read = {GET}\nwrite = {PUT}\ncas = {CAS}"));
    let kv = lists("", "", &format!("get = {GET}\nput = {PUT}\nappend = {PUSH}"));
    for (scenario, word, argument) in [(register, "cas", "cas"), (kv, "push", "appends")] {
        assert!(requests(&scenario, word).len() > 5);

        // Only the two requests of the smoke test remain, and their repetition by the final workload.
        assert!((3..=4).contains(&requests(&format!("{scenario}args.{argument} = 0.0"), word).len()));
    }
}

#[test]
fn a_key_is_retired_after_its_writes_and_read_in_the_end() {
    let scenario = gets_and_puts() + "args.reads = 0.0\nargs.writes_per_key = 2\n";
    let key_of = |request: &String| request.split(' ').find(|word| word.starts_with('k')).unwrap().to_owned();
    let keys = |command| Vec::from_iter(requests(&scenario, command).iter().map(key_of));

    let written = keys("put");
    let read = keys("get");
    assert!(BTreeSet::from_iter(&written).len() > 10);
    assert!(written.iter().all(|key| read.contains(key)));
    // The final workload writes each key once more.
    assert_eq!(written.iter().filter(|key| *key == "k010").count(), 3);
}

#[test]
fn the_clients_are_idle_together_between_their_bursts() {
    let longest_pause = |args: &str| {
        let scenario = gets_and_puts() + args;
        let log = dst_on(&scenario, "replay FILE 1 --kind log").expect(Exit::Passed).out;
        let requests = log.lines().filter(|line| line.contains("request to"));

        // Each line begins with its time in seconds.
        let times = Vec::from_iter(requests.map(|line| line.split('s').next().unwrap().trim().parse::<f64>().unwrap()));
        times.windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max)
    };
    assert!(longest_pause("") < 0.03);
    assert!(longest_pause("args.burst = 10\nargs.idle = '200ms'\n") > 0.06);
}

#[test]
fn a_run_without_its_smoke_test_sends_nothing_during_the_setup() {
    let scenario = gets_and_puts() + "args.reads = 1.0\n";
    assert!(!requests(&scenario, "put").is_empty());
    assert!(requests(&format!("smoke_test = false\n{scenario}"), "put").is_empty());
}

#[test]
fn the_level_of_the_history_can_be_drawn_with_a_setting() {
    let history = "history = { model = 'list-append', level = '{isolation.level}' }";
    let client = format!("{STORE_CLIENT}args = ['list-append']\noperations = ['txn']\ncount = 3\n{history}");
    let scenario =
        format!("{STORE}args = ['unisolated']\n{client}\n[[workload]]\nname = 'mixed'\nargs.think = '1ms'\n");
    let at_level = |level: &str| format!("settings.isolation = {{ level = '{level}' }}\n{scenario}");
    assert_has(
        &dst_on(&at_level("serializable"), "sweep FILE --seeds 5").expect(Exit::BugFound).out,
        &["not serializable"],
    );
    assert_has(&dst_on(&at_level("serialisable"), "check FILE").expect(Exit::BadInput).out, &["`serialisable`"]);
}

#[test]
fn a_client_that_restarts_writes_no_value_again() {
    let crashes = "restart = true\n[[fault]]\nevery = '50ms'\nfor = '5ms'\ndo.crash = 'client'\n";
    let scenario = lists("", "keys = 1", &format!("get = {GET}\nappend = {PUSH}")) + crashes;
    let written = requests(&(scenario + "[expect.run]\n'client.restarted' = 10"), "push");
    assert!(written.len() > 20, "{written:?}");
    assert_eq!(written.len(), BTreeSet::from_iter(&written).len(), "{written:?}");
}

#[test]
fn a_swarm_draws_the_operations_and_restarts_the_clients() {
    let swarm = "[swarm]\ntimeout = '100ms'\ncrashes = false\nkills = false\n";
    let scenario = lists("", "", &format!("get = {GET}\nput = {PUT}\nappend = {PUSH}")) + swarm;
    dst_on(&scenario, &format!("sweep FILE --seeds {:?}", seeds::sample(3, 30))).expect(Exit::Passed);

    seeds::find("client.restarted", 30, |seed| {
        let run = dst_on(&scenario, &format!("replay FILE {seed} --json")).expect(Exit::Passed).last();
        run["counters"]["client.restarted"].as_u64()
    });

    let extremes = ["args.appends = 0.0", "args.appends = 1.0", "args.reads = 0.0"];
    seeds::reach(&extremes, 20, |seed| {
        let plan = dst_on(&scenario, &format!("check --plan FILE --seed {seed}")).out;
        extremes.into_iter().filter(move |draw| plan.contains(draw))
    });
}

#[test]
fn http_follows_redirects_and_judges_statuses() {
    let operations = "
        read.http = 'GET /get/{key}'
        write = { http = 'PUT /put/{key}', body = '{value}' }
        cas = { http = 'POST /cas/{key}', body = '{old} {value}', fail = '^409' }
    ";
    let client = "connect.port = 80\nhistory.model = 'register'";
    assert_passes(&lists("count = 3\nfiles.'/leader' = 'server-1'", client, operations));

    // Without a leader, each server has data of its own.
    dst_on(&lists("count = 3", client, operations), "sweep FILE --seeds 3").expect(Exit::BugFound);

    let error = refusal(&lists("", client, &operations.replace("/put/", "/set/")));
    assert_has(&error, &["`write` does not work", "500 Internal Server Error unknown command set"]);
}

#[test]
fn a_redirect_or_a_handshake_leads_to_the_leader() {
    let servers = "count = 3\nfiles.'/leader' = '{server-1.name}'";
    let operations = format!("get = {GET}\nput = {PUT}");
    assert_passes(&lists(servers, r"connect.redirect = '^MOVED (?<host>\S+)\n'", &operations));

    let handshake = r#"connect.handshake = { send = "leader\n", ok = 'LEADER (?<host>\S+)\n' }"#;
    assert_passes(&lists(servers, handshake, &operations));

    // With neither, the client does not understand a follower's reply.
    assert_has(
        &refusal(&lists(servers, "connect.server = ['server-0', 'server-2']", &operations)),
        &["MOVED server-1"],
    );
}

#[test]
fn later_requests_use_the_groups_of_the_handshake_and_of_earlier_replies() {
    let handshake = r#"connect.handshake = { send = "open\n", ok = 'WELCOME (?<session>\S+)\n' }"#;
    // It appends by a read and a write, which is right only for one client.
    let append = r#"[
  { send = "get {session}{key}\n", ok = 'VALUES (?<seen>\w*) END\n' },
  { send = "put {session}{key} {body}\n", body = "{seen}{value}", ok = 'OK\n' },
]"#;
    let operations = format!("get = {}\nappend = {append}", GET.replace("{key}", "{session}{key}"));
    let scenario =
        |count| lists("env.PASSWORD = 'open'", &format!("count = {count}\nkeys = 1\n{handshake}"), &operations);

    assert_passes(&scenario(1));
    assert_has(&dst_on(&scenario(1), "replay FILE 1 --kind log").out, &["request to server-0: get session-7k000"]);
    assert_has(&failure(&scenario(4).replace("20ms", "1ms")), &["linearizable"]);
    assert_has(&refusal(&scenario(1).replace("\"open", "\"shut")), &["in the handshake", "ERROR no password"]);
}

#[test]
fn a_command_takes_the_place_of_a_connection() {
    let commands =
        "get = { run = 'cat /{key}', empty = 'No such file' }\nput.run = ['sh', '-c', 'echo $0 >/{key}', '{value}']";
    assert_passes(&lists("", "count = 1", commands));
    // Each client has a disk of its own.
    assert_has(&failure(&lists("", "", commands)), &["linearizable"]);
    let error = refusal(&lists("", "count = 1", &commands.replace("cat /", "cta /")));
    assert_has(&error, &["`get` does not work", "exited with code 127", "cta: not found"]);
}

#[test]
fn a_reply_can_match_the_pattern_of_an_event() {
    let fault = "[system.events]\nempty.line = '^VALUES  END$'\n[expect.run]\n'program.empty' = 1\n";
    assert_passes(&(gets_and_puts() + fault));
}

#[test]
fn a_wrong_template_is_an_error_that_shows_the_reply() {
    let register =
        |read: &str, write: &str| lists("", "history.model = 'register'", &format!("read = {read}\nwrite = {write}"));
    let with_cas = |cas: &str| register(GET, &format!("{PUT}\ncas = {cas}"));
    let set = |read: &str, add: &str| lists("", "history.model = 'set'", &format!("read = {read}\nadd = {add}"));
    let mutex = |operations: &str| lists("", "history.model = 'mutex'", operations);
    let kv = |client: &str, get: &str| lists("", client, &format!("get = {get}\nput = {PUT}"));
    let twice = GET.replace("get {key}", r"get {key}\nget {key}").replace("END", "END.*END");

    // Each row has one mistake, the operation at which the smoke test notices it, and a part of the error.
    for (scenario, operation, help) in [
        (register(GET, &PUT.replace("put", "set")), "write", r"found `ERROR unknown command set\n`"),
        (register(GET, &PUT.replace("OK", "STORED")), "write", r"matches `^STORED\n`, found `OK\n`"),
        (register(&GET.replace("get ", "get x"), PUT), "read", r"succeeded, found the reply `VALUES  END\n`"),
        (register(&GET.replace("END", r"\d END"), PUT), "read", r"matches `\d END\n`, found `VALUES  END\n`"),
        (register(GET, PUSH), "read", "but found several in `VALUES v"),
        (with_cas(&CAS.replace("^OK", "^(OK|NO)")), "cas", r"`ok` still matches the reply `NO\n`"),
        (with_cas(&CAS.replace("^NO", "^DENIED")), "cas", "`fail` must match the reply to a wrong old value"),
        (set(&GET.replace(r"END\n", r"VALUES( \w*)*"), PUSH), "read", "matches before the last value in `VALUES v"),
        (set(GET, PUT), "read", "after `add` succeeded, found the reply `VALUES v"),
        (
            mutex(&LOCK.replace("\"unlock {key} {value}", "\"put x {value}")),
            "acquire",
            r"`fail` matches the reply `NO\n`",
        ),
        (mutex(&LOCK.replacen("^OK", "^(OK|NO)", 1)), "acquire", "although another client holds the lock"),
        (kv("", &twice), "get", "but found one twice in `VALUES v"),
        (kv("connect.port = 7001", GET), "get", "cannot connect to server-0:7001"),
    ] {
        assert_has(&refusal(&scenario), &[&format!("`{operation}` does not work, although no fault"), help]);
    }
}

#[test]
fn the_trace_of_a_wrong_template_is_shown() {
    let scenario = lists("", "", &format!("get = {GET}\nput = {}", PUT.replace("put", "set")));
    let trace = dst_on(&scenario, "replay FILE 1 --kind log").expect(Exit::BadInput).out;
    assert_has(&trace, &["request to server-0: set k000 v", "reply: ERROR unknown command set"]);
}

#[test]
fn an_error_in_a_template_is_found_without_a_run() {
    let with_put = |client: &str, put: &str| lists("", client, &format!("get = {GET}\nput = {put}"));
    for (scenario, expected) in [
        (with_put("", &PUT.replace("{value}", "{valeu}")), "unknown placeholder `valeu`"),
        (with_put("", &PUT.replace("{value}", "x")), "expected `{value}` in this operation"),
        (with_put("", &PUT.replace("{key}", "x")), "expected `{key}` in this operation"),
        (with_put("", &PUT.replace("^OK", "(")), "expected a regular expression"),
        (with_put("", &PUT.replace("ok", "empty")), "`empty` has no effect here"),
        (with_put("", "{ send = '{key} {value}' }"), "expected a last request with `ok`"),
        (with_put("", "{ http = '/{key}/{value}' }"), "expected a method and a path"),
        (with_put("", "{ ok = '{key} {value}' }"), "expected `run`, `send`, `http` or `call`"),
        (with_put("", "[['echo', '{key} {value}']]"), "expected a request, found a list"),
        (with_put("", "{ run = ['no-such-client', '{key} {value}'] }"), "no-such-client"),
        (with_put("history.model = 'set'", PUT), "the model set has no operation `get`"),
        (with_put("history.model = 'bank'", PUT), "does not support this model"),
        (with_put("history.initial = 'x'", PUT), "`history.initial` has no effect here"),
        (with_put("value_bytes = 4", PUT), "value_bytes"),
        (with_put("connect.redirect = 'MOVED'", PUT), "expected a group `host`"),
        (with_put("", PUT).replace("connect.port = 7000", ""), "`send` needs a connection"),
        (with_put("", &format!("{PUT}\nwatch = {{ send = 'watch', ok = '.' }}")), "need a client program"),
        (with_put("custom = ['scan']", PUT), "`custom` has no effect here"),
        (with_put("keys = 2", PUT) + "args.writes_per_key = 4\n", "`writes_per_key` has no effect here"),
        (with_put("history.level = '{levle}'", PUT), "unknown placeholder `levle`"),
        (lists("", "", &format!("put = {PUT}")), "expected the operation `get`"),
        (lists("", "history.model = 'counter'", &format!("read = {GET}\nadd = {PUSH}")), "expected a group `value`"),
    ] {
        assert_has(&dst_on(&scenario, "check FILE").expect(Exit::BadInput).out, &[expected, "1 error in 1"]);
    }
}
