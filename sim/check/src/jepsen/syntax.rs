//! One parser for EDN (<https://github.com/edn-format/edn>) and JSON, which is nearly a subset of it.
//!
//! It keeps the position of each event for error messages, and reads all escapes of JSON's strings, which
//! [`write`](super::write()) produces. Tags are dropped. Tokens that JSON lacks become strings.

use serde_json::{Map, Number, Value};

use super::Event;
use crate::ParseError;

/// Bounds the recursion of the parser.
const MAX_DEPTH: usize = 64;

/// The values of a file. A vector at the top stands for its items.
pub(super) fn events(text: &str) -> Result<Vec<Event>, ParseError> {
    let mut parser = Parser { rest: text, line: 1, column: 1, depth: 0 };
    let mut events = Vec::new();
    while parser.skip().map(|()| !parser.rest.is_empty())? {
        if parser.eat("[")? {
            while !parser.eat("]")? {
                events.push(parser.event()?);
            }
        } else {
            events.push(parser.event()?);
        }
    }
    Ok(events)
}

struct Parser<'a> {
    rest: &'a str,
    /// The position of `rest`.
    line: usize,
    column: usize,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn error(&self, message: impl Into<String>) -> ParseError {
        ParseError { line: self.line, column: self.column, message: message.into() }
    }

    /// Consumes and returns the next `len` bytes.
    fn advance(&mut self, len: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(len);
        for c in taken.chars() {
            (self.line, self.column) = if c == '\n' { (self.line + 1, 1) } else { (self.line, self.column + 1) };
        }
        self.rest = rest;
        taken
    }

    fn advance_while(&mut self, goes_on: impl Fn(char) -> bool) -> &'a str {
        self.advance(self.rest.find(|c| !goes_on(c)).unwrap_or(self.rest.len()))
    }

    /// Skips whitespace, commas, comments and discarded values.
    fn skip(&mut self) -> Result<(), ParseError> {
        loop {
            self.advance_while(|c| c.is_whitespace() || c == ',');
            if self.rest.starts_with(';') {
                self.advance_while(|c| c != '\n');
            } else if self.rest.starts_with("#_") {
                self.advance(2);
                self.value()?;
            } else {
                return Ok(());
            }
        }
    }

    fn eat(&mut self, token: &str) -> Result<bool, ParseError> {
        self.skip()?;
        let is_next = self.rest.starts_with(token);
        self.advance(if is_next { token.len() } else { 0 });
        Ok(is_next)
    }

    fn event(&mut self) -> Result<Event, ParseError> {
        Ok(Event { line: self.line, column: self.column, fields: self.value()? })
    }

    fn value(&mut self) -> Result<Value, ParseError> {
        if self.depth == MAX_DEPTH {
            return Err(self.error(format!("values are nested more than {MAX_DEPTH} deep")));
        }
        self.depth += 1;
        let value = self.collection()?.map_or_else(|| self.scalar(), Ok);
        self.depth -= 1;
        value
    }

    fn collection(&mut self) -> Result<Option<Value>, ParseError> {
        for (open, close) in [("[", "]"), ("(", ")"), ("#{", "}")] {
            if self.eat(open)? {
                let mut items = Vec::new();
                while !self.eat(close)? {
                    items.push(self.value()?);
                }
                return Ok(Some(Value::Array(items)));
            }
        }
        if !self.eat("{")? {
            return Ok(None);
        }
        let mut fields = Map::new();
        while !self.eat("}")? {
            let is_quoted = self.rest.starts_with('"');
            let key = self.value()?;
            // JSON's colon. That of a keyword has a space before it and none after it.
            if is_quoted && self.rest.starts_with(':') {
                self.advance(1);
            } else {
                self.eat(": ")?;
            }
            fields.insert(key.as_str().map_or_else(|| key.to_string(), str::to_owned), self.value()?);
        }
        Ok(Some(Value::Object(fields)))
    }

    fn scalar(&mut self) -> Result<Value, ParseError> {
        if self.rest.starts_with('"') {
            return self.string().map(Value::String);
        }
        // The character after a backslash may be a delimiter.
        let escaped = self.rest.strip_prefix('\\').and_then(|rest| rest.chars().next()).map_or(0, |c| 1 + c.len_utf8());
        let len = self.rest[escaped..].find(|c: char| c.is_whitespace() || "[](){}\",;".contains(c));
        let token = self.advance(len.map_or(self.rest.len(), |len| escaped + len));
        Ok(match token {
            "" => return Err(self.error("expected a value; the file may have been cut off")),
            "nil" | "null" => Value::Null,
            "true" | "false" => Value::Bool(token == "true"),
            _ if token.starts_with('#') && !token.starts_with("##") => self.value()?,
            _ => match token.trim_start_matches('+').trim_end_matches(['N', 'M']).parse::<Number>() {
                Ok(number) => Value::Number(number),
                Err(_) => token.strip_prefix(':').unwrap_or(token).into(),
            },
        })
    }

    fn string(&mut self) -> Result<String, ParseError> {
        let mut is_escaped = true;
        let is_end = |c| {
            let is_end = c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            is_end
        };
        let len = 1 + self.rest.find(is_end).ok_or_else(|| self.error("a string that does not end"))?;
        // Unlike JSON, EDN allows line breaks and tabs in a string.
        let json = self.rest[..len].replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
        let string = serde_json::from_str(&json).map_err(|_| self.error("a string with an invalid escape"))?;
        self.advance(len);
        Ok(string)
    }
}
