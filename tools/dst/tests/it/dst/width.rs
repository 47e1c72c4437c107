//! Text fits a narrow terminal, and commands and data stay whole.

use seedbed_tools::Console;

use super::{Buffer, dst, system};

/// Stdout and stderr together, on a terminal of this width.
fn screen(line: &str, columns: usize) -> String {
    let screen = Buffer::default();
    let console = Console::new(screen.clone(), screen.clone()).with_columns(columns);
    super::run_from(std::iter::once("dst").chain(line.split_whitespace()), &system::all(), &console);
    screen.text()
}

#[test]
fn text_fits_and_commands_stay_whole() {
    for line in [
        "--help",
        "sweep --help",
        "list",
        "list forgetful",
        "list tests/scenarios",
        "sweep tests/scenarios --seeds 3 --planted forgetful.stale",
        "replay tests/scenarios/crash.toml 1",
        "replay tests/scenarios/crash.toml",
        "check tests/others/unknown-target.toml",
    ] {
        let wide = dst(line);
        let wide = wide.out + &wide.err;
        assert!(wide.lines().any(|row| row.len() > 60), "nothing to wrap in `{line}`");
        for columns in [40, 60, 80] {
            let narrow = screen(line, columns);
            for row in narrow.lines().filter(|row| row.chars().count() > columns) {
                let text = row.trim_start_matches([' ', '`']);
                assert!(text.starts_with("cargo dst") || !text.contains(' '), "{columns} columns: {row}\n{narrow}");
            }
            for (start, _) in wide.match_indices("cargo dst") {
                let command = wide[start..].split(['\n', '`', ';']).next().unwrap().split("  ").next().unwrap();
                assert!(narrow.contains(command), "{columns} columns: {command}\n{narrow}");
            }
        }
    }
}

#[test]
fn data_is_not_wrapped() {
    for line in ["list tests/scenarios --json", "schema", "completions bash"] {
        assert_eq!(screen(line, 40), dst(line).out, "{line}");
    }
}

#[test]
fn help_keeps_its_columns() {
    insta::assert_snapshot!(screen("check --help", 50));
}
