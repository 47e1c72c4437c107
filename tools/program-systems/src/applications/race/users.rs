//! Tells whether two requests come from the same user.
//!
//! Different credentials mean different users. So do different cookies, except that many servers replace a cookie with
//! each reply. So a later request is of another user only if it has a cookie that no reply to the first user has set.

use std::collections::{BTreeMap, BTreeSet};

use crate::applications::http::Message;
use crate::applications::traffic::Traffic;

const CREDENTIALS: [&str; 2] = ["authorization", "x-api-key"];

/// The value of each cookie by its name.
type Cookies = BTreeMap<String, String>;

/// What each request of a suite shows about its user.
pub(super) struct Users(Vec<Exchange>);

#[derive(Default)]
struct Exchange {
    credentials: Vec<String>,
    sent: Cookies,
    /// The cookies that the reply has set. An empty value deletes its cookie.
    set: Cookies,
}

impl Users {
    pub(super) fn of(traffic: &Traffic) -> Users {
        let exchange = |index| traffic.call_of(index).and_then(|call| Exchange::parse(&call.sent, &call.received));
        Users(traffic.indices().map(|index| exchange(index).unwrap_or_default()).collect())
    }

    /// Whether the requests with these indices come from the same user.
    pub(super) fn are_same(&self, first: usize, later: usize) -> bool {
        let mut jar = self.0[first].sent.clone();
        let mut known = BTreeSet::from_iter(&self.0[first].sent);
        for exchange in &self.0[first..later] {
            if exchange.sent == jar {
                known.extend(&exchange.set);
                jar.extend(exchange.set.clone());
                jar.retain(|_, value| !value.is_empty());
            }
        }
        let has_known_cookies = self.0[later].sent.iter().all(|cookie| known.contains(&cookie));
        self.0[first].credentials == self.0[later].credentials && has_known_cookies
    }
}

impl Exchange {
    fn parse(request: &[u8], reply: &[u8]) -> Option<Exchange> {
        let request = Message::parse(request)?;
        let credentials = CREDENTIALS.iter().flat_map(|name| request.values(name)).map(str::to_owned).collect();
        let sent = cookies(request.values("cookie").flat_map(|list| list.split(';')));
        // The attributes of a new cookie follow its first semicolon.
        let set_by = |reply: Message<'_>| cookies(reply.values("set-cookie").filter_map(|it| it.split(';').next()));
        Some(Exchange { credentials, sent, set: Message::parse(reply).map(set_by).unwrap_or_default() })
    }
}

fn cookies<'a>(pairs: impl Iterator<Item = &'a str>) -> Cookies {
    let pairs = pairs.filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().trim_matches('"').to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the first and the last request are of one user. Each pair has the cookies sent and the cookie set.
    fn are_same(exchanges: &[(&str, &str)]) -> bool {
        let parse = |(sent, set): &(&str, &str)| {
            let request = format!("POST / HTTP/1.1\r\nCookie: {sent}\r\n\r\n");
            let reply = format!("HTTP/1.1 200 OK\r\nSet-Cookie: {set}; Path=/\r\n\r\n");
            Exchange::parse(request.as_bytes(), reply.as_bytes()).unwrap()
        };
        Users(exchanges.iter().map(parse).collect()).are_same(0, exchanges.len() - 1)
    }

    #[test]
    fn a_user_keeps_the_cookies_that_replies_set() {
        assert!(are_same(&[("s=a", ""), ("s=a", "")]));
        assert!(are_same(&[("s=a", "s=b"), ("s=b", "s=c"), ("s=c", "")]));
        assert!(are_same(&[("s=a", "flash=x"), ("s=a; flash=x", "flash=\"\""), ("s=a", "s=b"), ("s=b", "")]));
        assert!(are_same(&[("", "s=a"), ("s=a", "")]));
    }

    #[test]
    fn any_other_cookie_is_another_user() {
        assert!(!are_same(&[("s=a", ""), ("s=b", "")]));
        assert!(!are_same(&[("theme=dark; s=a", "s=b"), ("theme=dark", "s=c"), ("theme=dark; s=c", "")]));
    }
}
