//! The recorder: messages by content, and causal edges.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::trace::{Kind, Record, Recorder};
use seedbed::{Sim, Simulation, codec, rpc, sync, task, time};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
enum Ask {
    Grant { token: u8 },
    Log(Vec<u8>),
}

#[derive(Serialize, Deserialize)]
enum Answer {
    Done,
}

struct Tokens;

impl rpc::Service for Tokens {
    type Request = Ask;
    type Reply = Answer;
}

seedbed::event! {
    "test.granted" => struct Granted {
        token: u8,
    }
}

/// All that happens in a world, each with its causes.
fn recorded(seed: u64, program: impl FnOnce(&Sim) + Send) -> Vec<Record> {
    let records: Arc<Mutex<Vec<Record>>> = Arc::default();
    let sink = records.clone();
    let recorder = Recorder::new(Box::new(move |record| sink.lock().unwrap().push(record))).with_causes();
    Simulation::builder().seed(seed).recorder(recorder).build().unwrap().run(program).unwrap();
    Arc::into_inner(records).unwrap().into_inner().unwrap()
}

/// The first record that matches, and its place.
#[track_caller]
fn find<'a>(records: &'a [Record], kind: Kind, text: &str) -> (usize, &'a Record) {
    let mut all = records.iter().enumerate();
    all.find(|(_, record)| record.kind == kind && record.text.contains(text)).unwrap_or_else(|| panic!("{text}"))
}

/// Whether one record led to another, over any number of steps.
fn led_to(records: &[Record], cause: usize, effect: usize) -> bool {
    let mut stack = vec![effect];
    while let Some(at) = stack.pop() {
        if at == cause {
            return true;
        }
        assert!(records[at].causes.iter().all(|before| (*before as usize) < at), "a cause comes first");
        stack.extend(records[at].causes.iter().map(|before| *before as usize).filter(|before| *before >= cause));
    }
    false
}

fn served(sim: &Sim) {
    let server = sim.node("server", || async {
        let mut server = rpc::Server::<Tokens>::bind(7).unwrap();
        let asked = std::rc::Rc::new(sync::Notify::new());
        let woken = asked.clone();
        task::spawn(async move {
            woken.notified().await;
            seedbed::observe!(Granted { token: 5 });
        });
        task::spawn(async {
            time::sleep(Duration::from_millis(1)).await;
            seedbed::observe!(Granted { token: 9 });
        });
        loop {
            let incoming = server.recv().await;
            if matches!(incoming.request, Ask::Grant { .. }) {
                asked.notify_one();
            }
            incoming.responder.send(&Answer::Done);
        }
    });
    sim.node("client", move || async move {
        time::sleep(Duration::from_millis(10)).await;
        let command = codec::encode(&Ask::Grant { token: 6 }).unwrap();
        let _ = rpc::call::<Tokens>(server.port(7), &Ask::Log(command), Duration::from_millis(9)).await;
        let _ = rpc::call::<Tokens>(server.port(7), &Ask::Grant { token: 5 }, Duration::from_millis(9)).await;
        rpc::send::<Tokens>(server.port(8), &Ask::Grant { token: 7 }).unwrap();
    });
    sim.run_for(Duration::from_millis(50));
}

#[test]
fn messages_are_shown_by_content_under_one_number() {
    let records = recorded(3, served);
    let said = |kind: Kind| -> Vec<&str> {
        records.iter().filter(|record| record.kind == kind).map(|record| &*record.text).collect()
    };
    assert_eq!(
        said(Kind::Send),
        [
            "#1 -> server:7 request Log(Grant { token: 6 })",
            "#2 -> client:0 reply Done",
            "#3 -> server:7 request Grant { token: 5 }",
            "#4 -> client:0 reply Done",
            "#5 -> server:8 Grant { token: 7 }",
        ]
    );
    assert_eq!(said(Kind::Recv)[0], "#1 <- client:0 request Log(Grant { token: 6 })");
    assert_eq!(said(Kind::Drop), ["#5 -> server:8 port not bound: Grant { token: 7 }"]);
    let (_, sent) = find(&records, Kind::Send, "#3");
    let message = sent.message().unwrap();
    assert_eq!((message.number, &*message.name, &*message.content), (3, "Grant", "request Grant { token: 5 }"));
    assert!(message.payload.is_empty(), "nobody asked for it");
}

