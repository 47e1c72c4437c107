//! Connections in narratives and in packet captures.

use std::fs;
use std::process::Command;
use std::rc::Rc;

use e2e::{Ended, Exit, run};
use seedbed::check::Linearizable;
use seedbed::models::{Register, RegisterOp as Op, RegisterRet as Ret};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::{Client, Manifest, NoArgs, System, Topology, node};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::dst_of;

/// Answers one request with a value that nobody wrote, and much else.
struct Web;

const REQUEST: &str = "GET /value HTTP/1.1\r\n\r\n";

fn reply() -> String {
    format!("HTTP/1.1 200 OK\r\n\r\n{}", (0..40_000).map(|i| format!("{i} ")).collect::<String>())
}

impl System for Web {
    type Params = NoArgs;
    fn describe(m: &mut Manifest<Self>) {
        m.name("web", "A register behind TCP.");
        m.role("server", server).client_role("client").ops::<Op>().workload("get", get);
        m.check::<Linearizable<Register>>();
    }
    fn build(&self, _: &NoArgs, cluster: &mut Topology) {
        cluster.nodes("server", 1).nodes("client", 1);
    }
}

async fn server(_: Rc<NoArgs>) {
    let listener = TcpListener::bind(80).unwrap();
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_exact(&mut [0; REQUEST.len()]).await.unwrap();
        stream.write_all(reply().as_bytes()).await.unwrap();
    }
}

async fn get(cx: Client<NoArgs>, _: NoArgs) {
    let call = cx.invoke(Op::Read);
    let mut stream = TcpStream::connect(node::lookup("server-0").unwrap().port(80)).await.unwrap();
    stream.write_all(REQUEST.as_bytes()).await.unwrap();
    stream.read_to_end(&mut Vec::new()).await.unwrap();
    call.ok(Ret::Value(Some(1)));
}

/// Runs a command in which `@` is a directory with a scenario.
fn dst(directory: &tempfile::TempDir, line: &str) -> Ended {
    let scenario = "description = 'A request on a lossy network'\n[system]\nname = 'web'\n[run]\nmain = '10s'\n\
                    [network]\nloss = 0.2\n[[workload]]\nname = 'get'\n";
    fs::write(directory.path().join("s.toml"), scenario).unwrap();
    dst_of(&[Box::new(Web)], &line.replace('@', directory.path().to_str().unwrap())).expect(Exit::Passed)
}

#[test]
fn a_narrative_names_the_segments_that_begin_a_request_and_a_reply() {
    let narrative = dst(&tempfile::tempdir().unwrap(), "explain @/s.toml 1 --text").out;
    for told in ["sends `GET /value HTTP/1.1` to server-0", "answers client-0: HTTP/1.1 200 OK"] {
        assert!(narrative.contains(told), "{told}: {narrative}");
    }
    assert!(
        !narrative.contains("ACK")
            && !narrative.contains("SYN")
            && narrative.matches("answers client-0: ").count() == 1,
        "{narrative}"
    );
}

#[test]
#[ignore = "needs tshark: .ci/run tshark"]
fn tshark_follows_a_stream() {
    let directory = tempfile::tempdir().unwrap();
    dst(&directory, "export @/s.toml 1 --pcap @/run.pcapng");
    let tshark = |args: &str| {
        run(Command::new("tshark").arg("-r").arg(directory.path().join("run.pcapng")).args(args.split(' '))).out
    };
    let packets = tshark("-o tcp.check_checksum:TRUE -T fields -e tcp.checksum.status -e frame.comment");
    assert!(packets.lines().all(|packet| packet.starts_with("1\t")), "a checksum is wrong: {packets}");
    assert!(packets.contains("LOST") && packets.contains(" ACK,"), "{packets}");
    // Lines of hexadecimal digits; those of the server are indented.
    let followed = tshark("-q -z follow,tcp,raw,0");
    let bytes_of = |is_server: bool| -> String {
        let lines = followed.lines().filter(|line| line.starts_with('\t') == is_server).map(str::trim);
        lines.filter(|line| line.bytes().all(|byte| byte.is_ascii_hexdigit())).collect()
    };
    let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert!((bytes_of(false), bytes_of(true)) == (hex(REQUEST), hex(&reply())), "{followed:.2000}");
}
