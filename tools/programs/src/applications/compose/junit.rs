//! Makes the test runner of a service write a JUnit report, from which the simulator reads the result of each test.
//!
//! For example, the command `pytest -n 4 tests` becomes `pytest --junitxml=/tmp/report.xml tests`. The user's own
//! options for reports and concurrency are removed, since runners reject or override ours when they get both.

use std::ops::Range;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

use super::project::Service;

/// Where the known runners write their report. It is absolute, since a command may change its directory.
const REPORT: &str = "/tmp/report.xml";

/// Matches an option or a variable that tells any other command where to write its report. The group captures the path.
const REPORT_OPTION: &str = concat!(
    "(?:--junit-?xml|--junitfile|--test-reporter-destination|JEST_JUNIT_OUTPUT_FILE|GOTESTSUM_JUNITFILE|JUNIT_REPORT",
    r#"|--outputFile.junit|--reporter-option=output|--log-junit)[= ]["']?([^\s"';&|)]+)"#
);

/// Matches a token of a shell script. The group `end` ends a command, and `word` is a word with its quotes. The others
/// are comments, continued lines and redirections.
const SHELL_TOKEN: &str = concat!(
    r"(?s)#[^\n]*|\\\n|[<>]&|(?<end>[;&|()\n])",
    r#"|(?<word>(?:\$\([^)]*\)|\$\{[^}]*\}|`[^`]*`|'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s;&|()<>])+)"#
);

/// After one of these words, the name of a runner is only that of a package or a directory.
const OTHER_COMMANDS: [&str; 4] = ["install", "add", "i", "cd"];

struct Runner {
    /// The name of the executable.
    program: &'static str,
    /// The option without which the executable runs no tests.
    mode: Option<&'static str>,
    /// The options that are removed together with their values.
    removed_options: &'static [&'static str],
    /// The options without a value that are removed.
    removed_flags: &'static [&'static str],
    /// The arguments that are added. Tests run one at a time, since the effects of concurrent requests cannot be told
    /// apart.
    added: &'static [&'static str],
    /// The argument that is added with [`REPORT`] at its end.
    destination: Option<&'static str>,
}

static RUNNERS: [Runner; 7] = [
    Runner {
        program: "pytest",
        mode: None,
        removed_options: &["--junitxml", "--numprocesses", "-n"],
        removed_flags: &[],
        added: &[],
        destination: Some("--junitxml="),
    },
    Runner {
        program: "gotestsum",
        mode: None,
        removed_options: &["--junitfile"],
        removed_flags: &[],
        added: &[],
        destination: Some("--junitfile="),
    },
    Runner {
        program: "node",
        mode: Some("--test"),
        removed_options: &["--test-reporter", "--test-reporter-destination", "--test-concurrency"],
        removed_flags: &[],
        added: &["--test-concurrency=1", "--test-reporter=junit"],
        destination: Some("--test-reporter-destination="),
    },
    Runner {
        program: "vitest",
        mode: None,
        removed_options: &["--reporter", "--outputFile"],
        removed_flags: &["--file-parallelism", "--no-file-parallelism"],
        added: &["--no-file-parallelism", "--reporter=junit"],
        destination: Some("--outputFile.junit="),
    },
    Runner {
        program: "mocha",
        mode: None,
        removed_options: &["--reporter", "-R", "--reporter-option", "--reporter-options", "-O", "--jobs", "-j"],
        removed_flags: &["--parallel", "-p", "--no-parallel"],
        added: &["--no-parallel", "--reporter=xunit"],
        destination: Some("--reporter-option=output="),
    },
    Runner {
        program: "jest",
        mode: None,
        removed_options: &["--maxWorkers", "-w"],
        removed_flags: &["--runInBand", "-i"],
        added: &["--runInBand"],
        // Its reporter for JUnit is a package of its own, which few projects have.
        destination: None,
    },
    Runner {
        program: "phpunit",
        mode: None,
        removed_options: &["--log-junit"],
        removed_flags: &[],
        added: &[],
        destination: Some("--log-junit="),
    },
];

/// The call of a known runner in a command, by the indices of its words.
struct Call {
    runner: &'static Runner,
    /// The word after which our arguments go.
    position: usize,
    removed: Vec<usize>,
}

/// A word of a shell script.
struct Word {
    /// The word without its quotes.
    text: String,
    span: Range<usize>,
}

