//! The table `connect` of the role `client`: which servers the requests go to, and on which port.

use std::time::Duration;

use schemars::JsonSchema;
use seedbed::Time;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Serialize};

use super::first_set;
use super::request::{Place, Request, Requests};
use crate::servers::base::template::{self, CLIENT, Node, Scope, Values};
use crate::servers::wire::pattern::ReplyPattern;

/// How the built-in client reaches the servers.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Connect {
    /// The node, role or list of them from which each connection picks a random node, available as `{host}`. The
    /// default is the role `server` or, if there is no such role, all servers. After a request from a template has
    /// timed out, the next connection goes to another node.
    server: Option<Names>,
    /// Whether only some of these nodes serve at a time, such as a leader. By default, each of them must complete an
    /// operation after the heal, itself or by a redirect.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leader_only: bool,
    /// The server's TCP port, available as `{port}`.
    #[schemars(range(min = 1))]
    pub port: Option<u16>,
    /// Requests that are sent at the start of each connection. If a reply matches a group named `host`, the client
    /// reconnects to that server.
    #[serde(skip_serializing_if = "Requests::is_empty")]
    pub handshake: Requests,
    /// A pattern for a reply that redirects the request. Its groups `host` and `port` identify the other server.
    pub(crate) redirect: Option<ReplyPattern>,
    /// A pattern for a reply that means that the request had no effect. The operation counts as failed only if this was
    /// its first request.
    pub(crate) fail: Option<ReplyPattern>,
    /// A pattern for a reply that leaves it unknown whether the request had an effect, such as a timeout inside the
    /// server.
    pub(crate) unknown: Option<ReplyPattern>,
    /// How long to wait for a connection. This is also the default timeout for replies.
    pub timeout: Time,
}

/// A node or a role, or a list of them.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a node or a role, or a list of them")]
enum Names {
    One(String),
    Many(Vec<String>),
}

impl Default for Connect {
    fn default() -> Connect {
        Connect {
            server: None,
            leader_only: false,
            port: None,
            handshake: Requests::default(),
            redirect: None,
            fail: None,
            unknown: None,
            timeout: Time::new(Duration::from_secs(1)),
        }
    }
}

impl Connect {
    /// The nodes that `server` names. The list is not empty.
    pub(crate) fn servers<'a>(&self, nodes: &'a [Node]) -> Result<Vec<&'a Node>, Diagnostic> {
        match &self.server {
            None => default_servers(nodes),
            Some(Names::One(name)) => template::named(nodes, name),
            Some(Names::Many(names)) if names.is_empty() => Err(Diagnostic::error("expected a server, found none")),
            Some(Names::Many(names)) => {
                let mut servers = Vec::new();
                for name in names {
                    servers.extend(template::named(nodes, name)?);
                }
                Ok(servers)
            }
        }
    }

    /// Checks this table, which is at the key `table`. Returns the placeholders that a connection provides to its
    /// requests: `{host}`, `{port}` and the groups of the handshake.
    pub(crate) fn validate(&self, table: &str, scope: Scope<'_>) -> Result<Values, Diagnostic> {
        let servers = self.servers(scope.nodes).map_err(|error| error.key(format!("{table}.server")))?;

        // Every server provides the same placeholders, so the first one stands for all.
        let address = Address { node: servers[0], port: self.port };
        let scope = Scope { values: &address.values(), ..scope };
        for (key, pattern) in [("fail", &self.fail), ("unknown", &self.unknown)] {
            if let Some(pattern) = pattern {
                pattern.compile(scope).map_err(|error| error.key(format!("{table}.{key}")))?;
            }
        }
        if let Some(redirect) = &self.redirect {
            let regex = redirect.compile(scope).map_err(|error| error.key(format!("{table}.redirect")))?;
            if !regex.capture_names().any(|name| name == Some("host")) {
                let help = "capture the other server with `(?<host>..)`, and optionally its port with `(?<port>..)`";
                let error = Diagnostic::error("expected a group `host`, found none").help(help);
                return Err(error.key(format!("{table}.redirect")));
            }
        }

        self.handshake.validate(&format!("{table}.handshake"), Place::Handshake, self, scope)
    }

    /// The first key that is set and has an effect only if requests are sent.
    pub(crate) fn key_of_requests(&self) -> Option<&'static str> {
        first_set([
            ("connect.handshake", !self.handshake.is_empty()),
            ("connect.redirect", self.redirect.is_some()),
            ("connect.fail", self.fail.is_some()),
            ("connect.unknown", self.unknown.is_some()),
        ])
    }

    /// Checks that the request can be sent with these settings. The key of an error is relative to the request.
    pub(crate) fn check_transport(&self, request: &Request) -> Result<(), Diagnostic> {
        // An HTTP request with a whole URL, such as `GET http://web:80/`, brings its own port.
        let target = request.http.as_ref().and_then(|http| http.as_str().split(' ').nth(1));
        let has_url = target.is_some_and(|target| target.starts_with("http://"));
        let key_that_needs_port =
            first_set([("send", request.send.is_some()), ("http", request.http.is_some() && !has_url)]);

        if self.port.is_none()
            && let Some(key) = key_that_needs_port
        {
            let help = "set `connect.port` in the role `client`";
            return Err(Diagnostic::error(format!("`{key}` needs a connection, found none")).key(key).help(help));
        }
        Ok(())
    }
}

/// The nodes of the role `server` or, if there is no such role, all nodes that are not clients.
fn default_servers(nodes: &[Node]) -> Result<Vec<&Node>, Diagnostic> {
    template::named(nodes, "server").or_else(|error| {
        let servers: Vec<_> = nodes.iter().filter(|node| node.role != CLIENT).collect();
        if servers.is_empty() { Err(error) } else { Ok(servers) }
    })
}

/// A server, and its port if the client has one.
#[derive(Clone, Copy)]
pub(crate) struct Address<'a> {
    pub node: &'a Node,
    pub port: Option<u16>,
}

impl Address<'_> {
    /// The placeholders `{host}` and `{port}`.
    pub(crate) fn values(self) -> Values {
        let mut values = Values::from([("host".to_owned(), self.node.name.clone())]);
        if let Some(port) = self.port {
            values.insert("port".to_owned(), port.to_string());
        }
        values
    }
}
