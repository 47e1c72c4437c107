//! The CPU time of installed servers under the same load, for real and in the simulator.
//!
//! `cargo run --release -p seedbed-bench --bin servers [NAME...]` needs Debian's `etcd-server`, `nats-server`,
//! `libzookeeper-java` and `postgresql`. Both sides run the same shell lines and the same client. The real servers use
//! loopback and tmpfs, which is the least that they can cost. The time is counted while the client writes, and so
//! without the start.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::signal::{Signal, kill};
use nix::sys::time::TimeValLike;
use nix::unistd::Pid;
use seedbed_programs::program::{Executable, Program};

const APPS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../systems/apps");

/// The user of the real servers if the bench is root, as which PostgreSQL does not start.
const NOBODY: u32 = 65534;

struct Case {
    name: &'static str,
    servers: usize,
    /// Starts a server in an empty directory. `$NET.$ID` is its address, where `$ID` counts from 1.
    start: &'static str,
    mounts: &'static [&'static str],
    port: u16,
    writes: usize,
    /// The longest pause between two writes. With 100 there are 20 in a second.
    think_ms: u32,
}

const CASES: [Case; 4] = [
    Case {
        name: "etcd",
        servers: 3,
        start: "exec etcd --name $ID --data-dir data \
                --listen-client-urls http://$NET.$ID:2379 --advertise-client-urls http://$NET.$ID:2379 \
                --listen-peer-urls http://$NET.$ID:2380 --initial-advertise-peer-urls http://$NET.$ID:2380 \
                --initial-cluster 1=http://$NET.1:2380,2=http://$NET.2:2380,3=http://$NET.3:2380",
        mounts: &[],
        port: 2379,
        writes: 400,
        think_ms: 100,
    },
    Case {
        name: "nats",
        servers: 3,
        start: "exec /usr/sbin/nats-server --name n$ID --addr $NET.$ID --jetstream --store_dir data --cluster_name c \
                --cluster nats://$NET.$ID:6222 --routes nats://$NET.1:6222,nats://$NET.2:6222,nats://$NET.3:6222",
        mounts: &[],
        port: 4222,
        writes: 400,
        think_ms: 100,
    },
    Case {
        name: "zookeeper",
        servers: 3,
        start: "mkdir data; echo $ID >data/myid; \
                printf '%s\\n' tickTime=200 initLimit=50 syncLimit=25 dataDir=data preAllocSize=64 \
                clientPortAddress=$NET.$ID clientPort=2181 admin.enableServer=false \
                server.1=$NET.1:2888:3888 server.2=$NET.2:2888:3888 server.3=$NET.3:2888:3888 >zoo.cfg; \
                exec java -cp /usr/share/java/zookeeper.jar \
                org.apache.zookeeper.server.quorum.QuorumPeerMain ./zoo.cfg",
        mounts: &["/usr/lib/jvm", "/usr/share/java"],
        port: 2181,
        writes: 400,
        think_ms: 100,
    },
    Case {
        name: "postgres",
        servers: 1,
        start: "export TZ=UTC PATH=$(echo /usr/lib/postgresql/*/bin); initdb -U postgres -A trust --no-locale data; \
                echo 'host all all all trust' >>data/pg_hba.conf; exec postgres -D data -h $NET.$ID -k ''",
        mounts: &["/usr/lib/postgresql", "/usr/share/postgresql", "/usr/share/zoneinfo"],
        port: 5432,
        writes: 2000,
        think_ms: 0,
    },
];

impl Case {
    /// The arguments of the client that waits for the cluster, and those of the one that is measured.
    fn clients(&self, network: &str) -> [Vec<String>; 2] {
        let load = format!("--reads=0 --appends=0 --ops={} --think-ms={}", self.writes, self.think_ms);
        let line = |options| format!("{network}.1:{} client-0 {options}", self.port);
        ["--create --read-all", &load].map(|options| line(options).split(' ').map(str::to_owned).collect())
    }

