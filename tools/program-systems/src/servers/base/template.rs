//! Texts with placeholders, such as `--peers={peers:7000}`, which are filled in for each node and each request.
//!
//! "Placeholders" in the book's page on programs describes the syntax.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use seedbed::NodeId;
use seedbed::scenario::{Diagnostic, suggest};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use toml::Value;

/// The role on which workloads run.
pub(crate) const CLIENT: &str = "client";

/// The owner of the placeholders whose values come from the environment.
pub(crate) const VARIABLES: &str = "variables";

/// The placeholders that each node has.
const NODE_WORDS: [&str; 6] = ["index", "name", "ip", "nodes", "peers", "servers"];

/// The placeholders of a node that stand for a list of nodes.
const LIST_WORDS: [&str; 3] = ["nodes", "peers", "servers"];

/// The placeholders that requests can have.
const REQUEST_WORDS: [&str; 9] = ["key", "value", "old", "from", "id", "host", "port", "body", "length"];

/// A node as placeholders see it. It is known before the run begins.
#[derive(Clone)]
pub(crate) struct Node {
    pub id: NodeId,
    pub name: String,
    pub role: String,
    /// Its index within its role, from 0.
    pub index: usize,
}

/// The values of further placeholders, such as `{key}`, by their names.
pub(crate) type Values = BTreeMap<String, String>;

/// The placeholders that the scenario defines, by their names. An entry of a table is named `table.entry`.
pub(crate) type Settings = BTreeMap<String, Template>;

/// A text, or a table of texts that are drawn together.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(dead_code, reason = "it only describes what `read_settings` accepts")]
pub(crate) enum Setting {
    Text(Template),
    Table(BTreeMap<String, Template>),
}

/// Reads the table `settings`.
pub(crate) fn read_settings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Settings, D::Error> {
    let mut settings = Settings::new();
    for (name, value) in BTreeMap::<String, Value>::deserialize(deserializer)? {
        // Loading the scenario has turned `include = PATH` into `include = [PATH, TEXT]`.
        if let Some(text) = value.get("include").and_then(|include| include.get(1)?.as_str()) {
            // An included file has no placeholders, so its braces are escaped.
            let template = Template::new(&text.replace('{', "{{"));
            settings.insert(name, Template { include: Some(value.clone()), ..template });
            continue;
        }
        let entries = match value {
            Value::Table(table) => table.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)).collect(),
            value => vec![(name, value)],
        };
        for (name, value) in entries {
            let text = Template::from_toml(value).map_err(|error| error.label(format!("in `{name}`")).into_serde())?;
            settings.insert(name, text);
        }
    }
    Ok(settings)
}

/// What the placeholders of a text stand for.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub nodes: &'a [Node],
    pub this: &'a Node,
    pub values: &'a Values,
    pub settings: &'a Settings,
    /// The values of `{variables.NAME}`.
    pub variables: &'a Values,
}

/// A string that may contain placeholders such as `{name}`, `{server-0.ip}`, `{peers:7000}` and
/// `{nodes:{name}=http://{ip}}`. Write `{{` for a literal brace. A number or a boolean is converted to text, so the
/// value can be drawn.
#[derive(Clone, JsonSchema)]
#[schemars(with = "String", extend("type" = ["string", "number", "boolean"]))]
pub(crate) struct Template {
    text: String,
    parts: Vec<Part>,
    /// For a setting that is the text of a file, its table. A frozen run keeps that, and so still names the file.
    include: Option<Value>,
}

#[derive(Clone)]
enum Part {
    Text(String),
    Placeholder(Placeholder),
}

/// A placeholder, whose full form is `{owner.word:each}`. For example, `{db.nodes:http://{ip}}` has the owner `db`
/// and the word `nodes`, and lists `http://{ip}` for each node of that role.
#[derive(Clone)]
struct Placeholder {
    /// A node, a role, or a table of settings. By default, the placeholder is about the node of the scope.
    owner: Option<String>,
    word: String,
    /// The text for each node of a list, or a port.
    each: Option<Template>,
}

impl<'de> Deserialize<'de> for Template {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Template, D::Error> {
        Template::from_toml(Value::deserialize(deserializer)?).map_err(Diagnostic::into_serde)
    }
}

