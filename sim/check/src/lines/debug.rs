//! A parser of `Debug` text.

use serde_json::{Map, Value};

/// Parses `Debug` text into JSON. Unparsable text becomes a string.
///
/// | Rust | JSON |
/// |---|---|
/// | `Put { key: "k", value: 1 }`, `{ term: 3 }` | an object; the name of a variant is left out |
/// | `Cas("k", Some(1), 2)`, `[1, 2]`, `{1, 2}` | a list |
/// | `Value(1)`, `Some(1)` | the content |
/// | `None`, `()` | null |
/// | `Done`, `server-0` | a string |
pub fn parse_debug(text: &str) -> Value {
    let mut reader = Reader { rest: text.trim() };
    match reader.value() {
        Some(value) if reader.rest.trim().is_empty() => value,
        _ => Value::String(text.to_owned()),
    }
}

struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn eat(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn word(&mut self) -> &'a str {
        self.rest = self.rest.trim_start();
        let end = self.rest.find([',', '{', '}', '(', ')', '[', ']', '"', ':', ' ']).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word
    }

    fn value(&mut self) -> Option<Value> {
        if self.rest.trim_start().starts_with('"') {
            return self.string();
        }
        if self.eat("[") {
            return Some(Value::Array(self.items("]")?));
        }
        let word = self.word();
        if self.eat("{") {
            let inside = self.rest;
            return self.fields().or_else(|| {
                self.rest = inside;
                word.is_empty().then(|| self.items("}").map(Value::Array))?
            });
        }
        if self.eat("(") {
            let mut items = self.items(")")?;
            return Some(match (items.len(), word) {
                (0, _) => Value::Null,
                (1, word) if !word.is_empty() => items.remove(0),
                _ => Value::Array(items),
            });
        }
        Some(match word {
            "" => return None,
            "None" => Value::Null,
            "true" | "false" => Value::Bool(word == "true"),
            _ => serde_json::from_str::<serde_json::Number>(word).map_or_else(|_| word.into(), Value::Number),
        })
    }

    fn items(&mut self, close: &str) -> Option<Vec<Value>> {
        let mut items = Vec::new();
        while !self.eat(close) {
            items.push(self.value()?);
            if !self.eat(",") && !self.rest.trim_start().starts_with(close) {
                return None;
            }
        }
        Some(items)
    }

    fn fields(&mut self) -> Option<Value> {
        let mut fields = Map::new();
        while !self.eat("}") {
            let key = match self.value()? {
                Value::String(key) => key,
                other => other.to_string(),
            };
            if !self.eat(":") {
                return None;
            }
            fields.insert(key, self.value()?);
            if !self.eat(",") && !self.rest.trim_start().starts_with('}') {
                return None;
            }
        }
        Some(Value::Object(fields))
    }

    fn string(&mut self) -> Option<Value> {
        let text = self.rest.trim_start().strip_prefix('"')?;
        let mut out = String::new();
        let mut letters = text.char_indices();
        while let Some((at, c)) = letters.next() {
            match c {
                '"' => {
                    self.rest = &text[at + 1..];
                    return Some(Value::String(out));
                }
                '\\' => match letters.next()?.1 {
                    'n' => out.push('\n'),
                    'r' => out.push('\r'),
                    't' => out.push('\t'),
                    '0' => out.push('\0'),
                    'u' => {
                        let code: String = letters.by_ref().map(|(_, c)| c).skip(1).take_while(|c| *c != '}').collect();
                        out.push(char::from_u32(u32::from_str_radix(&code, 16).ok()?)?);
                    }
                    other => out.push(other),
                },
                c => out.push(c),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn debug_text_is_read_as_data() {
        for (text, expected) in [
            (r#"Put { key: "k\"1\u{7}", value: 3 }"#, json!({ "key": "k\"1\u{7}", "value": 3 })),
            (r#"Cas("k", Some("a"), "b")"#, json!(["k", "a", "b"])),
            (
                "{ view: 3, primary: server-0, up: [server-1, server-2] }",
                json!({ "view": 3, "primary": "server-0", "up": ["server-1", "server-2"] }),
            ),
            ("Values({1, 2})", json!([1, 2])),
            ("Value(None)", json!(null)),
            ("()", json!(null)),
            ("Deleted(true)", json!(true)),
            ("Done", json!("Done")),
            ("-1.5", json!(-1.5)),
            (r#"{"a": (1, 2)}"#, json!({ "a": [1, 2] })),
            ("State { .. }", json!("State { .. }")),
            ("broken(", json!("broken(")),
        ] {
            assert_eq!(parse_debug(text), expected, "{text}");
        }
    }
}
