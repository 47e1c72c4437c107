//! The user's names, keys and paths come out of each output as they went in.

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::Exit;
use proptest::prelude::*;
use seedbed_tools::Console;
use serde_json::{Value, json};

use super::{Buffer, dst, run_from, system};

/// Every run fails, because its operations succeed.
const FAILING: &str = "[system]\nname = 'forgetful'\nclients = 1\n[run]\nmain = '100ms'\n[[workload]]\nname = 'mixed'\n\
                       [expect.run]\nops_ok = { max = 0 }\n";

/// Pieces that mean something to a shell, a terminal, a log, Markdown, XML or `dst` itself.
const PIECES: [&str; 22] = [
    "a",
    " ",
    "  ",
    "'",
    "\"",
    "`",
    "```",
    "$(b)",
    "\\",
    ";",
    "|",
    "*",
    "!",
    "#",
    "<b>",
    "&amp;",
    "]]>",
    "é😀",
    "cargo dst",
    " replay ",
    "1.123456789s",
    "12345678ms",
];

/// Pieces that prose shows as an escape, and that must still survive in commands and data.
const HARMFUL: [&str; 8] = ["\t", "\n", "\r", "\x1b[1m", "\u{85}", "##[", "\n::error::", "[[ATTACHMENT|"];

fn text_of(pieces: Vec<&'static str>) -> impl Strategy<Value = String> {
    prop::collection::vec(prop::sample::select(pieces), 1..8).prop_map(|pieces| pieces.concat())
}

/// Runs a command, on a terminal if that has a width, and returns stdout.
fn output(args: &[&str], columns: Option<usize>, exit: Exit) -> String {
    let out = Buffer::default();
    let err = Buffer::default();
    let console = Console::new(out.clone(), err.clone());
    let console = if let Some(columns) = columns { console.with_columns(columns) } else { console };
    assert_eq!(run_from(["dst"].iter().chain(args), &system::all(), &console), exit, "{}", err.text());
    out.text()
}

/// The words that Bash makes of the first replay command that ends a line of a text.
fn pasted(text: &str) -> Vec<String> {
    let start = text.find("cargo dst replay ").unwrap_or_else(|| panic!("no command in {text}"));
    let line = text[start..].lines().next().unwrap();
    let script = format!("cargo() {{ printf '%s\\0' \"$@\"; }}\n{line}");
    let words = e2e::run(Command::new("bash").arg("-c").arg(script)).expect_success().out;
    words.split_terminator('\0').map(str::to_owned).collect()
}

fn unescaped(markup: &str) -> String {
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&#39;", "'"), ("&amp;", "&")];
    entities.into_iter().fold(markup.to_owned(), |text, (entity, c)| text.replace(entity, c))
}

fn path_in(directory: &Path, name: &str) -> String {
    directory.join(name).to_str().unwrap().to_owned()
}

proptest! {
    #![proptest_config(seeds::cases(12, 300))]

    #[test]
    fn each_replay_line_has_the_path_of_its_scenario(name in text_of([&PIECES[..], &HARMFUL].concat())) {
        let directory = tempfile::tempdir().unwrap();
        let [scenario, junit, markdown, page] =
            [&format!("{name}.toml"), "junit.xml", "summary.md", "run.html"].map(|it| path_in(directory.path(), it));
        fs::write(&scenario, FAILING).unwrap();
        let label = format!("--label={name}");
        let sweep = ["sweep", &scenario, "--seeds=1", "--jobs=1", &label, "--junit", &junit, "--markdown", &markdown];

        let json = output(&[&sweep[..], &["--json"]].concat(), None, Exit::BugFound);
        let summary: Value = serde_json::from_str(json.lines().last().unwrap()).unwrap();
        prop_assert_eq!(&summary["label"], &name);
        prop_assert_eq!(&summary["failures"][0]["scenario"], &scenario);
        let words = pasted(summary["failures"][0]["replay"].as_str().unwrap());
        prop_assert_eq!(&words[..3], ["dst", "replay", &scenario]);

        output(&["explain", &scenario, &words[3], "--output", &page], None, Exit::Passed);
        let in_markup = |file| unescaped(&fs::read_to_string(file).unwrap().replace("</", "\n</"));
        for shown in [
            output(&sweep, None, Exit::BugFound),
            output(&sweep, Some(40), Exit::BugFound),
            fs::read_to_string(&markdown).unwrap(),
            in_markup(&junit),
            in_markup(&page),
        ] {
            // The file's name may look like a command too.
            let commands = shown.match_indices("cargo dst replay ").filter(|(at, it)| {
                shown[at + it.len()..].trim_start_matches('\'').starts_with(directory.path().to_str().unwrap())
            });
            let all = Vec::from_iter(commands.map(|(at, _)| pasted(&shown[at..])));
            prop_assert!(all.contains(&words), "{:?} in {}", all, shown);
        }
    }

    #[test]
    fn an_explanation_has_the_key_of_its_history(key in text_of(PIECES.to_vec())) {
        let directory = tempfile::tempdir().unwrap();
        let [history, page] = ["history.jsonl", "page.html"].map(|name| path_in(directory.path(), name));
        let event = |kind| json!({ "process": 0, "type": kind, "f": "get", "key": key, "value": "x" }).to_string();
        fs::write(&history, format!("{}\n{}\n", event("invoke"), event("ok"))).unwrap();

        let check = ["check-history", &history, "--model=kv"];
        let json: Value = serde_json::from_str(&output(&[&check[..], &["--json"]].concat(), None, Exit::BugFound))?;
        let screen = output(&[&check[..], &["--output", &page]].concat(), None, Exit::BugFound);
        let operation = format!("get({key})");
        for shown in [json.to_string(), json!(screen).to_string(), json!(unescaped(&fs::read_to_string(&page)?)).to_string()] {
            prop_assert!(shown.contains(json!(operation).to_string().trim_matches('"')), "{}", shown);
        }
    }
}

#[test]
fn a_scenario_on_standard_output_is_the_one_in_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let [scenario, small] = ["scenario.toml", "small.toml"].map(|name| path_in(directory.path(), name));
    let script = "# C:\\hosts\n::1 \"localhost\" ##[a] 2>/dev/null\necho up; sleep 0.5; exit 3\n";
    let server =
        format!("command = 'sh'\nargs = ['/serve']\nready.line = 'up'\nfiles.'/serve' = \'\'\'\n{script}\'\'\'");
    let client = "command = 'sleep'\nargs = ['1']\nhistory.model = 'none'";
    let roles = format!("[system.roles.server]\n{server}\n[system.roles.client]\n{client}");
    fs::write(&scenario, format!("[system]\nname = 'programs'\n{roles}\n[run]\nmain = '1s'\n")).unwrap();

    let shrink = format!("shrink {scenario} 0 --jobs 1 --max-runs 1");
    dst(&format!("{shrink} --output {small}")).expect(Exit::Passed);
    let printed: toml::Table = dst(&shrink).expect(Exit::Passed).out.parse().unwrap();
    assert_eq!(printed["system"]["roles"]["server"]["files"]["/serve"].as_str(), Some(script));
    assert_eq!(printed, fs::read_to_string(small).unwrap().parse().unwrap());
}
