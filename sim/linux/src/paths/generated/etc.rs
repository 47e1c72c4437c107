//! The generated files of `/etc`, such as the users and the hosts that the C library looks up. A mount or
//! `Program::file` can replace any of them, and a program can create further files in `/etc`.

use std::fmt::Write;

use seedbed_core::api::node;
use seedbed_core::world;

use super::table::Generated;
use crate::fd::socket::name_server;

/// This file has the defaults of os-release(5), so that a run does not depend on the host's distribution.
pub(super) const OS_RELEASE: &str = "etc/os-release";

const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\n\
                      user:x:1000:1000::/home/user:/bin/sh\n\
                      nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n";
const GROUP: &str = "root:x:0:\nuser:x:1000:\nnogroup:x:65534:\n";

/// The paths and the texts of the databases of users and groups.
pub(crate) const ACCOUNTS: [(&str, &str); 2] = [("etc/passwd", PASSWD), ("etc/group", GROUP)];

pub(super) const FILES: &[Generated] = &[
    ("etc/group", |_| GROUP.into()),
    ("etc/host.conf", |_| "multi on\n".into()),
    ("etc/hostname", |thread| format!("{}\n", thread.process.program().hostname())),
    ("etc/hosts", |_| hosts()),
    ("etc/machine-id", |_| format!("{:032x}\n", node::this().ipv6().to_bits())),
    ("etc/nsswitch.conf", |_| {
        "passwd: files\ngroup: files\nhosts: files dns\nprotocols: files\nservices: files\n".into()
    }),
    (OS_RELEASE, |_| "NAME=Linux\nID=linux\nPRETTY_NAME=\"Linux\"\n".into()),
    ("etc/passwd", |_| PASSWD.into()),
    ("etc/protocols", |_| "ip 0 IP\nicmp 1 ICMP\ntcp 6 TCP\nudp 17 UDP\nipv6 41 IPv6\n".into()),
    ("etc/resolv.conf", |_| format!("nameserver {}\n", name_server::ADDRESS.ip())),
    ("etc/services", |_| {
        let services =
            [("echo", 7), ("daytime", 13), ("ftp", 21), ("ssh", 22), ("domain", 53), ("http", 80), ("https", 443)];
        services.map(|(name, port)| format!("{name} {port}/tcp\n{name} {port}/udp\n")).concat()
    }),
];

/// The name of a node stands for its IPv4 address only, so that a client reaches a server that has bound `0.0.0.0`.
///
/// Other nodes are left to the name server while that has a fault, and once their addresses have changed, because some
/// resolvers read this file again only if its size differs.
fn hosts() -> String {
    let mut text = "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n".to_owned();
    world::with(|world| {
        for node in &world.nodes {
            if node.id == world.kernel.here() || (node.former_host.is_none() && world.dns_fault().is_none()) {
                _ = writeln!(text, "{} {}", node.host.ip(), node.name);
            }
        }
    });
    text
}
