//! Narratives and attempts of programs that speak gRPC. The scenarios are in `tests/protocols`.

use std::fs;

use e2e::{Exit, Project, assert_has};

use super::images::isolated_project;
use crate::protocols::tshark::assert_agreement;

fn file(name: &str) -> String {
    fs::read_to_string(format!("{}/tests/protocols/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn counter(case: &str) -> Project {
    let project = isolated_project();
    project.write("counter.py", file("counter.py"));
    project.write("a.toml", file("counter.toml").replace("retry", case));
    project
}

#[test]
#[ignore = "needs etcd and tshark: .ci/run tshark"]
fn tshark_agrees_on_the_traffic_of_etcdctl() {
    let project = isolated_project();
    project.write("a.toml", file("etcd.toml"));
    project.dst("export a.toml 1 --pcap run.pcapng").expect(Exit::Passed);
    let expected = [r#"KV/Put {1: "colour", 2: "green"}"#, "KV/Range: OUT_OF_RANGE", "Maintenance/Snapshot: {"];
    assert_has(&assert_agreement(&project.path("run.pcapng"), "2379"), &expected);

    // The comments of the packets come from the recording, which reassembles the segments itself.
    assert_has(&String::from_utf8_lossy(&fs::read(project.path("run.pcapng")).unwrap()), &expected);
}

#[test]
#[ignore = "needs grpcio: .ci/run applications"]
fn attempts_find_and_explain_a_repeated_call() {
    let project = counter("retry");
    let summary = project.dst("sweep a.toml --seeds 2 --jobs 1 --json").expect(Exit::BugFound).summary();
    assert_eq!(summary["failures"][0]["signature"], "program:wrong-result:shop.v1.Counter/Add");
    let expected = [
        r#"api-0 asks store-0 `Counter/Add {1: "order-"#,
        "fault: reset `Counter/Add: ",
        r#"{1: "count 1"}` is lost"#,
        r#"and gets `Counter/Add: OK {1: "count 2"}`"#,
    ];
    assert_has(&project.dst("explain a.toml 1 --text").expect(Exit::Passed).out, &expected);
}

#[test]
#[ignore = "needs grpcio: .ci/run applications"]
fn attempts_accept_a_harmless_retry_and_an_error_status() {
    for case in ["deduplicate", "give-up"] {
        counter(case).dst("sweep a.toml --seeds 4 --jobs 1").expect(Exit::Passed);
    }
}
