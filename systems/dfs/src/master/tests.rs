//! The master without a cluster: a test gives it entries of the log, and chunkservers are lists of replicas.

use super::*;

/// A master, and chunkservers that do what it says.
pub(crate) struct Fixture {
    master: Master,
    at: At,
    /// Those that are alive.
    pub servers: Map<NodeId, Server>,
}

/// What a chunkserver has.
#[derive(Default)]
pub(crate) struct Server {
    reports: u64,
    since: u64,
    /// The zone that it reports.
    pub zone: u16,
    /// Its replicas.
    pub replicas: Map<Handle, ReportedReplica>,
}

const MS: Duration = Duration::from_millis(1);

/// The first servers.
pub(crate) fn ids(of: &[u16]) -> Vec<NodeId> {
    of.iter().copied().map(NodeId::new).collect()
}

impl Fixture {
    /// Runs a test with so many servers, each with space for so many chunks. All have reported.
    pub(crate) fn with(servers: u16, chunks: u64, test: impl FnOnce(&mut Fixture) + Send + 'static) {
        let run = seedbed::simulate(1, move |sim| {
            // Events are observed on nodes only.
            let test = async move {
                let policy = Policy {
                    replicas: 3,
                    least: 2,
                    lease: 1_000 * MS,
                    silence: 1_000 * MS,
                    freeze: 500 * MS,
                    trash: 1_000 * MS,
                    chunk_bytes: 100,
                };
                let at = At { index: 0, now: Duration::ZERO };
                let servers = (0..servers).map(|id| (NodeId::new(id), Server::default())).collect();
                let mut fixture = Fixture { master: Master::new(policy), at, servers };
                fixture.round(100 * chunks);
                test(&mut fixture);
            };
            sim.wait(sim.client("master", test), Duration::from_secs(1))
        });
        let run = run.expect("the world runs");
        assert_eq!((run.failures, run.value), (vec![], Ok(())));
    }

    pub(crate) fn wait(&mut self, ms: u32) {
        self.at.now += ms * MS;
    }

    pub(crate) fn apply(&mut self, command: Command) -> Reply {
        self.at.index += 1;
        self.master.apply(&self.at, command)
    }

    /// A server reports what it has, and does what it is told.
    pub(crate) fn report(&mut self, id: NodeId, space: u64) -> Instructions {
        let server = self.servers.get_mut(&id).expect("it is alive");
        server.reports += 1;
        let number = server.reports;
        let since = server.since;
        let replicas = server.replicas.values().copied().collect();
        let report = Report { server: id, number, since, zone: server.zone, space, replicas };
        let Reply::Instructions(instructions) = self.apply(Command::Report(report)) else {
            panic!("a report has an answer")
        };
        let Server { since, replicas, .. } = self.servers.get_mut(&id).expect("it is alive");
        *since = instructions.index;
        instructions.drop.iter().for_each(|handle| _ = replicas.remove(handle));
        for (handle, version) in &instructions.adopt {
            replicas.get_mut(handle).expect("it is there").version = *version;
        }
        for Located { handle, version, .. } in &instructions.copy {
            replicas.insert(*handle, listed(*handle, *version));
        }
        instructions
    }

    /// All servers report.
    pub(crate) fn round(&mut self, space: u64) {
        for id in self.servers.keys().copied().collect::<Vec<_>>() {
            self.report(id, space);
        }
    }

    /// So many times, every 100 ms, all servers report.
    pub(crate) fn rounds(&mut self, count: u32) {
        for _ in 0..count {
            self.wait(100);
            self.round(10_000);
        }
    }

    pub(crate) fn chunk(&self, handle: Handle) -> &Chunk {
        &self.master.chunks[&handle]
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.master.query(&Query::Health) == Answer::Healthy(true)
    }

    fn prepare(&mut self, path: &str, nth: u32) -> Reply {
        self.apply(Command::Prepare(path.to_owned(), nth))
    }

