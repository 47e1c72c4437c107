//! Stops the build early, and with a single message, if the flag that enables madsim's simulator is missing.

const HELP: &str = "\
Seedbed must be compiled with `--cfg madsim`, but the compiler flags do not contain it.
To install `dst`, or if you set RUSTFLAGS yourself, put this before the command: RUSTFLAGS=\"$RUSTFLAGS --cfg madsim\"
In a crate of your own, add `rustflags = \"--cfg madsim\"` under `[target.'cfg(any(true, seedbed))']` in .cargo/config.toml.
Cargo ignores that table if RUSTFLAGS is set, and `[build]` also if any `[target]` table has `rustflags`.";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The real back end has no simulator, and does not need the flag.
    if ["CARGO_CFG_MADSIM", "CARGO_CFG_SEEDBED_REAL"].iter().all(|flag| std::env::var_os(flag).is_none()) {
        HELP.lines().for_each(|line| println!("cargo::error={line}"));
    }
}
