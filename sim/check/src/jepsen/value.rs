//! The values of EDN and JSON.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// A value in a history. It is parsed from EDN or JSON, and displayed as EDN.
///
/// Equality follows Clojure's rules. `1` and `1N` are equal, and so are `[1 2]` and `(1 2)`. `1`, `1.0` and `"1"` are
/// all different, and so are `:a`, `"a"` and `a`. Unlike in Clojure, `##NaN` equals itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Value {
    /// `nil` or `null`.
    #[default]
    Nil,
    /// `true` or `false`.
    Bool(bool),
    /// A 64-bit integer.
    Int(i64),
    /// Any other number, in a canonical spelling.
    Number(Box<str>),
    /// A string.
    String(Box<str>),
    /// A character.
    Char(char),
    /// A keyword, without its colon.
    Keyword(Box<str>),
    /// A symbol.
    Symbol(Box<str>),
    /// A vector, a list or an array.
    Seq(Box<[Value]>),
    /// A set, in ascending order.
    Set(Box<[Value]>),
    /// A map or an object, in ascending order of its keys.
    Map(Box<[(Value, Value)]>),
    /// A tag without its `#`, and the value.
    Tagged(Box<(Box<str>, Value)>),
}

impl Value {
    /// Returns the text of a keyword, a string or a symbol. All three count as names, because JSON has no keywords.
    pub fn name(&self) -> Option<&str> {
        match self {
            Value::String(name) => Some(name.strip_prefix(':').unwrap_or(name)),
            Value::Keyword(name) | Value::Symbol(name) => Some(name),
            _ => None,
        }
    }

    /// The items of a vector, a list or an array.
    pub fn items(&self) -> Option<&[Value]> {
        if let Value::Seq(items) = self { Some(items) } else { None }
    }

    /// Returns the value of the map field with this [name](Value::name).
    pub fn field(&self, name: &str) -> Option<&Value> {
        let Value::Map(fields) = self else { return None };
        fields.iter().find(|(key, _)| key.name() == Some(name)).map(|(_, value)| value)
    }

    /// Converts the value to JSON. Map keys, and values that JSON cannot represent, become strings.
    pub fn to_json(&self) -> Json {
        let text = |value: &Value| match value {
            Value::String(text) | Value::Keyword(text) => text.to_string(),
            other => other.to_string(),
        };
        match self {
            Value::Nil => Json::Null,
            Value::Bool(yes) => Json::Bool(*yes),
            Value::Int(number) => Json::from(*number),
            Value::Number(number) => number.parse().map_or_else(|_| Json::String(text(self)), Json::Number),
            Value::Seq(items) | Value::Set(items) => items.iter().map(Value::to_json).collect(),
            Value::Map(fields) => {
                Json::Object(fields.iter().map(|(key, value)| (text(key), value.to_json())).collect())
            }
            _ => Json::String(text(self)),
        }
    }

    /// The [name](Value::name) of the value if it has one, and otherwise its EDN. The keys of a map are strings in
    /// JSON, so `1` and `"1"` have the same text.
    pub(crate) fn to_plain_text(&self) -> String {
        match self.name() {
            Some(name) => name.to_owned(),
            None => self.to_string(),
        }
    }

    pub(super) fn is_nil(&self) -> bool {
        matches!(self, Value::Nil)
    }

    pub(super) fn pair(&self) -> Option<&[Value; 2]> {
        self.items()?.try_into().ok()
    }

    pub(super) fn integer(&self) -> Result<i64, String> {
        if let Value::Int(number) = self { Ok(*number) } else { Err(self.expected("a 64-bit integer")) }
    }

    pub(super) fn natural(&self) -> Result<u64, String> {
        let number = match self {
            Value::Int(number) => u64::try_from(*number).ok(),
            Value::Number(number) => number.parse().ok(),
            _ => None,
        };
        number.ok_or_else(|| self.expected("a non-negative integer"))
    }

    pub(super) fn boolean(&self) -> Result<bool, String> {
        if let Value::Bool(yes) = self { Ok(*yes) } else { Err(self.expected("`true` or `false`")) }
    }

    /// The items of a vector; `nil` is an empty one.
    pub(super) fn list(&self) -> Result<&[Value], String> {
        if self.is_nil() { Ok(&[]) } else { self.items().ok_or_else(|| self.expected("a vector")) }
    }

