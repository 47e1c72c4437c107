//! `extends` and `include`: the rules of merging, and the places of errors.

#![allow(clippy::disallowed_methods, reason = "the scenarios are files of the host")]

use std::fs;
use std::path::Path;

use toml::{Table, toml};

use super::{FULL, HEADER, scenario};
use crate::scenario::{Draft, Presets, Scenario, ScenarioError, Source};

/// A text with everything that a string of TOML or a template could get wrong.
const CLIENT: &str = "def f():\n\treturn {name}, {{}}, '''\\n''', \"\"\"é\"\"\"\r\n";

/// Loads the first of some files. There is one preset, which includes a file.
pub(super) fn load(files: &[(&str, &str)]) -> Result<Scenario, ScenarioError> {
    let home = tempfile::tempdir().unwrap();
    for (path, text) in files {
        fs::create_dir_all(home.path().join(path).parent().unwrap()).unwrap();
        fs::write(home.path().join(path), text).unwrap();
    }
    let preset = "[system]\nname = 'programs'\nfiles.'/c'.include = 'clients/c.py'\n";
    let presets = Presets([(Path::new("etcd.toml"), preset), (Path::new("clients/c.py"), CLIENT)].into());
    let (path, text) = files[0];
    Scenario::of(&Draft::compose(Source::new(path, text), home.path(), &presets))
}

/// Loads the first of some files, and returns its composed text as a table.
#[track_caller]
pub(super) fn composed(files: &[(&str, &str)]) -> Table {
    load(files).unwrap_or_else(|error| panic!("{error}")).source().parse().unwrap()
}

/// Lets `own` extend `base` without the `omitted` keys, such as `'-swarm'`. Returns the result without the system's
/// name, which only makes the scenario valid, and without empty tables.
#[track_caller]
fn merged(base: &str, omitted: &str, own: &str) -> Table {
    let own = format!("extends = ['base.toml', {omitted}]\n{own}");
    let mut table = composed(&[("own.toml", &own), ("base.toml", &format!("system.name = 'kv'\n{base}"))]);
    table["system"].as_table_mut().unwrap().remove("name");
    table.retain(|_, value| value.as_table().is_none_or(|table| !table.is_empty()));
    table
}

#[test]
fn an_extension_without_changes_has_the_plans_of_its_base() {
    let own = load(&[("own.toml", "extends = 'base.toml'"), ("base.toml", FULL)]).unwrap();
    let again = scenario(own.source());
    for seed in 0..10 {
        let base = scenario(FULL).plan(seed).unwrap();
        for plan in [own.plan(seed).unwrap(), again.plan(seed).unwrap()] {
            assert_eq!(plan.draws, base.draws);
            assert_eq!(plan.system, base.system);
            assert_eq!(plan.run, base.run);
            assert_eq!(plan.faults.len(), base.faults.len());
            assert_eq!(plan.workloads.len(), base.workloads.len());
        }
    }
}

#[test]
fn tables_are_merged_and_values_are_replaced() {
    for (base, own, expected) in [
        ("a = { b = 1, c.d = 2 }", "a.c.e = 3", toml! { a = { b = 1, c = { d = 2, e = 3 } } }),
        ("a = [1, 2]", "a = [3]", toml! { a = [3] }),
        // A draw or a distribution is written as a table, but counts as one value.
        ("a.one_of = [1, 2]", "a.limits = [3, 4]", toml! { a = { limits = [3, 4] } }),
        ("a.one_of = [{ b = 1 }]", "a.b = 2", toml! { a = { b = 2 } }),
        ("a.b = 2", "a.chance = 0.5", toml! { a = { chance = 0.5 } }),
        ("a.chance = 0.5", "a = false", toml! { a = false }),
        ("a.uniform = [1, 2]", "a.constant = 1", toml! { a = { constant = 1 } }),
        // So does each entry of `files`.
        (
            "files = { '/a'.text = 'a', '/b' = {} }",
            "files.'/a'.host = 'a'",
            toml! { files = { "/a" = { host = "a" }, "/b" = {} } },
        ),
    ] {
        let found = merged(&format!("system.{base}"), "", &format!("system.{own}"));
        assert_eq!(found["system"], expected.into(), "{own} over {base}");
    }
}

