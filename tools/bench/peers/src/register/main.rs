//! One protocol on Seedbed and on plain madsim, with the same faults and the same checker.
//!
//! Three servers keep a register for three clients for five virtual seconds. The network loses 1% of the messages and
//! delays each by 1 to 10 ms. One server crashes every second, and one is isolated every 1.3 s. Seedbed's side is a
//! whole run of a scenario, with its plan, digest, metrics and report.
//!
//! `cargo run --release -p seedbed-bench --bin register` prints the successful operations per CPU second of each side.

mod on_madsim;
mod on_seedbed;
mod protocol;

use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// The sides take turns, so that both meet the same load on the host.
const TURNS: u64 = 10;
const SEEDS_PER_TURN: u64 = 100;

/// What one side has done.
#[derive(Default)]
struct Work {
    operations: u64,
    cpu: Duration,
}

impl Work {
    /// Takes a turn. `run` checks the history of a seed, and returns the number of its successful operations.
    fn add(&mut self, turn: u64, run: impl Fn(u64) -> u64) {
        let before = cpu_time();
        self.operations += (turn * SEEDS_PER_TURN..(turn + 1) * SEEDS_PER_TURN).map(run).sum::<u64>();
        self.cpu += cpu_time() - before;
    }

    fn operations_per_second(&self) -> f64 {
        self.operations as f64 / self.cpu.as_secs_f64()
    }
}

fn cpu_time() -> Duration {
    let usage = getrusage(UsageWho::RUSAGE_SELF).expect("a process may read its own usage");
    Duration::from_micros((usage.user_time() + usage.system_time()).num_microseconds().unsigned_abs())
}

fn main() {
    let scenario = on_seedbed::scenario();
    let mut ours = Work::default();
    let mut theirs = Work::default();
    for turn in 0..TURNS {
        ours.add(turn, |seed| on_seedbed::run(&scenario, seed));
        theirs.add(turn, on_madsim::run);
    }

    let seeds = TURNS * SEEDS_PER_TURN;
    for (name, work) in [("Seedbed", &ours), ("madsim", &theirs)] {
        println!(
            "{name:8}{:.2} ms and {} operations per seed, {:.0} operations per CPU second",
            work.cpu.as_secs_f64() * 1000.0 / seeds as f64,
            work.operations / seeds,
            work.operations_per_second()
        );
    }
    println!("ratio   {:.2}", ours.operations_per_second() / theirs.operations_per_second());
}
