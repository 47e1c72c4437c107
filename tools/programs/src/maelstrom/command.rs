//! `dst maelstrom`: turns Maelstrom's flags into a scenario of the system `maelstrom`, and sweeps it.

use std::fs;
use std::path::{self, Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::builder::RangedU64ValueParser;
use clap::{Args, FromArgMatches, ValueEnum};
use seedbed::Time;
use seedbed::check::transactions::Level;
use seedbed::net::LinkConfig;
use seedbed::scenario::{Bounds, Every, FaultEntry, ScenarioFile, WorkloadEntry};
use seedbed_tools::seam::{
    BadInput, BundleFlags, CommandLine, Console, Destination, Exit, Lines, Parallel, Registry, Reports, SweepArgs,
    Workers, files, output, sweep,
};
use toml::{Table, Value, toml};
use twox_hash::XxHash3_64;

use super::script::{Host, Needs};

/// `dst maelstrom`
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MaelstromArgs {
    #[command(flatten)]
    test: Test,
    /// The seeds to run: A to B-1, 0 to N-1, or a list such as 3,17,40..50
    #[arg(
        long,
        alias = "test-count",
        value_name = "A..B|N|LIST",
        default_value = "10",
        help_heading = "Sweep options"
    )]
    seeds: String,
    /// Write the generated scenario to FILE [default: store/WORKLOAD-HASH.toml]
    #[arg(short, long, value_name = "FILE", help_heading = "Sweep options")]
    output: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Sweep options")]
    parallel: Parallel,
    #[command(flatten)]
    reports: Reports,
    #[command(flatten)]
    bundles: BundleFlags,
}

/// The flags that make the scenario.
#[derive(Debug, Args)]
struct Test {
    /// Maelstrom's command, which may be left out
    #[arg(value_name = "test", value_parser = ["test"], hide = true)]
    _command: Option<String>,
    /// Arguments to pass to the node
    #[arg(last = true)]
    args: Vec<String>,
    /// The node's executable or script
    #[arg(long, value_name = "FILE")]
    bin: String,
    /// The workload: what clients request, and how the results are checked
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv", value_parser = WORKLOADS)]
    workload: String,
    /// The number of nodes
    #[arg(long, value_name = "N", default_value = "5", value_parser = count())]
    node_count: u32,
    /// The number of clients; `2n` means two per node
    #[arg(long, value_name = "N", default_value = "1n", value_parser = concurrency)]
    concurrency: Concurrency,
    /// How long to send requests and inject faults, in virtual time
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = seconds)]
    time_limit: Duration,
    /// The mean number of requests per second, across all clients
    #[arg(long, default_value = "5", value_parser = positive)]
    rate: f64,
    /// The mean latency between nodes and services; clients are not affected [default: 0.1 to 0.5]
    #[arg(long, value_name = "MILLISECONDS")]
    latency: Option<u32>,
    /// The distribution of --latency [default: constant]
    #[arg(long, value_name = "NAME", requires = "latency", value_parser = ["constant", "uniform", "exponential"])]
    latency_dist: Option<String>,
    /// The faults to inject, separated by commas
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    nemesis: Vec<Nemesis>,
    /// The mean time between two faults of the same kind; on average, a fault lasts half as long [default: 10, or half
    /// of the time limit if that is less]
    #[arg(long, value_name = "SECONDS", requires = "nemesis", value_parser = seconds)]
    nemesis_interval: Option<Duration>,
    /// The minimum fraction of operations that must succeed: a number from 0 to 1, or `total`
    #[arg(long, value_name = "FRACTION", value_parser = share)]
    availability: Option<f64>,
    /// For broadcast: the topology used to suggest each node's neighbours [default: grid]
    #[arg(long, value_name = "NAME", value_parser = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"])]
    topology: Option<String>,
    /// For transactions: the isolation levels to check, as Elle names them, separated by commas [default:
    /// strict-serializable]
    #[arg(long, value_name = "MODELS", value_parser = strongest)]
    consistency_models: Option<String>,
    /// The number of keys in use at a time [default: 3 for lin-kv, 4 for kafka, 10 for transactions]
    #[arg(long, value_name = "N", value_parser = count())]
    key_count: Option<u32>,
    /// The maximum number of reads and writes in a transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = count())]
    max_txn_length: Option<u32>,
    /// Replace a key with a new one after this many writes [default: 16 for transactions, 1024 for kafka]
    #[arg(long, value_name = "N", value_parser = count())]
    max_writes_per_key: Option<u32>,
    /// Let the node read this host file or directory, at the same absolute path
    #[arg(long, value_name = "PATH")]
    mount: Vec<PathBuf>,
    /// Maelstrom's flags for its log. Each run can show all of that, so they only add a hint.
    #[arg(long, aliases = ["log-net-send", "log-net-recv"], hide = true, action = clap::ArgAction::Count)]
    log_stderr: u8,
    /// Maelstrom's flags that name nodes.
    #[arg(long, short = 'n', aliases = ["node", "nodes-file"], hide = true)]
    nodes: Vec<String>,
}

