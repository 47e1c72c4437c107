//! The target of a request, and the resolution of a `Location` against it.

use iri_string::types::{UriAbsoluteStr, UriReferenceStr, UriStr};

/// A path, or an absolute URL.
#[derive(Debug, PartialEq)]
pub(crate) struct Target {
    /// The host and the port of an absolute URL.
    pub authority: Option<(String, u16)>,
    /// The path with the query.
    pub(super) path: String,
}

impl Target {
    /// Reads the target in a template. The path is sent as it is written, even if it is not valid in a URI.
    pub(super) fn parse(text: &str) -> Option<Target> {
        if text.starts_with('/') {
            return Some(Target { authority: None, path: text.to_owned() });
        }
        let url = text.strip_prefix("http://")?;
        let (authority, path) = url.split_once('/').unwrap_or((url, ""));
        let (host, port) = authority.rsplit_once(':').unwrap_or((authority, "80"));
        let port = port.parse().ok()?;
        Some(Target { authority: Some((host.to_owned(), port)), path: format!("/{path}") })
    }

    /// Resolves a URI reference against this target on `host` (RFC 3986, section 5). The result has an authority. It
    /// is `None` if the reference is invalid, or has a scheme other than `http`.
    pub(super) fn resolve(&self, host: &str, reference: &str) -> Option<Target> {
        let without_fragment = |text: &str| escape(text.split('#').next().unwrap_or_default());
        let base = format!("http://{host}{}", without_fragment(&self.path));
        let reference = without_fragment(reference);
        let base = UriAbsoluteStr::new(&base).ok()?;
        let reference = UriReferenceStr::new(&reference).ok()?;
        let resolved = reference.resolve_against(base).to_string();
        Target::from_absolute_uri(&resolved)
    }

    fn from_absolute_uri(text: &str) -> Option<Target> {
        let uri = UriStr::new(text).ok()?;
        if !uri.scheme_str().eq_ignore_ascii_case("http") {
            return None;
        }
        let authority = uri.authority_components()?;

        // An empty port stands for the default, and an empty path for the root (RFC 9110, section 4.2.3).
        let port = match authority.port() {
            None | Some("") => 80,
            Some(port) => port.parse().ok()?,
        };
        let path = if uri.path_str().is_empty() { "/" } else { uri.path_str() };
        let query = uri.query_str().map(|query| format!("?{query}")).unwrap_or_default();
        Some(Target { authority: Some((authority.host().to_owned(), port)), path: format!("{path}{query}") })
    }
}

/// Percent-encodes the bytes that a URI cannot contain. Servers copy them from the request into `Location`, and common
/// clients accept that. Square brackets are among them, since no node has an IPv6 address.
fn escape(text: &str) -> String {
    let escaped = |byte: u8| match byte {
        b'!'..=b'~' if !br#""<>[\]^`{|}"#.contains(&byte) => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_is_any_uri_reference() {
        let base = Target::parse(r#"/kv/k1?q={"a":1}"#).unwrap();
        for (reference, expected) in [
            ("../real/k1", "http://a:81/real/k1"),
            ("k2#top", "http://a:81/kv/k2"),
            ("?fresh", "http://a:81/kv/k1?fresh"),
            ("/./x/../y z", "http://a:81/y%20z"),
            ("//b/x", "http://b:80/x"),
            ("HTTP://user@b:?x", "http://b:80/?x"),
            ("http://10.0.0.2:0082", "http://10.0.0.2:82/"),
        ] {
            assert_eq!(base.resolve("a:81", reference), Target::parse(expected), "{reference}");
        }
        assert_eq!([base.resolve("a:81", "https://b/"), base.resolve("a:81", "//b:65536/")], [None, None]);
    }
}
