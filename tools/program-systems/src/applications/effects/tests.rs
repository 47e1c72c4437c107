use super::*;

fn table(server: &str, name: &str) -> Table {
    Table { server: server.to_owned(), name: name.to_owned(), kind: Kind::Stored }
}

/// A dump of one server, from lines as its script prints them.
fn dump(lines: &[&str]) -> Dump {
    let mut dump = Dump::default();
    dump.taken_at = 1_799_020_800;
    for line in lines {
        let (name, row) = line.split_once(' ').unwrap();
        dump.add(table("db", name), row);
    }
    dump
}

/// The expectation for a request that has the same rows in both baselines, and no background work.
fn expect(before: &[&str], usual: &[&str]) -> Baselines {
    Baselines { before: dump(before), usual: dump(usual), second: Some(dump(usual)), later: dump(usual) }
}

fn differences_with(baselines: Baselines, found: &[&str], timing: Timing) -> String {
    let Effects { usual, found } = Expectation::new(baselines, &[]).effects(&dump(found), timing);
    Vec::from_iter(found.differences(&usual).iter().map(Difference::describe)).join("; ")
}

fn differences(baselines: Baselines, found: &[&str]) -> String {
    differences_with(baselines, found, Timing::Usual)
}

/// The differences between two values of a column in a new row.
fn of_column(column: &str, usual: &str, found: &str) -> String {
    let [usual, found] = [usual, found].map(|value| format!(r#"t {{"name": "a", "{column}": {value}}}"#));
    differences(expect(&[], &[&usual]), &[&found])
}

#[test]
fn an_update_that_is_doubled_or_lost_is_shown_with_both_values() {
    let [before, usual, doubled] =
        [100, 90, 80].map(|balance| format!(r#"accounts {{"id": 1, "balance": {balance}}}"#));
    let baselines = || expect(&[&before], &[&usual]);
    assert_eq!(differences(baselines(), &[&doubled]), "`balance` is 80 instead of 90 in `accounts`");
    assert_eq!(differences(baselines(), &[&before]), "`balance` is 100 instead of 90 in `accounts`");
    assert_eq!(differences(baselines(), &[&usual]), "");
}

#[test]
fn a_retry_may_change_identifiers_times_and_counts_of_tries() {
    for (column, usual, found) in [
        ("id", "5", "6"),
        ("orderId", "5", "6"),
        (
            "file",
            r#""/a/0b9c1c0e-6f0e-4a51-9d3b-1f6f3d2c7a10.png""#,
            r#""/a/7d1e2f3a-0000-4a51-9d3b-1f6f3d2c7a10.png""#,
        ),
        ("paid", r#""2027-01-04T00:00:07.5+00:00""#, r#""2027-01-04T00:01:02+00:00""#),
        ("seen", "1799020807000", "1799020862123"),
        ("retry_count", "0", "1"),
        ("last_error", "null", r#""reset""#),
        ("job", r#""{\"attempts\": 1, \"n\": 2}""#, r#""{\"n\": 2, \"attempts\": 2}""#),
    ] {
        assert_eq!(of_column(column, usual, found), "", "{column}");
    }
}

#[test]
fn a_quantity_is_compared_although_its_name_suggests_a_measurement() {
    for column in ["duration", "elapsed_seconds", "runtime", "latency"] {
        assert_eq!(of_column(column, "30", "60"), format!("`{column}` is 60 instead of 30 in `t`"));
    }
}

/// The names to exempt because nothing else excuses a difference, which must be no bug.
fn doubts(baselines: Baselines, found: &[&str], exempt: &[Pattern]) -> Vec<String> {
    let expectation = Expectation::new(baselines, exempt);
    let [certain, doubted] = [&expectation, expectation.strict()].map(|expectation| {
        let Effects { usual, found } = expectation.effects(&dump(found), Timing::Usual);
        found.differences(&usual)
    });
    assert!(certain.is_empty());
    doubted.iter().flat_map(Difference::excused_names).collect()
}

fn doubts_of_column(column: &str, usual: &str, found: &str, exempt: &[Pattern]) -> Vec<String> {
    let [usual, found] = [usual, found].map(|value| format!(r#"t {{"name": "a", "{column}": {value}}}"#));
    doubts(expect(&[], &[&usual]), &[&found], exempt)
}

#[test]
fn a_difference_that_only_a_name_excuses_is_a_doubt_until_its_column_is_exempt() {
    for (column, usual, found) in [
        ("attempts", "1", "2"),
        ("failed", "30", "60"),
        ("version", "1", "2"),
        ("last_error", "null", r#""reset""#),
        ("status_code", "200", "500"),
        ("guest_number", "2", "4"),
        ("duration", r#""00:30:00""#, r#""01:00:00""#),
        ("bytes_used", "1700001000", "1700002000"),
        ("plan_key", r#""gold""#, r#""free""#),
    ] {
        assert_eq!(doubts_of_column(column, usual, found, &[]), [format!("t.{column}")]);
        let exempt = Pattern(regex_lite::Regex::new(&format!(r"^t\.{column}$")).unwrap());
        assert_eq!(doubts_of_column(column, usual, found, &[exempt]), [""; 0]);
    }

    let state = r#"job:* {"_key": "job:1", "state": "done"}"#;
    let retried = [state, r#"job:* {"_key": "job:1", "attempts": "2"}"#];
    assert_eq!(doubts(expect(&[], &[state]), &retried, &[]), ["job:*.attempts"]);
}

#[test]
fn sequences_times_and_what_varies_without_faults_raise_no_doubt() {
    for (column, usual, found) in [
        ("id", "5", "38"),
        ("order_ref", r#""A-9""#, r#""A-10""#),
        ("_key", r#""cart:9""#, r#""cart:10""#),
        ("invoice_number", r#""2027-0099""#, r#""2027-0100""#),
        ("pid", "17", "4"),
        ("updated_at", r#""2027-01-04 00:00:07""#, r#""2027-01-04 00:01:02""#),
        ("attempts", "1", "1"),
    ] {
        assert_eq!(doubts_of_column(column, usual, found, &[]), [""; 0], "{column}");
    }

    let [first, second, third] = ["abc", "klm", "xyz"].map(|code| format!(r#"t {{"code": "{code}"}}"#));
    let baselines = Baselines { second: Some(dump(&[&second])), ..expect(&[], &[&first]) };
    assert_eq!(doubts(baselines, &[&third], &[]), [""; 0]);
}

#[test]
fn no_mask_hides_a_missing_value_or_another_day() {
    for (column, usual, found) in [
        ("payment_id", "5", "null"),
        ("payment_id", "5", "0"),
        ("paid_at", r#""2027-01-04 00:00:07""#, "null"),
        ("expires_at", r#""2027-02-03 00:00:07""#, r#""2027-03-05 00:00:07""#),
        ("expires", "1799020807", "1801612807"),
        ("paid", "true", "false"),
        ("shipping_address_line1", r#""a""#, r#""b""#),
    ] {
        assert_eq!(of_column(column, usual, found), format!("`{column}` is {found} instead of {usual} in `t`"));
    }
}

#[test]
fn a_field_of_a_hash_that_only_a_retry_adds_is_no_row() {
    let state = r#"job:* {"_key": "job:1", "state": "done"}"#;
    assert_eq!(differences(expect(&[], &[state]), &[state, r#"job:* {"_key": "job:1", "attempts": "2"}"#]), "");
}

#[test]
fn a_column_that_differs_between_the_baselines_is_masked_but_must_still_change() {
    let baselines =
        || Baselines { second: Some(dump(&["users ann xyz"])), ..expect(&["users ann old"], &["users ann abc"]) };
    assert_eq!(differences(baselines(), &["users ann klm"]), "");
    assert_eq!(differences(baselines(), &["users bob klm"]), r#"`1` is "bob" instead of "ann" in `users`"#);
    assert_ne!(differences(baselines(), &["users ann old"]), "");
}

#[test]
fn a_number_from_a_sequence_may_be_quoted_anywhere() {
    let baselines = || expect(&[], &[r#"orders {"id": 5}"#, "queue order-5"]);
    assert_eq!(differences(baselines(), &[r#"orders {"id": 6}"#, "queue order-6"]), "");
    assert_ne!(differences(baselines(), &[r#"orders {"id": 5}"#, "queue order-6"]), "");
}

#[test]
fn rows_that_a_periodic_job_appends_are_subtracted() {
    let orders = |count: usize| vec!["orders new"; count];
    let baselines = || Baselines { later: dump(&orders(7)), ..expect(&orders(3), &orders(4)) };
    assert_eq!(differences(baselines(), &orders(5)), "`orders` gains 2 rows instead of 1");
    // The job may have failed once, or have had more time.
    assert_eq!(differences(baselines(), &orders(3)), "");
    assert_eq!(differences_with(baselines(), &orders(8), Timing::Other), "");

    let flood = Baselines { later: dump(&orders(99)), ..expect(&orders(3), &orders(4)) };
    assert!(Expectation::new(flood, &[]).is_blind());
    assert!(!Expectation::new(baselines(), &[]).is_blind());
}

#[test]
fn only_the_column_that_changes_by_itself_is_ignored() {
    let baselines = || Baselines { later: dump(&["nodes 9 busy"]), ..expect(&["nodes 4 idle"], &["nodes 4 busy"]) };
    assert_eq!(differences(baselines(), &["nodes 6 busy"]), "");
    assert_eq!(differences(baselines(), &["nodes 6 lost"]), r#"`2` is "lost" instead of "busy" in `nodes`"#);
    assert!(Expectation::new(baselines(), &[]).warnings()[0].contains("`nodes.1` is not compared"));
}

/// Rows as `[server, table, contents]`, of which one occurs twice. A *state* is a subset of them, as a bit mask.
const ROWS: [[&str; 3]; 5] = [["a", "t", "1"], ["a", "t", "1"], ["a", "t", "2"], ["a", "u", "1"], ["b", "t", "1"]];

const STATES: usize = 1 << ROWS.len();

fn rows(state: usize) -> impl Iterator<Item = [&'static str; 3]> {
    (0..ROWS.len()).filter(move |bit| state >> bit & 1 == 1).map(|bit| ROWS[bit])
}

/// Compares the states themselves, server by server, without computing any effect.
fn reference(before: usize, usual: usize, found: usize) -> Comparison {
    let servers = ["a", "b"];
    let of_server = |state, server: &str| Vec::from_iter(rows(state).filter(|row| row[0] == server));
    let is_like = |other: usize, server: &str| of_server(found, server) == of_server(other, server);
    if servers.iter().all(|server| is_like(usual, server)) {
        Comparison::Usual
    } else if servers.iter().all(|server| is_like(before, server)) {
        Comparison::Nothing
    } else if servers.iter().all(|server| is_like(usual, server) || is_like(before, server)) {
        Comparison::OnSomeServers
    } else {
        Comparison::Different
    }
}

#[test]
fn the_comparison_agrees_with_a_reference_for_all_small_states() {
    let dump_of = |state| {
        let mut dump = Dump::default();
        rows(state).for_each(|[server, name, row]| dump.add(table(server, name), row));
        dump
    };
    let mask = Mask::new(&[], Names::Trusted, &Dump::default());
    for before in 0..STATES {
        let effects = Vec::from_iter((0..STATES).map(|after| mask.apply(&dump_of(after).since(&dump_of(before)))));
        for (usual, usual_effect) in effects.iter().enumerate() {
            for (found, found_effect) in effects.iter().enumerate() {
                assert_eq!(found_effect.compare(usual_effect), reference(before, usual, found));
            }
        }
    }
}

/// The differences of some new rows after a race from those after a serial order.
fn after_race(before: &[&str], serial: &[&str], found: &[&str]) -> String {
    let serial = [before, serial].concat();
    let mut expectation = Expectation::new(expect(before, &serial), &[]);
    expectation.compare_references([&dump(&serial)].into_iter());
    let differences = expectation.differences_from_serial(&dump(&serial), &dump(&[before, found].concat()));
    differences.iter().map(Difference::describe).collect()
}

#[test]
fn a_race_must_not_change_a_reference_to_an_earlier_row() {
    let seats = [r#"seats {"id": 1}"#, r#"seats {"id": 2}"#];
    let [first, second] = [r#"tickets {"seat_id": 1}"#, r#"tickets {"seat_id": 2}"#];
    assert_eq!(after_race(&seats, &[first, second], &[first, first]), "`seat_id` is 1 instead of 2 in `tickets`");
    assert_eq!(after_race(&seats, &[second], &[first]), "`seat_id` is 1 instead of 2 in `tickets`");
    // A new row may get any number.
    assert_eq!(after_race(&[r#"seats {"id": 0}"#], &[seats[0], first], &[seats[1], second]), "");

    let tokens = ["a0123456789abcdef", "b0123456789abcdef"];
    let rows = |column: &str| tokens.map(|token| format!(r#"t {{"{column}": "{token}"}}"#));
    let [one, other] = rows("id");
    let [owner, other_owner] = rows("owner");
    assert_ne!(after_race(&[&one, &other], &[&owner], &[&other_owner]), "");
    assert_eq!(after_race(&[], &[&owner], &[&other_owner]), "");
    let [worker, other_worker] = rows("worker");
    assert_eq!(after_race(&[&one, &other], &[&worker], &[&other_worker]), "");
}

#[test]
fn a_race_may_change_a_new_identifier_but_not_repeat_it() {
    for column in ["number", "previous_digest", "version"] {
        let [one, two, three] = [1, 2, 3].map(|value| format!(r#"t {{"{column}": {value}}}"#));
        assert_eq!(after_race(&[], &[&one, &two], &[&one, &one]), format!("`{column}` is 1 instead of 2 in `t`"));
        assert_eq!(after_race(&[], &[&one, &two], &[&one, &three]), "");
    }
}
