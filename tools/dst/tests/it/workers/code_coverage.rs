//! `dst sweep --coverage`, on the programs in `tests/code_coverage`.

use std::collections::{BTreeMap, BTreeSet};
use std::{env, fs};

use e2e::{Ended, Exit, Project, assert_has};
use serde_json::{Value, json};

use super::{misbehaving, scenarios};

const C: &str = include_str!("../../code_coverage/subject.c");
const GO: &str = include_str!("../../code_coverage/subject.go");

/// A project with the executable `subject`, which a shell command builds from a source file.
fn built(file: &str, source: &str, command: &str) -> Project {
    let project = misbehaving();
    project.write(file, source);
    project.shell(command);
    write_scenario(&project, "'./subject'", "");
    project
}

fn in_c(flags: &str) -> Project {
    built("subject.c", C, &format!("cc -pthread -fcf-protection=none {flags} subject.c -o subject"))
}

/// Writes `s.toml`. `command` may be followed by further keys of the role, and `rest` continues the table `[run]`.
fn write_scenario(project: &Project, command: &str, rest: &str) {
    let system = format!("[system]\nname = 'programs'\n[system.roles.client]\ncount = 1\ncommand = {command}");
    let workload = "[[workload]]\nname = 'program'\nphase = 'final'";
    let text = format!("{system}\nhistory.model = 'none'\n{workload}\n[run]\nmain = '1s'\n");
    project.write("s.toml", text + rest);
}

/// The coverage of the only executable, from a command that passes.
#[track_caller]
fn coverage_of(project: &Project, line: &str) -> Value {
    project.dst(&format!("{line} --json")).expect(Exit::Passed).summary()["code_coverage"][0].take()
}

/// Checks that measuring changes no digest, although the runs also have breakpoints at atomic instructions and at the
/// entry of `function`. Returns the coverage.
fn assert_same_digests(project: &Project, function: &str) -> Value {
    let fault = format!("[[fault]]\nwhen.function = '{function}'\nfor = '1ms'\ndo.pause = 'self'");
    let during_faults = "[[workload]]\nname = 'program'";
    // A sweep prints the digests of its failing runs.
    write_scenario(project, "'./subject'\nargs = ['fail']", &format!("breakpoints = 1.0\n{during_faults}\n{fault}"));
    let [plain, measured] = ["", "--coverage"]
        .map(|flag| project.dst(&format!("sweep s.toml --seeds 6 --jobs 1 --json {flag}")).expect(Exit::BugFound));
    let digests = |ended: &Ended| Vec::from_iter(ended.json().iter().filter_map(|it| it.get("digest").cloned()));
    assert_eq!((digests(&measured).len(), digests(&measured)), (6, digests(&plain)));
    let mut summary = measured.expect_json(json!({ "counters": { "pause": 6 }, "nondeterministic": 0 })).summary();
    assert!(plain.summary().get("code_coverage").is_none());
    summary["code_coverage"][0].take()
}

#[track_caller]
fn function<'a>(coverage: &'a Value, name: &str) -> &'a Value {
    let all = coverage["by_function"].as_array().unwrap();
    all.iter().find(|function| function["name"] == name).unwrap_or_else(|| panic!("`{name}` is not reported"))
}

#[track_caller]
fn assert_entered(coverage: &Value, entered: &[&str], never_entered: &[&str]) {
    for name in entered.iter().chain(never_entered) {
        assert_eq!(function(coverage, name)["entered"], entered.contains(name), "{name}");
    }
}

