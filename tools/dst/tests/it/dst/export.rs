//! `dst export`

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use e2e::{Exit, run};
use serde_json::Value;

use super::dst;
use super::replay::failing;

fn crash() -> String {
    format!("tests/scenarios/crash.toml {}", failing())
}

#[test]
fn a_capture_is_the_same_each_time() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.pcapng");
    dst(&format!("export {} --pcap {}", crash(), file.display())).expect(Exit::Passed);
    let bytes = fs::read(&file).unwrap();
    dst(&format!("export {} --force --pcap {}", crash(), file.display())).expect(Exit::Passed);
    assert_eq!(fs::read(&file).unwrap(), bytes);
}

#[test]
#[ignore = "needs tshark: .ci/run tshark"]
fn packets_are_read_by_tshark() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.pcapng");
    dst(&format!("export {} --pcap {}", crash(), file.display())).expect(Exit::Passed);
    let fields = [
        "frame.time_epoch",
        "frame.interface_name",
        "ip.src",
        "ip.dst",
        "udp.dstport",
        "frame.comment",
        "ip.checksum.status",
    ];
    let mut tshark = Command::new("tshark");
    tshark.args(["-r", &file.display().to_string(), "-o", "ip.check_checksum:TRUE", "-T", "fields"]);
    for field in fields {
        tshark.args(["-e", field]);
    }
    let shown = run(&mut tshark).expect_success().out;
    let packets: Vec<Vec<&str>> = shown.lines().map(|line| line.split('\t').collect()).collect();
    let trace = dst(&format!("replay {} --json --kind send --kind recv", crash())).json();
    let trace: Vec<&Value> = trace.iter().filter(|line| line["type"] == "record").collect();
    assert_eq!(packets.len(), trace.len());
    for (packet, record) in packets.iter().zip(trace) {
        let at = record["at_ns"].as_u64().unwrap();
        assert_eq!(packet[0], format!("{}.{:09}", at / 1_000_000_000, at % 1_000_000_000));
        assert_eq!(packet[1], record["node"]);
        assert_eq!(packet[6], "1", "the checksum is right");
        let (number, said) = packet[5].trim_start_matches("LOST, node down: ").split_once(' ').unwrap();
        let text = record["text"].as_str().unwrap();
        assert!(text.starts_with(number) && text.ends_with(said), "{packet:?} {text}");
    }
    assert!(packets.iter().any(|packet| packet[5].starts_with("LOST, node down: ")));
}

#[test]
fn a_timeline_has_the_format_of_perfetto() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("run.json");
    dst(&format!("export {} --perfetto {}", crash(), file.display())).expect(Exit::Passed);
    let trace: Value = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
    let events = trace["traceEvents"].as_array().unwrap();
    let of = |phase: &str| events.iter().filter(|event| event["ph"] == phase).collect::<Vec<_>>();
    let names: Vec<&Value> =
        of("M").iter().filter(|of| of["name"] == "process_name").map(|of| &of["args"]["name"]).collect();
    assert_eq!(names, ["faults", "server-0", "client-0", "client-1"]);
    // Each flow that ends has begun before.
    let begun: Vec<&Value> = of("s").iter().map(|flow| &flow["id"]).collect();
    assert!(of("f").len() > 100 && of("f").iter().all(|flow| begun.contains(&&flow["id"])));
    let crash = events.iter().find(|event| event["name"] == "crash server-0").unwrap();
    assert_eq!((crash["ts"].as_f64(), crash["dur"].as_f64()), (Some(1_000_000.0), Some(200_000.0)));
    assert_slices_nest(events);
}

/// Asserts Perfetto's rule that two slices of a thread are disjoint, or that one contains the other.
#[track_caller]
fn assert_slices_nest(events: &[Value]) {
    let mut threads: BTreeMap<_, Vec<(i64, i64)>> = BTreeMap::new();
    for event in events.iter().filter(|event| event["ph"] == "X") {
        let [from, length] = ["ts", "dur"].map(|key| (event[key].as_f64().unwrap() * 1000.0).round() as i64);
        threads.entry([event["pid"].as_u64(), event["tid"].as_u64()]).or_default().push((from, from + length));
    }
    assert!(!threads.is_empty());
    for (thread, mut slices) in threads {
        slices.sort_by_key(|(from, to)| (*from, -to));
        let mut open_until = Vec::new();
        for (from, to) in slices {
            open_until.retain(|end| *end > from);
            assert!(open_until.iter().all(|end| to <= *end), "a slice of {thread:?} from {from} ns crosses another");
            open_until.push(to);
        }
    }
}

/// Two operations of one client overlap.
const OVERLAPS: &str = r#"
[system]
name = "programs"
[system.roles.client]
count = 1
command = "/bin/sh"
args = ["-c", """
say() { printf '{{"process": %s, "type": "%s", "f": "%s", "value": 1}\\n' "$@"; sleep 1; }
say 0 invoke write; say 1 invoke read; say 0 ok write; say 1 ok read"""]
history.model = "register"
[[workload]]
name = "program"
"#;

/// Messages arrive within nanoseconds of each other, and so do the polls that handle them.
const CROWDED: &str = "\n[network]\nlatency = { uniform = ['1ns', '90ns'] }\n";

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
fn the_slices_of_concurrent_work_nest() {
    let directory = tempfile::tempdir().unwrap();
    let [scenario, trace] = ["s.toml", "trace.json"].map(|name| directory.path().join(name));
    let native = fs::read_to_string("tests/scenarios/calm.toml").unwrap() + CROWDED;
    for text in [OVERLAPS, &native] {
        fs::write(&scenario, text).unwrap();
        dst(&format!("export {} 0 --force --perfetto {}", scenario.display(), trace.display())).expect(Exit::Passed);
        let trace: Value = serde_json::from_str(&fs::read_to_string(&trace).unwrap()).unwrap();
        let events = trace["traceEvents"].as_array().unwrap();
        assert!(events.iter().filter(|event| event["args"]["outcome"] == "ok").count() >= 2);
        assert_slices_nest(events);
    }
}

#[test]
fn a_history_converts_between_the_formats() {
    let directory = tempfile::tempdir().unwrap();
    let name = |file: &str| directory.path().join(file).display().to_string();
    dst(&format!("export {} --history {}", crash(), name("a.jsonl"))).expect(Exit::Passed);
    dst(&format!("export {} --history {}", name("a.jsonl"), name("b.edn"))).expect(Exit::Passed);
    dst(&format!("export {} --history {}", name("b.edn"), name("c.jsonl"))).expect(Exit::Passed);
    let text = |file: &str| fs::read_to_string(name(file)).unwrap();
    assert!(text("a.jsonl").lines().count() > 50);
    assert_eq!(text("c.jsonl"), text("a.jsonl"));

    fs::write(name("cut.edn"), &text("b.edn")[..500]).unwrap();
    let ended = dst(&format!("export {} --history {}", name("cut.edn"), name("d.jsonl"))).expect(Exit::BadInput);
    assert!(ended.err.contains("cut.edn:"), "{}", ended.err);
    let ended = dst(&format!("export {} --pcap {}", name("b.edn"), name("d.pcapng"))).expect(Exit::BadInput);
    assert!(ended.err.contains("can only be converted with --history"), "{}", ended.err);
    assert!(!directory.path().join("d.jsonl").exists());
}
