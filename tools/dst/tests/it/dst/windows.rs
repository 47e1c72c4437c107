//! A broken bound in each command: it is printed, plotted and shrunk.

use std::fs;

use e2e::{Exit, assert_has};
use tempfile::TempDir;

use super::dst;

/// The server is cut off twice, amid harmless faults.
const SCENARIO: &str = "
    system = { name = 'forgetful', clients = 2 }
    run = { main = '3s', max_down = 1 }
    workload = [{ name = 'mixed' }]
    fault = [
        { every = '700ms', for = '10ms', do.clock = { nodes = 'client', offset = '1s' } },
        { name = 'cut', every = '1s', for = '600ms', do.isolate = 'server' },
    ]
    expect.window = [{ during = 'cut', outage.max = '300ms' }, { after = 'cut' }]
";

/// Returns the path of the scenario, and that of a file beside it.
fn files(directory: &TempDir, output: &str) -> [String; 2] {
    fs::write(directory.path().join("cut.toml"), SCENARIO).unwrap();
    ["cut.toml", output].map(|name| directory.path().join(name).display().to_string())
}

#[test]
fn a_replay_has_the_figures_of_each_window_and_the_page_plots_them() {
    let directory = tempfile::tempdir().unwrap();
    let [scenario, page] = files(&directory, "run.html");
    let run = dst(&format!("replay {scenario} 0 --json")).expect(Exit::BugFound).last();
    let names = Vec::from_iter(run["windows"].as_array().unwrap().iter().map(|window| &window["name"]));
    assert_eq!(names, ["before cut", "during cut", "after cut"]);
    assert_eq!(run["windows"][1]["completions"], 0);

    dst(&format!("explain {scenario} 0 -o {page}")).expect(Exit::Passed);
    let page = fs::read_to_string(page).unwrap();
    assert_has(&page, &[">Latency<", "<title>isolate server-0", ": ok after ", ">during cut</text>"]);
    assert!(page.contains(": unknown after ") || page.contains(": failed after "));
}

#[test]
fn shrinking_keeps_one_occurrence_of_the_fault_and_the_whole_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let [scenario, small] = files(&directory, "small.toml");
    dst(&format!("shrink {scenario} 0 -o {small}")).expect(Exit::Passed);
    let run = dst(&format!("replay {small} --json")).expect(Exit::BugFound).last();
    assert_eq!(run["identity"], "expect:outage:during-cut");
    assert_eq!(run["faults"].as_array().unwrap().len(), 1);
    assert_has(&fs::read_to_string(small).unwrap(), &[r#"main = "3s""#]);
}

#[test]
fn a_window_can_select_the_clients_of_a_zone() {
    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("zones.toml");
    let windows = ["client & zone-1", "client-1", "client"].map(|on| format!("{{ on = '{on}' }}")).join(", ");
    let text = "system = { name = 'forgetful', clients = 2 }\nworkload = [{ name = 'mixed' }]";
    fs::write(&scenario, format!("{text}\nexpect.window = [{windows}]")).unwrap();

    let run = dst(&format!("replay {} 0 --json", scenario.display())).expect(Exit::Passed).last();
    let [of_zone, of_client, of_all] = [0, 1, 2].map(|index| run["windows"][index]["completions"].as_u64().unwrap());
    assert_eq!(of_zone, of_client);
    assert!(0 < of_zone && of_zone < of_all);
}
