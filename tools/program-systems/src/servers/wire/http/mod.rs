//! HTTP/1.1 as a client speaks it (RFC 9110 and RFC 9112).
//!
//! | file | contents |
//! |---|---|
//! | this one | a request, its exchange for a response, and the request that a redirect leads to |
//! | `target` | paths and URLs |
//! | `response` | the parser of responses |
//! | `body` | the decoder of chunked and compressed bodies |

pub(crate) mod body;
mod response;
mod target;

use seedbed::net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) use response::Response;
use response::{Context, Malformed};
use target::Target;

/// The buffer has room for at least this many bytes at each read.
const READ_BYTES: usize = 1 << 14;

/// A request.
pub(crate) struct Message {
    method: String,
    pub target: Target,
    headers: Vec<String>,
    body: Option<String>,
}

/// Why an exchange has no response.
pub(crate) enum NoResponse {
    /// The connection has ended before any byte arrived. The text says how.
    Closed(String),
    /// The connection has ended within the response, or what has arrived is not HTTP.
    Invalid(&'static str),
}

impl Message {
    /// Parses the value of the key `http`: a line such as `GET /x`, followed by a line for each header.
    pub(crate) fn new(text: &str, body: Option<String>) -> Result<Message, String> {
        let mut lines = text.lines().filter(|line| !line.is_empty());
        let first = lines.next().unwrap_or_default();
        let malformed =
            || format!("expected a method and a path or an `http://` URL, such as `GET /x`, found `{first}`");
        let (method, target) = first.split_once(' ').ok_or_else(malformed)?;
        if target.contains(' ') {
            return Err(malformed());
        }
        let target = Target::parse(target).ok_or_else(malformed)?;
        Ok(Message { method: method.to_owned(), target, headers: lines.map(str::to_owned).collect(), body })
    }

    /// The request without its headers, for traces.
    pub(crate) fn summary(&self) -> String {
        format!("{} {} {}", self.method, self.target.path, self.body.as_deref().unwrap_or_default())
    }

    /// Whether the method is `GET` or `HEAD`.
    pub(crate) fn is_retrieval(&self) -> bool {
        matches!(self.method.as_str(), "GET" | "HEAD")
    }

    /// The whole request, for `host`, which is a name and a port.
    pub(crate) fn encode(&self, host: &str) -> String {
        let body = self.body.as_deref().unwrap_or_default();
        let mut defaults = vec![
            ("host:", host.to_owned()),
            // Without this field, a server may choose any content coding (RFC 9110, section 12.5.3).
            ("accept-encoding:", "identity".to_owned()),
        ];
        if self.body.is_some() || !self.is_retrieval() {
            defaults.push(("content-length:", body.len().to_string()));
        }
        if self.body.is_some() {
            let is_json = body.starts_with(['{', '[']);
            let media_type = if is_json { "application/json" } else { "application/x-www-form-urlencoded" };
            defaults.push(("content-type:", media_type.to_owned()));
        }

        // A header in the template replaces the default of the same name.
        defaults.retain(|(name, _)| !self.headers.iter().any(|header| begins_with(header, name)));
        let mut headers = String::new();
        for (name, value) in defaults {
            headers += &format!("{name} {value}\r\n");
        }
        for header in &self.headers {
            headers += &format!("{header}\r\n");
        }
        format!("{} {} HTTP/1.1\r\n{headers}\r\n{body}", self.method, self.target.path)
    }

