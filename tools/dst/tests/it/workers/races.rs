//! The race of the guide, in a program that was not built for the simulator: found, shrunk and explained.

use e2e::{Exit, Project, assert_has};

use super::test::{empty_project, failed_run, find_failure};

const GUIDE: &str = include_str!("../../../../book/guides/races.md");

fn source() -> &'static str {
    GUIDE.split_once("```c\n").unwrap().1.split_once("```").unwrap().0
}

fn build(project: &Project, source: &str) {
    project.write("race.c", source);
    project.shell("cc -g -pthread race.c -o race");
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_race_shrinks_to_the_one_preemption_that_it_needs() {
    let project = empty_project();
    build(&project, source());
    let printed = find_failure(&project, "-- ./race", "FAILED", 100);
    let (scenario, seed) = failed_run(&printed);
    project.dst(&format!("shrink {scenario} {seed} -o small.toml")).expect(Exit::Passed);
    let small = project.read("small.toml");
    assert_eq!(small.matches(", hit = ").count(), 1, "{small}");
    let narrative = project.dst("explain small.toml --text").expect(Exit::Passed).text();
    assert_eq!(narrative.matches(" was preempted for ").count(), 1, "{narrative}");
    assert_has(&narrative, &["race.c:", " in add"]);
    let diff = project.dst("explain small.toml --diff nearest").expect(Exit::Passed).text();
    assert_has(&diff, &["without the preemption at hit "]);
    assert!(diff.lines().find(|line| line.starts_with("  first")).unwrap().contains("was preempted"), "{diff}");

    let without = small.lines().filter(|line| !line.contains(", hit = ")).collect::<Vec<_>>().join("\n");
    project.write("without.toml", without);
    assert!(!project.dst("replay without.toml").expect(Exit::Inconclusive).text().contains("did not reach"));

    for (key, error) in [
        ("breakpoints = 2", "expected a fraction from 0 to 1"),
        ("memory_breakpoints = -1", "`memory_breakpoints` is -1"),
        ("spin_loops = ['main']", "`main` is not the name of an instruction"),
        ("preemptions = [{ on = 'test-0', at = 'write', hit = 0, for = '1ms' }]", "`hit` of `write` is zero"),
        ("preemptions = [{ on = 'test-1', at = 'write', hit = 1, for = '1ms' }]", "unknown node `test-1`"),
    ] {
        let (head, _) = small.split_once("[run]").unwrap();
        project.write("bad.toml", format!("{head}[run]\n{key}\n"));
        project.dst("replay bad.toml").expect(Exit::BadInput).mentions(&[error]);
    }

    // The fix removes the instruction, so the pass says nothing about the race.
    let fixed = source().replace("pthread_mutex_lock(&mutex);", "").replace("pthread_mutex_unlock(&mutex);", "");
    build(&project, &fixed);
    project
        .dst("replay small.toml --current-build")
        .expect(Exit::Inconclusive)
        .mentions(&["which the run did not reach"]);
}