/// The number of runs in which each nemesis must happen at least once.
const RUNS_FOR_FAULTS: u64 = 20;

const WORKLOADS: [&str; 10] = [
    "echo",
    "unique-ids",
    "broadcast",
    "g-set",
    "g-counter",
    "pn-counter",
    "kafka",
    "lin-kv",
    "txn-list-append",
    "txn-rw-register",
];

/// The number of clients.
#[derive(Clone, Copy, Debug)]
enum Concurrency {
    Total(u32),
    PerNode(u32),
}

/// A kind of fault. The scenario format says what each does.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Nemesis {
    Partition,
    Kill,
    Pause,
    Crash,
}

const EXAMPLES: &str = "\
This command turns your options into a scenario and sweeps it. Each failure comes with a replay command, whose \
arguments also work for `dst shrink` and `dst explain`. To inject other faults, edit a copy of the scenario and run it \
with `dst sweep`.

The fault `kill` kills a node's process, and `crash` simulates a power loss, in which unsynced writes may be lost. In \
both cases the node restarts with its disk and receives `init` again. The fault `pause` suspends a node temporarily.

Examples:
  # run the equivalent of ten Maelstrom tests
  cargo dst maelstrom -w lin-kv --bin ./caspaxos --time-limit 20 --rate 100 --concurrency 2n --nemesis partition

  # inject faults that Maelstrom does not have, and pass an argument to the node
  cargo dst maelstrom --bin ./caspaxos --time-limit 20 --nemesis kill,pause,crash --seeds 20 -- --durable";

fn count() -> RangedU64ValueParser<u32> {
    RangedU64ValueParser::new().range(1..=u64::from(u32::MAX))
}

fn positive(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| (0.001..=1e6).contains(number));
    number.ok_or("expected a number from 0.001 to 1000000".to_owned())
}

fn seconds(text: &str) -> Result<Duration, String> {
    positive(text).map(Duration::from_secs_f64)
}

fn share(text: &str) -> Result<f64, String> {
    let number = if text == "total" { Some(1.0) } else { text.parse().ok() };
    number.filter(|share| (0.0..=1.0).contains(share)).ok_or("expected `total`, or a number from 0 to 1".to_owned())
}

fn concurrency(text: &str) -> Result<Concurrency, String> {
    let number = |digits: &str| digits.parse().ok().filter(|number| *number > 0);
    let parsed = match text.strip_suffix('n') {
        Some(digits) => number(digits).map(Concurrency::PerNode),
        None => number(text).map(Concurrency::Total),
    };
    parsed.ok_or("expected a number such as 10, or 2n".to_owned())
}

/// The name of the level that implies all others of a list.
fn strongest(text: &str) -> Result<String, String> {
    let named = |name: &str| {
        let known = Level::all().map(Level::name).collect::<Vec<_>>();
        Level::named(name.trim())
            .ok_or_else(|| seedbed::scenario::suggest(name, "models", known.iter().map(String::as_str)))
    };
    let levels = text.split(',').map(named).collect::<Result<Vec<_>, _>>()?;
    let strongest = levels.iter().find(|level| levels.iter().all(|other| level.implies(*other)));
    strongest
        .map(|level| level.name())
        .ok_or("none of these levels implies all the others; test them one at a time".to_owned())
}