    /// The items of a set or a vector; `nil` is an empty one.
    pub(super) fn elements(&self) -> Result<&[Value], String> {
        match self {
            Value::Set(items) => Ok(items),
            // `Debug` shows an empty set so, and with it an exported history.
            Value::Map(fields) if fields.is_empty() => Ok(&[]),
            _ => self.list().map_err(|_| self.expected("a set or a vector")),
        }
    }

    /// The error for a value that is not what was `expected`.
    pub(super) fn expected(&self, expected: &str) -> String {
        format!("expected {expected}, found `{}`", self.short())
    }

    /// The beginning of the value, for a message.
    pub(super) fn short(&self) -> String {
        crate::text::shortened(&self.to_string(), 100, " ...")
    }
}

impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |items: &[Value]| items.iter().map(Value::to_string).collect::<Vec<_>>().join(" ");
        match self {
            Value::Nil => f.write_str("nil"),
            Value::Bool(yes) => write!(f, "{yes}"),
            Value::Int(number) => write!(f, "{number}"),
            Value::Number(text) | Value::Symbol(text) => f.write_str(text),
            Value::String(text) => write!(f, "{}", serde_json::Value::from(&**text)),
            Value::Char(c) if c.is_control() || c.is_whitespace() => write!(f, "\\u{:04x}", u32::from(*c)),
            Value::Char(c) => write!(f, "\\{c}"),
            Value::Keyword(name) => write!(f, ":{name}"),
            Value::Seq(items) => write!(f, "[{}]", joined(items)),
            Value::Set(items) => write!(f, "#{{{}}}", joined(items)),
            Value::Map(fields) => {
                let fields: Vec<String> = fields.iter().map(|(key, value)| format!("{key} {value}")).collect();
                write!(f, "{{{}}}", fields.join(", "))
            }
            Value::Tagged(tagged) => write!(f, "#{} {}", tagged.0, tagged.1),
        }
    }
}

/// The number that a token spells.
pub(super) fn number(token: &str) -> Option<Value> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = token.strip_prefix(['+', '-']).unwrap_or(token);
    let sign = if token.starts_with('-') { "-" } else { "" };
    let other = |text: String| Some(Value::Number(text.into()));
    let integer = |magnitude: u128| {
        let text = format!("{sign}{magnitude}");
        text.parse().map_or_else(|_| other(text), |number| Some(Value::Int(number)))
    };
    let digits = unsigned.strip_suffix('N').unwrap_or(unsigned);
    if let Some(hex) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        return integer(u128::from_str_radix(hex, 16).ok()?);
    }
    if is_digits(digits) {
        // Clojure reads `010` as 8, and JSON and EDN forbid it.
        let is_padded = digits.len() > 1 && digits.starts_with('0');
        let small = token.trim_end_matches('N').parse().ok().map(Value::Int);
        return if is_padded { None } else { small.or_else(|| other(format!("{sign}{digits}"))) };
    }
    if let Some((above, below)) = unsigned.split_once('/') {
        if !is_digits(above) || !is_digits(below) {
            return None;
        }
        let (Ok(above), Ok(below)) = (above.parse::<u128>(), below.parse::<u128>()) else {
            return other(format!("{sign}{unsigned}"));
        };
        let mut divisor = above;
        let mut rest = below;
        while rest > 0 {
            (divisor, rest) = (rest, divisor % rest);
        }
        return match below.checked_div(divisor)? {
            0 => None,
            1 => integer(above / divisor),
            below => other(format!("{sign}{}/{below}", above / divisor)),
        };
    }
    match unsigned.strip_suffix('M') {
        Some(exact) if exact.contains('.') && !exact.contains(['e', 'E']) => {
            exact.parse::<f64>().ok()?;
            other(format!("{sign}{}M", exact.trim_end_matches('0').trim_end_matches('.')))
        }
        Some(exact) => exact.parse::<f64>().ok().and_then(|_| other(format!("{sign}{exact}M"))),
        // The sum makes -0.0 equal to 0.0.
        None => other(format!("{:?}", token.parse::<f64>().ok()? + 0.0)),
    }
}
