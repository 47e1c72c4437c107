//! Makes the test runner of a service write a JUnit report, from which the simulator reads the result of each test.
//!
//! For example, the command `pytest tests` becomes `pytest --junitxml=/tmp/report.xml tests`.

use std::path::Path;

use regex_lite::Regex;

use super::project::Service;

/// Matches an option or a variable that tells a runner where to write its report. The group captures the path.
const REPORT_OPTION: &str = concat!(
    "(?:--junit-?xml|--junitfile|--test-reporter-destination|JEST_JUNIT_OUTPUT_FILE|GOTESTSUM_JUNITFILE|JUNIT_REPORT",
    r#"|--outputFile.junit|--reporter-option=output|--log-junit)[= ]["']?([^\s"';&|]+)"#
);

/// The word by which each runner is recognized, and the arguments that are inserted after it. Tests run one at a time,
/// since the effects of concurrent requests cannot be told apart.
const RUNNERS: [(&str, &[&str]); 7] = [
    ("pytest", &["--junitxml=/tmp/report.xml"]),
    ("gotestsum", &["--junitfile=/tmp/report.xml"]),
    ("--test", &["--test-concurrency=1", "--test-reporter=junit", "--test-reporter-destination=/tmp/report.xml"]),
    ("vitest", &["--no-file-parallelism", "--reporter=junit", "--outputFile.junit=/tmp/report.xml"]),
    ("mocha", &["--reporter=xunit", "--reporter-option=output=/tmp/report.xml"]),
    // Its reporter for JUnit is a package of its own, which few projects have.
    ("jest", &["--runInBand"]),
    ("phpunit", &["--log-junit=/tmp/report.xml"]),
];

/// The path of the JUnit report that the command or the environment of a service names.
pub(super) fn report_path(service: &Service) -> Option<String> {
    let mut words = Vec::from_iter(service.entrypoint.iter().chain(&service.command).flatten().cloned());
    for (name, value) in &service.environment {
        if let Some(value) = value {
            words.push(format!("{name}={value}"));
        }
    }
    let line = words.join(" ");

    let pattern = Regex::new(REPORT_OPTION).expect("the pattern is valid");
    let mut paths = pattern.captures_iter(&line).map(|found| found[1].to_owned());
    // Node.js also accepts the names of streams as destinations.
    paths.find(|path| path != "stdout" && path != "stderr")
}

/// Adds the options of [`RUNNERS`] to the entry point or the command of a service. Returns whether either calls a
/// known runner.
pub(super) fn add_runner_options(service: &mut Service) -> bool {
    add_to_either(&mut service.written.entrypoint, &mut service.written.command);
    add_to_either(&mut service.entrypoint, &mut service.command)
}

fn add_to_either(entrypoint: &mut Option<Vec<String>>, command: &mut Option<Vec<String>>) -> bool {
    entrypoint.iter_mut().chain(command).any(|words| match words.as_mut_slice() {
        [.., option, line] if option == "-c" && line.contains(' ') => add_options_to_shell_line(line),
        _ => add_options(words),
    })
}

/// As [`add_options`], for the argument of `sh -c`.
fn add_options_to_shell_line(line: &mut String) -> bool {
    let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
    let has_runner = add_options(&mut words);
    *line = words.join(" ");
    has_runner
}

/// Inserts the options after the runner in a command. Returns whether there is a runner.
fn add_options(words: &mut Vec<String>) -> bool {
    for (runner, options) in RUNNERS {
        // The last mention counts, because an earlier one may only install the runner.
        let Some(position) = last_position(words, runner) else { continue };
        // `--test` names a runner only as an option of Node.js.
        if runner == "--test" && last_position(words, "node").is_none() {
            continue;
        }
        if ends_in_installation(&words[..position]) {
            return false;
        }

        let mut rest = words.split_off(position + 1);
        // Drop the user's own reporter: with two reporters, Node.js would need a destination for each.
        rest.retain(|word| !word.starts_with("--test-reporter="));
        words.extend(options.iter().map(|option| (*option).to_owned()));
        words.extend(rest);
        return true;
    }
    false
}

/// The index of the last word that is `name`, with or without a directory.
fn last_position(words: &[String], name: &str) -> Option<usize> {
    words.iter().rposition(|word| Path::new(word).ends_with(name))
}

/// Whether the last shell command in these words installs packages, as `pip install` does.
fn ends_in_installation(words: &[String]) -> bool {
    let mut last_command = words.iter().rev().take_while(|word| !word.ends_with([';', '&']));
    last_command.any(|word| word == "install")
}
