//! What an HTTP reply says besides its status, without identifiers and times.
//!
//! Many applications give a success and a failure the same status: a form redirects to `/thanks` or back to itself, and
//! an API answers 200 with `{"saved": false}`. So the words of a reply are compared too.

use std::collections::BTreeSet;

use protocols::{Call, Class};
use serde::{Deserialize, Serialize};

use super::effects::parse_row;
use super::http::Message;
use super::status::Status;

/// The headers that describe how a reply is transferred or cached, and not what has become of the request.
#[rustfmt::skip]
const INCIDENTAL_HEADERS: [&str; 10] = [
    "cache-control", "connection", "content-encoding", "date", "etag", "expires", "keep-alive", "last-modified",
    "transfer-encoding", "vary",
];

/// How a request has ended.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Response {
    pub status: Status,
    pub content: Content,
}

/// The words of a reply's headers and body. It is empty for other protocols than HTTP.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Content(BTreeSet<String>);

/// The content that a request gets without a fault.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct UsualContent {
    /// The words that do not depend on chance.
    stable: BTreeSet<String>,
    /// The number of other words, such as random names.
    varying: usize,
}

impl Response {
    pub(super) fn without_content(status: Status) -> Response {
        Response { status, content: Content::default() }
    }

    /// `received` has the bytes of the reply, which the call itself shortens.
    pub(super) fn of(call: &Call, received: &[u8]) -> Response {
        let is_write = call.class() == Class::Write;
        let content = match Message::parse(received) {
            _ if !call.is_http() => Content::default(),
            Some(reply) if call.is_http1() => Content::new(is_write, reply.headers(), &reply.body()),
            _ if call.is_http1() => Content::default(),
            _ => Content::new(is_write, [], received),
        };
        Response { status: Status::of(call), content }
    }
}

impl Content {
    /// Of a read, only the redirect counts. The rest is its result, which the tests judge.
    pub(super) fn new<'a>(
        is_write: bool,
        headers: impl IntoIterator<Item = (&'a str, &'a str)>,
        body: &[u8],
    ) -> Content {
        let mut content = Content::default();
        for (name, value) in headers {
            match name.to_ascii_lowercase().as_str() {
                "location" => content.add("location", value),
                name if !is_write || INCIDENTAL_HEADERS.contains(&name) => {}
                "set-cookie" => content.add("cookie", value.split(';').next().unwrap_or_default()),
                name => content.add(name, value),
            }
        }
        if !is_write {
            return content;
        }

        let body = String::from_utf8_lossy(body);
        if !matches!(serde_json::from_str(&body), Ok(serde_json::Value::Object(_))) {
            content.add("body", &body);
            return content;
        }
        for (field, value) in parse_row(&body) {
            let name = Vec::from_iter(words(&field)).join(".");
            content.add(&name, &value);
            // A number may be an identifier, but `{"updated": 0}` says that nothing was done.
            let is_zero = value == "0" && !field.to_lowercase().ends_with("id");
            content.0.insert(if is_zero { format!("{name} 0") } else { name });
        }
        content
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, place: &str, text: &str) {
        self.0.extend(words(text).map(|word| format!("{place} {word}")));
    }
}

/// The words of a text, except for those with a digit, as nearly every identifier and time has one.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let tokens = text.split(|character: char| !character.is_alphanumeric() && !"-_+".contains(character));
    tokens.filter(|token| token.contains(char::is_alphabetic) && !token.contains(char::is_numeric))
}

impl UsualContent {
    /// Learns from two executions of a request that differ only in their random draws.
    pub(super) fn new(Content(first): &Content, Content(second): &Content) -> UsualContent {
        let stable = first & second;
        UsualContent { varying: first.len().max(second.len()) - stable.len(), stable }
    }

    pub(super) fn matches(&self, Content(words): &Content) -> bool {
        self.stable.is_subset(words) && words.len() <= self.stable.len() + self.varying
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches([first, second, found]: [&str; 3]) -> bool {
        let content = |body: &str| Content::new(true, [], body.as_bytes());
        UsualContent::new(&content(first), &content(second)).matches(&content(found))
    }

    #[test]
    fn identifiers_times_and_random_words_are_no_difference() {
        let order = r#"{"id": 7, "token": "a7c", "at": "2000-01-01T00:00:01Z", "items": [{"total": 12}]}"#;
        let other = r#"{"id": 0, "token": "xy9", "at": "2000-01-01T00:00:09Z", "items": [{"total": 24}]}"#;
        assert!(matches([order, order, other]));
        assert!(matches(["<p>Order 7 for Ann</p>", "<p>Order 7 for Bea</p>", "<p>Order 8 for Cal</p>"]));
    }

    #[test]
    fn a_header_is_a_difference_unless_it_is_about_the_transfer() {
        let usual = Content::new(true, [("Connection", "keep-alive")], b"");
        let usual = UsualContent::new(&usual, &usual);
        assert!(usual.matches(&Content::new(true, [("Connection", "close"), ("X-Request-Id", "a7c")], b"")));
        assert!(!usual.matches(&Content::new(true, [("Refresh", "0; url=/sorry")], b"")));
    }

    #[test]
    fn another_answer_is_a_difference() {
        for (usual, found) in [
            (r#"{"saved": true, "retry": false}"#, r#"{"saved": false, "retry": true}"#),
            (r#"{"updated": 1}"#, r#"{"updated": 0}"#),
            (r#"{"code": 0}"#, r#"{"code": 500}"#),
            (r#"{"result_code": "SUCCESS"}"#, r#"{"result_code": "SYSTEM_ERROR"}"#),
            (r#"{"id": 7}"#, r#"{"id": null}"#),
            ("<form></form>", "<form>Please try again</form>"),
        ] {
            assert!(!matches([usual, usual, found]), "{found}");
        }
        assert!(!matches(["Saved for Ann", "Saved for Bea", "Failed for Ann"]));
    }
}
