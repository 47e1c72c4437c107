//! The differential test: one executable runs random scripts of system calls on the real kernel and in the simulator,
//! and must print the same. The scripts are in `sim/testing/programs/src/bin/differential`.
//!
//! The model follows Linux 7.3. These differences are known, and the scripts avoid them or do not print them:
//!
//! | difference | reason |
//! |---|---|
//! | How much a full buffer holds | Linux counts the memory of packets and pages; the model counts bytes. |
//! | Nagle's algorithm, and all else that waits for a timer | It depends on the load; other tests have the times. |
//! | The order of epoll's events after a TCP `shutdown` | The real loopback wakes the peer before the caller. |
//! | `listen` after a failed `connect`; `connect` after listening | Linux 7.3 gives `EINVAL`, which no manual says. |
//! | `bind` after a connection or listening has ended | Linux frees a port that it chose; the model keeps it. |
//! | `connect` that gives `ECONNABORTED` in TIME_WAIT | Linux keeps the port in TIME_WAIT; the model ends that state. |
//! | A socket that is connected over IPv6 and sends over IPv4 | Linux sends from an address that the socket does not have. |
//! | `connect` of a UDP socket that has bound `::`, or to a plain IPv4 address | Linux keeps an IPv4 address of its own for it. |
//! | Which of two connected sockets with one address gets a datagram | It depends on the order of Linux's hash chains. |
//! | A datagram to a missing path after `shutdown` | Linux gives `EPIPE`; the model looks the path up first. |
//! | `RDNORM` and `WRNORM` for eventfd and epoll; `PRI` | The model takes them for `IN` and `OUT`; nothing is urgent. |
//! | `FIONREAD` on epoll; how deep epoll nests | The errno depends on the version; the model has no limit. |
//! | In a removed directory each path is `ENOENT`, even `.` | The disk frees a directory although it is open. |
//! | The errno of a rename to `name/` that is wrong in two ways | It depends on the version of Linux. |
//! | Access times; the length and the blocks of a directory | They depend on the file system and its options. |
//! | which lock in the way `F_OFD_GETLK` describes | Linux may choose any of several. |

use std::ops::Range;
use std::process::Command;

use seedbed::Policy;
use seedbed_linux::program::Program;

use super::{built, run};

/// The scripts of one process.
const BATCH: u64 = 25;

/// On the real kernel, a script mostly waits for delayed acknowledgements.
const THREADS: usize = 8;

