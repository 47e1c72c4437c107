//! Tests of the narrative and of the HTML page for a run of programs.
//!
//! Most clients here are shell scripts that print a fixed, faulty history, so each test knows which operations the
//! narrative must name. `narratives` has the tests for native systems.
//!
//! A *missed write* is one that a later read fails to reflect. [`CACHE`] is the role of a server that speaks the Redis
//! protocol and keeps its data in memory, and [`REDIS`] that of the built-in client for it.

use std::fs;

use e2e::{Exit, assert_has};

use super::programs::{CACHE, REDIS, dst_on};
use crate::browser::{Browser, assert_page_explains};

/// The tables for a client that runs a Bash script. `history` has the settings of its checker.
///
/// The script prints a history in Jepsen's format with two functions:
/// - `event TYPE FUNCTION VALUE` prints one invocation or completion.
/// - `op FUNCTION ARGUMENT [RESULT]` prints both, and takes 10 ms. The result defaults to the argument.
///
/// The variable `P` sets the process of an event, and `KEY` adds a key to it.
fn client(history: &str, script: &str) -> String {
    let functions = r#"
        event() { echo "{:process ${P-0}, :type :$1, :f :$2, $KEY :value $3}"; }
        op() { event invoke "$1" "$2"; sleep 0.005; event ok "$1" "${3-$2}"; sleep 0.005; }"#;
    // A single brace would begin a placeholder.
    let script = format!("{functions}\n{script}").replace('{', "{{");
    format!(
        "[system.roles.client]\ncommand = 'bash'\nargs = ['/client']\nhistory = {{ {history} }}\n\
         files.'/client' = '''{script}'''\n[[workload]]\nname = 'program'\n"
    )
}

/// The table for a server that runs a shell script, and then sleeps.
fn server(role: &str, script: &str) -> String {
    format!("[system.roles.{role}]\ncommand = 'sh'\nargs = ['-c', '''{script}\nexec sleep 999''']\n")
}

fn narrative(scenario: &str) -> String {
    dst_on(scenario, "explain FILE 1 --text").expect(Exit::Passed).out
}

/// The narratives of several seeds, joined. Each seed draws which unsynced data a crash keeps.
fn narratives_of_several_seeds(scenario: &str) -> String {
    let mut narratives = String::new();
    for seed in 1..=5 {
        narratives += &dst_on(scenario, &format!("explain FILE {seed} --text")).expect(Exit::Passed).out;
    }
    narratives
}

/// The arguments with which a report suggests to look inside its run.
pub(super) fn suggestion(report: &str) -> &str {
    let start = report.find("--break-at ").expect(report);
    report[start..].lines().next().unwrap()
}

/// The lines of a narrative that are marked as losses.
fn loss_lines(narrative: &str) -> Vec<&str> {
    narrative.lines().filter(|line| line.starts_with("x ")).collect()
}

#[track_caller]
pub(super) fn assert_in_order(narrative: &str, parts: &[&str]) {
    let mut rest = narrative;
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { panic!("`{part}` in:\n{narrative}") };
        rest = after;
    }
}

/// A cache forgets a write when it is killed, and a monitor reports that. The first fault ends before any operation,
/// and many operations lie between the loss and the read that reveals it.
fn failover() -> String {
    // `ask` sends a request to the cache. The client sets `k` to `a` at 50 ms, and sleeps through the kill at 90 ms. It
    // then reads another key 40 times, and at last finds `k` empty.
    let script = r#"
        ask() { exec 3<>/dev/tcp/server-0/6379; printf "$1" >&3; read -r reply <&3; exec 3>&-; }
        sleep 0.05; KEY=':key "k",'
        event invoke put '"a"'; ask '*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\na\r\n'; event ok put '"a"'
        sleep 0.1; KEY=':key "other",'
        for n in $(seq 40); do event invoke get nil; ask '*2\r\n$3\r\nGET\r\n$1\r\no\r\n'; event ok get nil; done
        KEY=':key "k",'
        event invoke get nil; ask '*2\r\n$3\r\nGET\r\n$1\r\nk\r\n'; event ok get nil"#;
    // The monitor prints a repeated line and much routine output before the line that matters.
    let monitor = "echo check 1 has failed; echo now watcher; sleep 0.1
        for word in a b c d e f g h i j k l; do echo routine $word; done
        echo check 2 has failed; echo 12:00:01.5 starting the failover of 10.0.0.2; echo now leader";
    let rest = "
        [system.events]
        became_leader.line = 'now leader'
        became_watcher.line = 'now watcher'

        [[fault]]
        at = '20ms'
        for = '10ms'
        do.isolate = 'monitor'

        [[fault]]
        at = '90ms'
        for = '5ms'
        do.kill = 'server'
    ";
    format!("{CACHE}{}{}{rest}", server("monitor", monitor), client("model = 'kv'", script))
}