/// Checks the record of a source file against the comments in its text, and against its own sums. Returns the record.
#[track_caller]
fn assert_lines(lcov: &str, file: &str, source: &str) -> String {
    let record = lcov.split_once(&format!("/{file}\n")).expect(lcov).1.split_once("end_of_record\n").unwrap().0;
    let values = |key: &'static str| record.lines().filter_map(move |line| line.strip_prefix(key));
    let counts: BTreeMap<&str, &str> = values("DA:").map(|value| value.split_once(',').unwrap()).collect();
    for (number, line) in (1..).zip(source.lines()) {
        let expected = match line.rsplit_once("// ") {
            Some((_, "reached")) => Some("1"),
            Some((_, "missed")) => Some("0"),
            Some(("", _)) => None,
            _ => continue,
        };
        assert_eq!(counts.get(number.to_string().as_str()).copied(), expected, "line {number}: {line}");
    }
    let sums = ["LF:", "LH:", "FNF:", "FNH:"].map(|key| values(key).next().unwrap().parse::<usize>().unwrap());
    let hit = counts.values().filter(|count| **count == "1").count();
    assert_eq!(sums, [counts.len(), hit, values("FN:").count(), values("FNDA:1,").count()]);
    for function in values("FN:") {
        assert!(counts.contains_key(function.split_once(',').unwrap().0), "{function} has no count for its line");
    }
    record.to_owned()
}