    fn check(&self, history: &str) {
        assert_eq!(history.matches(r#""type":"ok""#).count(), self.writes, "some writes to {} have failed", self.name);
    }
}

fn main() {
    let names = Vec::from_iter(env::args().skip(1));
    println!("{:<10} {:>8} {:>13} {:>6} {:>16}", "CPU", "real, s", "simulated, s", "ratio", "times real time");
    for case in CASES.iter().filter(|case| names.is_empty() || names.iter().any(|name| name == case.name)) {
        let client = Executable::cargo(APPS, &format!("{}-client", case.name)).prepare().unwrap();
        let real = for_real(case, &client);
        let (simulated, span) = simulate(case, &client);
        println!(
            "{:<10} {real:>8.2} {simulated:>13.2} {:>6.2} {:>16.0}",
            case.name,
            simulated / real,
            span / simulated
        );
    }
}

fn cpu_seconds(who: UsageWho) -> f64 {
    let usage = getrusage(who).unwrap();
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
}

/// A real server, which is stopped when it is dropped.
struct Server(Child, #[expect(dead_code, reason = "it is removed after the server's end")] tempfile::TempDir);

impl Server {
    /// Its CPU time with that of its children, from the fields 4 and 14 to 17 of proc_pid_stat(5).
    fn cpu_seconds(&self) -> f64 {
        let id = self.0.id().to_string();
        let ticks = |entry: fs::DirEntry| {
            let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
            let fields = Vec::from_iter(stat.rsplit_once(") ")?.1.split(' '));
            let is_own = entry.file_name() == *id || fields[1] == id;
            is_own.then(|| fields[11..15].iter().map(|ticks| ticks.parse::<f64>().unwrap()).sum::<f64>())
        };
        fs::read_dir("/proc").unwrap().flatten().filter_map(ticks).sum::<f64>() / 100.0
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = kill(Pid::from_raw(self.0.id() as i32), Signal::SIGTERM);
        _ = self.0.wait();
    }
}

fn for_real(case: &Case, client: &Path) -> f64 {
    const NETWORK: &str = "127.0.7";
    let start = |id: usize| {
        let directory = tempfile::tempdir_in("/dev/shm").unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", case.start]).env("NET", NETWORK).env("ID", id.to_string()).current_dir(&directory);
        if fs::metadata(&directory).unwrap().uid() == 0 {
            std::os::unix::fs::chown(&directory, Some(NOBODY), None).unwrap();
            shell.uid(NOBODY);
        }
        Server(shell.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(), directory)
    };
    let servers = Vec::from_iter((1..=case.servers).map(start));
    let [(before, _), (after, history)] = case.clients(NETWORK).map(|args| {
        let output = Command::new("timeout").arg("2m").arg(client).args(args).output().unwrap();
        assert!(output.status.success(), "{} does not answer: is it installed?", case.name);
        let cpu = cpu_seconds(UsageWho::RUSAGE_CHILDREN) + servers.iter().map(Server::cpu_seconds).sum::<f64>();
        (cpu, String::from_utf8(output.stdout).unwrap())
    });
    case.check(&history);
    after - before
}

/// Returns the CPU time and the virtual time of the writes, in seconds.
fn simulate(case: &Case, client: &Path) -> (f64, f64) {
    const NETWORK: &str = "10.0.0";
    let run = seedbed::simulate(1, |sim| {
        for id in 1..=case.servers {
            let shell = Program::new("/bin/sh").args(["-c", case.start]).env("NET", NETWORK).env("ID", id);
            let shell = case.mounts.iter().fold(shell, |shell, path| shell.mount(path, path));
            sim.node(&format!("server-{id}"), move || shell.clone().serve());
        }
        let run_client = |name, args: Vec<String>| {
            let program = Program::new(client).args(args);
            let job = sim.client(name, async move {
                let mut child = program.spawn();
                let mut history = String::new();
                let began = seedbed::time::now();
                while let Some(line) = child.next_line().await {
                    history += &line;
                }
                (history, began.elapsed().as_secs_f64())
            });
            Some((sim.wait(job, Duration::from_secs(120)).ok()?, cpu_seconds(UsageWho::RUSAGE_SELF)))
        };
        let [waits, writes] = case.clients(NETWORK);
        run_client("waits", waits).zip(run_client("writes", writes))
    });
    let run = run.unwrap();
    let Some(((_, before), ((history, span), after))) = run.value else { panic!("{:?}", run.failures) };
    case.check(&history);
    (after - before, span)
}