    pub(crate) fn claim(&mut self, by: u16, handle: Handle, has: Version) -> Claimed {
        match self.apply(Command::Claim { handle, by: (NodeId::new(by), 0), has }) {
            Reply::Claimed(claimed) => claimed,
            reply => panic!("{reply:?}"),
        }
    }

    /// The version and the members of a new lease.
    pub(crate) fn lead(&mut self, by: u16, handle: Handle) -> (Version, Vec<NodeId>) {
        match self.claim(by, handle, 0) {
            Claimed::Granted { version, members, .. } => (version, members.into_iter().map(|(id, _)| id).collect()),
            refused => panic!("{refused:?}"),
        }
    }

    /// Makes a file with one chunk, which has all of its replicas and no primary.
    pub(crate) fn file(&mut self, path: &str) -> Handle {
        assert_eq!(self.apply(Command::Create(path.to_owned())), Reply::Done);
        let Reply::Located(Located { handle, .. }) = self.prepare(path, 0) else { panic!("there is space") };
        let (version, members) = self.lead(0, handle);
        for member in members {
            let server = self.servers.get_mut(&member).expect("it is alive");
            server.replicas.insert(handle, listed(handle, version));
        }
        assert_eq!(self.apply(Command::Complete(handle, version)), Reply::Done);
        self.resign(handle, version, &[]);
        handle
    }

    fn resign(&mut self, handle: Handle, version: Version, missing: &[u16]) {
        assert_eq!(self.apply(Command::Resign { handle, version, missing: ids(missing) }), Reply::Done);
    }
}

pub(crate) fn listed(handle: Handle, version: Version) -> ReportedReplica {
    ReportedReplica { handle, version, len: 100, is_damaged: false }
}

#[test]
fn chunks_are_made_in_their_order_and_where_there_is_space() {
    Fixture::with(0, 0, |fixture| {
        fixture.apply(Command::Create("f".into()));
        assert_eq!(fixture.prepare("f", 0), Reply::Later, "no server has reported");
    });
    Fixture::with(3, 1, |fixture| {
        assert_eq!(fixture.prepare("f", 0), Reply::Refused(NameError::NotFound));
        fixture.apply(Command::Create("f".into()));
        assert_eq!(fixture.prepare("f", 2), Reply::TooFar(0));
        let first = fixture.prepare("f", 0);
        assert!(matches!(&first, Reply::Located(located) if located.servers == ids(&[0, 1, 2])), "{first:?}");
        assert_eq!(fixture.prepare("f", 0), first, "it is there");
        assert_eq!(fixture.prepare("f", 2), Reply::TooFar(1));
        assert_eq!(fixture.prepare("f", 1), Reply::Full);
    });
}

#[test]
fn a_chunk_has_one_primary_at_a_time() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        let (first, _) = fixture.lead(0, handle);
        assert_eq!(fixture.claim(1, handle, 0), Claimed::Held(NodeId::new(0)));
        fixture.rounds(5);
        assert!(matches!(fixture.claim(0, handle, first), Claimed::Granted { version, .. } if version == first));
        fixture.rounds(9);
        assert_eq!(fixture.claim(1, handle, first), Claimed::Held(NodeId::new(0)), "it was extended");
        let (second, _) = fixture.lead(0, handle);
        assert!(second > first, "the server has forgotten what it did with the first lease");
        fixture.rounds(10);
        assert!(fixture.lead(1, handle).0 > second);
        assert_eq!(fixture.apply(Command::Complete(handle, second)), Reply::Later, "that lease is over");
    });
}

#[test]
fn a_late_claim_does_not_end_the_lease_of_a_silent_server() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        fixture.wait(900);
        let (version, _) = fixture.lead(0, handle);
        // The server is not heard of for a second, and the lease lasts a little longer.
        fixture.servers.remove(&NodeId::new(0));
        fixture.rounds(2);
        assert_eq!(fixture.claim(0, handle, 0), Claimed::Lost);
        assert_eq!(fixture.claim(1, handle, 0), Claimed::Held(NodeId::new(0)));
        assert_eq!(fixture.chunk(handle).version, version);
    });
}