/// A base with named and unnamed entries. Its `replay` is never inherited.
const ENTRIES: &str = "
swarm.timeout = '1s'
replay.seed = 1
system.actions = { 'a.b' = 1, c = 2 }
fault = [{ name = 'cut', at = '1s', for = '1s', do.crash = 'a' }, { at = '2s', do.crash = 'b' }]
workload = [{ name = 'mixed', phase = 'setup' }, { name = 'mixed', args = { keys = 1, ops = 2 } }]
";

#[test]
fn an_entry_changes_the_one_of_its_name_and_is_otherwise_added() {
    // `cut` and the first `mixed` change the inherited entries with the same name and phase. The unnamed fault is
    // appended, and so is the second `mixed`, since an inherited entry is changed only once.
    let own = "fault = [{ at = '3s', do.crash = 'c' }, { name = 'cut', do.pause = 'a' }]
        workload = [{ name = 'mixed', phase = 'main', args.keys = 5 }, { name = 'mixed' }]";
    let expected = toml! {
        fault = [
            { name = "cut", at = "1s", "for" = "1s", "do" = { pause = "a" } },
            { at = "2s", "do" = { crash = "b" } },
            { at = "3s", "do" = { crash = "c" } },
        ]
        workload = [
            { name = "mixed", phase = "setup" },
            { name = "mixed", phase = "main", args = { keys = 5, ops = 2 } },
            { name = "mixed" },
        ]
    };
    assert_eq!(merged(ENTRIES, "'-swarm', '-system.actions'", own), expected);
}

