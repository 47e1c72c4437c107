//! A program sees what it sees on Linux, and nothing of the real host.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;

use super::*;

/// The same executable prints the same on the real host, and under each policy.
fn as_on_linux(command: &str) {
    let directory = tempfile::tempdir().unwrap();
    let real = Command::new(built("subject")).arg(command).current_dir(&directory).output().unwrap();
    let lines: Vec<String> = String::from_utf8(real.stdout).unwrap().lines().map(str::to_owned).collect();
    assert!(lines.len() >= 5, "{}", String::from_utf8_lossy(&real.stderr));
    let real = (lines, real.status.code().or(real.status.signal().map(|signal| 128 + signal)).unwrap());
    for (seed, policy) in seeds::sample(3, 30).zip([Policy::Fifo, Policy::Random, Policy::Pct].into_iter().cycle()) {
        assert_eq!(run(&subject(command), seed, policy).value, real, "seed {seed}");
    }
}

#[test]
fn threads_work_together_and_loops_that_wait_end() {
    as_on_linux("threads");
}

#[test]
fn a_descriptor_is_an_open_file() {
    as_on_linux("files");
}

#[test]
fn std_gets_the_same_answers_about_files_links_and_locks() {
    as_on_linux("library");
}

#[test]
fn memory_is_mapped_and_registers_are_kept() {
    as_on_linux("memory");
}

#[test]
fn shared_mappings_and_calls_see_one_file() {
    as_on_linux("mappings");
}

#[test]
fn a_bad_pointer_is_efault() {
    as_on_linux("pointers");
}

#[test]
fn a_call_that_a_reset_cuts_short_leaves_the_error_for_the_next() {
    as_on_linux("resets");
}

#[test]
fn signals_interrupt_calls() {
    as_on_linux("signals");
}

#[test]
fn arguments_and_variables_come_from_the_caller_alone() {
    let program = subject("environment").arg(7).env("A", 1).env("B", "x=y").env("A", 2);
    let line = run(&program, 1, Policy::Random).value.0.remove(0);
    assert!(
        line.starts_with(r#"["/opt/subject/subject", "environment", "7"]"#)
            && line.contains(r#"("B", "x=y"), ("A", "2")"#)
    );
    let names = Vec::from_iter(line.split("(\"").skip(1).filter_map(|variable| variable.split('"').next())).join(" ");
    assert_eq!(names, "ANTITHESIS_SDK_LOCAL_OUTPUT PATH B A JAVA_TOOL_OPTIONS OPENSSL_ia32cap");
}

#[test]
fn a_program_sees_its_node_as_the_machine() {
    let expected =
        ["a", "5 100", r#""/opt/subject/subject" "/""#, "Some([10.0.0.1:1])", "Some([[::1]:1, 127.0.0.1:1])", "None"];
    assert_eq!(run(&subject("machine").cpus(5), 1, Policy::Random).value.0, expected);
}

#[test]
fn a_mounted_directory_is_read_only_and_no_other_is_seen() {
    let directory = tempfile::tempdir().unwrap();
    let settings = directory.path().join("inner/settings");
    std::fs::create_dir(directory.path().join("inner")).and_then(|()| std::fs::write(&settings, "port 80")).unwrap();
    let program = subject("mounted").arg(settings.display()).mount(directory.path(), "/etc/app");
    let refused = "[ReadOnlyFilesystem, ReadOnlyFilesystem, ReadOnlyFilesystem]";
    assert_eq!(
        run(&program, 1, Policy::Random).value.0,
        [r#"["inner"] "port 80""#, refused, "[false, false, false, false]", r#"[7, 7, 3, 0] "/etc/app/inner" []"#]
    );
    assert_eq!(std::fs::read_to_string(settings).unwrap(), "port 80");
}

#[test]
fn randomness_comes_from_the_seed() {
    let [first, other, again] = [1, 2, 1].map(|seed| run(&subject("chance"), seed, Policy::Random));
    assert_eq!((&first.value, first.digest), (&again.value, again.digest));
    assert!(first.value.0[..2].iter().zip(&other.value.0).all(|(first, other)| first != other));
}

/// The program prints addresses and uninitialised memory, and the simulator's own addresses differ in each process.
#[test]
fn a_digest_is_the_same_in_another_process() {
    let digests = || format!("{:?}", ["chance", "threads"].map(|name| run(&subject(name), 3, Policy::Random).digest));
    if std::env::var_os("PRINT_DIGESTS").is_some() {
        return println!("{}", digests());
    }
    let test = "programs::linux::a_digest_is_the_same_in_another_process";
    // Without a limit of the stack, Linux maps libraries elsewhere.
    for limit in ["", "ulimit -s $(ulimit -Hs);"] {
        let mut other = Command::new("sh");
        other
            .args(["-c", &format!("{limit} exec \"$0\" --exact {test} --nocapture")])
            .arg(std::env::current_exe().unwrap());
        let output = other.env("PRINT_DIGESTS", "1").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(&digests()), "{output:?}");
    }
}

#[test]
fn a_race_without_a_system_call_is_found_unless_the_policy_is_fifo() {
    let loses = |seed, policy| run(&subject("race"), seed, policy).value.0 != ["40"];
    for policy in [Policy::Random, Policy::Pct] {
        seeds::find("an update is lost", 200, |seed| loses(seed, policy).then_some(()));
    }
    assert_eq!(seeds::sample(10, 200).find(|&seed| loses(seed, Policy::Fifo)), None);
    if seeds::is_search() {
        let lost = seeds::sample(0, 1_000).filter(|&seed| loses(seed, Policy::Random)).count();
        assert!(lost >= 25, "{lost} of 1,000 seeds lose an update");
    }
}

#[test]
fn a_preemption_is_recorded_with_its_place_and_changes_no_digest() {
    let program = subject("race");
    let (sink, records) = std::sync::mpsc::channel();
    for seed in 0..10 {
        let sink = sink.clone();
        let recorder = Recorder::new(Box::new(move |record| sink.send(record.text).unwrap())).only([Kind::Preempt]);
        let simulation = Simulation::builder().seed(seed).recorder(recorder).build().unwrap();
        let recorded = simulation.run(|sim| sim.wait(sim.client("a", output(program.clone())), 60 * SECOND).is_ok());
        assert_eq!(recorded.unwrap().digest, run(&program, seed, Policy::Random).digest);
    }
    let is_placed =
        |text: String| text.contains(" was preempted for ") && text.contains(" at programs/src/bin/subject");
    assert!(records.try_iter().any(is_placed));
}

#[test]
fn the_policies_order_threads() {
    let order = |seed, policy| run(&subject("order"), seed, policy).value.0;
    for policy in [Policy::Random, Policy::Pct] {
        seeds::reach(&["abc", "acb", "bac", "bca", "cab", "cba"], 500, |seed| order(seed, policy));
    }
    seeds::exactly(&["abc"], 5, 60, |seed| order(seed, Policy::Fifo));
}