impl Test {
    /// Rejects unsupported flags, and combinations that could have no effect.
    fn check(&self) -> Result<()> {
        let (title, help) = if !self.nodes.is_empty() {
            ("nodes cannot be named", "use --node-count; the nodes are always named n0, n1 and so on")
        } else if self.node_count == 1 && self.nemesis.contains(&Nemesis::Partition) {
            ("one node cannot be partitioned", "raise --node-count, or remove `--nemesis partition`")
        } else if self.latency_dist.is_some() && self.latency == Some(0) {
            ("a latency of 0 has no distribution", "raise --latency, or remove --latency-dist")
        } else {
            return Ok(());
        };
        Err(BadInput::error(title, help))
    }

    /// The table `[system]`. The system refuses the keys that its workload does not have.
    fn system(&self) -> Result<Table> {
        let mount = |path: &PathBuf| {
            let found = fs::metadata(path).and_then(|_| path::absolute(path)).map(|path| path.display().to_string());
            found.map_err(|error| {
                BadInput::error(
                    format!("cannot mount `{}`: {error}", path.display()),
                    "check the path given to --mount",
                )
            })
        };
        let list = |items: Vec<String>| (!items.is_empty()).then(|| items.into());
        // Maelstrom takes a bare name as a file in the working directory, while a scenario searches PATH.
        let is_here = !self.bin.contains('/') && Path::new(&self.bin).is_file();
        let command = format!("{}{}", if is_here { "./" } else { "" }, self.bin);
        let host = Host::current();
        let Needs { mut mounts, env } = host.needs(&command);
        mounts.extend(self.mount.iter().map(mount).collect::<Result<Vec<_>>>()?);
        let clients = match self.concurrency {
            Concurrency::Total(clients) => clients,
            Concurrency::PerNode(clients) => clients.saturating_mul(self.node_count),
        };

        // As in Maelstrom, lin-kv waits ten times the latency if that is more than a second. Its other workloads always
        // wait for 5 seconds.
        let long_latency = self.latency.filter(|ms| self.workload == "lin-kv" && *ms > 100);
        let timeout = long_latency.map(|ms| format!("{}ms", 10 * u64::from(ms)));
        let keys: [(&str, Option<Value>); _] = [
            ("name", Some("maelstrom".into())),
            ("workload", Some(self.workload.as_str().into())),
            ("command", Some(command.into())),
            ("args", list(self.args.clone())),
            ("env", (!env.is_empty()).then(|| env.into())),
            ("mounts", list(mounts)),
            ("nodes", Some(self.node_count.into())),
            ("clients", Some(clients.into())),
            ("timeout", timeout.map(Value::from)),
            ("availability", self.availability.map(Value::from)),
            ("topology", self.topology.clone().map(Value::from)),
            ("consistency_model", self.consistency_models.clone().map(Value::from)),
            ("key_count", self.key_count.map(Value::from)),
            ("max_txn_length", self.max_txn_length.map(Value::from)),
            ("max_writes_per_key", self.max_writes_per_key.map(Value::from)),
        ];
        Ok(keys.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect())
    }

    /// The table `[network]`. Maelstrom delays all messages but those from and to clients, whose latency would hide
    /// anomalies.
    fn network(&self) -> Result<Table> {
        let Some(ms @ 1..) = self.latency.map(u64::from) else { return Ok(Table::new()) };
        let mean = format!("{ms}ms");
        let twice = format!("{}ms", 2 * ms);
        let latency = match self.latency_dist.as_deref() {
            Some("uniform") => toml! { uniform = ["0ms", twice] },
            Some("exponential") => toml! { exponential = { min = "0ms", mean = mean } },
            _ => toml! { constant = mean },
        };
        let usual = Value::try_from(LinkConfig::default().latency)?;
        Ok(toml! {
            latency = latency
            clients = { latency = usual }
        })
    }

