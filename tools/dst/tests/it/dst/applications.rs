//! Tests of the narrative for an application, and of the commands that look inside its nodes.
//!
//! The application is the bank of `applications.c`. Its teller passes each request on to its ledger, and repeats the
//! request if the reply is missing or late. An account is then credited twice, which the client's test notices.

use std::process::Command;
use std::sync::LazyLock;

use e2e::{Exit, assert_has, run};

use super::program_narratives::{assert_in_order, suggestion};
use super::programs::dst_on;
use crate::browser::assert_page_explains;

/// The path of the bank's program, which is compiled on first use.
pub(crate) static BANK_PROGRAM: LazyLock<&str> = LazyLock::new(|| {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/dst/applications.c");
    let program = concat!(env!("CARGO_TARGET_TMPDIR"), "/bank");
    run(Command::new("cc").args(["-w", source, "-o", program])).expect_success();
    program
});

/// The roles of the bank, as keys of `[system]`.
pub(crate) static BANK: LazyLock<String> = LazyLock::new(|| {
    let program = *BANK_PROGRAM;
    format!(
        "
        roles.teller = {{ command = '{program}', args = ['teller'], ready.line = 'ready' }}
        roles.ledger = {{ command = '{program}', args = ['ledger'], ready.line = 'ready' }}
        roles.client = {{ command = '{program}', args = ['test'], tests.report = '/report' }}
        "
    )
});

/// The bank, with a reset of the connection on which the ledger confirms a credit.
fn with_lost_reply() -> String {
    format!("{}[[fault]]\nwhen = {{ sent = 'booked', node = 'ledger' }}\ndo.message = 'reset'\n", *BANK)
}

#[test]
fn a_value_of_the_assertion_leads_to_the_request_that_did_the_damage() {
    let narrative = dst_on(&with_lost_reply(), "explain FILE 1 --text").expect(Exit::Passed).out;
    let account = narrative.split_whitespace().find(|word| word.starts_with("account-")).expect(&narrative);

    // The narrative follows the account that the failed assertion names.
    let parts: [&str; 7] = [
        &format!("wrong balance of {account}"),
        &format!("client-0 asks teller-0 `CREDIT to {account}`"),
        &format!("teller-0 asks ledger-0 `CREDIT to {account}`; the reply `booked` is lost"),
        &format!("teller-0 asks ledger-0 `CREDIT to {account}` and gets `booked`"),
        &format!("teller-0 asks ledger-0 `AUDIT` and gets `{account}`"),
        "also led to:\n  teller-0 asks ledger-0 `RECEIPT` and gets `printed`",
        "--node ledger-0 -- sh",
    ];
    assert_in_order(&narrative, &parts);

    // No other account is mentioned.
    assert_eq!(narrative.matches("account-").count(), narrative.matches(account).count(), "{narrative}");
}

#[test]
fn a_retry_on_the_same_connection_is_not_taken_for_a_poll() {
    // The pause makes the teller repeat its request. Both copies must be shown, not folded like periodic polling.
    let slow = "[[fault]]\nwhen = { sent = 'CREDIT', node = 'teller' }\ndo.pause = 'ledger'\n";
    let narrative = dst_on(&format!("{}{slow}", *BANK), "explain FILE 1 --text").expect(Exit::Passed).out;
    assert!(!narrative.contains("also led to"), "{narrative}");
    assert_eq!(narrative.matches("teller-0 asks ledger-0 `CREDIT").count(), 2, "{narrative}");
}

#[test]
fn a_request_that_reaches_a_closed_socket_is_not_called_lost() {
    let bank = BANK.replace("tests.report", "tests.tolerant = 'audit', tests.report");
    let fault = "[[fault]]\nwhen = { sent = 'RECEIPT', node = 'teller' }\nfor = '10us'\ndo.kill = 'ledger'\n";
    let narrative = dst_on(&(bank + fault), "explain FILE 1 --text").expect(Exit::Passed).out;
    assert_has(&narrative, &["teller-0 asks ledger-0 `RECEIPT`, but the connection is closed"]);
}

#[test]
fn a_failed_connect_is_shown_with_the_former_owner_of_the_address() {
    // The ledger moves to a new address, while the teller's lookups still return the old one.
    let faults = "
        [[fault]]
        at = '0s'
        for = '1ms'
        do.readdress = 'ledger'

        [[fault]]
        at = '0s'
        do.dns = { nodes = 'teller', answer = 'stale' }
    ";

    // A failure during the faults counts only if the test is declared to be tolerant of them.
    let bank = BANK.replace("tests.report", "tests.tolerant = 'audit', tests.report");
    let narrative = dst_on(&(bank + faults), "explain FILE 1 --text").expect(Exit::Passed).out;
    assert_has(&narrative, &["teller-0 cannot connect to 10.0.0.1:7000", "10.0.0.1 was ledger-0 until"]);
}

#[test]
fn the_suggested_commands_open_a_shell_on_their_node() {
    for (command, node) in [("sweep FILE --seeds 1", "client-0"), ("explain FILE 0 --text", "ledger-0")] {
        let out = dst_on(&with_lost_reply(), command).out;
        assert_has(suggestion(&out), &[node]);
        let replay =
            dst_on(&with_lost_reply(), &format!("replay FILE 0 {} -c true", suggestion(&out))).expect(Exit::BugFound);
        assert_has(&replay.err, &["exited with status 0"]);
    }
}

#[test]
#[ignore = "needs Chromium: .ci/run browser"]
fn the_page_explains_a_test_suite_in_a_browser() {
    assert_page_explains(&["wrong balance of", "the reply `booked` is lost"], |page| {
        dst_on(&with_lost_reply(), &format!("explain FILE 1 -o {page}")).expect(Exit::Passed);
    });
}
