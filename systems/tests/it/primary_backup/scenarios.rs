//! A run depends on nothing but its scenario and its seed.

use testkit::Scenarios;

const SCENARIOS: Scenarios = Scenarios::of(primary_backup::system);

#[test]
fn the_digest_of_a_seed_does_not_depend_on_other_runs() {
    let swarm = SCENARIOS.load("swarm");
    let digests = |seeds: Vec<u64>| -> Vec<(u64, String)> {
        seeds.into_iter().map(|seed| (seed, SCENARIOS.run(&swarm, seed).digest)).collect()
    };
    let seeds = seeds::sample(4, 24);
    let forward = digests(seeds.clone().collect());
    let mut backward = digests(seeds.clone().rev().collect());
    backward.reverse();
    assert_eq!(forward, backward);
    let (even, odd) = std::thread::scope(|scope| {
        let even = scope.spawn(|| digests(seeds.clone().step_by(2).collect()));
        let odd = digests(seeds.clone().skip(1).step_by(2).collect());
        (even.join().expect("no panic"), odd)
    });
    for pair in even.into_iter().chain(odd) {
        assert!(forward.contains(&pair));
    }
}
