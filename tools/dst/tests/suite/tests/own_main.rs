fn main() {
    panic!("this target has no harness, so nothing may start it");
}