#[test]
fn a_narrative_has_the_faults_the_roles_the_data_and_the_unusual_lines() {
    let narrative = narrative(&failover());
    let parts = [
        "k would have to be \"\"",
        "client-0's put { key: \"k\", value: \"a\" } was acknowledged by server-0 at ",
        "but client-0's get { key: \"k\" }, answered by server-0 at ",
        "monitor-0 becomes watcher",
        "fault: isolate monitor-0 for 10.0ms",
        "client-0 sends `SET k a`",
        "server-0 answers client-0: +OK",
        "this is the missed write",
        "fault: kill server-0 for 5.00ms",
        "monitor-0 prints to stdout: starting the failover",
        "monitor-0 becomes leader",
        "server-0 answers client-0: $-1",
        "10.0.0.2 is server-0",
    ];
    assert_in_order(&narrative, &parts);

    // The narrative omits TCP handshakes, the monitor's usual output, and the reads of the other key.
    for noise in ["SYN", "FIN", "has failed", "routine f", "other"] {
        assert!(!narrative.contains(noise), "{noise}: {narrative}");
    }
}

#[test]
fn a_narrative_follows_the_missed_value_and_has_no_duplicate_segments() {
    // A third node writes the value to its disk, and sends it to the server behind a long key.
    let writer = r#"[system.roles.writer]
        command = 'bash'
        args = ['-c', '''sleep 0.1; echo precious > /log; echo unrelated > /noise; exec 3<>/dev/tcp/server-0/6379
            printf '*3\r\n$3\r\nSET\r\n$70\r\n%070d\r\n$8\r\nprecious\r\n' 0 >&3; exec sleep 999''']
        "#;

    // Meanwhile the client puts that value, and its next get finds nothing.
    let script = r#"KEY=':key "k",'
        event invoke put '"precious"'; sleep 0.2; event ok put '"precious"'; sleep 0.01; op get nil"#;
    let narrative =
        narrative(&format!("{CACHE}{writer}{}[network]\nduplicate = 0.9\n", client("model = 'kv'", script)));
    let parts = ["writer-0's disk: write log", "it contains `precious`", "server-0 receives data", "precious"];
    assert_in_order(&narrative, &parts);

    // Neither the other file nor the segments that the network has duplicated are mentioned.
    for noise in ["noise", " again", "later message", " more at "] {
        assert!(!narrative.contains(noise), "{noise}: {narrative}");
    }
}

#[test]
fn a_narrative_has_the_operation_that_has_discarded_the_missed_value() {
    let script = r#"KEY=':key "k",'; op put '"precious"'; sleep 0.5; op get nil"#;
    // The file with the value has been renamed to `/old` when each of these commands runs.
    let cases = [
        ("mv /other /old", Some("rename other to old")),
        ("rm /old", Some("remove old")),
        (": > /old", Some("create old")),
        ("truncate -s 0 /old", Some("set_len old: 0")),
        ("echo precious > /copy; rm /old; rm /copy", Some("remove copy")),
        ("ln /old /link; rm /old", None),
        ("rm /other", None),
    ];
    for (command, expected) in cases {
        let server = server("server", &format!("sleep 0.1; echo precious > /log; mv /log /old; : > /other; {command}"));
        let narrative = narrative(&(server + &client("model = 'kv'", script)));
        let discard = narrative.lines().find_map(|line| {
            let (_, operation) = line.split_once("server-0's disk: ")?;
            operation.strip_suffix("; this discards a file to which `precious` was written")
        });
        assert_eq!(discard, expected, "{command}: {narrative}");
    }
}

