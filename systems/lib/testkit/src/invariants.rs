//! Event histories, for the tests that an invariant accepts and rejects what it should.

use std::rc::Rc;
use std::time::Duration;

use seedbed::check::Invariant;
use seedbed::time;

/// A sequence of events, each with the index of its server.
pub type EventSequence = Vec<(usize, Box<dyn Fn() + Send>)>;

/// The next event of a history, on that server.
pub fn at(server: usize, what: impl Fn() + Send + 'static) -> (usize, Box<dyn Fn() + Send>) {
    (server, Box::new(what))
}

/// The signatures of the violations that an invariant finds in a history.
pub fn violations_of<I: Invariant>(history: EventSequence) -> Vec<String> {
    let run = seedbed::simulate(1, move |sim| {
        sim.watch::<I>();
        let servers = history.iter().map(|(server, _)| *server).max().unwrap_or(0);
        let history = Rc::new(history);
        for server in 0..=servers {
            let history = history.clone();
            sim.node(&format!("server-{server}"), move || {
                let history = history.clone();
                async move {
                    for (who, what) in history.iter() {
                        time::sleep(Duration::from_millis(10)).await;
                        if *who == server {
                            what();
                        }
                    }
                }
            });
        }
        sim.run_for(Duration::from_secs(10));
    });
    run.expect("the world runs").failures.into_iter().map(|failure| failure.signature).collect()
}