/// Changes the command of a service if it calls a known runner. Returns the path of the report, if it writes one.
pub(super) fn request_report(service: &mut Service) -> Option<String> {
    rewrite_command(&mut service.written.entrypoint, &mut service.written.command);
    match rewrite_command(&mut service.entrypoint, &mut service.command) {
        Some(runner) if runner.destination.is_some() => Some(REPORT.to_owned()),
        _ => report_path(service),
    }
}

/// Whether a service calls a known runner, or names the report of another.
pub(super) fn has_runner(service: &Service) -> bool {
    rewrite_command(&mut service.entrypoint.clone(), &mut service.command.clone()).is_some()
        || report_path(service).is_some()
}

/// The path of the JUnit report that the command or the environment of a service names.
fn report_path(service: &Service) -> Option<String> {
    let mut words = Vec::from_iter(service.entrypoint.iter().chain(&service.command).flatten().cloned());
    for (name, value) in &service.environment {
        if let Some(value) = value {
            words.push(format!("{name}={value}"));
        }
    }
    let line = words.join(" ");

    // Node.js pairs its reporters with their destinations in order, and also accepts the names of streams.
    let reporter = pattern(r#"--test-reporter[= ]["']?([^\s"';&|]+)"#);
    let mut reporters = reporter.captures_iter(&line);
    let found = pattern(REPORT_OPTION).captures_iter(&line).find(|found| {
        let is_other_format =
            found[0].starts_with("--test-reporter") && reporters.next().is_some_and(|name| !name[1].contains("junit"));
        !is_other_format && !["stdout", "stderr"].contains(&&found[1])
    })?;

    let before = &line[..found.get(0)?.start()];
    let change = pattern(r#"(?:^|[\s;&(])cd +["']?([^\s"';&|]+)"#);
    let directory = PathBuf::from_iter(change.captures_iter(before).map(|change| change[1].to_owned()));
    Some(directory.join(&found[1]).display().to_string())
}

/// Rewrites the call of a runner, whose words may be spread over the entry point and the command.
fn rewrite_command(entrypoint: &mut Option<Vec<String>>, command: &mut Option<Vec<String>>) -> Option<&'static Runner> {
    let words = Vec::from_iter(entrypoint.iter().chain(&*command).flatten().cloned());
    let words = Vec::from_iter(words.iter().map(String::as_str));
    if let Some(index) = script_position(&words)
        && let Some(script) = entrypoint.iter_mut().chain(&mut *command).flatten().nth(index)
        && let Some(runner) = rewrite_script(script)
    {
        return Some(runner);
    }

    let Call { runner, position, removed } = Call::find(&words)?;
    let mut index = 0;
    for part in entrypoint.iter_mut().chain(command) {
        for word in std::mem::take(part) {
            if !removed.contains(&index) {
                part.push(word);
            }
            if index == position {
                part.extend(runner.arguments());
            }
            index += 1;
        }
    }
    Some(runner)
}

/// The index of the script in a command such as `sh -ec SCRIPT`.
fn script_position(words: &[&str]) -> Option<usize> {
    let option = pattern("^-[a-z]*c$");
    (2..words.len()).find(|&index| {
        option.is_match(words[index - 1])
            && (words[index - 2].ends_with("sh") || words[index].contains(char::is_whitespace))
    })
}

/// Rewrites the last call of a runner in a shell script, and leaves all other text as it is.
fn rewrite_script(script: &mut String) -> Option<&'static Runner> {
    for command in commands_of(script).into_iter().rev() {
        let words = Vec::from_iter(command.iter().map(|word| word.text.as_str()));
        if let Some(index) = script_position(&words)
            && let Some(inside_quotes) = command[index].inside_quotes(script)
        {
            let mut inner = script[inside_quotes.clone()].to_owned();
            if let Some(runner) = rewrite_script(&mut inner) {
                script.replace_range(inside_quotes, &inner);
                return Some(runner);
            }
        }

        let Some(Call { runner, position, removed }) = Call::find(&words) else { continue };
        // An edit moves only the words after it.
        for (index, Word { span, .. }) in command.iter().enumerate().rev() {
            if index == position {
                script.insert_str(span.end, &format!(" {}", runner.arguments().join(" ")));
            } else if removed.contains(&index) {
                let start = script[..span.start].trim_end_matches(' ').len();
                script.replace_range(start..span.end, "");
            }
        }
        return Some(runner);
    }
    None
}

