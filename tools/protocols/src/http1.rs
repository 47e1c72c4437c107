//! HTTP/1 status lines, and the routes of HTTP requests.

use crate::words::is_value;

/// The code of a reply that begins like `HTTP/1.1 200`.
pub(crate) fn status(reply: &[u8]) -> Option<u16> {
    let rest = reply.strip_prefix(b"HTTP/1.")?;
    // The minor version and a space precede the three digits.
    let code = str::from_utf8(rest.get(2..5)?).ok()?;
    code.parse().ok()
}

/// Removes the responses that precede the real one, such as `100 Continue`. `101 Switching Protocols` is final.
pub(crate) fn skip_interim_responses(mut reply: &[u8]) -> &[u8] {
    const END: &[u8] = b"\r\n\r\n";
    while matches!(status(reply), Some(100 | 102..200)) {
        let Some(length) = reply.windows(END.len()).position(|window| window == END) else { return &[] };
        reply = &reply[length + END.len()..];
    }
    reply
}

/// A method and a path, without the query, and with `*` for each segment that looks like an identifier.
///
/// ```
/// assert_eq!(seedbed_protocols::route("PUT", "/v1/carts/cart-7f?x=1"), "PUT /v1/carts/*");
/// ```
pub fn route(method: &str, target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    let segments: Vec<&str> =
        path.split('/').map(|segment| if is_identifier(segment) { "*" } else { segment }).collect();
    format!("{method} {}", segments.join("/"))
}

/// Whether a segment of a path is a value or an email address. The version of an API, such as `v1`, is neither.
fn is_identifier(segment: &str) -> bool {
    let is_version = segment.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
    !is_version && (is_value(segment) || segment.contains('@'))
}
