//! `digests SCENARIO SEED...` prints the digest of each run of a scenario with a built-in system. It makes the runs in
//! one process and in the given order, to show that no run depends on the earlier ones.

use seedbed::{ProgramsPlugin, RunOptions, Scenario};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let path = args.next().ok_or("expected a scenario and seeds")?;
    let scenario = Scenario::load(path.as_ref())?;
    let system = seedbed_program_systems::Plugin
        .system_of(scenario.draft())
        .ok_or("expected a scenario with a built-in system")?;
    for seed in args {
        let report = seedbed::run(&*system, &scenario, seed.parse()?, RunOptions::default())?;
        let failure = report.failure.map_or(String::new(), |failure| failure.signature);
        println!("{seed} {} {failure}", report.digest);
    }
    Ok(())
}
