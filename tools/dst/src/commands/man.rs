//! `dst man`: the manual pages, generated from the same definitions as `--help`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use clap::{Args, Command};

use crate::base::command_line::ALIAS;
use crate::base::exit::Exit;
use crate::base::output::{self, Destination, Kind};

/// `dst man`
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// The directory to write the manual pages to, such as ~/.local/share/man/man1
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
}

/// Writes `dst.1`, and a page such as `dst-sweep.1` for each command that the help lists.
///
/// # Errors
///
/// If a page cannot be written.
pub(crate) fn run(args: &ManArgs, cli: Command) -> Result<Exit> {
    let mut cli = as_installed(cli).bin_name("dst").disable_help_subcommand(true);
    cli.build();
    output::prepare_directory(&args.directory)?;
    for (file, page) in pages(&cli, &args.directory)? {
        file.write(page)?;
    }
    Ok(Exit::Passed)
}

/// Manual pages and completion scripts belong to an installed `dst`, so their texts do not use Cargo's alias.
pub(super) fn as_installed(command: Command) -> Command {
    let renamed = |help: &clap::builder::StyledStr| help.to_string().replace(ALIAS, "dst");
    let examples = command.get_after_help().map(renamed);
    let mut command = command.mut_args(|arg| match arg.get_help().map(renamed) {
        Some(help) => arg.help(help),
        None => arg,
    });
    if let Some(examples) = examples {
        command = command.after_help(examples);
    }
    command.mut_subcommands(as_installed)
}

/// The pages of a command and of its subcommands, each with its checked destination.
fn pages(command: &Command, directory: &Path) -> Result<Vec<(Destination, Vec<u8>)>> {
    let manual = clap_mangen::Man::new(command.clone()).source(concat!("Seedbed ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    manual.render(&mut page)?;
    let mut all = vec![(Destination::check(&directory.join(manual.get_filename()), Kind::ManualPage)?, page)];
    for subcommand in command.get_subcommands().filter(|command| !command.is_hide_set()) {
        all.extend(pages(subcommand, directory)?);
    }
    Ok(all)
}
