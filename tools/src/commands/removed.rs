//! The commands and flags of earlier versions. Using one is an error that names its replacement.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};

use crate::base::exit::BadInput;

/// Each removed command, and what to do instead.
const COMMANDS: &[(&str, &str)] = &[
    ("bugs", "use `cargo dst sweep SCENARIO --canary NAME`, which reports after how many seeds it finds the bug"),
    ("corpus", "use `cargo dst sweep seeds`; `replay --keep FILE` adds a run, and `sweep --refresh` updates digests"),
    ("diff", "use `cargo dst explain SCENARIO SEED --diff OTHER`, where OTHER is `nearest`, a seed or a file"),
    ("likelihood", "use `cargo dst explain SCENARIO SEED --likelihood --text`"),
    ("report", "use `cargo dst merge RESULTS --trends report.html`"),
];

/// Each removed flag: the commands that had it, its name, and what to do instead.
const FLAGS: &[(&[&str], &str, &str)] = &[
    (&["maelstrom"], "--scenario", "use `--output`"),
    (&["new"], "--swarm", "omit it, because a swarm is the default"),
    (&["replay"], "--model", "use `--file-system`"),
    (&["sweep", "merge"], "--expect-found", "use `sweep --canary NAME` in place of `--planted NAME`"),
    (
        &["sweep", "replay", "shrink", "explain", "export", "mutate", "compare"],
        "--known",
        "list the signature under `known` in the `[expect]` table of the scenario",
    ),
    (&["sweep", "merge"], "--tolerate", "list the signatures under `known` in the `[expect]` table of each scenario"),
    (&["sweep", "merge"], "--fresh", "use `--label`"),
    (&["sweep", "merge", "maelstrom"], "--out", "use `--bundles`"),
    (&["sweep"], "--max-failures", "use `--fail-fast`, which stops at the first failure"),
    (&["sweep"], "--shards", "use `--tasks`"),
    (&["resume"], "--task", "use `--index`"),
    (&["test"], "--time-limit", "use `--virtual-timeout`"),
];

/// Returns a more helpful error than `error` if clap rejected `args` because of a removed command or flag.
pub(super) fn error(error: &clap::Error, args: &[OsString]) -> Option<anyhow::Error> {
    let command = args.get(1)?.to_str()?;
    if let Some((_, help)) = COMMANDS.iter().find(|(name, _)| *name == command) {
        return Some(BadInput::error(format!("the command `{command}` has been removed"), *help));
    }
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let (.., help) = FLAGS.iter().find(|(commands, name, _)| commands.contains(&command) && *name == flag)?;
    Some(BadInput::error(format!("`{command}` no longer has the option `{flag}`"), *help))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::error::describe;
    use crate::commands::parse;

    /// The message for a command line that must be refused.
    fn message(words: &[&str]) -> String {
        let args: Vec<OsString> = ["dst"].iter().chain(words).map(OsString::from).collect();
        let refusal = parse(&args).expect_err("a removed name is refused");
        let error = error(&refusal, &args).unwrap_or_else(|| panic!("{words:?} names no replacement: {refusal}"));
        describe(&error, None).0
    }

    #[test]
    fn a_removed_command_names_its_replacement() {
        for (command, help) in COMMANDS {
            assert!(message(&[command, "--help"]).contains(help), "{command}");
        }
    }

    #[test]
    fn a_removed_flag_names_its_replacement() {
        for (commands, flag, help) in FLAGS {
            for command in *commands {
                assert!(message(&[command, flag]).contains(help), "{command} {flag}");
                assert!(message(&[command, &format!("{flag}=1")]).contains(help), "{command} {flag}=1");
            }
        }
    }
}
