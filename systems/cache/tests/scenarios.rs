//! The tests that every system has: see [`testkit::Suite`].

fn main() -> std::process::ExitCode {
    testkit::Suite::of(cache::system)
        .state::<cache::look_aside::database::Database>()
        .state::<cache::write_back::locks::Locks>()
        .state::<cache::write_back::storage::Storage>()
        .run()
}