/// What the scripts must reach: the start of a call, and its results.
type Coverage = [(&'static str, &'static [&'static str])];

/// The events of a TCP socket, whether it has a peer, two reads and a write. No script waits for a timeout.
const STATES: &[&str] = &[
    "OUT|HUP ENOTCONN ENOTCONN ENOTCONN EPIPE",            // never connected
    "0 ENOTCONN EAGAIN EAGAIN EAGAIN",                     // connecting
    "IN|OUT|ERR|HUP|RDHUP ENOTCONN ECONNREFUSED 0 EPIPE",  // refused
    "OUT peer EAGAIN EAGAIN 1",                            // idle
    "IN|OUT peer data EAGAIN 1",                           // data has arrived
    "IN|OUT|RDHUP peer 0 0 1",                             // the peer's FIN, or SHUT_RD
    "IN|OUT|RDHUP peer data 0 1",                          // the same, with data
    "IN|OUT|ERR|HUP|RDHUP ENOTCONN 0 0 EPIPE",             // a reset after the peer's FIN
    "OUT peer EAGAIN EAGAIN EPIPE",                        // SHUT_WR
    "IN|OUT|HUP|RDHUP peer 0 0 EPIPE",                     // SHUT_RDWR
    "IN|OUT|HUP|RDHUP ENOTCONN data 0 EPIPE",              // both have sent FIN
    "IN|OUT|ERR|HUP|RDHUP ENOTCONN ECONNRESET 0 EPIPE",    // reset
    "IN|OUT|ERR|HUP|RDHUP ENOTCONN data ECONNRESET EPIPE", // reset, with data
];

const STREAMS: &Coverage = &[
    ("state(", STATES),
    ("fill(tcp", &["EAGAIN, events 0"]),
    ("drain(tcp", &["0 left, events OUT"]),
    ("bind(", &["EADDRINUSE", "EINVAL", "ENOTSOCK"]),
    ("accept(", &["EAGAIN", "EINVAL"]),
    ("connect(tcp", &["0", "EINPROGRESS", "EALREADY", "EISCONN", "ECONNREFUSED", "ECONNABORTED"]),
    ("send(tcp", &["EPIPE", "ECONNRESET", "ECONNREFUSED"]),
    ("send(udp", &["EDESTADDRREQ", "ECONNREFUSED"]),
    ("recvmsg(pair", &["EAGAIN", "ECONNRESET"]),
    ("write(pipe", &["EPIPE", "EBADF"]),
    ("write(event", &["EAGAIN", "EINVAL"]),
    ("getsockopt(tcp", &["ECONNREFUSED", "ECONNRESET"]),
    ("epoll_ctl(", &["EEXIST", "ENOENT", "EINVAL", "ELOOP"]),
    ("select(", &["EBADF"]),
];

const FILES: &Coverage = &[
    ("open(", &["ENOENT", "EEXIST", "EISDIR", "ENOTDIR", "ELOOP", "EACCES", "EINVAL"]),
    ("rename(", &["0", "ENOENT", "EBUSY", "EINVAL", "EISDIR", "ENOTDIR", "ENOTEMPTY", "EACCES"]),
    ("noreplace(", &["0", "EEXIST"]),
    ("exchange(", &["0", "ENOENT"]),
    ("rmdir(", &["0", "EINVAL", "ENOTDIR", "ENOTEMPTY"]),
    ("link(", &["0", "EEXIST", "EPERM"]),
    ("flink(", &["0", "ENOENT"]),
    ("readlink(", &["1 a", "EINVAL"]),
    ("lstat(", &["120777, 1 links, 1 bytes, new"]),
    ("access(", &["0", "EACCES"]),
    ("fallocate(", &["0", "EOPNOTSUPP"]),
    ("direct(", &["4096", "EINVAL"]),
    ("getdents(", &["../ ./ a", "ENOENT"]),
    ("flock(", &["EAGAIN"]),
    ("fcntl(", &["EAGAIN", "EBADF", "held"]),
];

const UNIX: &Coverage = &[
    ("bind(", &["0", "EADDRINUSE", "EINVAL"]),
    ("connect(", &["0", "ENOENT", "ECONNREFUSED", "EAGAIN", "EPROTOTYPE", "EISCONN", "EPERM"]),
    ("accept(", &["EAGAIN", "EINVAL", "EOPNOTSUPP"]),
    ("sendmsg(", &["EPIPE", "ENOTCONN", "ECONNREFUSED", "EISCONN"]),
    ("recvmsg(", &["EAGAIN", "ECONNRESET", "ENOTCONN"]),
    ("poll(", &["OUT|HUP", "IN|OUT|ERR|HUP|RDHUP"]),
];

const UDP: &Coverage = &[
    ("bind(", &["0", "EADDRINUSE", "EINVAL"]),
    ("sendmsg(", &["EDESTADDRREQ", "ECONNREFUSED", "EPIPE"]),
    ("getsockname(", &["127.0.0.2:port", "0.0.0.0:ephemeral", "127.0.0.1:ephemeral"]),
    ("shutdown(", &["0", "ENOTCONN"]),
];

const SIGNALS: &Coverage = &[
    ("ppoll(", &["0", "EINTR"]),
    ("sigtimedwait(", &["EAGAIN", "10 code 0 value 0 own true"]),
    ("sigaltstack(", &["ENOMEM", "EINVAL", "0 1048576"]),
    ("read(", &["EAGAIN", "EINVAL", "[(40, -6, 0)]"]),
    ("handler(", &["10 code 0 value 0 own true blocking [10] after [] on stack 2"]),
];

const MAPPINGS: &Coverage = &[
    ("load(", &["EFAULT", "4 aa\\x00\\x00", "4 AAAA"]),
    ("store(", &["2", "EFAULT"]),
    ("munmap(", &["0 ENOMEM ENOMEM"]),
    ("mremap(", &["true", "EINVAL"]),
];

/// Scripts, without some of their steps.
#[derive(Clone)]
struct Scripts {
    family: &'static str,
    numbers: Range<u64>,
    skipped: Vec<u64>,
}

impl Scripts {
    fn arguments(&self, kernel: &str) -> Vec<String> {
        let numbers = [self.numbers.start, self.numbers.end].into_iter().chain(self.skipped.clone());
        [kernel, self.family].map(String::from).into_iter().chain(numbers.map(|number| number.to_string())).collect()
    }

    /// The transcript of each script.
    fn transcripts(&self, output: &str) -> Vec<String> {
        let transcripts: Vec<String> = output.split_terminator("end\n").map(String::from).collect();
        assert_eq!(transcripts.len(), self.numbers.clone().count(), "{:?}:\n{output}", self.numbers);
        transcripts
    }

    fn on_linux(&self) -> Vec<String> {
        let mut command = Command::new(built("differential"));
        let output = command.args(self.arguments("linux")).current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
        assert!(output.status.success(), "{:?}: {}", self.numbers, output.stderr.escape_ascii());
        self.transcripts(&String::from_utf8(output.stdout).unwrap())
    }

    /// Under this policy no read or write is short by the seed.
    fn simulated(&self) -> Vec<String> {
        let program = Program::new(built("differential")).args(self.arguments("simulated"));
        let (lines, code) = run(&program, self.numbers.start, Policy::Fifo).value;
        assert_eq!(code, 0, "{:?}", self.numbers);
        self.transcripts(&(lines.join("\n") + "\n"))
    }

    /// Leaves out each step without which a script still differs. Returns both sides, up to their first difference.
    fn shrink(mut self, mut sides: [String; 2]) -> String {
        let last: u64 = sides[0].lines().last().and_then(|line| line[..2].trim().parse().ok()).unwrap();
        for step in (0..=last).rev() {
            self.skipped.push(step);
            match [self.on_linux().remove(0), self.simulated().remove(0)] {
                [real, simulated] if real == simulated => drop(self.skipped.pop()),
                shorter => sides = shorter,
            }
        }
        let mut text = format!("script {} of {} differs:\n", self.numbers.start, self.family);
        for (real, simulated) in sides[0].lines().zip(sides[1].lines()) {
            if real != simulated {
                return format!("{text}    Linux {real}\nsimulated {simulated}\n");
            }
            text += &format!("          {real}\n");
        }
        text
    }

    /// Returns the lines on which both sides agree, or the first script that differs, with both sides.
    fn compare(&self) -> Result<String, (Scripts, [String; 2])> {
        let simulated = self.simulated();
        for ((number, real), simulated) in self.numbers.clone().zip(self.on_linux()).zip(&simulated) {
            let script = Scripts { numbers: number..number + 1, ..self.clone() };
            // On a busy host a packet may be late, or a timer may end. A fault of the model shows each time.
            if real != *simulated && (0..3).all(|_| script.on_linux()[0] != *simulated) {
                return Err((script, [real, simulated.clone()]));
            }
        }
        Ok(simulated.concat())
    }
}

/// Compares scripts of a family.
fn agree(family: &'static str, numbers: Range<u64>) {
    let share = |thread: usize| {
        let firsts = numbers.clone().step_by(BATCH as usize).skip(thread).step_by(THREADS);
        let batch =
            |first: u64| Scripts { family, numbers: first..numbers.end.min(first + BATCH), skipped: Vec::new() };
        firsts.map(batch).find_map(|scripts| scripts.compare().err())
    };
    let shares = std::thread::scope(|scope| {
        let threads: [_; THREADS] = std::array::from_fn(|thread| scope.spawn(move || share(thread)));
        threads.map(|thread| thread.join().unwrap())
    });
    let differences: String = shares.into_iter().flatten().map(|(script, sides)| script.shrink(sides)).collect();
    assert!(differences.is_empty(), "{differences}");
}

/// Compares a sample of the scripts of a family, and a script for each result that they must reach.
fn check(family: &'static str, coverage: &Coverage) {
    agree(family, seeds::sample(10, 400));
    let outcome = |call: &str, result: &str| format!("{call}..) = {result}");
    let required = coverage.iter().flat_map(|(call, results)| results.iter().map(|result| outcome(call, result)));
    let required: Vec<String> = required.collect();
    seeds::reach(&Vec::from_iter(required.iter().map(String::as_str)), 400, |number| {
        let script = Scripts { family, numbers: number..number + 1, skipped: Vec::new() };
        let transcript = script.compare().unwrap_or_else(|(script, sides)| panic!("{}", script.shrink(sides)));
        let mut reached = Vec::new();
        for (call, result) in transcript.lines().filter_map(|line| line[3..].split_once(" = ")) {
            let starts = coverage.iter().filter(|(start, _)| call.starts_with(start));
            reached.extend(starts.map(|(start, _)| outcome(start, result)));
        }
        reached
    });
}

#[test]
fn sockets_pipes_and_epoll_agree_with_linux() {
    check("streams", STREAMS);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn files_and_directories_agree_with_linux() {
    check("files", FILES);
}

#[test]
fn unix_sockets_agree_with_linux() {
    check("unix", UNIX);
}

/// The family of scripts on UDP that this host can run.
fn udp() -> &'static str {
    if std::net::UdpSocket::bind("[::1]:0").is_ok() { "udp" } else { "udp4" }
}

#[test]
fn udp_agrees_with_linux() {
    check(udp(), UDP);
}

#[test]
fn signals_agree_with_linux() {
    check("signals", SIGNALS);
}

#[test]
fn mappings_agree_with_linux() {
    check("mappings", MAPPINGS);
}

#[test]
#[ignore = "takes minutes: .ci/run differential"]
fn five_thousand_scripts_of_each_other_family_agree_with_linux() {
    for family in ["unix", udp(), "signals", "mappings"] {
        agree(family, 0..5_000);
    }
}

#[test]
#[ignore = "takes minutes: .ci/run differential"]
fn ten_thousand_scripts_of_streams_agree_with_linux() {
    agree("streams", 0..10_000);
}

#[test]
#[ignore = "takes minutes: .ci/run differential"]
fn ten_thousand_scripts_of_files_agree_with_linux() {
    agree("files", 0..10_000);
}
