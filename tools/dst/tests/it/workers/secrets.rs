//! No file that a command writes has a value from the user's environment or private files. Only the store has copies of
//! the inputs, and only its user can enter it.
//!
//! Each secret here contains [`MARKER`].

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use base64::Engine;
use e2e::{Exit, Project};
use flate2::read::{DeflateDecoder, GzDecoder, ZlibDecoder};
use serde_json::{Value, json};

use super::images::{isolated_project, only_error, write_image};
use super::test::{empty_project, failed_run};
use super::test_host::package;
use super::{copy_in, program};

const MARKER: &str = "s3cr3t";

/// The forms in which a file may hold text: plain, compressed, or compressed within a page.
fn texts_in(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut packed = vec![bytes.to_vec()];
    let words = bytes.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/=".contains(byte));
    packed.extend(words.filter(|word| word.len() > 100).flat_map(|word| base64::prelude::BASE64_STANDARD.decode(word)));

    let mut texts = packed.clone();
    for bytes in &packed {
        let bytes = bytes.as_slice();
        let decoders: [Box<dyn Read>; 3] =
            [Box::new(GzDecoder::new(bytes)), Box::new(ZlibDecoder::new(bytes)), Box::new(DeflateDecoder::new(bytes))];
        for mut decoder in decoders {
            let mut text = Vec::new();
            _ = decoder.read_to_end(&mut text);
            texts.push(text);
        }
    }
    texts
}

/// The files at or below a path that have a text, in their names or their contents.
fn files_with(text: &str, path: &Path) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flat_map(|entry| files_with(text, &entry.unwrap().path())).collect();
    }
    let mut texts = texts_in(&fs::read(path).unwrap());
    texts.push(path.to_string_lossy().as_bytes().to_vec());
    let has_text = texts.iter().any(|bytes| String::from_utf8_lossy(bytes).contains(text));
    Vec::from_iter(has_text.then(|| path.to_owned()))
}

/// Lets each command write all of its files about a failing scenario to the directory `out`.
fn write_everything(project: &Project, scenario: &str, seed: &str) {
    let run = format!("{scenario} {seed}");
    let reports = "--results out/results --junit out/sweep.xml --markdown out/sweep.md --bundles out/bugs";
    for (index, (line, exit)) in [
        (format!("sweep {scenario} --seeds 1 --jobs 1 --json {reports}"), Exit::BugFound),
        ("merge out/results --junit out/merge.xml --markdown out/merge.md".to_owned(), Exit::BugFound),
        ("merge out/results --trends out/trends.html".to_owned(), Exit::Passed),
        (format!("replay {run} --keep out/kept.toml --max-runs 20 --verbose"), Exit::BugFound),
        (format!("replay {run} --freeze --keep out/frozen.toml --json"), Exit::BugFound),
        (format!("shrink {run} --output out/shrunk.toml"), Exit::Passed),
        (format!("explain {run} --output out/page.html"), Exit::Passed),
        (format!("export {run} --pcap out/run.pcapng --perfetto out/run.json --history out/run.edn"), Exit::Passed),
        (format!("shrink {run}"), Exit::Passed),
    ]
    .into_iter()
    .enumerate()
    {
        fs::create_dir_all(project.path("out")).unwrap();
        project.write(format!("out/{index}.log"), project.dst(&line).expect(exit).text());
    }
}

/// Makes the project a repository that ignores these patterns, and tracks all its other files.
fn track(project: &Project, ignored: &str) {
    project.write(".gitignore", ignored.replace(' ', "\n"));
    project.shell("git init --quiet . && git add .");
}

fn only_bundle(project: &Project, directory: &str) -> PathBuf {
    fs::read_dir(project.path(directory)).unwrap().next().unwrap().unwrap().path()
}

/// The client prints the values that it gets, and sends one to the server.
const SCENARIO: &str = r#"
[system]
name = "programs"
variables_file = ".env"
variables = { shell = "${FROM_SHELL}", file = "${FROM_FILE}", level = "${LEVEL:-info}" }
settings.config.include = "key.pem"
[system.roles.server]
command = "bash"
args = ["-c", "sleep 1000"]
[system.roles.client]
command = "bash"
args = ["-c", """
echo {variables.shell} $URL $KEY $LEVEL; read -r line </etc/key
echo $KEY >/dev/udp/server-0/53; exit 3"""]
env = { URL = "db://app:{variables.file}@db", LEVEL = "{variables.level}" }
env_file = ["app.env", { path = "missing.env", optional = true }]
files."/etc/key".host = "key.pem"
files."/etc/included".include = "key.pem"
files."/etc/config" = "{config}"
history.model = "none"
[[workload]]
name = "program"
"#;