    /// Sends the request to `host`, which is a name and a port, and receives the whole response. The bytes are added
    /// to `received` as they arrive, so that the caller still has them after a timeout.
    pub(crate) async fn exchange(
        &self,
        stream: &mut TcpStream,
        host: &str,
        received: &mut Vec<u8>,
    ) -> Result<Response, NoResponse> {
        // A server may respond and close before it has read the whole request (RFC 9112, section 9.5). If it has not
        // responded, the read below reports the end of the connection.
        _ = stream.write_all(self.encode(host).as_bytes()).await;
        loop {
            received.reserve(READ_BYTES);
            let read = stream.read_buf(received).await;
            // Only an orderly close ends a body that has no length. A reset does not (RFC 9112, section 8).
            let context = Context { is_head: self.method == "HEAD", is_closed: matches!(read, Ok(0)) };
            let parsed = Response::parse(received, context).map_err(|Malformed(why)| NoResponse::Invalid(why))?;
            if let Some(response) = parsed {
                return Ok(response);
            }

            match read {
                Ok(1..) => {}
                _ if !received.is_empty() => return Err(NoResponse::Invalid("the response is incomplete")),
                Ok(0) => return Err(NoResponse::Closed("the server closed the connection".to_owned())),
                Err(error) => return Err(NoResponse::Closed(error.to_string())),
            }
        }
    }

    /// The request that follows a redirect from `host`, if the response is one that can be followed (RFC 9110, section
    /// 15.4).
    pub(crate) fn redirected(&self, response: &Response, host: &str) -> Option<Message> {
        let becomes_get = match (response.status, self.method.as_str()) {
            (303, "HEAD") => false,
            (303, _) => true,
            // Some servers mean that the request has been performed, and others that it must be repeated.
            (302, "POST" | "PATCH") => return None,
            (301 | 302 | 307 | 308, _) => false,
            _ => return None,
        };
        let location = response.header("location")?;
        let target = self.target.resolve(host, location)?;
        let leaves_host = target.authority.as_ref().is_some_and(|(name, port)| format!("{name}:{port}") != host);

        let mut next =
            Message { method: self.method.clone(), target, headers: self.headers.clone(), body: self.body.clone() };
        if leaves_host {
            next.headers.retain(|header| !begins_with(header, "host:"));
        }
        if becomes_get {
            next.method = "GET".to_owned();
            next.body = None;
            next.headers.retain(|header| !begins_with(header, "content-"));
        }
        Some(next)
    }
}

/// Whether a header line begins with `prefix`. The names of fields are case-insensitive.
fn begins_with(header: &str, prefix: &str) -> bool {
    header.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_given_header_replaces_the_default() {
        let message = Message::new("PUT http://a:81/x?y\nContent-Type: text/plain", Some("{}".to_owned())).unwrap();
        assert_eq!(message.target.authority, Some(("a".to_owned(), 81)));
        let expected = "PUT /x?y HTTP/1.1\r\nhost: a:81\r\naccept-encoding: identity\r\ncontent-length: 2\r\n\
                        Content-Type: text/plain\r\n\r\n{}";
        assert_eq!(message.encode("a:81"), expected);
    }

    #[test]
    fn the_status_of_a_redirect_decides_on_the_method_and_the_body() {
        // Returns the summary of the next request and its number of headers, or `None` if the client does not follow.
        let follow = |method: &str, status: u16| {
            let message = Message::new(&format!("{method} /x\nContent-Type: a/b"), Some("body".to_owned())).unwrap();
            let text = format!("HTTP/1.1 {status} Moved\r\nLocation: /y\r\nContent-Length: 0\r\n\r\n");
            let response = Response::parse(text.as_bytes(), Context::default()).ok().flatten().unwrap();
            message.redirected(&response, "a:80").map(|next| (next.summary(), next.headers.len()))
        };
        assert_eq!(follow("POST", 303), Some(("GET /y ".to_owned(), 0)));
        assert_eq!(follow("POST", 301), Some(("POST /y body".to_owned(), 1)));
        assert_eq!(follow("POST", 308), Some(("POST /y body".to_owned(), 1)));
        assert_eq!(follow("PUT", 302), Some(("PUT /y body".to_owned(), 1)));
        assert_eq!([follow("POST", 302), follow("PUT", 201), follow("GET", 304)], [None, None, None]);
    }
}
