//! The tests that every system has: see [`testkit::Suite`].

fn main() -> std::process::ExitCode {
    testkit::Suite::of(txn::system).state::<txn::decisions::Decisions>().state::<txn::participant::Participant>().run()
}
