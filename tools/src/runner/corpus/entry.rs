//! A corpus entry: a small TOML file that identifies a run and its expected outcome.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;
use sim::scenario::{self, Diagnostic, ScenarioError, Source, suggest};
use toml::Spanned;

use crate::base::text;
use crate::runner::registry::Registry;
use crate::runner::scenarios;
use crate::runner::target::Target;

/// The expected outcome of a passing run.
pub(crate) const PASS: &str = "pass";

/// The format of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    #[serde(default)]
    note: String,
    scenario: Spanned<String>,
    seed: u64,
    #[serde(default)]
    planted: Vec<Spanned<String>>,
    expect: String,
    digest: Option<Spanned<String>>,
    world: Option<Spanned<String>>,
}

/// An entry whose form is right.
pub(crate) struct Entry {
    /// The file.
    pub path: String,
    source: Arc<str>,
    /// Why the run is in the corpus.
    pub note: String,
    scenario: Spanned<String>,
    /// The seed.
    pub seed: u64,
    planted: Vec<Spanned<String>>,
    /// The expected outcome: [`PASS`] or a signature.
    pub expect: String,
    /// The digests of the run that was recorded. A run of programs has none: they change with each build and library.
    pub digests: Option<Digests>,
}

/// The digests of an entry.
pub(crate) struct Digests {
    /// The digest of the run.
    pub digest: Spanned<String>,
    /// The world digest, which covers everything that the system can observe.
    pub world: Spanned<String>,
}

/// Why an entry cannot be run.
pub(crate) enum Unready {
    /// The scenario no longer exists.
    Gone(ScenarioError),
    /// The entry or its scenario is invalid.
    Wrong(ScenarioError),
}

impl Unready {
    /// The underlying error.
    pub(crate) fn into_error(self) -> ScenarioError {
        let (Unready::Gone(error) | Unready::Wrong(error)) = self;
        error
    }
}

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    ///
    /// If the file is unreadable or malformed.
    pub(crate) fn load(path: &Path) -> Result<Entry, ScenarioError> {
        let name = path.display().to_string();
        match fs::read_to_string(path) {
            Ok(source) => Entry::parse(&name, &source),
            Err(error) => {
                let problem = Diagnostic::error(format!("cannot read the entry: {error}"))
                    .help("give the path of a file that `cargo dst corpus add` wrote");
                Err(ScenarioError::new(Source::new(&name, ""), vec![problem]))
            }
        }
    }

    /// Reads the text of an entry.
    ///
    /// # Errors
    ///
    /// If the text is malformed.
    pub(crate) fn parse(path: &str, source: &str) -> Result<Entry, ScenarioError> {
        let Table { note, scenario, seed, planted, expect, digest, world } = scenario::read(path, source)?;
        for text in digest.iter().chain(&world) {
            if text.get_ref().len() != 32 || !text.get_ref().bytes().all(|byte| byte.is_ascii_hexdigit()) {
                let problem = Diagnostic::error("not a digest").at(text.span());
                let problem = problem.label("expected 32 hexadecimal digits").help(
                    "the run's own, as `cargo dst replay SCENARIO SEED` prints it; `cargo dst corpus add` records it",
                );
                return Err(ScenarioError::new(Source::new(path, source), vec![problem]));
            }
        }
        if let (Some(only), None) | (None, Some(only)) = (&digest, &world) {
            let problem = Diagnostic::error("expected both `digest` and `world`, found one").at(only.span());
            let problem = problem.help("`cargo dst corpus add` records both");
            return Err(ScenarioError::new(Source::new(path, source), vec![problem]));
        }
        let digests = digest.zip(world).map(|(digest, world)| Digests { digest, world });
        let (path, source) = (path.to_owned(), Arc::from(source));
        Ok(Entry { path, source, note, scenario, seed, planted, expect, digests })
    }

    /// The scenario file.
    pub(crate) fn scenario(&self) -> &str {
        self.scenario.get_ref()
    }

    /// The planted bugs that are on.
    pub(crate) fn planted(&self) -> Vec<String> {
        self.planted.iter().map(|name| name.get_ref().clone()).collect()
    }

    /// The text of the file.
    pub(crate) fn source(&self) -> &str {
        &self.source
    }

    /// The command that makes its run again.
    pub(crate) fn replay(&self) -> String {
        format!("cargo dst replay {}", text::quoted(&self.path))
    }

    /// Finds scenario and planted bugs.
    ///
    /// # Errors
    ///
    /// If the scenario or a planted bug does not exist, or the scenario is invalid.
    pub(crate) fn ready<'a>(&self, registry: &'a Registry<'_>) -> Result<Target<'a>, Unready> {
        let error = |problem| ScenarioError::new(Source::new(&self.path, &self.source), vec![problem]);
        let at_scenario = |title: String| Diagnostic::error(title).at(self.scenario.span());
        let path = Path::new(self.scenario());
        if !path.is_file() {
            let problem = at_scenario(format!("there is no scenario `{}`", path.display()));
            let help =
                "name the scenario's new place; if it is gone for good, so is this entry: cargo dst corpus prune";
            return Err(Unready::Gone(error(problem.label("not a file, seen from the current folder").help(help))));
        }
        let loaded = scenarios::load_one(path, registry).map_err(Unready::Wrong)?;
        if loaded.frozen.is_some() {
            let problem = at_scenario("a frozen run has no seeds".to_owned());
            let help = "name the scenario that it was frozen from, or replay the frozen run itself";
            return Err(Unready::Wrong(error(problem.label("a frozen run").help(help))));
        }
        let system = &loaded.entry.description;
        if self.digests.is_some() != system.executables.is_empty() {
            let problem = match &self.digests {
                None => at_scenario("expected `digest` and `world`, found neither".to_owned())
                    .label("only entries of systems with executables have none")
                    .help("`cargo dst corpus add --force` records them"),
                Some(digests) => {
                    Diagnostic::error(format!("`{}` runs programs, so its entries have no digests", system.name))
                        .at(digests.digest.span())
                        .label("it would change with each build and library")
                        .help("remove `digest` and `world`")
                }
            };
            return Err(Unready::Wrong(error(problem)));
        }
        for name in &self.planted {
            if loaded.entry.planted_info(name.get_ref()).is_none() {
                let known = system.planted.iter().map(|planted| planted.name.as_str());
                let title = format!("`{}` has no planted bug `{}`", system.name, name.get_ref());
                let problem = Diagnostic::error(title).at(name.span()).label("no bug has this name");
                let help = suggest(name.get_ref(), "its planted bugs", known);
                return Err(Unready::Wrong(error(problem.help(help))));
            }
        }
        Ok(Target { loaded, planted: self.planted() })
    }
}

/// Whether the file is an entry of a corpus and not a scenario.
pub(crate) fn is_entry(path: &Path) -> bool {
    let Ok(text) = fs::read_to_string(path) else { return false };
    let Ok(table) = toml::de::DeTable::parse(&text) else { return false };
    let table = table.get_ref();
    !table.contains_key("system") && ["scenario", "seed", "digest"].iter().any(|key| table.contains_key(*key))
}
