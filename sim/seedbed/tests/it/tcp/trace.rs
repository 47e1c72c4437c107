//! Segments in the trace, and their causes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::net::TcpStream;
use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Policy, Simulation, time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::streams::echo_server;

/// The records and the digest of a request whose first transmission is lost.
fn recorded(configure: Option<fn(Recorder) -> Recorder>) -> (Vec<Record>, u128) {
    let records: Arc<Mutex<Vec<Record>>> = Arc::default();
    let sink = records.clone();
    let mut builder = Simulation::builder().policy(Policy::Fifo);
    if let Some(configure) = configure {
        builder = builder.recorder(configure(Recorder::new(Box::new(move |record| sink.lock().unwrap().push(record)))));
    }
    let run = builder.build().unwrap().run(|sim| {
        let server = echo_server(sim);
        let job = sim.client("client", async move {
            let mut stream = TcpStream::connect(server.port(80)).await.unwrap();
            time::sleep(Duration::from_millis(20)).await;
            stream.write_all(b"PING \xff\r\n").await.unwrap();
            stream.read_u64().await.unwrap();
        });
        sim.run_for(Duration::from_millis(10));
        let cut = sim.partition([[server], [job.node()]]);
        sim.run_for(Duration::from_millis(100));
        drop(cut);
        sim.run_until_idle();
    });
    (std::mem::take(&mut records.lock().unwrap()), run.unwrap().digest)
}

fn lines(records: &[Record]) -> Vec<String> {
    let shown = records.iter().filter(|record| matches!(record.kind, Kind::Send | Kind::Drop));
    shown.map(|record| record.text.clone()).collect()
}

#[test]
fn the_trace_shows_each_segment_and_changes_no_digest() {
    let (all, digest) = recorded(Some(|recorder| recorder));
    insta::assert_snapshot!(lines(&all).join("\n"), @r#"
    #1 -> server:80 SYN, seq 0, from port 60982
    #2 -> client:60982 SYN-ACK, seq 0, ack 1, from port 80
    #3 -> server:80 ACK, seq 1, ack 1, window 126000, from port 60982
    #4 -> server:80 Data("PING .\r\n"), seq 1, ack 1, len 8, from port 60982
    #4 -> server:80 partitioned: Data("PING .\r\n"), seq 1, ack 1, len 8, from port 60982
    #5 -> server:80 Data("PING .\r\n"), seq 1, ack 1, len 8, from port 60982
    #6 -> client:60982 ACK, seq 1, ack 9, window 125992, from port 80
    #7 -> client:60982 Data("PING .\r\n"), seq 1, ack 9, len 8, from port 80
    #8 -> server:80 ACK, seq 9, ack 9, window 125992, from port 60982
    #9 -> server:80 FIN, seq 9, ack 9, from port 60982
    #10 -> server:80 ACK, seq 10, ack 9, window 125992, from port 60982
    #11 -> client:60982 ACK, seq 9, ack 10, window 125991, from port 80
    #12 -> client:60982 FIN, seq 9, ack 10, from port 80
    #13 -> server:80 ACK, seq 10, ack 10, window 125991, from port 60982
    "#);
    let (some, same) = recorded(Some(|recorder| recorder.with_causes().without_acks()));
    assert_eq!(lines(&some), Vec::from_iter(lines(&all).into_iter().filter(|line| !line.contains(" ACK,"))));
    assert_eq!([same, recorded(None).1], [digest; 2]);
}

#[test]
fn a_retransmission_follows_from_its_write_and_an_answer_from_what_it_answers() {
    let (records, _) = recorded(Some(|recorder| recorder.with_causes().without_acks()));
    let sends = |name: &'static str| {
        let is_it = move |record: &&Record| record.message().is_some_and(|message| message.name == name);
        records.iter().filter(|record| record.kind == Kind::Send).filter(is_it)
    };
    let causes = |record: &Record| Vec::from_iter(record.causes.iter().map(|&cause| &records[cause as usize]));
    let [first, again, echo] = Vec::from_iter(sends("Data"))[..] else { panic!("three segments have data") };
    assert_eq!((causes(again), causes(first)[0].kind), (causes(first), Kind::Poll));
    let is_arrival_of = |sent: &Record, record: &Record| record.kind == Kind::Recv && causes(record) == [sent];
    assert!(is_arrival_of(sends("SYN").next().unwrap(), causes(sends("SYN-ACK").next().unwrap())[0]));
    assert!(causes(echo).into_iter().any(|cause| is_arrival_of(again, cause)));
}
