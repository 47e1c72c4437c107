//! The part of the syntax of workflows that the emulator knows. Any other key or expression fails the test.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

pub(super) type Map = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Workflow {
    pub on: Value,
    pub env: Map,
    pub jobs: BTreeMap<String, Job>,
    #[serde(rename = "name")]
    _name: IgnoredAny,
    #[serde(rename = "permissions")]
    _permissions: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Job {
    /// A name, or a list of names.
    needs: Value,
    #[serde(rename = "if")]
    pub condition: Option<String>,
    pub defaults: Value,
    pub strategy: Option<Value>,
    pub outputs: Map,
    pub steps: Vec<Step>,
    // These have no effect where one job runs at a time.
    #[serde(rename = "runs-on")]
    _runs_on: IgnoredAny,
    #[serde(rename = "timeout-minutes")]
    _timeout_minutes: IgnoredAny,
    #[serde(rename = "concurrency")]
    _concurrency: IgnoredAny,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Step {
    pub name: String,
    pub id: String,
    #[serde(rename = "if")]
    pub condition: Option<String>,
    pub timeout_minutes: Option<Value>,
    pub env: Map,
    pub run: Option<String>,
    pub uses: String,
    pub with: Map,
}

impl Workflow {
    /// The workflow that the file `caller` of a repository calls, and a context with its inputs in a run.
    pub(super) fn called_by(repository: &Path, caller: &str, run: u64) -> (Workflow, Context) {
        let read = |file: &str| fs::read_to_string(repository.join(file)).unwrap();
        let caller: Value = serde_norway::from_str(&read(caller)).unwrap();
        let call = &caller["jobs"]["sweep"];
        let workflow: Workflow = serde_norway::from_str(&read(call["uses"].as_str().unwrap())).unwrap();
        let given = call["with"].as_object().unwrap();
        let mut context = Context::default();
        context.set("github.run_id", run);
        let inputs = workflow.on["workflow_call"]["inputs"].as_object().unwrap();
        assert!(given.keys().all(|name| inputs.contains_key(name)), "{given:?}");
        for (name, input) in inputs {
            let value = context.expand(given.get(name).or(input.get("default")).expect(name));
            context.set(format!("inputs.{name}"), value);
        }
        (workflow, context)
    }
}

impl Job {
    pub(super) fn needs(&self) -> Vec<&str> {
        let list = self.needs.as_array().map_or(std::slice::from_ref(&self.needs), Vec::as_slice);
        list.iter().filter_map(Value::as_str).collect()
    }
}

/// The values of expressions, by their whole names: `github.run_id`.
#[derive(Clone, Default)]
pub(super) struct Context(BTreeMap<String, String>);

impl Context {
    pub(super) fn set(&mut self, name: impl Into<String>, value: impl ToString) {
        self.0.insert(name.into(), value.to_string());
    }

    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).unwrap_or_else(|| panic!("unknown expression `{name}`"))
    }

    /// The text of a value, with each `${{ NAME }}` replaced.
    pub(super) fn expand(&self, value: &Value) -> String {
        let Some(text) = value.as_str() else { return value.to_string() };
        let mut parts = text.split("${{");
        let start = parts.next().unwrap().to_owned();
        parts.fold(start, |text, part| {
            let (name, rest) = part.split_once("}}").unwrap();
            text + self.get(name.trim()) + rest
        })
    }

    /// The list of `${{ fromJSON(NAME) }}`.
    pub(super) fn list(&self, value: &Value) -> Vec<Value> {
        let name = value.as_str().and_then(|text| text.strip_prefix("${{ fromJSON(")?.strip_suffix(") }}"));
        serde_json::from_str(self.get(name.unwrap())).unwrap()
    }

    /// Whether a job or a step runs. Without `always()`, all before it must have succeeded.
    pub(super) fn allows(&self, condition: Option<&str>, has_succeeded: bool) -> bool {
        let terms: Vec<&str> = condition.iter().flat_map(|condition| condition.split(" && ")).collect();
        let holds = |term: &&str| match term.split(' ').collect::<Vec<_>>()[..] {
            ["always()"] => true,
            [name] => self.get(name).parse().unwrap(),
            [name, "==", literal] => format!("'{}'", self.get(name)) == literal,
            [name, "!=", other] => self.get(name) != self.get(other),
            _ => panic!("unknown condition `{term}`"),
        };
        (has_succeeded || terms.contains(&"always()")) && terms.iter().all(holds)
    }
}