/// Splits a shell script into its simple commands.
fn commands_of(script: &str) -> Vec<Vec<Word>> {
    let mut commands = Vec::new();
    let mut command = Vec::new();
    for token in pattern(SHELL_TOKEN).captures_iter(script) {
        if let Some(word) = token.name("word") {
            let text = shlex::split(word.as_str()).map_or_else(|| word.as_str().to_owned(), |parts| parts.join(" "));
            command.push(Word { text, span: word.range() });
        } else if token.name("end").is_some() {
            commands.push(std::mem::take(&mut command));
        }
    }
    commands.push(command);
    commands
}

impl Word {
    /// The span of a quoted word without its first and last quote.
    fn inside_quotes(&self, script: &str) -> Option<Range<usize>> {
        script[self.span.clone()].strip_prefix(['\'', '"'])?.strip_suffix(['\'', '"'])?;
        Some(self.span.start + 1..self.span.end - 1)
    }
}

impl Call {
    fn find(words: &[&str]) -> Option<Call> {
        // The first runner counts, since its arguments may be directories with the names of others.
        let (start, runner) = words.iter().enumerate().find_map(|(index, word)| {
            let has_mode = |runner: &Runner| runner.mode.is_none_or(|mode| words[index..].contains(&mode));
            let runner = RUNNERS.iter().find(|runner| Path::new(word).ends_with(runner.program) && has_mode(runner))?;
            Some((index, runner))
        })?;
        if words[..start].iter().any(|word| OTHER_COMMANDS.contains(word)) {
            return None;
        }

        let mut removed = Vec::new();
        let mut index = start + 1;
        while index < words.len() {
            let count = runner.words_to_remove(words[index], words.get(index + 1).copied());
            removed.extend(index..index + count);
            index += count.max(1);
        }

        // The last mention counts, because an earlier one may name the package, as in `uv run --with pytest pytest`.
        let name = runner.mode.unwrap_or(runner.program);
        let position =
            (start..words.len()).rfind(|index| Path::new(words[*index]).ends_with(name) && !removed.contains(index))?;
        Some(Call { runner, position, removed })
    }
}

impl Runner {
    fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::from_iter(self.added.iter().map(|argument| (*argument).to_owned()));
        arguments.extend(self.destination.map(|option| format!("{option}{REPORT}")));
        arguments
    }

    /// How many words are removed from this one on: none, an option, or an option and the value after it.
    fn words_to_remove(&self, word: &str, next: Option<&str>) -> usize {
        let Some((name, has_value)) = option_in(word) else { return 0 };
        let is_among = |options: &[&str]| options.iter().filter_map(|option| option_in(option)).any(|it| it.0 == name);
        if is_among(self.removed_options) {
            if has_value || next.is_none() { 1 } else { 2 }
        } else if is_among(self.removed_flags) && (!has_value || word.contains('=')) {
            if !has_value && matches!(next, Some("true" | "false")) { 2 } else { 1 }
        } else {
            0
        }
    }
}

