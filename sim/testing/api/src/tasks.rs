//! Tasks, clocks and the cluster.

use std::cell::Cell;
use std::future::pending;
use std::hint::black_box;
use std::rc::Rc;
use std::time::Duration;

use seedbed::sync::mpsc;
use seedbed::time::SystemTime;
use seedbed::{group, node, task, time};

const TICK: Duration = Duration::from_millis(5);

/// Runs `work`, and returns whether any other task ran in the meantime.
pub(crate) async fn yields(work: impl Future<Output = ()>) -> bool {
    let other = task::spawn(async {});
    let mut work = std::pin::pin!(work);
    let mut has_waited = false;
    std::future::poll_fn(|cx| {
        let poll = work.as_mut().poll(cx);
        has_waited |= poll.is_pending();
        poll
    })
    .await;
    has_waited || other.is_finished()
}

pub(crate) async fn time_stands_still_during_a_poll() {
    let before = (time::now(), SystemTime::now());
    black_box((0..100_000_u64).map(black_box).sum::<u64>());
    assert_eq!((time::now(), SystemTime::now()), before);

    time::sleep(TICK).await;
    assert!(time::now() > before.0 && SystemTime::now() > before.1);
}

pub(crate) async fn timers_never_fire_early() {
    let began = time::now();
    let long = task::spawn(async move {
        time::sleep_until(began + 4 * TICK).await;
        began.elapsed()
    });
    let mut ticks = time::interval(TICK);
    for number in 0..3 {
        assert_eq!(ticks.tick().await, began + number * TICK);
        assert!(began.elapsed() >= number * TICK);
    }
    assert!(long.await.unwrap() >= 4 * TICK);
    assert!(yields(time::sleep(Duration::ZERO)).await);
}

pub(crate) async fn a_timeout_drops_its_future() {
    let shared = Rc::new(());
    let held = shared.clone();
    let never = async move {
        pending::<()>().await;
        drop(held);
    };
    assert_eq!(time::timeout(TICK, never).await, Err(time::Elapsed));
    assert_eq!(Rc::strong_count(&shared), 1);
    assert_eq!(time::timeout(Duration::ZERO, async { 7 }).await, Ok(7));
}

pub(crate) async fn an_aborted_task_is_dropped_before_its_aborter_resumes() {
    let has_run = Rc::new(Cell::new(false));
    let held = has_run.clone();
    let victim = task::spawn(async move {
        pending::<()>().await;
        held.set(true);
    });
    time::sleep(Duration::ZERO).await;
    // This task is first in the queue when it yields, so tokio would resume it before dropping the victim.
    let mut is_aborted = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut is_aborted, true) {
            return std::task::Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        victim.abort();
        std::task::Poll::Pending
    })
    .await;
    assert_eq!((Rc::strong_count(&has_run), has_run.get()), (1, false));
    assert!(victim.await.unwrap_err().is_cancelled());
}

/// Tokio's budget would make the task yield after 128 messages.
pub(crate) async fn a_task_yields_only_if_it_must_wait() {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let drain = async {
        for number in 0..1_000 {
            sender.send(number).unwrap();
            assert_eq!(receiver.recv().await, Some(number));
        }
    };
    assert!(!yields(drain).await);
    assert!(yields(task::yield_now()).await);
}

pub(crate) async fn a_node_knows_its_cluster() {
    seedbed::node_local!(
        static CALLS: Cell<u32> = Cell::new(0);
    );
    assert_eq!([0, 1].map(|_| CALLS.with(|calls| calls.replace(calls.get() + 1))), [0, 1]);

    assert_eq!(node::this().name(), "client-0");
    assert_eq!(node::lookup("client-0"), Some(node::this()));
    assert_eq!(node::lookup("nobody"), None);
    assert_eq!(group::home().nodes(), [node::this()]);
    assert_eq!(group::lookup(&group::home().name()), Some(group::home()));
}