impl Serialize for Template {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.include {
            Some(table) => table.serialize(serializer),
            None => self.text.serialize(serializer),
        }
    }
}

impl Template {
    /// Parses a text. Braces that begin no placeholder, such as those of JSON, are kept as text.
    pub(crate) fn new(text: &str) -> Template {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            let (part, after) = match Placeholder::parse(after) {
                Some((placeholder, after)) => (Part::Placeholder(placeholder), after),
                // Both `{` and the escape `{{` stand for one brace.
                None => (Part::Text("{".to_owned()), after.strip_prefix('{').unwrap_or(after)),
            };
            parts.extend([Part::Text(before.to_owned()), part]);
            rest = after;
        }
        parts.push(Part::Text(rest.to_owned()));
        Template { text: text.to_owned(), parts, include: None }
    }

    fn from_toml(value: Value) -> Result<Template, Diagnostic> {
        match value {
            Value::String(text) => Ok(Template::new(&text)),
            Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => Ok(Template::new(&value.to_string())),
            _ => Err(Diagnostic::error(format!("expected a string, a number or a boolean, found {value}"))),
        }
    }

    /// The text as the scenario has it.
    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.parts.iter().filter_map(|part| match part {
            Part::Placeholder(placeholder) => Some(placeholder),
            Part::Text(_) => None,
        })
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.placeholders().next().is_none()
    }

    /// Whether the text has a placeholder with this word, at any depth.
    pub(crate) fn uses(&self, word: &str) -> bool {
        self.placeholders().any(|placeholder| {
            placeholder.word == word || placeholder.each.as_ref().is_some_and(|each| each.uses(word))
        })
    }

    /// The error for a placeholder that no node has. Unlike [`Template::try_fill`], it needs no cluster.
    pub(crate) fn unknown_word(&self) -> Option<Diagnostic> {
        let unknown = self.placeholders().find(|placeholder| !NODE_WORDS.contains(&placeholder.word.as_str()))?;
        Some(unknown.unknown([].into_iter()))
    }

    /// Checks that the scope has a value for each placeholder.
    pub(crate) fn validate(&self, scope: Scope<'_>) -> Result<(), Diagnostic> {
        self.try_fill(scope, str::to_owned).map(drop)
    }

    /// Fills in the placeholders. This panics unless the text has been validated in such a scope.
    pub(crate) fn fill(&self, scope: Scope<'_>) -> String {
        self.try_fill(scope, str::to_owned).unwrap_or_else(|error| panic!("{} in `{}`", error.title, self.text))
    }

    /// Fills in the placeholders, with `escape` applied to the value of each.
    pub(crate) fn try_fill(&self, scope: Scope<'_>, escape: fn(&str) -> String) -> Result<String, Diagnostic> {
        let mut filled = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => filled += text,
                Part::Placeholder(placeholder) => {
                    let value = placeholder.value(scope)?;
                    filled += &escape(&value);
                }
            }
        }
        Ok(filled)
    }

    fn is_port(&self) -> bool {
        self.text.bytes().all(|byte| byte.is_ascii_digit())
    }
}

impl Placeholder {
    /// Reads what follows an opening brace, and returns the text after the closing one.
    fn parse(text: &str) -> Option<(Placeholder, &str)> {
        let name_len = text.find(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c))?;
        let (name, rest) = text.split_at(name_len);
        let (owner, word) = match name.rsplit_once('.') {
            Some((owner, word)) => (Some(owner), word),
            None => (None, name),
        };
        if !is_word(word) || owner.is_some_and(|owner| !owner.starts_with(|c: char| c.is_ascii_alphabetic())) {
            return None;
        }