fn project_with_variables() -> Project {
    let project = empty_project().with_env("FROM_SHELL", "shell-s3cr3t").with_env("UNUSED", "unused-s3cr3t");
    project.write("s.toml", SCENARIO);
    project.write(".env", "FROM_FILE=file-s3cr3t\r\nOTHER=other-s3cr3t");
    project.write("app.env", "export KEY='key-s3cr3t' # comment\nLEVEL=overridden");
    project.write("key.pem", "pem-s3cr3t\n");
    track(&project, ".env app.env *.pem out");
    project
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn no_file_about_a_scenario_has_its_secrets() {
    let project = project_with_variables();
    write_everything(&project, "s.toml", "0");
    assert_eq!(files_with(MARKER, &project.path("out")), [] as [PathBuf; 0]);

    // The search does look into a page and a capture.
    let printed = "${FROM_SHELL} db://app:${FROM_FILE}@db ${KEY} info";
    assert!(!files_with(printed, &project.path("out/page.html")).is_empty());
    assert!(!files_with("**********\n", &project.path("out/run.pcapng")).is_empty());
}

#[test]
fn a_missing_variable_or_file_is_named() {
    let project = project_with_variables();
    project.dst("check s.toml --deny-warnings").expect(Exit::Passed);
    fs::remove_file(project.path("app.env")).unwrap();
    project.dst("sweep s.toml --seeds 1").expect(Exit::BadInput).mentions(&["`app.env`"]);
    fs::remove_file(project.path(".env")).unwrap();
    assert!(only_error(&project, "replay s.toml 1").contains("`FROM_FILE`"));

    project.write(".env", "FROM_FILE='s3cr3t");
    let error = only_error(&project, "replay s.toml 1");
    assert!(error.contains("line 1") && !error.contains(MARKER), "{error}");
}

#[test]
fn a_failed_setup_masks_the_output_that_it_quotes() {
    for step in
        ["{ run = 'echo {variables.shell}; exit 1' }", "{ run = 'echo {variables.shell}; exit 1', cached = true }"]
    {
        let project = project_with_variables();
        project.edit("s.toml", "[system.roles.client]", &format!("init = [{step}]\n[system.roles.client]"));
        let ended = project.dst("sweep s.toml --seeds 1 --junit report.xml").expect(Exit::BadInput);
        assert!(!ended.mentions(&["${FROM_SHELL}"]).text().contains(MARKER));
        assert!(!project.read("report.xml").contains(MARKER));
    }
}

/// Files that a test reads: the path, the mode, and whether a bundle has a copy.
const FILES: [(&str, &str, bool); 14] = [
    ("tracked.txt", "644", true),
    ("tracked-closed.txt", "600", true),
    ("tracked.env", "644", true),
    ("untracked.txt", "644", true),
    ("untracked-closed.txt", "600", false),
    ("closed/open.txt", "644", false),
    (".env", "644", false),
    ("ignored.json", "644", false),
    ("lib/ignored.key", "644", false),
    ("node_modules/left-pad/index.js", "644", true),
    ("dist/bundle.js", "644", true),
    ("dist/signing.pem", "600", false),
    ("dist/.env.production", "644", false),
    ("tools/python/module.py", "644", true),
];

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_bundle_leaves_out_private_files_and_a_replay_asks_for_them() {
    let project = empty_project().with_env("UNUSED", "unused-s3cr3t").with_env("USER", "user-s3cr3t");
    let project = project.with_env("PATH", format!("{}:/path-s3cr3t", std::env::var("PATH").unwrap()));
    let paths = FILES.map(|(path, ..)| path).join(" ");
    project.write("test.sh", format!("cat {paths} >/dev/null; ./ignored-tool"));
    project.write_executable("ignored-tool", fs::read("/bin/false").unwrap());
    project.write("tools/python/pyvenv.cfg", "");
    for (path, mode, is_kept) in FILES {
        project.write(path, if is_kept { "public" } else { MARKER });
        project.shell(&format!("chmod 755 $(dirname {path}); chmod {mode} {path}"));
    }
    track(&project, ".env ignored* node_modules dist tools/python out");
    project.shell("git rm --quiet --cached untracked* closed/open.txt; chmod 700 closed");

    let printed = project.dst("test --seeds 1 --junit test.xml --bundles out/first -- sh test.sh");
    let printed = printed.expect(Exit::BugFound).text();
    let (scenario, seed) = failed_run(&printed);
    write_everything(&project, scenario, seed);
    for written in ["out", ".dst-test", "test.xml"] {
        assert_eq!(files_with(MARKER, &project.path(written)), [] as [PathBuf; 0]);
    }

    let bundle = only_bundle(&project, "out/first");
    let inputs: Value = serde_json::from_str(&project.read(bundle.join("inputs.json"))).unwrap();
    let mut private = Vec::new();
    for (path, _, is_kept) in FILES {
        let original = json!(project.path(path));
        assert_eq!(inputs["omitted"].as_array().unwrap().contains(&original), !is_kept, "{path}");
        assert!(inputs["files"]["read"][original.as_str().unwrap()].is_string(), "{path} has its hash");
        private.extend((!is_kept).then_some(path));
    }
    assert!(copy_in(&bundle, "ignored-tool").is_some());

    // Another user has none of the files, and then gets only the private ones.
    let other = Project::new(program()).with_env("DST_STORE_LIMIT", "0");
    other.shell(&format!("cp -R {} bundle", bundle.display()));
    drop(project);
    other.dst("replay bundle").expect(Exit::BadInput).mentions(&private);
    private.iter().for_each(|path| other.write(path, MARKER));
    let ended = other.dst("replay bundle").expect(Exit::BugFound);
    assert!(!ended.text().contains("NOT THE SAME"), "{ended}");

    other.write(".env", "theirs");
    other.dst("replay bundle").expect(Exit::BugFound).mentions(&[".env`, and this one has other contents"]);
}

/// Runs a failing script as a test, and returns what `dst` has printed, and the bundle.
fn bundle_script(project: &Project, script: &str) -> (String, PathBuf) {
    project.write("test.sh", format!("{script}; exit 1"));
    let ended = project.dst("test --seeds 1 --bundles out --no-shrink -- sh test.sh").expect(Exit::BugFound);
    (ended.text(), only_bundle(project, "out"))
}

#[test]
fn a_bundle_lacks_the_configuration_of_git_and_the_target_of_an_ignored_link() {
    let project = empty_project();
    track(&project, ".env out");
    project.shell("git remote add origin https://user:s3cr3t@example.invalid/app");
    project.shell("mkdir conf; echo s3cr3t >conf/dev; ln -s conf/dev .env");

    let (_, bundle) = bundle_script(&project, "cat .env .git/config .git/HEAD >/dev/null");
    assert_eq!(files_with(MARKER, &bundle), [] as [PathBuf; 0]);
    assert_eq!(["config", "dev", "HEAD"].map(|name| copy_in(&bundle, name).is_some()), [false, false, true]);
    project.dst(&format!("replay {}", bundle.display())).expect(Exit::BugFound);
}

#[test]
fn a_bundle_says_why_git_has_refused_the_repository() {
    let project = empty_project();
    project.write("data", "public");
    track(&project, "out");
    // Git's own tests use this variable, since only root can give a directory away.
    let project = project.with_env("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1");
    let project = project.with_env("GIT_CONFIG_GLOBAL", "/dev/null").with_env("GIT_CONFIG_NOSYSTEM", "1");

    let (printed, bundle) = bundle_script(&project, "cat data");
    assert!(copy_in(&bundle, "data").is_none());
    let inputs: Value = serde_json::from_str(&project.read(bundle.join("inputs.json"))).unwrap();
    let help = inputs["git_errors"][0].as_str().unwrap().lines().last().unwrap().trim();
    assert!(help.contains("safe.directory"), "{help}");
    assert_eq!(printed.matches(help).count(), 1, "{printed}");
    assert!(project.read(bundle.join("README.md")).contains(help));
}

#[test]
fn a_closed_home_directory_keeps_its_settings_but_not_its_software() {
    let home = empty_project();
    home.write(".config/tool/settings", MARKER);
    home.write(".local/lib/site-packages/module.py", "public");
    home.write("project/data", "public");
    home.write(
        "project/s.toml",
        format!(
            "[system]\nname = 'programs'\n[system.roles.client]\ncommand = 'sh'\nhistory.model = 'none'\n\
         args = ['-c', 'cat /h/.config/*/* /h/.local/*/*/* /h/project/data >/dev/null; exit 3']\n\
         files.'/h'.host = '{}'\n[[workload]]\nname = 'program'",
            home.directory().display()
        ),
    );
    home.shell("chmod -R go+rX .; chmod 700 .");

    let project = Project::at(home.path("project"), program()).with_env("HOME", home.directory());
    project.dst("sweep s.toml --seeds 1 --bundles bugs --no-shrink").expect(Exit::BugFound);
    let bundle = only_bundle(&project, "bugs");
    assert_eq!(["settings", "module.py", "data"].map(|name| copy_in(&bundle, name).is_some()), [false, true, true]);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_private_variables_that_cargo_sets_are_not_saved() {
    let script = r#"fn main() {
        println!("cargo::rustc-env=COPIED={}", std::env::var("ORIGINAL").unwrap());
        println!("cargo::rustc-env=REVISION=public-value");
    }"#;
    let test = r#"#[test] fn fails() {
        panic!("{:?}", ["CONFIGURED", "COPIED", "REVISION"].map(|name| std::env::var(name).unwrap()))
    }"#;
    let project = package(&[("build.rs", script), ("src/lib.rs", test)]).with_env("ORIGINAL", "shell-s3cr3t");
    project.write(".cargo/config.toml", "env.CONFIGURED = 'config-s3cr3t'");
    track(&project, ".cargo target");

    let ended = project.dst("test --seeds 1 --bundles bugs --no-shrink").expect(Exit::BugFound);
    ended.mentions(&[r#"["${CONFIGURED}", "${COPIED}", "public-value"]"#]);
    for written in ["bugs", "target/dst-test"] {
        assert_eq!(files_with(MARKER, &project.path(written)), [] as [PathBuf; 0]);
    }
}

const COMPOSE_FILE: &str = r#"
services:
  api:
    image: ./layout
    build: { context: ., args: { KEY: $FROM_FILE } }
    labels: [key=$FROM_FILE]
    env_file: [app.env, { path: missing.env, required: false }]
    environment: ["URL=db://app:${FROM_FILE}@db/${NAME:-shop}", FROM_SHELL, LISTED, 'JSON={"a":$FROM_SHELL}']
    entrypoint: sh -c
    command: >-
      'echo $$0 $$1 $$2 "$$URL" "$$JSON" $$FROM_SHELL $$LISTED $$KEY $$SPACED; cat /c /run/secrets/s; echo; exit 3'
      --token="${FROM_FILE}" ${OPTIONS:--a -b}
    healthcheck: { test: "test -n $FROM_SHELL" }
    configs: [c]
    secrets: [s]
configs: { c: { content: "token $FROM_FILE " } }
secrets: { s: { environment: FROM_SHELL } }
"#;

#[test]
#[ignore = "needs Docker Compose: .ci/run shop"]
fn a_compose_import_refers_to_variables_and_resolves_them_when_it_runs() {
    let project = isolated_project().with_env("FROM_SHELL", "shell-s3cr3t");
    write_image(&project, json!({}), &[]);
    project.write("compose.yaml", COMPOSE_FILE);
    project.write(".env", "FROM_FILE=file-s3cr3t\nLISTED=listed-s3cr3t");
    project.write("app.env", "KEY=\"key-s3cr3t\"\nSPACED=a b # comment");
    project.write("compose.override.yaml", "services: { api: { environment: { LOCAL: override-s3cr3t } } }");
    track(&project, "*.env *.override.yaml");
    let imported = project.dst("new scenario compose.yaml app").expect(Exit::Passed);
    assert!(!imported.text().contains(MARKER));
    assert_eq!(files_with(MARKER, &project.path("scenarios")), [] as [PathBuf; 0]);

    // Values that are too short to be masked show what the program gets.
    project.write(".env", "FROM_FILE=f\nLISTED=l\nNAME=n");
    project.write("app.env", "KEY=k\nSPACED=a b # comment");
    let project = project.with_env("FROM_SHELL", "s");
    let run = "replay scenarios/programs/app.toml 1 --kind log";
    project.dst(run).mentions(&[r#"--token=f -a -b db://app:f@db/n {"a":s} s l k a b"#, "token f s"]);

    assert!(only_error(&project.without_env("FROM_SHELL"), run).contains("`FROM_SHELL`"));
}
