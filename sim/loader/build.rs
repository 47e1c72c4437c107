//! Compiles the two files of `guest`, which run inside of programs. The crate embeds the results.

use std::env::var;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=guest");
    let out = var("OUT_DIR").unwrap();
    let target = var("TARGET").unwrap();
    let library = ["--crate-type=cdylib", "-Cstrip=symbols", "-Clink-arg=-nostartfiles", "-Clink-arg=-Wl,-z,norelro"];
    let tables = ["-Cforce-unwind-tables=yes", "-Cforce-frame-pointers=yes"];
    let object = [&["--crate-type=lib", "--emit=obj", "-Ccodegen-units=1"][..], &tables].concat();
    if target != "x86_64-unknown-linux-gnu" {
        return;
    }
    for (source, result, flags) in [("preload.rs", "preload.so", &library[..]), ("atomics.rs", "atomics.o", &object)] {
        let result = format!("{out}/{result}");
        let mut rustc = Command::new(var("RUSTC").unwrap());
        rustc.args(["--edition=2024", "-Copt-level=2", "-Cpanic=abort", "--target", &target]).args(flags);
        rustc.args(var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
        let status = rustc.arg(format!("guest/{source}")).args(["-o", &result]).status().unwrap();
        assert!(status.success(), "guest/{source} does not compile");
    }
}