#[test]
fn requests_on_two_connections_are_not_joined() {
    // The server answers neither, since it waits for the end of the line.
    let script = "op write 1; sleep 0.05; event invoke read nil
        exec 3<>/dev/tcp/server-0/6379; printf first >&3; sleep 0.01
        exec 4<>/dev/tcp/server-0/6379; printf retry >&4; sleep 0.01
        event ok read nil";
    let narrative = narrative(&format!("{CACHE}{}", client("model = 'register'", script)));
    assert_in_order(&narrative, &["client-0 sends `first`", "client-0 sends `retry`"]);
}

#[test]
fn the_legend_has_a_node_that_never_sent_anything() {
    let narrative = narrative(&failover().replace("failover of 10.0.0.2", "failover of 10.0.0.2 by 10.0.0.1"));
    assert_in_order(&narrative, &["10.0.0.1 is monitor-0, 10.0.0.2 is server-0"]);
}

#[test]
fn the_missed_write_is_marked_in_each_model() {
    // Each case has the settings of the checker, the script, and the write that the last operation misses.
    let cases = [
        ("model = 'register'", "op write 1; op cas '[1 2]'; op read nil 1", "cas { value: [1, 2] }"),
        ("model = 'kv'", r#"KEY=':key "k",'; op put '"a"'; op append '"b"'; op get nil '"a"'"#, "append {"),
        ("model = 'set'", "op add 1; op add 2; op add 3; op read nil '[1 3]'", "add { value: 2 }"),
        ("model = 'set', level = 'eventual'", "op add 1; op add 2; op add 3; op read nil '[1 3]'", "add { value: 2 }"),
        ("model = 'queue'", "op enqueue 1; op enqueue 2; op dequeue nil 2", "enqueue { value: 1 }"),
        ("model = 'queue', level = 'eventual'", "op enqueue 1; op enqueue 2; op drain nil [2]", "enqueue { value: 1 }"),
        ("model = 'counter'", "op add 1; op add 2; op read nil 1", "add { value: 2 }"),
        ("model = 'mutex'", "op acquire 1; op release 1; op acquire 2; op acquire 3", "acquire { value: 2 }"),
        (
            "model = 'list-append'",
            "op txn '[[:append 7 1]]'; op txn '[[:append 7 2]]'; op txn '[[:r 7 nil]]' '[[:r 7 [1]]]'",
            r#"txn { value: [["append", 7, 2]] }"#,
        ),
    ];
    for (history, script, write) in cases {
        let narrative = narrative(&client(history, script));
        assert!(matches!(loss_lines(&narrative)[..], [line] if line.contains(write)), "{history}: {narrative}");
        assert_has(&narrative, &[&format!("\nclient-0's {write}"), "does not reflect it"]);
    }
}

#[test]
fn a_narrative_has_the_notes_of_a_client_and_of_an_action_in_place_of_packets() {
    let faults = "
        [[fault]]
        at = '280ms'
        do.action.name = 'promote'

        [[fault]]
        at = '290ms'
        for = '5ms'
        do.kill = 'server'
    ";
    let narrative = narrative(&format!(
        "actions.promote = {{ on = 'server-0', run = 'echo done' }}\n{CACHE}{REDIS}count = 2\n{faults}"
    ));
    assert_in_order(&narrative, &[r"sends `*3\r\n$3\r\nSET", "` to server-0", ": +OK\n", "fault: kill", ": $-1\n"]);
    assert_in_order(&narrative, &["fault: action promote", "server-0 issues `echo done`", "server-0 gets: done"]);
    assert!(!narrative.contains("sends \""), "{narrative}");
}

#[test]
fn a_transaction_that_misses_a_concurrent_one_is_not_the_headline() {
    // Write skew: each of two concurrent transactions finds the list empty to which the other appends.
    let script = "event invoke txn '[[:r 1 nil] [:append 2 1]]'; sleep 0.005
        (P=1; op txn '[[:r 2 nil] [:append 1 1]]' '[[:r 2 []] [:append 1 1]]')
        event ok txn '[[:r 1 []] [:append 2 1]]'; sleep 0.005
        op txn '[[:r 1 nil] [:r 2 nil]]' '[[:r 1 [1]] [:r 2 [1]]]'";
    let narrative = narrative(&client("model = 'list-append'", script));
    assert_has(&narrative, &["isolation:G2-item", "T2 comes before T1", "begins txn"]);
    assert!(!narrative.contains("does not reflect"), "{narrative}");
}

#[test]
fn a_lost_append_is_the_missed_write_although_the_cycle_blames_a_later_one() {
    // The first two transactions append 1 and 2 to one list. The third reads only 2, so the first append is lost.
    let script = "op txn '[[:r 1 nil] [:append 1 1]]' '[[:r 1 []] [:append 1 1]]'
        op txn '[[:append 1 2]]'; op txn '[[:r 1 nil]]' '[[:r 1 [2]]]'";
    let narrative = narrative(&client("model = 'list-append'", script));
    assert!(matches!(loss_lines(&narrative)[..], [line] if line.contains(r#"["append", 1, 1]"#)), "{narrative}");
    assert_has(&narrative, &["isolation:G-single", r#"but client-0's txn { value: [["r", 1, None]] }"#]);
}

#[test]
fn a_narrative_has_the_operation_that_a_pause_has_interrupted() {
    // The operation of client-1 spans its pause. Meanwhile client-0 adds 1, which its later read misses.
    let script = r#"if [ $0 = client-1 ]; then event invoke add 9; sleep 0.05; event ok add 9
        else sleep 0.03; op add 1; sleep 0.15; op read nil [9]; fi"#;
    let client = client("model = 'set'", script)
        .replace("args = ['/client']", "count = 2\nargs = ['-c', '. /client', '{name}']");
    let narrative = narrative(&(client + "[[fault]]\nat = '10ms'\nfor = '100ms'\ndo.pause = 'client-1'\n"));
    let parts = [
        "client-1's add { value: 9 } resumed after a pause",
        "client-1 begins add",
        "fault: pause",
        "the missed write",
    ];
    assert_in_order(&narrative, &parts);
}

#[test]
fn a_narrative_has_an_early_operation_that_its_client_reported() {
    // The final read has `a` twice. The append of `a` is long past by then, but the client has logged a retry in it.
    let script = r#"KEY=':key "k",'; event invoke append '"a"'; echo retrying >&2; sleep 0.01; event ok append '"a"'
        for value in b c d e; do op append "\"$value\""; done; op get nil '"aabcde"'"#;
    assert_in_order(&narrative(&client("model = 'kv'", script)), &["value: \"a\" }", "prints to stderr: retrying"]);
}

#[test]
fn without_a_known_loss_the_narrative_has_the_last_write_before_the_fault() {
    // The counter should be 7. The checker only knows that 5 is too low, and blames no particular addition.
    let script = "op add 1; op add 2; sleep 0.2; op add 4; op read nil 5";
    let fault = "
        [[fault]]
        at = '150ms'
        for = '5ms'
        do.kill = 'server'
    ";
    let narrative =
        narrative(&(server("server", "") + &client("model = 'counter', level = 'eventual'", script) + fault));
    assert_in_order(&narrative, &["client-0 begins add { value: 2 }", "fault: kill server-0", "client-0 begins read"]);
    assert_eq!(loss_lines(&narrative), [""; 0]);
}

#[test]
fn with_too_many_faults_a_narrative_keeps_those_nearest_to_the_damage() {
    // The kill is the nearest to the write. Two pauses get lines of their own, and the others share one.
    let mut scenario = server("server", "") + &client("model = 'register'", "op write 1; sleep 0.3; op read nil");
    scenario += "[[fault]]\nat = '20ms'\nfor = '1ms'\ndo.kill = 'server'\n";
    for n in 0..22 {
        scenario += &format!("[[fault]]\nat = '{}ms'\nfor = '1ms'\ndo.pause = 'server'\n", 60 + 10 * n);
    }

    let narrative = narrative(&scenario);
    assert_has(&narrative, &["fault: kill server-0", "(19 similar from"]);
}

#[test]
fn a_narrative_has_the_read_that_proves_a_write_with_an_unknown_outcome() {
    // The write of 2 has an unknown outcome (`info`). The first read proves that it took effect, so the second is
    // stale.
    let script = "op write 1; (P=1; event invoke write 2; event info write 2); op read nil 2; op read nil 1";
    let parts = ["begins write { value: 2 }", "read returns 2", "which cannot be linearized"];
    assert_in_order(&narrative(&client("model = 'register'", script)), &parts);
}

#[test]
fn a_stuck_key_is_shown_although_the_client_ends_with_another_key() {
    // After the fault every put of `a` fails, while `b` goes on working.
    let script = r#"
        KEY=':key "a",'; op put '"0"'; sleep 0.2
        while true; do
            KEY=':key "a",'; event invoke put '"1"'; sleep 0.01; event fail put '"1"'
            KEY=':key "b",'; for n in $(seq 10); do op put '"2"'; done
        done"#;
    let fault = "[[fault]]\nat = '100ms'\nfor = '50ms'\ndo.pause = 'server'\n";
    let scenario = server("server", "") + &client("model = 'kv'", script) + fault;
    assert_in_order(&narrative(&scenario), &["FAIL liveness:no-progress", r#"begins put { key: "a""#]);
}

#[test]
fn a_lack_of_progress_has_the_lines_that_the_servers_repeat() {
    let script =
        "for n in 1 2 3; do sleep 1; echo no quorum in term $n; for m in $(seq 9); do echo tick $m; done; done";

    // The server never listens, so the client makes no progress. It prints 3 lines about the quorum, and 27 ticks.
    let scenario = server("server", script) + "[system.roles.client]\nconnect.port = 80\n";
    let narrative = narrative(&scenario);
    let parts =
        ["FAIL liveness:", "stdout: no quorum in term 3 (2 similar from 1.0", "stdout: tick 9 (26 similar from "];
    assert_in_order(&narrative, &parts);
    assert!(!narrative.contains("the main thread"), "{narrative}");

    // The stacks are left to the suggested command.
    let stacks = dst_on(&scenario, &format!("replay FILE 1 {}", suggestion(&narrative))).expect(Exit::BugFound);
    assert_in_order(&stacks.out, &["server-0", "sleep", "FAIL"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_file_that_several_nodes_have_lost_has_one_sentence() {
    // At its first boot, each server creates five files durably, and then fills them without a sync.
    let script = "[ -e /safe ] && exec sleep 999
        touch /safe /a /b /c /d /e; sync; for file in a b c d e; do seq 20000 >> /$file; done";
    let fault = "count = 2\n[[fault]]\nat = '100ms'\nfor = '5ms'\ndo.crash = 'server'\n";
    let scenario =
        client("model = 'register'", "op write 1; sleep 0.2; op read nil") + &server("server", script) + fault;

    let narratives = narratives_of_several_seeds(&scenario);
    let is_shared = |line: &&str| line.contains("'s disk: crash lost ") && line.contains(" (likewise server-");
    assert!(loss_lines(&narratives).iter().any(is_shared), "{narratives}");
}

/// A server that loses power. It has synced all of one file, the beginning of another, and nothing of a third.
fn power_loss() -> String {
    // The script writes only at the first boot. The three files are `/safe`, `/log` and `/index`, in that order.
    let script = "[ -e /log ] && exec sleep 999
        echo a > /log; : > /index; echo b > /safe; sync /log /safe /; sleep 0.01; seq 20000 >> /log; seq 9000 > /index";
    let fault = "
        [[fault]]
        at = '100ms'
        for = '5ms'
        do.crash = 'server'
    ";
    server("server", script) + &client("model = 'register'", "op write 1; sleep 0.2; op read nil") + fault
}

#[test]
fn a_loss_of_power_names_the_files_and_the_missing_sync() {
    let narratives = narratives_of_several_seeds(&power_loss());
    for (file, last) in [("/log", "; last synced at 0.0"), ("/index", "; never synced")] {
        let loss = format!(" bytes of {file}: no sync followed the write at 0.0");
        assert!(
            loss_lines(&narratives).iter().any(|line| line.contains(&loss) && line.contains(last)),
            "{file}: {narratives}"
        );
    }
    assert!(!narratives.contains("/safe"), "{narratives}");
    // The client's script fails whatever the disk does.
    assert_has(&narratives, &["also occurs if a power loss keeps all unsynced data"]);

    // The page lists the same losses.
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.html");
    dst_on(&power_loss(), &format!("explain FILE 1 -o {}", file.display())).expect(Exit::Passed);
    assert_in_order(
        &fs::read_to_string(file).unwrap(),
        &[">Lost data<", "server-0 loses power at ", " bytes of /index: "],
    );
}

#[test]
fn the_suggested_copy_has_the_data_that_the_power_loss_takes() {
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join("files");

    // The suggestion ends in `--copy-files files`. Send the copy to the temporary directory instead.
    let arguments = suggestion(&narrative(&power_loss())).replace(" files", &format!(" {}", copy.display()));
    dst_on(&power_loss(), &format!("replay FILE 1 {arguments}")).expect(Exit::BugFound);
    let [live, left] = ["live/index", "power-loss/index"].map(|file| fs::read(copy.join(file)).unwrap());
    assert!(live.ends_with(b"9000\n") && live != left);
}

#[test]
fn the_suggested_copy_follows_the_write_that_has_triggered_the_power_loss() {
    let scenario = power_loss().replace("at = '100ms'", "when = { syscall_exit = 'write', where.path = '/index' }");
    let narrative = narrative(&scenario);
    assert_has(&narrative, &["as the power loss left them"]);

    // Without that flag the command asks for stacks. Its error proves that the suggested moment is after the crash.
    let stacks = suggestion(&narrative).replace(" --copy-files files", "");
    assert_has(
        &dst_on(&scenario, &format!("replay FILE 1 {stacks}")).expect(Exit::BadInput).err,
        &["the node is down"],
    );
}

#[test]
fn the_suggested_shells_open_on_a_server_if_the_client_is_built_in() {
    let scenario = format!("{CACHE}{REDIS}count = 2\n[[fault]]\nat = '290ms'\nfor = '5ms'\ndo.kill = 'server'\n");
    for command in ["sweep FILE --seeds 1..2", "explain FILE 1 --text"] {
        let shell = format!("replay FILE 1 {} -c true", suggestion(&dst_on(&scenario, command).out));
        assert_has(&shell, &["--node server-0 -- sh"]);
        dst_on(&scenario, &shell).expect(Exit::BugFound);
    }
}

#[test]
fn no_shell_is_suggested_on_a_server_that_is_about_to_exit() {
    let scenario = format!("{CACHE}{REDIS}{}", server("worker", "sleep 0.2; exit 1"));
    for command in ["sweep FILE --seeds 1..2", "explain FILE 1 --text"] {
        assert_has(suggestion(&dst_on(&scenario, command).out), &["--node worker-0 --copy-files"]);
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_timeline_labels_the_damage_and_the_requests_in_a_browser() {
    let mut browser = Browser::start();
    let directory = tempfile::tempdir().unwrap();
    // Opens the page of a scenario, and returns the labels of its timeline from the first operation to the failure.
    let mut labels = |scenario: &str, name: &str| {
        let file = directory.path().join(name);
        dst_on(scenario, &format!("explain FILE 1 -o {}", file.display())).expect(Exit::Passed);
        browser.open(&format!("file://{}", file.display()), (1600, 1000), "light");
        browser.press("t");
        browser.value("page.timeline.show(page.run.ops[0].from, page.run.failure.at)");
        browser.value("page.timeline.zoom(1.1, GUTTER + page.timeline.width / 2)");

        let labels = "page.timeline.draw(), page.timeline.labels.map((label) => label.text).join('|')";
        browser.value(labels).as_str().unwrap().to_owned()
    };

    let drawn = labels(&failover(), "failover.html");
    assert_has(&drawn, &["missed: put { key: \"k\"", "SET k a", "+OK"]);
    assert!(!drawn.contains("SYN") && !drawn.contains("Data"), "{drawn}");
    let drawn = labels(&power_loss(), "power.html");
    assert_has(&drawn, &["unsynced bytes of /index"]);
    assert_eq!(browser.errors, [""; 0]);
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_run_of_the_built_in_client_in_a_browser() {
    let scenario = format!("{CACHE}{REDIS}count = 2\n[[fault]]\nat = '290ms'\nfor = '5ms'\ndo.kill = 'server'\n");
    assert_page_explains(&["fault: kill server-0", "server-0 answers client-"], |page| {
        dst_on(&scenario, &format!("explain FILE 1 -o {page}")).expect(Exit::Passed);
    });
}
