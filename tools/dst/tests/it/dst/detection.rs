//! Mutations of the environment, which `--planted` enables.

use e2e::Exit;

use super::dst;

#[test]
fn bad_input_is_one_error() {
    for (line, says) in [
        ("sweep tests/scenarios --planted duplicates", "did you mean `world.duplicates`"),
        ("replay tests/scenarios/calm.toml 0 --planted wrold.duplicates", "did you mean `world.duplicates`"),
    ] {
        let ended = dst(line).expect(Exit::BadInput);
        assert!(ended.err.contains(says) && ended.out.is_empty(), "{line}: {}", ended.err);
    }
}

#[test]
fn mutations_are_unnoticed_or_not_reached() {
    for (mutation, is_reached) in [("world.sync-does-nothing", false), ("world.sleep-ends-early", true)] {
        let summary = dst(&format!("sweep tests/scenarios/plain.toml --seeds 20 --planted {mutation} --json")).last();
        assert!(summary["passed"] == 20 && summary["planted"][0]["found"] == false, "{summary}");
        assert_eq!(summary["counters"]["planted"].as_u64() > Some(0), is_reached, "{summary}");
    }
}

#[test]
fn mutations_are_listed_and_completed() {
    for line in ["list", "list --json", "completions bash"] {
        assert!(dst(line).expect(Exit::Passed).out.contains("world.duplicates"), "{line}");
    }
}
