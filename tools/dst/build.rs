//! Sets `cfg(programs)` if the feature `programs` is on, and the target can run programs.

use std::env::var;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // The compiler notices changes to the embedded files, but not new ones.
    println!("cargo::rerun-if-changed=presets");
    println!("cargo::rustc-check-cfg=cfg(programs)");
    let target = ["OS", "ARCH", "ENV"].map(|part| var(format!("CARGO_CFG_TARGET_{part}")).unwrap_or_default());
    if var("CARGO_FEATURE_PROGRAMS").is_ok() && target == ["linux", "x86_64", "gnu"] {
        println!("cargo::rustc-cfg=programs");
    }
}
