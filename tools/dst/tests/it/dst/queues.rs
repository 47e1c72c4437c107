//! Tests of the verdicts on queues with acknowledgements. Lua scripts in Redis implement correct and broken queues.

use e2e::{Exit, assert_has};

use super::programs::{dst_on, failure};

// Scripts that enqueue a message. The second one loses the fifth message.
const PUSH: &str = "redis.call('RPUSH', 'q', ARGV[1])";
const LOSE_ONE: &str = "if redis.call('INCR', 'n') ~= 5 then redis.call('RPUSH', 'q', ARGV[1]) end";

// Scripts that fetch a message. Only `POP` removes it, before it is acknowledged.
const FIRST: &str = "return redis.call('LINDEX', 'q', 0)";
const LAST: &str = "return redis.call('LINDEX', 'q', -1)";
const POP: &str = "return redis.call('LPOP', 'q')";
/// Withholds each message for eight seconds after a delivery, which outlasts the pause before the first drain.
const LEASE: &str = "for _, it in ipairs(redis.call('LRANGE', 'q', 0, -1)) do \
                     if redis.call('SET', it, 1, 'NX', 'EX', 8) then return it end end";

/// How a client consumes a message.
#[derive(Clone, Copy)]
enum Consumer {
    /// `dequeue` fetches the message, and a separate operation `ack` removes it.
    WithAck,
    /// `dequeue` has two requests, which fetch the message and remove it.
    TwoRequests,
    /// `dequeue` only runs the script that fetches.
    WithoutAck,
}

/// A queue with these scripts. Its server pauses for so long that several dequeues have an unknown outcome.
fn queue(level: &str, enqueue: &str, fetch: &str, consumer: Consumer) -> String {
    // Redis answers with the message, which the group `got` passes on to `LREM`, or with `$-1` if there is none.
    let fetch = format!(r#"{{ send = "EVAL \"{fetch}\" 0\n", ok = '\n(?<got>\w+)\r\n', empty = '^\$-1\r\n' }}"#);
    let remove = r#"{ send = "LREM q 1 {got}\n", ok = '^:\d\r\n' }"#;
    let consumer = match consumer {
        Consumer::WithAck => format!("dequeue = {fetch}\nack = {remove}"),
        Consumer::TwoRequests => format!("dequeue = [{fetch}, {remove}]"),
        Consumer::WithoutAck => format!("dequeue = {fetch}"),
    };

    format!(
        r#"[system.roles.server]
command = 'redis-server'
args = ['--protected-mode', 'no']
ready.port = 6379

[system.roles.client]
count = 3
connect = {{ port = 6379, timeout = '20ms' }}
history = {{ model = 'queue', level = '{level}' }}

[system.roles.client.operations]
enqueue = {{ send = "EVAL \"{enqueue} return 1\" 0 {{value}}\n", ok = '^:1\r\n' }}
{consumer}

[[workload]]
name = 'mixed'
args.think = '10ms'

[[fault]]
at = '100ms'
for = '150ms'
do.pause = 'server'
"#
    )
}

#[test]
#[ignore = "needs Redis: .ci/run applications"]
fn a_correct_queue_passes_and_a_loss_is_not_excused() {
    for consumer in [Consumer::WithAck, Consumer::TwoRequests] {
        dst_on(&queue("strict", PUSH, FIRST, consumer), "sweep FILE --seeds 2 --strict").expect(Exit::Passed);
        assert_has(&failure(&queue("eventual", LOSE_ONE, FIRST, consumer)), &["history:lost", "1 lost in all"]);
    }
}

#[test]
#[ignore = "needs Redis: .ci/run applications"]
fn a_pass_without_acknowledgements_says_what_it_could_hide() {
    let sweep = dst_on(&queue("eventual", PUSH, POP, Consumer::WithoutAck), "sweep FILE --seeds 2 --verbose")
        .expect(Exit::Passed);
    assert_has(&sweep.out, &["the unknown outcomes could hide up to", "possible-loss"]);
}

#[test]
#[ignore = "needs Redis: .ci/run applications"]
fn a_message_that_is_not_acknowledged_must_come_back_but_may_take_its_time() {
    dst_on(&queue("strict", PUSH, LEASE, Consumer::WithAck), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&queue("eventual", PUSH, POP, Consumer::WithAck)), &["history:lost"]);
}

#[test]
#[ignore = "needs Redis: .ci/run applications"]
fn a_queue_that_never_redelivers_passes_if_no_message_is_abandoned() {
    // A dequeue whose reply comes too late would leave its message unacknowledged too.
    let patient = queue("eventual", PUSH, POP, Consumer::WithAck).replace("timeout = '20ms'", "timeout = '1s'");
    assert_has(&failure(&patient), &["history:not-redelivered"]);
    dst_on(&patient.replace("args.think", "args.abandons = 0\nargs.think"), "replay FILE 1").expect(Exit::Passed);
}

#[test]
#[ignore = "needs Redis: .ci/run applications"]
fn the_level_decides_whether_the_order_matters() {
    dst_on(&queue("eventual", PUSH, LAST, Consumer::WithAck), "replay FILE 1").expect(Exit::Passed);
    assert_has(&failure(&queue("ordered", PUSH, LAST, Consumer::WithAck)), &["history:order"]);

    let refusal =
        dst_on(&queue("linearizable", PUSH, FIRST, Consumer::WithAck), "replay FILE 1").expect(Exit::BadInput);
    assert_has(&refusal.err, &["set `history.level`"]);
}
