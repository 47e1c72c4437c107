//! `dst completions`: a completion script that includes the names of systems and planted bugs.

use anyhow::Result;
use check::sort;
use clap::builder::PossibleValuesParser;
use clap::{Args, Command};

use super::man::as_installed;
use crate::base::exit::Exit;
use crate::catalog::registry::Registry;
use crate::commands::console::Console;
use crate::exec::worker::process;

/// `dst completions`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CompletionsArgs {
    /// The shell to generate the script for
    #[arg(value_name = "SHELL")]
    pub shell: clap_complete::Shell,
}

const EXAMPLES: &str = "\
Examples:
  # enable completion in Bash, for example in ~/.bashrc
  source <(cargo dst completions bash)

The script completes the command `dst`, not the Cargo alias. If `dst` is not installed, define a shell function `dst` \
that calls Cargo.";

/// Prints the completions of a shell.
///
/// # Errors
///
/// If the output cannot be written.
pub(crate) fn run(args: &CompletionsArgs, cli: &Command, registry: &Registry<'_>, console: &Console) -> Result<Exit> {
    let systems: Vec<String> = registry.names().map(str::to_owned).collect();
    let mut planted: Vec<String> = registry.planted_names().map(str::to_owned).collect();
    sort::ascending(&mut planted);
    planted.dedup();
    let mut command =
        with_values(as_installed(visible(cli)), &[("system", &systems), ("planted", &planted), ("canaries", &planted)]);
    let mut script = Vec::new();
    let name = command.get_name().to_owned();
    clap_complete::generate(args.shell, &mut command, name, &mut script);
    console.data(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Passed)
}

/// The command without its internal subcommand.
fn visible(command: &Command) -> Command {
    let shown = command.get_subcommands().filter(|command| command.get_name() != process::COMMAND);
    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .version(env!("CARGO_PKG_VERSION"))
        .args(command.get_arguments())
        .subcommands(shown)
}

/// Sets the possible values of the named arguments, in the command and all subcommands.
fn with_values(command: Command, known: &[(&str, &[String])]) -> Command {
    let command = command.mut_args(|arg| match known.iter().find(|(name, _)| arg.get_id() == name) {
        Some((_, values)) if !values.is_empty() => arg.value_parser(PossibleValuesParser::new(values.iter().cloned())),
        _ => arg,
    });
    command.mut_subcommands(|command| with_values(command, known))
}