#[test]
fn filtering_records_does_not_change_their_numbers() {
    let records = Arc::new(Mutex::new(Vec::new()));
    let sink = records.clone();
    let keep = move |record: Record| sink.lock().unwrap().push(record.text);
    let recorder = Recorder::new(Box::new(keep)).only([Kind::Drop]);
    Simulation::builder().seed(3).recorder(recorder).build().unwrap().run(served).unwrap();
    assert_eq!(*records.lock().unwrap(), ["#5 -> server:8 port not bound: Grant { token: 7 }"]);
}

#[test]
fn causes_are_messages_wakes_spawns_timers_and_the_polls_of_a_task() {
    let records = recorded(3, served);
    let place = |kind, text| find(&records, kind, text).0;
    let boot = place(Kind::Node, "boot");
    let asked = place(Kind::Send, "#3");
    let arrived = place(Kind::Recv, "#3");
    let granted = place(Kind::Event, "token: 5");
    let slept = place(Kind::Event, "token: 9");
    let answered = place(Kind::Recv, "#4");
    let first = place(Kind::Recv, "#2");
    for (cause, effect) in [
        (boot, slept),
        (boot, granted),
        (asked, arrived),
        (arrived, granted),
        (asked, answered),
        (first, asked),
        (place(Kind::Send, "#5"), place(Kind::Drop, "#5")),
    ] {
        assert!(led_to(&records, cause, effect), "{:?} led to {:?}", records[cause], records[effect]);
    }
    // A task that sleeps on the same node has nothing to do with messages.
    for (cause, effect) in [(slept, granted), (slept, answered), (granted, answered)] {
        assert!(!led_to(&records, cause, effect), "{:?} did not lead to {:?}", records[cause], records[effect]);
    }
}

#[test]
fn a_datagram_that_waited_in_its_mailbox_led_to_what_followed() {
    let records = recorded(1, |sim| {
        let lazy = sim.node("lazy", || async {
            let socket = seedbed::net::UdpSocket::bind(1).unwrap();
            time::sleep(Duration::from_millis(20)).await;
            // Nobody was woken for it.
            let datagram = socket.recv_from().await;
            seedbed::observe!(Granted { token: datagram.payload[0] });
        });
        sim.node("eager", move || async move {
            let socket = seedbed::net::UdpSocket::bind(1).unwrap();
            socket.send_to(vec![7], lazy.port(1));
        });
        sim.run_for(Duration::from_millis(50));
    });
    let sent = find(&records, Kind::Send, "#1").0;
    let granted = find(&records, Kind::Event, "token: 7").0;
    assert!(led_to(&records, sent, granted));
    assert_eq!(records[sent].text, "#1 -> lazy:1 1 bytes");
}

#[test]
fn a_fault_led_to_the_crash_and_its_end_to_the_boot() {
    let records = recorded(1, |sim| {
        let node = sim.node("a", || async { std::future::pending().await });
        let crash = sim.inject(seedbed::fault::Fault::Crash(vec![node]));
        sim.run_for(Duration::from_millis(5));
        drop(crash);
        sim.run_for(Duration::from_millis(5));
    });
    let place = |kind, text| find(&records, kind, text).0;
    assert!(led_to(&records, place(Kind::Fault, "crash a"), place(Kind::Node, "crash")));
    assert!(led_to(&records, place(Kind::Fault, "undo crash a"), place(Kind::Node, "boot (incarnation 2)")));
    assert!(led_to(&records, place(Kind::Node, "boot (incarnation 2)"), records.len() - 1));
}
