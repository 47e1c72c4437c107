//! The table `history` of the role `client`: the model and the level against which its operations are checked.

use check::jepsen::{self, Model, Options};
use schemars::JsonSchema;
use seedbed::scenario::{Diagnostic, suggest};
use serde::{Deserialize, Serialize};

use crate::servers::base::template::{Scope, Template};

/// The model for a client whose output is not a history.
const NONE: &str = "none";

/// How the clients' history is checked. The keys correspond to options of `dst check-history`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CheckSettings {
    /// The model of the data that the operations read and write. With `"none"`, each line of output counts as an
    /// operation and is not checked.
    model: String,
    /// The consistency level to check: an isolation level as Elle names it or, for some models, `"eventual"`,
    /// `"bounds"`, `"ordered"` or `"strict"`. The default is the strongest level. It can be a placeholder for a
    /// setting.
    level: Option<String>,
    /// The initial value, count or elements of each object. For a bank, this is the total balance.
    initial: Option<serde_json::Value>,
    /// Whether the balances of a bank may be negative.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    allow_negative_balances: bool,
}

impl Default for CheckSettings {
    fn default() -> CheckSettings {
        CheckSettings { model: "kv".to_owned(), level: None, initial: None, allow_negative_balances: false }
    }
}

impl CheckSettings {
    /// The model, or `None` if its name is `"none"` or unknown.
    pub(crate) fn model(&self) -> Option<Model> {
        Model::named(&self.model)
    }

    /// These settings with the placeholders in `level` replaced.
    pub(crate) fn filled(self, scope: Scope<'_>) -> Result<CheckSettings, Diagnostic> {
        let level = self.level.as_ref().map(|level| Template::new(level).try_fill(scope, str::to_owned));
        Ok(CheckSettings { level: level.transpose()?, ..self })
    }

    /// These settings with the default level.
    pub(crate) fn without_level(self) -> CheckSettings {
        CheckSettings { level: None, ..self }
    }

    /// The key, if it is set, that applies only to a history that a program prints.
    pub(crate) fn key_of_programs(&self) -> Option<&'static str> {
        self.initial.is_some().then_some("history.initial")
    }

    /// Whether a write may take time to become visible. This includes `ordered` and `strict`, the levels for message
    /// brokers.
    pub(crate) fn is_eventual(&self) -> bool {
        matches!(self.level.as_deref(), Some("eventual" | "ordered" | "strict"))
    }

    /// Converts these settings to the options of the checkers.
    pub(crate) fn options(&self) -> Options {
        let mut options = Options::default();
        options.model = self.model();
        options.level = self.level.clone();
        // The checkers have their own type of value, whose parser accepts JSON.
        options.initial = self.initial.as_ref().and_then(|initial| initial.to_string().parse().ok());
        options.allow_negative_balances = self.allow_negative_balances;
        options
    }

    /// Checks that the model exists, and that the other keys apply to it.
    pub(crate) fn validate(&self) -> Result<(), Diagnostic> {
        let options = self.options();
        if self.model == NONE {
            if options != Options::default() {
                return Err(Diagnostic::error("the model `none` takes no other settings"));
            }
            return Ok(());
        }
        if options.model.is_none() {
            let help = suggest(&self.model, "models", Model::ALL.iter().map(|model| model.names()[0]).chain([NONE]));
            return Err(Diagnostic::error(format!("unknown model `{}`", self.model)).help(help));
        }

        // The checker knows which options a model has, so it is given an empty history to check.
        match jepsen::History::default().check(&options) {
            Ok(_) => Ok(()),
            Err(jepsen::Error::Options { title, help }) => Err(Diagnostic::error(title).help(help)),
            Err(error) => Err(Diagnostic::error(error.to_string())),
        }
    }
}

/// The kinds of checker for a history. Each reports its failures under a different signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checker {
    Linearizability,
    /// The search for anomalies among transactions.
    Isolation,
    /// The rules of a bank, and of the levels below linearizability.
    Other,
}

impl Checker {
    /// The checker that the model and the level select, or `None` if the history is not checked.
    pub(crate) fn for_options(options: &Options) -> Option<Checker> {
        Some(match options.model? {
            Model::ListAppend | Model::RwRegister => Checker::Isolation,
            Model::Bank | Model::Kafka | Model::GSet | Model::PnCounter | Model::Echo | Model::UniqueIds => {
                Checker::Other
            }
            _ if options.level.as_ref().is_some_and(|level| level != "linearizable") => Checker::Other,
            _ => Checker::Linearizability,
        })
    }
}