fn line_of(source: &str, text: &str) -> usize {
    1 + source.lines().position(|line| line.contains(text)).unwrap()
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn functions_and_lines_are_reported_as_they_ran() {
    for flags in ["-g -fPIE -pie", "-g -no-pie", "-g -static"] {
        let project = in_c(flags);
        let coverage = coverage_of(&project, "sweep s.toml --seeds 2 --verify --coverage=out.info");
        let entered = ["main", "in_thread", "in_child", "only_inlined"];
        assert_entered(&coverage, &entered, &["large_and_unused", "small_and_unused"]);
        assert_eq!(function(&coverage, "only_inlined")["blocks"]["reached"], 0);
        let record = assert_lines(&project.read("out.info"), "subject.c", C);
        let declared = format!("FN:{},in_child\n", line_of(C, "void in_child"));
        assert_has(&record, &[&declared, "FNDA:1,in_child\n", "FNDA:0,small_and_unused\n"]);
    }
}

#[test]
fn the_screen_has_the_files_and_the_largest_functions_that_were_never_entered() {
    let project = in_c("-g");
    let screen = project.dst("sweep --coverage s.toml --seeds 1").expect(Exit::Passed).out;
    assert_has(&screen, &["code coverage of subject: ", "subject.c"]);
    let title = format!("in {}/ that were never entered\n", project.directory().canonicalize().unwrap().display());
    let (_, list) = screen.split_once(&title).expect(&screen);
    assert!(list.lines().next().unwrap().ends_with(" bytes  large_and_unused"), "{screen}");
    let listed = |screen: &str| screen.matches(" bytes  ").count();
    // Besides the two unused functions, seven of the eight in `drawn` are not entered.
    assert_eq!(listed(&screen), 5);
    let verbose = project.dst("sweep s.toml --seeds 1 --coverage -v").expect(Exit::Passed).out;
    assert_eq!(listed(&verbose), 9);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn measuring_changes_no_digest_beside_other_breakpoints() {
    for flags in ["-O2 -fPIE -pie", "-O2 -no-pie"] {
        let coverage = assert_same_digests(&in_c(flags), "watched");
        assert_entered(&coverage, &["watched", "increment", "in_child"], &["small_and_unused"]);
    }
}

#[test]
fn a_program_that_sees_the_breakpoints_is_noticed() {
    let project = in_c("");
    write_scenario(&project, "'./subject'\nargs = ['introspect']", "");
    project.dst("sweep s.toml --seeds 1").expect(Exit::Passed);
    let summary = project.dst("sweep s.toml --seeds 1 --coverage --json").expect(Exit::HarnessFailed).summary();
    assert_has(summary["harness_examples"][0]["what"].as_str().unwrap(), &["reads its own machine code"]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn shards_merge_to_the_coverage_of_one_sweep_without_the_executable() {
    let project = in_c("-g");
    write_scenario(&project, "'./subject'\nargs = ['draw']", "");
    let whole = coverage_of(&project, "sweep s.toml --seeds 6 --jobs 1 --coverage=whole.info");
    assert_eq!(coverage_of(&project, "sweep s.toml --seeds 6 --jobs 2 --coverage"), whole);
    let shard = |index| format!("sweep s.toml --seeds 6 --coverage --shard slice:{index}/6 --results results");
    let shards =
        BTreeSet::from_iter((1..=6).map(|index| coverage_of(&project, &shard(index))["blocks"]["reached"].as_u64()));
    assert!(shards.last() < Some(&whole["blocks"]["reached"].as_u64()), "no shard may reach all of it: {shards:?}");
    fs::remove_file(project.path("subject")).unwrap();
    assert_eq!(coverage_of(&project, "merge results --coverage=merged.info"), whole);
    assert_eq!(project.read("merged.info"), project.read("whole.info"));

    project.shell("rm results/sweeps/*/*.map");
    project.dst("merge results").expect(Exit::HarnessFailed).says("the code coverage omits");
}

#[test]
fn a_stripped_executable_has_its_exported_names_and_otherwise_addresses() {
    let project = in_c("-s -rdynamic");
    let coverage = coverage_of(&project, "sweep s.toml --seeds 1 --coverage");
    assert_entered(&coverage, &["in_child"], &["large_and_unused"]);
    let all = coverage["by_function"].as_array().unwrap();
    let unnamed = all.iter().filter(|function| function["name"].as_str().unwrap().starts_with("0x"));
    // These are the eight in `drawn`, and `only_inlined`.
    assert_eq!((unnamed.clone().count(), unnamed.filter(|function| function["entered"] == true).count()), (9, 1));
    let ended = project.dst("sweep s.toml --seeds 1 --coverage=out.info").expect(Exit::Passed);
    ended.mentions(&["no symbols for 9 functions", "`out.info` has no records"]);
}

/// The paths in the records of a tracefile.
fn sources(lcov: &str) -> Vec<&str> {
    lcov.lines().filter_map(|line| line.strip_prefix("SF:")).collect()
}

#[test]
fn a_tracefile_has_only_records_and_omits_generated_sources() {
    let project = misbehaving();
    project.write("subject.c", C);
    project.write("generated.c", "int generated(void) { return 1; }");
    project.shell("cc -pthread -g subject.c generated.c -o subject && rm generated.c");
    write_scenario(&project, "'./subject'", "");
    let tracefile = || {
        project.dst("sweep s.toml --seeds 1 --coverage=out.info").expect(Exit::Passed);
        project.read("out.info")
    };

    let lcov = tracefile();
    assert!(matches!(sources(&lcov)[..], [file] if file.ends_with("/subject.c")), "{lcov}");
    let keys = ["TN:", "SF:", "FN", "DA:", "LF:", "LH:", "end_of_record"];
    assert!(lcov.lines().all(|line| keys.iter().any(|key| line.starts_with(key))), "{lcov}");

    // Without any of its sources, the program's records are kept for a host that has them.
    fs::remove_file(project.path("subject.c")).unwrap();
    assert_eq!(sources(&tracefile()).len(), 2);
}

/// Has each `genhtml` in the variable `GENHTML` render `out.info`, and checks that a source file has a page.
#[track_caller]
fn assert_genhtml_renders(project: &Project, file: &str) {
    for genhtml in env::var("GENHTML").unwrap().split_whitespace() {
        project.shell(&format!("rm -rf html && {genhtml} --quiet --output-directory html out.info"));
        assert_ne!(project.shell(&format!("find html -name {file}.gcov.html")).out, "", "{genhtml}");
    }
}

#[test]
#[ignore = "needs LCOV: .ci/run readers"]
fn genhtml_renders_the_coverage_of_c() {
    for flags in ["-g", "-g -O2 -static"] {
        let project = in_c(flags);
        project.dst("sweep s.toml --seeds 1 --coverage=out.info").expect(Exit::Passed);
        assert_genhtml_renders(&project, "subject.c");
    }
}

#[test]
#[ignore = "needs LCOV: .ci/run readers"]
fn genhtml_renders_the_coverage_of_a_lambda_that_is_never_called() {
    let source = "#include <functional>
        int main(int count, char **) {
            std::function<int()> never = [&] {
                return count;
            };
            return count > 5 ? never() : 0;
        }\n";
    for level in ["-O0", "-O2"] {
        let project = built("subject.cc", source, &format!("c++ -g {level} subject.cc -o subject"));
        project.dst("test --seeds 1 --coverage=out.info -- ./subject").expect(Exit::Passed);
        assert_genhtml_renders(&project, "subject.cc");
    }
}

#[test]
#[ignore = "needs LCOV and Go: .ci/run readers"]
fn genhtml_renders_the_coverage_of_a_go_test() {
    let project = misbehaving();
    project.write("go.mod", "module example.com/sum\ngo 1.18\n");
    project.write("sum.go", "package sum\n\nfunc Sum[T int | int64](a, b T) T {\n\treturn a + b\n}\n");
    let test = "func TestSum(t *testing.T) {\n\tif Sum(1, 2) != 3 {\n\t\tt.Fail()\n\t}\n}\n";
    project.write("sum_test.go", format!("package sum\n\nimport \"testing\"\n\n{test}"));
    project.dst("test --seeds 1 --coverage=out.info").expect(Exit::Passed);
    assert_genhtml_renders(&project, "sum_test.go");
}

#[test]
#[ignore = "needs LCOV: .ci/run readers"]
fn genhtml_renders_the_coverage_of_a_rust_test() {
    let project = misbehaving();
    project.write("Cargo.toml", "[package]\nname = 'sum'\nedition = '2021'\n[workspace]\n");
    let sum = "pub fn sum<A: Into<i64>, B: Into<i64>>(a: A, b: B) -> i64 {\n    a.into() + b.into()\n}\n";
    project.write("src/lib.rs", format!("{sum}#[test]\nfn adds() {{\n    assert_eq!(sum(1, 2), 3);\n}}\n"));
    project.dst("test --seeds 1 --coverage=out.info").expect(Exit::Passed);
    assert_genhtml_renders(&project, "lib.rs");
}

#[test]
fn a_child_of_a_shell_is_measured_and_its_script_is_not() {
    let project = in_c("");
    write_scenario(
        &project,
        "'/bin/sh'\nargs = ['-c', '/app/subject; true']\nfiles.'/app/subject'.host = 'subject'",
        "",
    );
    let screen = project.dst("sweep s.toml --seeds 1 --coverage").expect(Exit::Passed).out;
    assert_has(&screen, &["code coverage of subject: ", "other executables: sh ", "not the scripts that it runs"]);
}

#[test]
fn it_is_an_error_if_there_is_nothing_to_measure() {
    let native = scenarios(&[("a", "seeds = {}")]);
    let error = native.dst("sweep . --seeds 1 --coverage").expect(Exit::BadInput).err;
    assert_has(&error, &["expected a scenario that runs an executable"]);
    native.dst("sweep . --seeds 1 --results results").expect(Exit::Passed);
    native.dst("merge results --coverage").expect(Exit::BadInput).says("did not measure");
}

#[test]
#[ignore = "needs Go: .ci/run programs_go"]
fn go_packages_functions_and_lines_are_found_in_a_stripped_file() {
    let build = "CGO_ENABLED=0 go build -ldflags '-s -w' -o subject subject.go";
    let project = built("subject.go", GO, build);
    let coverage = coverage_of(&project, "sweep s.toml --seeds 2 --coverage=out.info");
    // The loader replaces the first instruction of `runtime.gettid`.
    let entered = ["main.main", "main.watched", "main.onlyInlined", "runtime.gettid"];
    assert_entered(&coverage, &entered, &["main.largeAndUnused", "main.inlinedAndUnused"]);
    let main = coverage["by_package"].as_array().unwrap().iter().find(|package| package["name"] == "main").unwrap();
    let [reached, total] = ["reached", "total"].map(|key| main["functions"][key].as_u64().unwrap());
    assert_eq!(total - reached, 2);
    let record = assert_lines(&project.read("out.info"), "subject.go", GO);
    assert_has(&record, &[&format!("FN:{},main.watched\n", line_of(GO, "func watched"))]);
    assert_entered(&assert_same_digests(&project, "main.watched"), &entered, &["main.largeAndUnused"]);
}
