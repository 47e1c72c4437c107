//! Tests of `per_run`: the choices of a client program that seeds with the same setup draw for themselves.

use e2e::{Exit, assert_has};

use super::programs::{dst_on, failure};
use super::verdicts::{STORE, STORE_CLIENT};

/// A scenario whose client has a size, and a variable that uses a setting. Further keys of the client may follow.
pub(crate) fn scenario(per_run: &str) -> String {
    format!(
        "per_run = [{per_run}]
        settings.color.one_of = ['red', 'green', 'blue']
        {STORE}{STORE_CLIENT}
        args = ['register']
        history.model = 'register'
        operations = ['read', 'write']
        concurrent = true
        value_bytes = 400
        env = {{ COLOR = 'dark {{color}}', FIXED = 1 }}
        "
    )
}

#[test]
fn a_client_program_gets_its_choices_after_the_setup_and_again_after_a_restart() {
    let restart = "
        [[workload]]
        name = 'mixed'
        restart = true
        args.think = '5ms'

        [[fault]]
        at = '100ms'
        for = '1ms'
        do.kill = 'client'
    ";
    let scenario = scenario("'settings.color', 'roles.client.value_bytes'") + restart;
    let ended = dst_on(&scenario, "replay FILE 1 --json --kind log --kind phase").expect(Exit::Passed);
    let color = ended.last()["draws"]["system.settings.color"].as_str().unwrap().replace('"', "");
    let (setup, main) = ended.out.split_once(r#""text":"main""#).unwrap();

    let variables = format!(r#"env\":{{\"COLOR\":\"dark {color}\"}}"#);
    assert_eq!((setup.matches("COLOR").count(), main.matches(&variables).count()), (0, 2), "{}", ended.out);

    // Without `value_bytes`, a value has at most 24 bytes.
    let long_value = regex_lite::Regex::new(r"v\d{7}\w{30}").unwrap();
    assert_eq!((long_value.is_match(setup), long_value.is_match(main)), (false, true), "{}", ended.out);
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn the_history_is_checked_at_the_level_of_the_run() {
    let scenario = |quirk_from: &str| {
        format!(
            "per_run = ['settings.level']
            settings.level = 'read-committed'
            {STORE}args = ['drops-commits']
            env.FROM = '{quirk_from}'
            {STORE_CLIENT}
            args = ['list-append']
            history = {{ model = 'list-append', level = '{{level}}' }}
            operations = ['txn']
            "
        )
    };
    let late = scenario("300");
    assert_has(&failure(&late), &["isolation:lost"]);
    assert_has(&failure(&late.replace("read-committed", "strict-serializable")), &["not strictly serializable"]);

    // Here the smoke test fails. Its history breaks only the stronger level.
    let early = scenario("0");
    assert_has(&dst_on(&early, "replay FILE 1").expect(Exit::BadInput).err, &["`txn` does not work"]);
    assert_has(&failure(&early.replace("read-committed", "strict-serializable")), &["not strictly serializable"]);
}

#[test]
fn a_key_that_the_setup_needs_is_refused() {
    let used_by_server = scenario("'settings.color'").replace(STORE, &format!("{STORE}env.COLOR = '{{color}}'\n"));
    for (scenario, error) in [
        (used_by_server, "only `env` and `history.level`"),
        (scenario("'roles.server.count'"), "found `roles.server.count`"),
        (scenario("'settings.colour'"), "found `settings.colour`"),
    ] {
        let ended = dst_on(&scenario, "check FILE").expect(Exit::BadInput);
        assert_has(&(ended.out + &ended.err), &[error]);
    }
}

#[test]
#[ignore = "slow: .ci/run slow"]
fn a_verbose_sweep_lists_the_values_that_it_has_not_drawn() {
    let scenario = scenario("'settings.color'");
    let summary = dst_on(&scenario, "sweep FILE --seeds 1 --json").expect(Exit::Passed).last();
    assert_eq!(summary["scenarios"][0]["undrawn"]["system.settings.color"].as_array().unwrap().len(), 2);

    let screen = |seeds| dst_on(&scenario, &format!("sweep FILE --seeds {seeds} --verbose")).expect(Exit::Passed).out;
    assert_has(&screen(1), &["never drawn in", "system.settings.color: \""]);
    assert!(!screen(20).contains("never drawn"));
}