/// The name of the option in a word, and whether the word has its value too, as `-n4` and `--jobs=4` do. The name is
/// the same for all spellings, such as `--output-file`, `--outputFile` and `--outputFile.json`.
fn option_in(word: &str) -> Option<(String, bool)> {
    let Some(long) = word.strip_prefix("--") else {
        let mut letters = word.strip_prefix('-')?.chars();
        let letter = letters.next()?;
        return Some((format!("-{letter}"), letters.next().is_some()));
    };
    let name = long.split(['=', '.']).next()?;
    Some((name.replace(['-', '_'], "").to_lowercase(), long.contains('=')))
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: &str = "--test-concurrency=1 --test-reporter=junit --test-reporter-destination=/tmp/report.xml";
    const VITEST: &str = "--no-file-parallelism --reporter=junit --outputFile.junit=/tmp/report.xml";
    const MOCHA: &str = "--no-parallel --reporter=xunit --reporter-option=output=/tmp/report.xml";
    const PYTEST: &str = "--junitxml=/tmp/report.xml";

    fn service(entrypoint: &str, command: &[&str]) -> Service {
        let command = Some(command.iter().map(|word| (*word).to_owned()).collect());
        Service { entrypoint: shlex::split(entrypoint), command, ..Service::default() }
    }

    #[test]
    fn our_options_replace_those_of_the_user_in_each_spelling() {
        // In the expected command, `@` stands for our options.
        for (command, expected, ours) in [
            ("jest --maxWorkers=2 e2e", "jest @ e2e", "--runInBand"),
            ("npx jest -w 2 -i --max-workers 50% --ci", "npx jest @ --ci", "--runInBand"),
            ("mocha --reporter spec test", "mocha @ test", MOCHA),
            ("mocha -R xunit --reporter-options output=/out/r.xml -p -j4 -r x", "mocha @ -r x", MOCHA),
            ("mocha --parallel true -O output=reports/mocha", "mocha @", MOCHA),
            ("vitest run --reporter=junit --outputFile=junit.xml", "vitest @ run", VITEST),
            ("vitest --outputFile.json a --coverage.reporter=text", "vitest @ --coverage.reporter=text", VITEST),
            ("node --test --test-reporter spec --test-reporter-destination=stdout", "node --test @", NODE),
            ("node --test-reporter=lcov --test-reporter-destination a --test t/jest", "node --test @ t/jest", NODE),
            ("node --test --test-concurrency 8", "node --test @", NODE),
            ("uv run --with pytest pytest -nauto --junit-xml r.xml -x", "uv run --with pytest pytest @ -x", PYTEST),
            (
                "gotestsum --junitfile r --junitfile-hide-empty-pkg",
                "gotestsum @ --junitfile-hide-empty-pkg",
                "--junitfile=/tmp/report.xml",
            ),
            ("vendor/bin/phpunit --log-junit r.xml", "vendor/bin/phpunit @", "--log-junit=/tmp/report.xml"),
        ] {
            // The words are in the entry point, in both keys, and in a script.
            let words = Vec::from_iter(command.split(' '));
            for (mut service, shell) in [
                (service(command, &[]), ""),
                (service(words[0], &words[1..]), ""),
                (service("sh -c", &[command]), "sh -c "),
            ] {
                let report = request_report(&mut service);
                assert_eq!(report.as_deref(), ours.contains(REPORT).then_some(REPORT), "{command}");
                let words = [service.entrypoint.unwrap(), service.command.unwrap()].concat();
                assert_eq!(words.join(" "), format!("{shell}{}", expected.replace('@', ours)));
            }
        }
    }

    #[test]
    fn the_rest_of_a_script_stays_as_it_is() {
        for (script, expected) in [
            ("cd e2e && pytest --junitxml=report.xml", "cd e2e && pytest @"),
            ("pip install pytest; pytest -n 2; echo -n  done", "pip install pytest; pytest @; echo -n  done"),
            ("pytest -k 'a -n b' --junitxml \"a b\" 2>&1 -n $(nproc)|tail -n 5", "pytest @ -k 'a -n b' 2>&1|tail -n 5"),
            ("set -e\npytest \\\n -n 2 \\\n tests\n# pytest\n", "set -e\npytest @ \\\n \\\n tests\n# pytest\n"),
            ("(pytest -n2>log)", "(pytest @>log)"),
            ("wait-for db -- sh -c 'cd é && pytest -n 2'", "wait-for db -- sh -c 'cd é && pytest @'"),
            ("npm i mocha && cd tests/jest && node app.js", "npm i mocha && cd tests/jest && node app.js"),
            ("sh -c '", "sh -c '"),
        ] {
            let mut service = service("bash -ec", &[script]);
            assert_eq!(request_report(&mut service).is_some(), expected.contains('@'), "{script}");
            assert_eq!(service.command.unwrap(), [expected.replace('@', PYTEST)]);
        }
    }

    #[test]
    fn another_command_names_its_own_report() {
        let destination = "--test-reporter-destination";
        let lcov = format!("npm test -- --test-reporter=lcov {destination}=lcov.info");
        for (script, expected) in [
            ("env JUNIT_REPORT=/out/r.xml make check", Some("/out/r.xml")),
            ("cd e2e && JEST_JUNIT_OUTPUT_FILE=r.xml jest", Some("e2e/r.xml")),
            ("cd /app; cd e2e; tox -- --junitxml r.xml; cd ..", Some("/app/e2e/r.xml")),
            ("cd e2e && tox -- --junitxml=/r.xml", Some("/r.xml")),
            (&format!("{lcov} --test-reporter junit {destination} r.xml"), Some("r.xml")),
            (&lcov, None),
        ] {
            assert_eq!(request_report(&mut service("sh -c", &[script])).as_deref(), expected, "{script}");
        }
    }
}