#[test]
fn members_that_miss_a_change_are_out_if_enough_are_left() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        let (version, _) = fixture.lead(0, handle);
        fixture.resign(handle, version, &[2]);
        assert_eq!(fixture.claim(0, handle, 0), Claimed::Later, "server 2 may serve it");
        assert_eq!(fixture.report(NodeId::new(2), 900).drop, [handle]);
        fixture.servers.remove(&NodeId::new(2));
        fixture.rounds(10);
        let (version, members) = fixture.lead(0, handle);
        assert_eq!(members, ids(&[0, 1]));
        fixture.resign(handle, version, &[1]);
        assert_eq!(fixture.lead(0, handle).1, ids(&[0, 1]), "two at least have it");
    });
}

#[test]
fn damaged_members_do_not_count() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        for server in ids(&[1, 2]) {
            fixture.servers.get_mut(&server).unwrap().replicas.get_mut(&handle).unwrap().is_damaged = true;
            fixture.report(server, 900);
        }
        fixture.wait(600);
        assert_eq!(fixture.claim(0, handle, 0), Claimed::Later);
        fixture.rounds(20);
        assert_eq!(fixture.lead(0, handle).1, ids(&[0, 1, 2]));
    });
}

#[test]
fn a_chunk_that_never_began_does_not_wait_for_the_dead() {
    Fixture::with(5, 9, |fixture| {
        fixture.apply(Command::Create("f".into()));
        let Reply::Located(Located { handle, .. }) = fixture.prepare("f", 0) else { panic!("there is space") };
        ids(&[0, 1]).iter().for_each(|dead| drop(fixture.servers.remove(dead)));
        fixture.rounds(11);
        assert_eq!(fixture.claim(2, handle, 0), Claimed::Later);
        let again = fixture.prepare("f", 0);
        assert!(matches!(&again, Reply::Located(of) if of.servers == ids(&[2, 3, 4])), "{again:?}");
        assert_eq!(fixture.lead(3, handle).1, ids(&[2, 3, 4]));
    });
}

#[test]
fn a_snapshot_shares_chunks_until_one_is_written() {
    Fixture::with(3, 9, |fixture| {
        let handle = fixture.file("f");
        fixture.lead(0, handle);
        let snapshot = Command::Snapshot("f".into(), "copy".into());
        assert_eq!(fixture.apply(snapshot.clone()), Reply::Later, "it may be changed");
        fixture.rounds(12);
        assert_eq!(fixture.apply(snapshot.clone()), Reply::Later, "its members are to refuse old changes");
        fixture.rounds(3);
        assert_eq!(fixture.apply(snapshot), Reply::Done);
        assert_eq!(fixture.claim(0, handle, 0), Claimed::Shared);
        let Reply::Located(Located { handle: copy, .. }) = fixture.prepare("f", 0) else { panic!("it is copied") };
        let found = |fixture: &Fixture, path: &str| match fixture.master.query(&Query::Locate(path.into(), 0)) {
            Answer::Found(Some(Found::At(located))) => located.handle,
            found => panic!("{found:?}"),
        };
        assert_eq!((found(fixture, "f"), found(fixture, "copy")), (handle, handle), "the copy is not made yet");
        let (version, _) = fixture.lead(0, copy);
        assert_eq!(fixture.apply(Command::Complete(copy, version)), Reply::Done);
        assert_eq!((found(fixture, "f"), found(fixture, "copy")), (copy, handle));
        // When nobody has the first chunk any more, servers drop it.
        assert_eq!(fixture.apply(Command::Delete("copy".into())), Reply::Done);
        fixture.wait(1_001);
        assert_eq!(fixture.report(NodeId::new(1), 900).drop, [handle]);
    });
}
