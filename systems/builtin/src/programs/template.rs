//! Texts with placeholders for a node.

use schemars::JsonSchema;
use seedbed::scenario::{Diagnostic, suggest};
use seedbed::{NodeId, group, node};
use serde::{Deserialize, Deserializer, Serialize};
use toml::Value;

use super::params::{CLIENT, Params};

const PLACEHOLDERS: [&str; 6] = ["index", "name", "ip", "nodes", "peers", "servers"];

/// A text in which {index}, {name}, {ip}, {nodes} and {peers} stand for the node and its role, and {servers} for all
/// nodes but the clients. {peers:7000} adds a port to each name, and {{ is a brace. A number or a boolean stands for
/// its text, so that it can be drawn.
#[derive(Clone, Serialize, JsonSchema)]
#[schemars(extend("type" = ["string", "number", "boolean"]))]
pub(super) struct Template(String);

impl<'de> Deserialize<'de> for Template {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Template, D::Error> {
        Template::try_from(Value::deserialize(deserializer)?).map_err(Diagnostic::into_serde)
    }
}

impl TryFrom<Value> for Template {
    type Error = Diagnostic;

    fn try_from(value: Value) -> Result<Template, Diagnostic> {
        let text = match value {
            Value::String(text) => text,
            Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => value.to_string(),
            _ => return Err(Diagnostic::error(format!("expected a string, a number or a boolean, found {value}"))),
        };
        let mut unknown = None;
        replace(&text, |word, _| {
            unknown = unknown.take().or((!PLACEHOLDERS.contains(&word)).then(|| word.to_owned()));
            Vec::new()
        });
        let Some(word) = unknown else { return Ok(Template(text)) };
        let help = suggest(&word, "placeholders", PLACEHOLDERS);
        Err(Diagnostic::error(format!("unknown placeholder `{word}`"))
            .label("a plain brace before a word is `{{`")
            .help(help))
    }
}

impl Template {
    /// The text for the running node.
    pub(super) fn fill(&self, params: &Params) -> String {
        let (this, nodes) = (node::this(), group::home().nodes());
        let names = |is_wanted: &dyn Fn(NodeId) -> bool| -> Vec<String> {
            nodes.iter().filter(|node| is_wanted(**node)).map(|node| node.name()).collect()
        };
        replace(&self.0, |word, port| {
            let values = match word {
                "index" => vec![nodes.iter().take_while(|node| **node != this).count().to_string()],
                "ip" => vec![this.ip().to_string()],
                "name" => vec![this.name()],
                "peers" => names(&|node| node != this),
                "servers" => {
                    let roles = params.roles.keys().filter(|role| *role != CLIENT);
                    roles.flat_map(|role| node::of_role(role)).map(NodeId::name).collect()
                }
                _ => names(&|_| true),
            };
            values.into_iter().map(|value| value + port).collect()
        })
    }
}

/// Replaces each `{word}` and `{word:digits}` by a list with commas. Other braces, such as those of JSON, stay.
fn replace(mut text: &str, mut values: impl FnMut(&str, &str) -> Vec<String>) -> String {
    let mut done = String::new();
    while let Some((before, after)) = text.split_once('{') {
        done += before;
        let port = after.trim_start_matches(|c: char| c.is_ascii_lowercase());
        let end = port.strip_prefix(':').map_or(port, |port| port.trim_start_matches(|c: char| c.is_ascii_digit()));
        let (word, port) = (&after[..after.len() - port.len()], &port[..port.len() - end.len()]);
        text = match end.strip_prefix('}').filter(|_| !word.is_empty()) {
            Some(rest) => {
                done += &values(word, port).join(",");
                rest
            }
            None => {
                done.push('{');
                after.strip_prefix('{').unwrap_or(after)
            }
        };
    }
    done + text
}
