//! The narrative for an application, and the commands that look inside it, with the bank of `applications.c`.

use std::process::Command;
use std::sync::LazyLock;

use seedbed_tools::Exit;

use super::assert_has;
use super::programs::on;
use super::stories::{assert_in_order, suggestion};

pub(crate) static BANK: LazyLock<String> = LazyLock::new(|| {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/dst/applications.c");
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/bank");
    assert!(Command::new("cc").args(["-w", source, "-o", program]).status().unwrap().success());
    format!(
        "roles.teller = {{ command = '{program}', args = ['teller'], ready.line = 'ready' }}\n\
         roles.ledger = {{ command = '{program}', args = ['ledger'], ready.line = 'ready' }}\n\
         roles.client = {{ command = '{program}', args = ['test'], tests.report = '/report' }}\n"
    )
});

fn with_lost_reply() -> String {
    format!("{}[[fault]]\nwhen = {{ sent = 'booked', node = 'ledger' }}\ndo.message = 'reset'\n", *BANK)
}

#[test]
fn a_value_of_the_assertion_leads_to_the_request_that_did_the_damage() {
    let story = on(&with_lost_reply(), "explain FILE 1 --text").expect(Exit::Passed).out;
    let account = story.split_whitespace().find(|word| word.starts_with("account-")).expect(&story);
    let parts: [&str; 7] = [
        &format!("wrong balance of {account}"),
        &format!("client-0 asks teller-0 `CREDIT to {account}`"),
        &format!("teller-0 asks ledger-0 `CREDIT to {account}`; the reply `booked` is lost"),
        &format!("teller-0 asks ledger-0 `CREDIT to {account}` and gets `booked`"),
        &format!("teller-0 asks ledger-0 `AUDIT` and gets `{account}`"),
        "also led to:\n  teller-0 asks ledger-0 `RECEIPT` and gets `printed`",
        "--node ledger-0 -- sh",
    ];
    assert_in_order(&story, &parts);
    assert_eq!(story.matches("account-").count(), story.matches(account).count(), "{story}");
}

#[test]
fn a_retry_on_the_same_connection_is_not_taken_for_a_poll() {
    let slow = "[[fault]]\nwhen = { sent = 'CREDIT', node = 'teller' }\ndo.pause = 'ledger'\n";
    let story = on(&format!("{}{slow}", *BANK), "explain FILE 1 --text").expect(Exit::Passed).out;
    assert!(!story.contains("also led to"), "{story}");
    assert_eq!(story.matches("teller-0 asks ledger-0 `CREDIT").count(), 2, "{story}");
}

#[test]
fn a_failed_connect_is_shown_with_the_former_owner_of_the_address() {
    let faults = "[[fault]]\nat = '0s'\nfor = '1ms'\ndo.readdress = 'ledger'\n\
                  [[fault]]\nat = '0s'\ndo.dns = { nodes = 'teller', answer = 'stale' }\n";
    let bank = BANK.replace("tests.report", "tests.tolerant = 'audit', tests.report");
    let story = on(&(bank + faults), "explain FILE 1 --text").expect(Exit::Passed).out;
    assert_has(&story, &["teller-0 cannot connect to 10.0.0.1:7000", "10.0.0.1 was ledger-0 until"]);
}

#[test]
fn the_suggested_shells_open() {
    for (command, node) in [("sweep FILE --seeds 1", "client-0"), ("explain FILE 0 --text", "ledger-0")] {
        let out = on(&with_lost_reply(), command).out;
        assert_has(suggestion(&out), &[node]);
        let replay =
            on(&with_lost_reply(), &format!("replay FILE 0 {} -c true", suggestion(&out))).expect(Exit::BugFound);
        assert_has(&replay.err, &["exited with status 0"]);
    }
}