    fn build_scenario(&self) -> Result<ScenarioFile> {
        let main = Time::new(self.time_limit).to_string();
        let rate = self.rate;
        let run = toml! {
            main = main
            quiet = "60s"
            max_down = "all"
        };
        let requests = WorkloadEntry { name: "requests".to_owned(), args: toml! { rate = rate }, ..Default::default() };
        let system = self.system()?;
        let network = self.network()?;
        let mut file = ScenarioFile { system, run, network, workloads: vec![requests], ..ScenarioFile::default() };

        // On average, a fault begins once in an interval and lasts for half of one. The period is drawn from 0.1 to
        // 1.9 intervals, and the duration from 0.1 to 0.9.
        let interval = self.nemesis_interval.unwrap_or((self.time_limit / 2).min(Duration::from_secs(10)));
        let up_to = |tenths| Every::Drawn { draw: (Time::new(interval / 10), Time::new(interval * tenths / 10)) };
        for nemesis in Nemesis::value_variants().iter().filter(|nemesis| self.nemesis.contains(nemesis)) {
            let name = format!("{nemesis:?}").to_lowercase();
            let faults = self.faults(*nemesis, &name);
            // A fault only has to happen. It need not affect a correct node, which may never talk to another.
            let entry = FaultEntry { optional: true, ..FaultEntry::new(toml! { one_of = faults }) };
            file.expect.sweep.insert(format!("rule.{name}"), Bounds::at_least(1));
            file.expect.sweep_seeds = Some(RUNS_FOR_FAULTS);
            file.faults.push(FaultEntry { name: Some(name), every: Some(up_to(19)), lasts: Some(up_to(9)), ..entry });
        }
        Ok(file)
    }

    /// The faults of a nemesis. As in Maelstrom, clients and services reach all sides of a partition.
    fn faults(&self, nemesis: Nemesis, name: &str) -> Vec<Table> {
        if nemesis != Nemesis::Partition {
            let strike = |nodes: &str| Table::from_iter([(name.to_owned(), nodes.into())]);
            return vec![strike("random(node)"), strike("majority(node)"), strike("node")];
        }
        let mut partitions = vec![
            toml! { halves = "node" },
            toml! { partition = { groups = ["random(node)", "node"] } },
            toml! { bridge = "node" },
            toml! { ring = "node" },
        ];
        // A bridge needs three nodes and a ring four, so with n nodes the first n kinds are possible.
        partitions.truncate(self.node_count as usize);
        partitions
    }
}

/// Writes the scenario, and sweeps it.
///
/// # Errors
///
/// If a flag does not apply, the executable cannot be loaded, or a file cannot be written.
pub(crate) fn run(args: MaelstromArgs, registry: &Registry<'_>, console: &Console, workers: Workers) -> Result<Exit> {
    let MaelstromArgs { test, seeds, output, parallel, reports, bundles } = args;
    test.check()?;
    let text = test.build_scenario()?.to_string();
    // The name has a hash of the scenario, so that the replay commands that were printed for other flags stay valid.
    let hash = XxHash3_64::oneshot(text.as_bytes()) >> 40;
    let file = output.unwrap_or_else(|| format!("store/{}-{hash:06x}.toml", test.workload).into());

    // Parsing a command line gives all other flags of the sweep their defaults.
    let sweep = SweepArgs::augment_args(clap::Command::new("sweep")).try_get_matches_from(["sweep", "--seeds", &seeds]);
    let mut sweep = sweep.and_then(|flags| SweepArgs::from_arg_matches(&flags))?;

    output::prepare_directory(files::directory(&file))?;
    Destination::check(&file, output::Kind::Scenario)?.write(text)?;
    console.say(format!("the scenario is {}\n", file.display()));
    if test.log_stderr > 0 {
        let replay = CommandLine::new("replay", &file).word(0).word("--trace");
        console.say(Lines::from("to see the output and the messages of a run: ") + replay + "\n");
    }

    sweep.scenarios = vec![file];
    sweep.parallel = parallel;
    sweep.reports = reports;
    sweep.bundles = bundles;
    sweep::run(&sweep, registry, console, workers)
}