#[test]
fn keys_are_omitted_before_the_own_ones_are_added() {
    let own = "swarm.crashes = false\nworkload = []\nfault = [{ at = '3s', do.crash = 'c' }]";
    let expected = toml! {
        swarm = { crashes = false }
        system = { actions = { c = 2 } }
        workload = []
        fault = [{ at = "3s", "do" = { crash = "c" } }]
    };
    assert_eq!(merged(ENTRIES, r#"'-swarm', '-fault', '-system.actions."a.b"'"#, own), expected);
}

#[test]
fn each_path_is_relative_to_the_file_that_has_it() {
    let own = "extends = '../b/base.toml'\nsystem.files.'/a'.one_of = [{ include = 'c.py' }]\nsystem.x.include = 'x'";
    let base = "extends = 'etcd'\nsystem.files.'/b'.include = 'c.py'";
    let system = &composed(&[("a/own.toml", own), ("a/c.py", "a"), ("b/base.toml", base), ("b/c.py", "b")])["system"];

    // `include = PATH` has become `include = [PATH, TEXT]`. The file `/c` comes from the preset.
    assert_eq!(system["files"]["/a"]["one_of"][0]["include"][1].as_str(), Some("a"));
    assert_eq!(system["files"]["/b"]["include"][1].as_str(), Some("b"));
    assert_eq!(system["files"]["/c"]["include"][1].as_str(), Some(CLIENT));

    // Outside of `files`, `include` is an ordinary key.
    assert_eq!(system["x"]["include"].as_str(), Some("x"));
}

#[test]
fn a_seed_may_have_64_bits() {
    let own = load(&[("own.toml", &format!("extends = 'etcd'\nreplay.seed = {}", u64::MAX))]).unwrap();
    assert_eq!(own.plan(0).unwrap().replay.unwrap().seed, u64::MAX);
}

/// Asserts that `own.toml` and `base.toml` with these texts have a single error, which is at `place` and contains
/// `part`.
#[track_caller]
fn assert_one_error(own: &str, base: &str, place: &str, part: &str) {
    let error = load(&[("own.toml", own), ("base.toml", base)]).unwrap_err();
    let text = error.to_string();
    let [diagnostic] = error.diagnostics() else { panic!("{text}") };

    let found = error.place(diagnostic);
    assert_eq!(format!("{}:{}:{}", found.path, found.line.unwrap(), found.column.unwrap()), place, "{text}");
    assert!(text.contains(place) && text.contains(part), "{text}");
    assert_eq!(error.path(), "own.toml");
}

#[test]
fn an_invalid_extends_is_reported_at_its_value() {
    let extends = |value: &str| format!("\nextends = {value}");
    assert_one_error(&extends("'etdc'"), "", "own.toml:2:11", "did you mean `etcd`?");
    assert_one_error(&extends("'none.toml'"), "", "own.toml:2:11", "cannot read `none.toml`");
    assert_one_error(&extends("'/dev/zero'"), "", "own.toml:2:11", "not a regular file");
    assert_one_error(&extends("[]"), "", "own.toml:2:11", "expected a preset or a path, found []");
    assert_one_error(&extends("['etcd', 'base.toml']"), "", "own.toml:2:20", "one base");
    assert_one_error(&extends("['etcd', '-system.fiels']"), "", "own.toml:2:20", "did you mean `files`?");
    assert_one_error(&extends("['etcd', '-system.name.x']"), "", "own.toml:2:20", "has no key `system.name.x`");
    assert_one_error(&extends("'./own.toml'"), "", "own.toml:2:11", "extends itself");
    assert_one_error(&format!("extend = 'etcd'\n{HEADER}"), "", "own.toml:1:1", "did you mean `extends`?");
}

#[test]
fn each_error_is_one_diagnostic_in_the_file_that_has_it() {
    let own = |rest: &str| format!("extends = 'base.toml'\n{rest}");
    let fault = "[[fault]]\nname = 'cut'\nat = '1s'\n";

    // Errors that are found while the base is read.
    assert_one_error(&own(""), "\nextends = 'own.toml'", "base.toml:2:11", "`own.toml` extends itself");
    assert_one_error(&own(""), "\n\nrun.main =", "base.toml:3:11", "not valid TOML");
    assert_one_error(&own(""), "system.files.'/a'.include = 'none'", "base.toml:1:29", "cannot read `none`");

    // Errors that are found in the merged scenario.
    assert_one_error(&own("run.main = '1s'"), "extends = 'etcd'\nrun.quiet = 5", "base.toml:2:13", "quiet = 5");
    assert_one_error(
        &own("run.main = '1s'"),
        "extends = 'etcd'\nrun.quite = '1s'",
        "base.toml:2:5",
        "did you mean `quiet`?",
    );
    assert_one_error(&own("run.main = 5"), "extends = 'etcd'\nrun.main = '1s'", "own.toml:2:12", "main = 5");
    assert_one_error(
        &own(&format!("{fault}do.crahs = 'a'")),
        "extends = 'etcd'",
        "own.toml:5:4",
        "did you mean `crash`?",
    );
    assert_one_error(
        &own("run.main = '1ms'"),
        &format!("{HEADER}{fault}do.crash = 'a'"),
        "base.toml:5:6",
        "never happen",
    );
}

#[test]
fn the_number_of_bases_is_limited() {
    let with_bases = |count: usize| {
        let mut files =
            Vec::from_iter((0..count).map(|n| (format!("{n}.toml"), format!("extends = '{}.toml'", n + 1))));
        files.push((format!("{count}.toml"), "system.name = 'kv'".to_owned()));
        load(&Vec::from_iter(files.iter().map(|(path, text)| (path.as_str(), text.as_str()))))
    };
    assert!(with_bases(100).is_ok());
    assert_eq!(with_bases(101).unwrap_err().diagnostics().len(), 1);
}

#[test]
fn too_many_faults_are_one_error() {
    let text = format!("system.name = 'kv'\n{}", "[[fault]]\n".repeat(100_001));
    let error = load(&[("many.toml", &text)]).unwrap_err();
    let lines = Vec::from_iter(error.diagnostics().iter().map(|diagnostic| error.place(diagnostic).line));
    assert_eq!(lines, [Some(100_002)]);
}
