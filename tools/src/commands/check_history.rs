//! `dst check-history`: checks a recorded history. The work is that of [`check::jepsen`].

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Result;
use check::ParseError;
use check::jepsen::{Error, History, Model, Options, Validity, Value};
use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

use crate::base::exit::{BadInput, Exit};
use crate::base::{files, text};
use crate::commands::console::Console;
use crate::report::explain::page;

/// `dst check-history`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckHistoryArgs {
    /// The history: Jepsen's EDN, JSON or history.txt, or an export of a run; `-` is standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The data that the operations read and write; an export names its own
    #[arg(long, value_parser = models())]
    pub model: Option<Model>,
    /// For transactions, a level of Elle such as `snapshot-isolation` [default: that of an export, or
    /// strict-serializable]. For objects `linearizable`, the default, or for a set, counter or queue `eventual`,
    /// or for a counter `bounds`
    #[arg(long, value_name = "LEVEL")]
    pub level: Option<String>,
    /// Read each `:value` as `[key value]`, with one object for each key, unless the operations have a field `:key`
    /// [default: where that is unambiguous]
    #[arg(long)]
    pub independent: bool,
    /// Read the history as that of one object, even if it has `:key`, or its values look like `[key value]`
    #[arg(long, conflicts_with = "independent")]
    pub no_independent: bool,
    /// The initial value, count or elements of each object, in EDN or JSON; for a bank, the total
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Option<Value>,
    /// Let the balances of a bank be negative
    #[arg(long)]
    pub allow_negative_balances: bool,
    /// The most steps that a search may take
    #[arg(long, value_name = "N", default_value_t = check::BUDGET)]
    pub budget: u64,
    /// If the history fails, write a page with a picture of the violation to this file
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Replace an existing file, even if it is not such a page
    #[arg(long, requires = "output")]
    pub force: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

fn models() -> impl TypedValueParser<Value = Model> {
    let value = |model: Model| PossibleValue::new(model.names()[0]).aliases(&model.names()[1..]).help(model.reads());
    PossibleValuesParser::new(Model::ALL.map(value)).map(|name| Model::named(&name).expect("the name of a model"))
}

const EXAMPLES: &str = "\
Examples:
  # the transactions of a run
  cargo dst export scenarios/txn/snapshot.toml 1 --history history.edn
  # is this history, which Jepsen has recorded, linearizable? If not, a page shows why
  cargo dst check-history etcd.edn --model register -o etcd.html
  # which isolation did a database keep?
  cargo dst check-history history.edn --model list-append --level snapshot-isolation

The order of a history is that of its file; `:time` is only shown. At the level `eventual` nothing may be lost in the end, as \
in Jepsen's set-full and total-queue, and Maelstrom's g-set and pn-counter. The level `bounds` is Jepsen's counter.

An export names its own model. If its operations fit no general model, the verdict is unknown.

The exit code is 0 if the history passes. It is 1 if it fails, or if the verdict is unknown: no operation succeeded, or the \
search was incomplete. It is 2 if the history is malformed.";

/// Judges a history.
///
/// # Errors
///
/// If the history is unreadable or does not fit the model, or the page cannot be written.
pub(crate) fn run(args: &CheckHistoryArgs, console: &Console) -> Result<Exit> {
    let is_stdin = args.file == Path::new("-");
    let name = if is_stdin { "standard input".to_owned() } else { args.file.display().to_string() };
    // A generated page can be generated again, so replacing it loses nothing.
    let output = args.output.as_deref().map(|file| (file, args.force || page::is_page(file)));
    if let Some((file, force)) = output {
        files::check_free(file, force)?;
    }
    let help = "`dst check-history --help` says what each model reads";
    let malformed = |error: ParseError| BadInput::error(format!("{name}:{error}"), help);
    let bytes = if is_stdin { read_stdin() } else { fs::read(&args.file) }.map_err(|error| {
        BadInput::error(format!("cannot read `{name}`: {error}"), "name a history in Jepsen's format")
    })?;
    let history = utf8(bytes).and_then(|text| History::parse(&text)).map_err(malformed)?;
    let options = Options {
        model: args.model,
        level: args.level.clone(),
        independent: (args.independent || args.no_independent).then_some(args.independent),
        initial: args.initial.clone(),
        allow_negative_balances: args.allow_negative_balances,
        budget: args.budget,
    };
    let judgement = history.check(&options).map_err(|error| match error {
        Error::Event(error) => malformed(error),
        Error::Options { mistake, help } => BadInput::error(mistake, format!("{help}; see `dst check-history --help`")),
    })?;
    if args.json {
        console.json(&judgement)?;
    } else {
        console.print(&format!("{judgement}\n"))?;
    }
    if let Some((file, force)) = output.filter(|_| judgement.verdict == Validity::Fail) {
        let place = |at| history.place(at);
        let page = page::of_history(&name, &judgement.to_string(), judgement.details.as_deref(), &place);
        files::create(file, page, force, "the page")?;
        console.say(&format!("page: {}\n", text::quoted(&file.display().to_string())));
    } else if output.is_some() {
        console.say("no page: the history has no violation to show\n");
    }
    Ok(if judgement.verdict == Validity::Pass { Exit::Passed } else { Exit::BugFound })
}

fn read_stdin() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut io::stdin(), &mut bytes).map(|_| bytes)
}

fn utf8(bytes: Vec<u8>) -> Result<String, ParseError> {
    String::from_utf8(bytes).map_err(|error| {
        let valid = String::from_utf8_lossy(&error.as_bytes()[..error.utf8_error().valid_up_to()]);
        let line = valid.matches('\n').count() + 1;
        let column = valid.chars().rev().take_while(|c| *c != '\n').count() + 1;
        ParseError { line, column, message: "expected text in UTF-8".to_owned() }
    })
}
