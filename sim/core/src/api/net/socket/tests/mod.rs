//! Sockets against what Linux 7.3 was measured to do, between two network namespaces with a round trip of 0.06 ms.

mod connections;
mod firewall;
mod mtu;
mod states;
mod timers;
mod udp;

use std::cell::Cell;
use std::net::{Shutdown, SocketAddr};
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::Duration;

use libc::{EAGAIN, EINPROGRESS};

use super::{Protocol, Socket};
use crate::base::wait_queue::{Events, Watcher};
use crate::base::{Errno, Latency, NodeId, Time};
use crate::devices::net::LinkConfig;
use crate::devices::net::options::{Family, Setting};
use crate::driver::Injected;
use crate::driver::Sim;
use crate::driver::simulation::Simulation;
use crate::fault::Fault;
use crate::kernel::Policy;
use crate::trace::{Kind, Record, Recorder};

/// The client and the server.
const A: NodeId = NodeId::new(0);
const B: NodeId = NodeId::new(1);

const ENOUGH: usize = 1 << 20;

fn at(node: NodeId, port: u16) -> SocketAddr {
    SocketAddr::new(node.ip().into(), port)
}

/// Two idle nodes. The test makes the calls of both.
struct Rig<'a> {
    sim: &'a Sim,
    sent: Arc<Mutex<Vec<Record>>>,
}

fn rig(test: impl FnOnce(&Rig<'_>) + Send) {
    rig_with(Policy::Fifo, test);
}

fn rig_with(policy: Policy, test: impl FnOnce(&Rig<'_>) + Send) {
    let sent = Arc::<Mutex<Vec<Record>>>::default();
    let sink = sent.clone();
    let recorder = Recorder::new(Box::new(move |record| sink.lock().unwrap().push(record))).only([Kind::Send]);
    let network = LinkConfig { latency: Latency::Constant(Time::new(Duration::from_micros(30))), ..Default::default() };
    let simulation = Simulation::builder().policy(policy).network(network).recorder(recorder).build().unwrap();
    let run = simulation.run(|sim| {
        assert_eq!(["a", "b"].map(|name| sim.node(name, || async {})), [A, B]);
        test(&Rig { sim, sent });
    });
    assert_eq!(run.unwrap().failures, []);
}

impl Rig<'_> {
    fn socket(&self, node: NodeId, protocol: Protocol) -> Socket {
        self.sim
            .wait(self.sim.spawn(node, async move { Socket::new(Family::Ipv4, protocol) }), Duration::from_secs(1))
            .unwrap()
    }

    fn tcp(&self, node: NodeId) -> Socket {
        self.socket(node, Protocol::Tcp)
    }

    /// On port 80 of `B`.
    fn listener(&self, backlog: u32) -> Socket {
        let listener = self.tcp(B).with(&[(Setting::ReuseAddress, 1)]);
        listener.bind(at(B, 80)).and_then(|()| listener.listen(backlog)).unwrap();
        listener
    }

    /// A socket of `A` that has just sent its SYN to that port.
    fn connecting(&self) -> Socket {
        let socket = self.tcp(A);
        assert_eq!(socket.connect(at(B, 80)), Err(Errno(EINPROGRESS)));
        socket
    }

    /// The ends of a connection on `A` and on `B`.
    fn pair(&self) -> (Socket, Socket) {
        let listener = self.listener(1);
        let client = self.connecting();
        self.settle();
        (client, listener.accept().unwrap().0)
    }

    /// In seconds, as all times here.
    fn now(&self) -> f64 {
        self.sim.now_ns() as f64 / 1e9
    }

    fn pass(&self, seconds: f64) {
        self.sim.run_for(Duration::from_secs_f64(seconds));
    }

    /// Many round trips, and no timer.
    fn settle(&self) {
        self.pass(0.002);
    }

    fn cut(&self) -> Injected {
        self.sim.partition([[A], [B]])
    }

    /// The time until a socket has one of these events, if it has within `limit`.
    fn time_to(&self, socket: &Socket, events: Events, limit: f64) -> Option<f64> {
        let began = self.now();
        while socket.events() & events == 0 {
            if self.now() - began > limit {
                return None;
            }
            self.pass(((self.now() - began) / 500.0).max(1e-5));
        }
        Some(self.now() - began)
    }

    /// When `A` has sent segments of this name, from `since` on and counted from then.
    fn sent(&self, name: &str, since: f64) -> Vec<f64> {
        let is_it = |record: &&Record| record.message().is_some_and(|it| it.from.node == A && it.name == name);
        let sent = self.sent.lock().unwrap();
        sent.iter().filter(is_it).map(|record| record.at_ns as f64 / 1e9 - since).filter(|at| *at >= 0.0).collect()
    }

    /// Writes until no byte fits any more, and returns their number.
    fn fill(&self, socket: &Socket) -> usize {
        std::iter::repeat_with(|| socket.send(&[0; 1 << 16], None).inspect(|_| self.settle()).ok())
            .map_while(|len| len)
            .sum()
    }

    /// Reads all that comes without a timer. Returns the number of bytes, and the result that followed them.
    fn drain(&self, socket: &Socket) -> (usize, i32) {
        let mut total = 0;
        loop {
            self.settle();
            match socket.read() {
                len @ 1.. => total += len as usize,
                end => return (total, end),
            }
        }
    }
}

/// Results as the kernel returns them: a length, or a negative error number.
impl Socket {
    fn read(&self) -> i32 {
        self.recv(ENOUGH, false, &mut Vec::new()).map_or_else(|Errno(number)| -number, |received| received.len as i32)
    }

    fn write(&self) -> i32 {
        self.send(b"x", None).map_or_else(|Errno(number)| -number, |len| len as i32)
    }

    fn error(&self) -> i32 {
        self.take_error().map_or(0, |Errno(number)| number)
    }

    fn with(self, settings: &[(Setting, i32)]) -> Socket {
        for &(setting, value) in settings {
            self.set(setting, value).unwrap();
        }
        self
    }
}

/// Counts edges, as epoll would report them.
#[derive(Default)]
struct Edges(Cell<u32>);

impl Watcher for Edges {
    fn notify(self: Rc<Self>, _: Events, _: &mut dyn FnMut(Waker)) {
        self.0.set(self.0.get() + 1);
    }
}

fn edges_of(socket: &Socket) -> Rc<Edges> {
    let edges = Rc::<Edges>::default();
    socket.wait_queue().watch(Rc::downgrade(&edges) as Weak<Edges>);
    edges
}

/// Linux rounds long timers up, so measured times are some percent above the nominal ones.
#[track_caller]
fn assert_near(found: &[f64], measured: &[f64]) {
    let is_near = |(found, measured): (&f64, &f64)| (found - measured).abs() <= 0.05 * measured + 0.05;
    assert!(found.len() == measured.len() && found.iter().zip(measured).all(is_near), "{found:?}, not {measured:?}");
}