        let (each, rest) = match rest.strip_prefix(':') {
            Some(rest) => {
                let (each, rest) = split_at_closing_brace(rest)?;
                (Some(Template::new(each)), rest)
            }
            None => (None, rest.strip_prefix('}')?),
        };
        // Any placeholder can have a port, but only a list can have a text for each node.
        if each.as_ref().is_some_and(|each| !each.is_port()) && !LIST_WORDS.contains(&word) {
            return None;
        }
        Some((Placeholder { owner: owner.map(str::to_owned), word: word.to_owned(), each }, rest))
    }

    /// Returns the text that replaces the placeholder. It is looked up among the values of the scope, then among the
    /// variables and the settings, and then among the properties of the nodes.
    fn value(&self, scope: Scope<'_>) -> Result<String, Diagnostic> {
        if self.owner.is_none()
            && let Some(value) = scope.values.get(&self.word)
        {
            return Ok(self.with_port(value));
        }
        if self.owner.as_deref() == Some(VARIABLES) && !scope.variables.is_empty() {
            let Some(value) = scope.variables.get(&self.word) else {
                let help = suggest(&self.word, VARIABLES, scope.variables.keys().map(String::as_str));
                return Err(Diagnostic::error(format!("unknown placeholder `{VARIABLES}.{}`", self.word)).help(help));
            };
            return Ok(self.with_port(value));
        }
        if let Some(setting) = self.find_setting(scope.settings)? {
            // A setting cannot refer to other settings, so that there can be no cycle.
            let value = setting.try_fill(Scope { settings: &Settings::new(), ..scope }, str::to_owned)?;
            return Ok(self.with_port(&value));
        }

        // A role stands for its first node.
        let owner = match &self.owner {
            Some(owner) => named(scope.nodes, owner)?[0],
            None => scope.this,
        };
        match self.word.as_str() {
            "index" => Ok(self.with_port(&owner.index.to_string())),
            "name" => Ok(self.with_port(&owner.name)),
            "ip" => Ok(self.with_port(&owner.id.host().ip().to_string())),
            "nodes" => self.list_nodes(scope, |node| node.role == owner.role),
            "peers" => self.list_nodes(scope, |node| node.role == owner.role && node.id != owner.id),
            "servers" => self.list_nodes(scope, |node| node.role != CLIENT),
            _ => Err(self.unknown(scope.values.keys().chain(scope.settings.keys()))),
        }
    }

    /// Returns the setting that the placeholder names, if any. It is an error if its owner is a table of settings that
    /// lacks the entry.
    fn find_setting<'s>(&self, settings: &'s Settings) -> Result<Option<&'s Template>, Diagnostic> {
        let Some(table) = &self.owner else { return Ok(settings.get(&self.word)) };
        let whole_name = format!("{table}.{}", self.word);
        if let Some(setting) = settings.get(&whole_name) {
            return Ok(Some(setting));
        }

        let prefix = format!("{table}.");
        let entries = Vec::from_iter(settings.keys().filter(|name| name.starts_with(&prefix)));
        if entries.is_empty() {
            return Ok(None);
        }
        let help = suggest(&whole_name, "settings", entries.into_iter().map(String::as_str));
        Err(Diagnostic::error(format!("unknown placeholder `{whole_name}`")).help(help))
    }

    /// Returns the text of a list such as `{peers}`. Commas separate its items, unless each ends with a separator.
    fn list_nodes(&self, scope: Scope<'_>, is_listed: impl Fn(&Node) -> bool) -> Result<String, Diagnostic> {
        let item_template = self.each.as_ref().filter(|each| !each.is_port());
        let mut items = Vec::new();
        for node in scope.nodes.iter().filter(|node| is_listed(node)) {
            let item = match item_template {
                Some(template) => template.try_fill(Scope { this: node, ..scope }, str::to_owned)?,
                None => self.with_port(&node.name),
            };
            items.push(item);
        }
        let has_separator = item_template.is_some_and(|template| template.text.ends_with([' ', '\n', ';']));
        Ok(items.join(if has_separator { "" } else { "," }))
    }

    /// Appends the port of a placeholder such as `{ip:80}`, if it has one.
    fn with_port(&self, value: &str) -> String {
        match &self.each {
            Some(port) if port.is_port() => format!("{value}:{}", port.text),
            _ => value.to_owned(),
        }
    }

    /// The error for an unknown word. It suggests the words of nodes and, if there is no owner, the `further` ones.
    fn unknown<'a>(&self, further: impl Iterator<Item = &'a String>) -> Diagnostic {
        let known = further.map(String::as_str).filter(|_| self.owner.is_none()).chain(NODE_WORDS);
        Diagnostic::error(format!("unknown placeholder `{}`", self.word))
            .label("write `{{` for a literal brace")
            .help(suggest(&self.word, "placeholders", known))
    }
}

