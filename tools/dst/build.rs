//! The compiler notices changes to the embedded presets, but not new ones. This script makes Cargo notice those.

fn main() {
    println!("cargo::rerun-if-changed=presets");
}
