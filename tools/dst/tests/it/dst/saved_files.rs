//! A file gives the same result however an editor has saved it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use e2e::Exit;
use serde_json::json;

use super::dst;

/// The ways to save a text other than the plain one: with CRLF, and in UTF-8 or UTF-16 with a byte order mark.
fn variants(text: &str) -> [Vec<u8>; 4] {
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{windows}");
    let utf_16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
    [windows.into_bytes(), marked.clone().into_bytes(), utf_16(u16::to_le_bytes), utf_16(u16::to_be_bytes)]
}

/// A server that runs an inline script, which checks a variable from a file, and the bytes of an included file.
const BASE: &str = r#"
[system]
name = "programs"

[system.roles.server]
command = "sh"
args = ["/serve"]
ready.line = "up"
env_file = ["DIRECTORY/variables"]
files."/included".include = "included"
files."/serve" = """
if [ "$WORD" = café ] && [ "$(wc -c </included)" = 6 ]; then
  echo up
  sleep 9
fi
"""

[system.roles.client]
command = "sh"
args = ["-c", "for n in 1 2 3 4 5 6; do echo operation; sleep 0.02; done"]
history.model = "none"
"#;

#[test]
fn a_scenario_and_its_base_and_variables_are_decoded_but_the_file_of_a_program_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str| directory.path().join(name);
    fs::write(file("included"), "\u{feff}a\r\n").unwrap();
    let base = BASE.replace("DIRECTORY", directory.path().to_str().unwrap());
    let texts =
        [("base.toml", &*base), ("s.toml", "extends = 'base.toml'\nrun.main = '50ms'\n"), ("variables", "WORD=café\n")];
    let digest = || {
        let replayed = dst(&format!("replay {} 1 --json", file("s.toml").display()));
        replayed.expect(Exit::Passed).last()["digest"].as_str().unwrap().to_owned()
    };

    texts.iter().for_each(|(name, text)| fs::write(file(name), text).unwrap());
    let clean = digest();
    for variant in 0..variants("").len() {
        texts.iter().for_each(|(name, text)| fs::write(file(name), &variants(text)[variant]).unwrap());
        assert_eq!(digest(), clean, "variant {variant}");
    }
}

#[test]
fn histories_and_saved_runs_are_decoded() {
    let directory = tempfile::tempdir().unwrap();
    let [history, saved] = ["h.JSONL", "saved.TOML"].map(|name| directory.path().join(name).display().to_string());
    dst(&format!("export tests/scenarios/calm.toml 1 --history {history}")).expect(Exit::Passed);
    dst(&format!("replay tests/scenarios/calm.toml 1 --keep {saved}")).expect(Exit::Passed);
    assert!(fs::read_to_string(&history).unwrap().starts_with("{\""));

    for (file, command) in [(&history, "check-history"), (&saved, "replay")] {
        let result = || {
            let last = dst(&format!("{command} {file} --json")).expect(Exit::Passed).last();
            [last["verdict"].clone(), last["notes"].clone(), last["digest"].clone()]
        };
        let clean = result();
        for bytes in variants(&fs::read_to_string(file).unwrap()) {
            fs::write(file, bytes).unwrap();
            assert_eq!(result(), clean);
        }
    }
}

#[test]
fn another_encoding_is_refused_with_its_line() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("latin-1.toml").display().to_string();
    fs::write(&file, b"[system]\nname = 'forgetful'\n# caf\xe9\n").unwrap();
    let errors =
        ["check", "check-history"].map(|command| dst(&format!("{command} {file}")).expect(Exit::BadInput).text());
    insta::assert_snapshot!(errors.concat().replace(&file, "FILE"));
}

#[test]
fn a_sweep_skips_no_scenario() {
    let directory = tempfile::tempdir().unwrap();
    let scenarios = directory.path().join("scenarios");
    for file in ["scenarios/a.toml", "scenarios/B.TOML", "shared/c.toml"].map(|name| directory.path().join(name)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::copy("tests/scenarios/calm.toml", file).unwrap();
    }
    symlink(Path::new("../shared"), scenarios.join("linked")).unwrap();
    let sweep = format!("sweep {} --seeds 1 --json", scenarios.display());
    dst(&sweep).expect(Exit::Passed).expect_json(json!({ "runs": 3 }));

    symlink("gone.toml", scenarios.join("broken.toml")).unwrap();
    dst(&sweep).expect(Exit::BadInput);
}
