//! `dst check-history`: checks a recorded history. The work is that of [`check::jepsen`].

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Result;
use check::ParseError;
use check::jepsen::{Error, History, Judgement, Model, Options, Validity, Value};
use check::recording::Recording;
use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use seedbed::text_file;

use crate::base::exit::{BadInput, Exit};
use crate::base::output::{Destination, Kind};
use crate::base::{files, text};
use crate::commands::console::Console;
use crate::report::explain::page;
use crate::report::export::history::{self, Appended, Appendix};

/// `dst check-history`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckHistoryArgs {
    /// The history to check: Jepsen's EDN, JSON or history.txt, or a file from `dst export`; `-` reads standard input
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The data type that the operations read and write; not needed for a history from `dst export`
    #[arg(long, value_parser = models())]
    pub model: Option<Model>,
    /// The consistency level to check. For transactions, use one of Elle's levels, such as `snapshot-isolation`
    /// (default: the level in an exported history, or else `strict-serializable`). For objects, use `linearizable` (the
    /// default), `eventual` (sets, counters, queues and banks), `bounds` (counters), or `ordered` or `strict` (queues
    /// with `:ack`)
    #[arg(long, value_name = "LEVEL")]
    pub level: Option<String>,
    /// Treat each key as a separate object. Without a `:key` field, each `:value` is read as `[key value]`. With
    /// `=false`, check a single object [default: on if the history is unambiguous]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub independent: Option<bool>,
    /// Each object's initial value, count or elements, in EDN or JSON; for a bank, the balances or their total
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Option<Value>,
    /// Allow negative account balances in a bank
    #[arg(long)]
    pub allow_negative_balances: bool,
    /// Limit each search to this many steps (unstable)
    #[arg(long, value_name = "N", default_value_t = check::BUDGET)]
    pub budget: u64,
    /// If the check fails, draw the violation as an HTML page in FILE
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Overwrite the output file even if you edited it or `dst` did not write it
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
Events are taken in file order; if the order of `:time` changes the verdict, it is inconclusive. \
The level `eventual` requires that nothing is lost \
by the end of the history, like Jepsen's set-full and total-queue checkers and Maelstrom's g-set and pn-counter. The \
level `bounds` corresponds to Jepsen's counter checker.

A history from `dst export` names the model to use. If no general model fits the operations, the verdict is unknown. \
For a history from Maelstrom, the model is the name of the workload.

Examples:
  # check that a Jepsen history is linearizable, and draw the violation if it is not
  cargo dst check-history etcd.edn --model register -o etcd.html

  # export the transactions from a run of the example system txn, which needs a clone of Seedbed
  cargo dst export scenarios/txn/snapshot.toml 1 --history history.edn

  # check those transactions for snapshot isolation
  cargo dst check-history history.edn --model list-append --level snapshot-isolation

The exit code is 0 if the history passes, 1 if it fails, 2 if it is malformed, and 4 if the verdict is unknown. The \
verdict is unknown if the search was incomplete, if all reads or all writes were unsuccessful, or if a kind of \
operation never took effect in 5 unanswered attempts or 20 refused ones.";

/// Checks a history.
///
/// # Errors
///
/// If the history is unreadable or does not fit the model, or the page cannot be written.
pub(crate) fn run(args: &CheckHistoryArgs, console: &Console) -> Result<Exit> {
    let is_stdin = args.file == Path::new("-");
    let name = if is_stdin { "standard input".to_owned() } else { args.file.display().to_string() };
    let output = args.output.as_deref().map(|file| Destination::check_or_force(file, Kind::Page, args.force));
    let output = output.transpose()?;

    let help = "`dst check-history --help` describes the operations of each model";
    let malformed = |error: ParseError| BadInput::error(format!("{name}:{error}"), help);
    let bytes = if is_stdin { files::read_stream(io::stdin()) } else { files::read(&args.file) };
    let bytes = bytes.map_err(|error| {
        BadInput::error(
            format!("cannot read `{name}`: {error}"),
            "specify a file that contains a history in Jepsen's format",
        )
    })?;
    let text = text_file::decode(&bytes)
        .map_err(|error| BadInput::error(format!("cannot read `{name}`: {error}"), "UTF-16 needs a byte order mark"))?;
    drop(bytes);

    let mut options = Options::default();
    options.model = args.model;
    options.level = args.level.clone();
    options.independent = args.independent;
    options.initial = args.initial.clone();
    options.allow_negative_balances = args.allow_negative_balances;
    options.budget = args.budget;
    let (judgement, history) = judge(&text, options).map_err(|error| match error {
        Error::Event(error) => malformed(error),
        Error::Options { title, help } => BadInput::error(title, format!("{help}; see `dst check-history --help`")),
        other => other.into(),
    })?;

    if args.json {
        let mut object = serde_json::json!(judgement);
        object["type"] = "history".into();
        console.json(&object)?;
    } else {
        console.print(format!("{judgement}\n"))?;
    }
    if let Some(file) = &output
        && judgement.verdict == Validity::Fail
    {
        let place = |at| history.place(at);
        let page = page::of_history(&name, &judgement.to_string(), judgement.details.as_deref(), &place);
        file.write(page)?;
        console.say(format!("page: {}\n", text::quoted(&file.path().display().to_string())));
    } else if output.is_some() {
        console.say("no page was written, because the history has no violation to show\n");
    }
    Ok(match judgement.verdict {
        Validity::Pass => Exit::Passed,
        Validity::Unknown => Exit::Inconclusive,
        Validity::Fail => Exit::BugFound,
    })
}

/// Checks the text of a history. If it has the recording of its run, that is judged as the run has judged it.
fn judge(text: &str, options: Options) -> Result<(Judgement, History), Error> {
    let (operations, appended) = history::split(text)?;
    let mut notes = Vec::new();
    let Appendix { mut of_clients, accepted_failures } = match appended {
        Appended::Valid(appendix) => appendix,
        Appended::Outdated => {
            notes.push("the operations were edited, so the recording in the last line is not checked".to_owned());
            Appendix::default()
        }
    };
    if options.model.is_some() && of_clients.as_ref().is_some_and(|recording| recording.options.model != options.model)
    {
        notes.push("the recording in the last line has another model, so it is not checked".to_owned());
        of_clients = None;
    }

    let (mut judgement, history) = if let Some(recording) = of_clients {
        judge_recording(*recording, options)?
    } else {
        let history = History::parse(operations)?;
        (history.check(&options)?, history)
    };

    history.require_progress(&mut judgement);

    // The conditions of an entry in `known` concern the whole run, and other options may reveal another violation.
    if judgement.verdict != Validity::Pass && !accepted_failures.is_empty() {
        let signatures = accepted_failures.join("`, `");
        notes.push(format!(
            "the run's scenario accepted `{signatures}` as a known or expected failure; this command tolerates none"
        ));
    }
    judgement.notes.extend(notes);
    Ok((judgement, history))
}

/// Checks a recording. The options of its run apply wherever `options` has none.
fn judge_recording(mut recording: Recording, mut options: Options) -> Result<(Judgement, History), Error> {
    let own = recording.options;
    options.model = own.model;
    options.level = options.level.or(own.level);
    options.initial = options.initial.or(own.initial);
    options.allow_negative_balances |= own.allow_negative_balances;
    recording.options = options;
    recording.judge()
}