/// Splits the text after an opening brace at the matching closing brace, which belongs to neither part.
fn split_at_closing_brace(text: &str) -> Option<(&str, &str)> {
    let mut depth = 1;
    for (at, c) in text.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 1 => return Some((&text[..at], &text[at + 1..])),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// Checks that a setting can have this name.
pub(crate) fn check_name(name: &str) -> Result<(), Diagnostic> {
    if !name.splitn(2, '.').all(is_word) {
        Err(Diagnostic::error(format!("expected a name of lower-case letters, digits and `_`, found {name:?}")))
    } else if NODE_WORDS.contains(&name) || REQUEST_WORDS.contains(&name) {
        Err(Diagnostic::error(format!("the placeholder `{name}` is built in")).help("give the setting another name"))
    } else {
        Ok(())
    }
}

/// The node of this name, or the nodes of this role. The list is not empty.
pub(crate) fn named<'a>(nodes: &'a [Node], name: &str) -> Result<Vec<&'a Node>, Diagnostic> {
    let found: Vec<_> = nodes.iter().filter(|node| node.name == name || node.role == name).collect();
    if found.is_empty() {
        let roles = nodes.iter().filter(|node| node.index == 0).map(|node| node.role.as_str());
        let help = suggest(name, "roles and nodes", roles.chain(nodes.iter().map(|node| node.name.as_str())));
        return Err(Diagnostic::error(format!("expected a role or a node, found `{name}`")).help(help));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills in a text on the node `a-1` of the cluster `a-0`, `a-1`, `b-0` and `client-0`, whose addresses begin at
    /// 10.0.0.1. `{key}` is `k`.
    fn fill(text: &str) -> Result<String, String> {
        let roles = [("a", 0), ("a", 1), ("b", 0), (CLIENT, 0)];
        let node = |(id, (role, index)): (u16, (&str, usize))| Node {
            id: NodeId::new(id),
            name: format!("{role}-{index}"),
            role: role.to_owned(),
            index,
        };
        let nodes: Vec<_> = (0..).zip(roles).map(node).collect();
        let values = &[("key".into(), "k".into())].into();
        let scope =
            Scope { nodes: &nodes, this: &nodes[1], values, settings: &Settings::new(), variables: &Values::new() };
        Template::new(text).try_fill(scope, str::to_owned).map_err(|error| error.title)
    }

    #[test]
    fn placeholders_stand_for_nodes_lists_and_values() {
        for (text, expected) in [
            ("{index} {name} {ip:80} {key}", "1 a-1 10.0.0.2:80 k"),
            ("{nodes} {peers:7} {servers}", "a-0,a-1 a-0:7 a-0,a-1,b-0"),
            ("{b-0.ip} {b.name} {client.nodes} {a-0.peers}", "10.0.0.3 b-0 client-0 a-1"),
            ("{nodes:{name}=http://{ip}/{key}}", "a-0=http://10.0.0.1/k,a-1=http://10.0.0.2/k"),
            ("{nodes:server.{index}\n}{b.nodes:{ip} }", "server.0\nserver.1\n10.0.0.3 "),
        ] {
            assert_eq!(fill(text).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn other_braces_are_text() {
        for text in [r#"{"a":{"b":[{}]}}"#, r"\d{8} ${HOME} {a: 1} {1.x} {", "{nodes:{name"] {
            assert_eq!(fill(text).as_deref(), Ok(text));
        }
        assert_eq!(fill(r#"{{name} {{{name}} {"a":{key}}"#).as_deref(), Ok(r#"{name} {a-1} {"a":k}"#));
    }

    #[test]
    fn an_unknown_word_or_owner_is_an_error() {
        assert_eq!(fill("{nodes:{nam}}").unwrap_err(), "unknown placeholder `nam`");
        assert_eq!(fill("{a.key}").unwrap_err(), "unknown placeholder `key`");
        assert_eq!(fill("{a-2.ip}").unwrap_err(), "expected a role or a node, found `a-2`");
    }
}
