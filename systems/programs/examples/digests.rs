//! `digests SYSTEM SEED...` prints the digests of the system's swarm. It makes the runs in one process, in this order.

use sim::{RunOptions, Scenario};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let name = args.next().ok_or("expected a system and seeds")?;
    let scenario = Scenario::load(format!("scenarios/{name}/swarm.toml").as_ref())?;
    let system = programs::systems().into_iter().find(|system| system.description().name == scenario.system());
    let system = system.or_else(|| builtin::of(scenario.draft())).ok_or("unknown system")?;
    for seed in args {
        let report = sim::run(&*system, &scenario, seed.parse()?, RunOptions::default())?;
        let failure = report.failure.map_or(String::new(), |failure| failure.signature);
        println!("{seed} {} {failure}", report.digest);
    }
    Ok(())
}
