//! Parameters that a system cannot read, in its table or in a fault that would give them to it, are an error of the
//! scenario, with their place.

use seedbed::{Scenario, validate};

#[test]
fn an_argument_without_effect_is_an_error() {
    let error = |args: &str| {
        let text =
            format!("[system]\nname = \"primary_backup\"\n[[workload]]\nname = \"mixed\"\nargs = {{ {args} }}\n");
        let scenario = Scenario::parse("args.toml", &text).expect("the file is well-formed");
        validate(&*primary_backup::system(), &scenario).err().map(|error| error.to_string()).unwrap_or_default()
    };
    assert_eq!(error("reads = 1.0"), "");
    assert!(error("reads = 1.0, extremes = 0.1").contains("`extremes` has no effect"));
    assert!(error("reads = 1.0, appends = 0.1").contains("`appends` has no effect"));
    assert!(error("reads = 50.0").contains("expected 0 to 1"));
}

#[test]
fn parameters_that_the_system_cannot_read_are_reported_before_anything_runs() {
    let scenario = |with: &str| {
        let text = format!(
            "[system]\nname = \"primary_backup\"\n[[fault]]\nat = \"1s\"\n\
             do = {{ reconfigure = {{ nodes = \"server-0\", with = {{ {with} }} }} }}\n"
        );
        Scenario::parse("reconfigure.toml", &text).expect("the file is well-formed")
    };
    assert!(validate(&*primary_backup::system(), &scenario("servers = 2")).is_ok());
    for bad in ["servers = \"two\"", "srvers = 2"] {
        let error = validate(&*primary_backup::system(), &scenario(bad)).expect_err(bad).to_string();
        assert!(error.contains("reconfigure.toml:5:"), "{error}");
    }
}
