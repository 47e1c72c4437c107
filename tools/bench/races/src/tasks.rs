//! Races between the tasks of tokio's multi-threaded runtime.
//!
//! Each function has a buggy and a fixed version, and its comment describes the bug. `in_tasks(n, state, work)` runs
//! `work` in `n` tasks, and passes it the shared state and an index from 0.

use std::future::poll_fn;
use std::task::{Poll, Waker};

use tokio::sync::{Mutex, Notify, RwLock, Semaphore, mpsc};

use crate::Version::{self, Buggy, Fixed};
use crate::block_on;
use crate::sync::atomic::Ordering::SeqCst;
use crate::sync::atomic::{AtomicBool, AtomicUsize};
use crate::sync::{self, Arc};

/// Runs `work` in several tasks, each with its index, and returns the shared state once all have ended.
fn in_tasks<S: Send + Sync + 'static, F: Future<Output = ()> + Send + 'static>(
    tasks: usize,
    state: S,
    work: impl Fn(Arc<S>, usize) -> F,
) -> Arc<S> {
    let state = Arc::new(state);
    block_on(async {
        for task in Vec::from_iter((0..tasks).map(|index| tokio::spawn(work(state.clone(), index)))) {
            task.await.unwrap();
        }
    });
    state
}

/// A balance is checked and debited in two critical sections.
pub fn balance_across_await(version: Version) {
    in_tasks(2, Mutex::new(10), |balance, _| async move {
        if *balance.lock().await >= 10 {
            let mut balance = balance.lock().await;
            if version == Buggy || *balance >= 10 {
                *balance -= 10;
            }
            assert!(*balance >= 0, "the account is overdrawn");
        }
    });
}

/// `notify_waiters` wakes only the futures that `notified` has already returned. The waiter checks its flag before it
/// creates that future, and so misses a notification in between.
pub fn missed_broadcast(version: Version) {
    in_tasks(2, (AtomicBool::new(false), Notify::new()), |state, index| async move {
        let (is_open, opened) = &*state;
        if index == 1 {
            is_open.store(true, SeqCst);
            return opened.notify_waiters();
        }

        // Task 0 waits. The fixed version creates its future before the check.
        let early = (version == Fixed).then(|| opened.notified());
        if !is_open.load(SeqCst) {
            early.unwrap_or_else(|| opened.notified()).await;
        }
    });
}

/// A reader fills a cache with what it has read before a writer invalidated that cache.
pub fn stale_cache_fill(version: Version) {
    let state = in_tasks(2, (RwLock::new(1), sync::Mutex::new(None)), |state, index| async move {
        let (store, cache) = &*state;
        // Task 0 is the reader. Task 1 changes the value from 1 to 2, and invalidates the cache.
        if index == 0 {
            let stored = store.read().await;
            let value = *stored;
            // The fixed version keeps the lock until the end of the block. In the buggy one, `then_some` drops it here.
            let _held = (version == Fixed).then_some(stored);
            *cache.lock().unwrap() = Some(value);
        } else {
            *store.write().await = 2;
            *cache.lock().unwrap() = None;
        }
    });
    assert_ne!(*state.1.lock().unwrap(), Some(1), "the cache is stale");
}

/// A permit is returned before the connection that it stands for is closed.
pub fn permit_released_early(version: Version) {
    in_tasks(4, (Semaphore::new(1), AtomicUsize::new(0)), |state, _| async move {
        let (permits, open) = &*state;
        let permit = permits.acquire().await.unwrap();
        assert_eq!(open.fetch_add(1, SeqCst), 0, "too many connections are open");
        // The fixed version keeps the permit until the end of the block. In the buggy one, `then_some` drops it here.
        let _held = (version == Fixed).then_some(permit);
        open.fetch_sub(1, SeqCst);
    });
}

/// Each task decrements a count, and then reads it again to learn whether it was the last. Two tasks can both read 0,
/// and then both close the resource. The fixed version uses the result of its own decrement.
pub fn last_one_closes(version: Version) {
    let state = in_tasks(3, [3, 0].map(AtomicUsize::new), |state, _| async move {
        let [running, closed] = &*state;
        let left = running.fetch_sub(1, SeqCst) - 1;
        if (if version == Buggy { running.load(SeqCst) } else { left }) == 0 {
            closed.fetch_add(1, SeqCst);
        }
    });
    assert_eq!(state[1].load(SeqCst), 1);
}

/// Two tasks take two asynchronous locks in opposite orders.
pub fn crossed_async_locks(version: Version) {
    in_tasks(2, [Mutex::new(()), Mutex::new(())], |locks, index| async move {
        let first = if version == Buggy { index } else { 0 };
        let _outer = locks[first].lock().await;
        let _inner = locks[1 - first].lock().await;
    });
}

/// A future checks its flag before it stores its waker, and not again afterwards.
pub fn waker_registered_late(version: Version) {
    in_tasks(2, (AtomicBool::new(false), sync::Mutex::new(None::<Waker>)), |state, index| async move {
        let (is_ready, waker) = &*state;
        if index == 1 {
            is_ready.store(true, SeqCst);
            let waker = waker.lock().unwrap().take();
            return waker.into_iter().for_each(Waker::wake);
        }

        // Task 0 waits for the flag. If task 1 sets it just after the first check, there is no waker to wake yet.
        let poll = |cx: &mut std::task::Context<'_>| {
            if is_ready.load(SeqCst) {
                return Poll::Ready(());
            }
            *waker.lock().unwrap() = Some(cx.waker().clone());
            if version == Fixed && is_ready.load(SeqCst) { Poll::Ready(()) } else { Poll::Pending }
        };
        poll_fn(poll).await;
    });
}

/// Tasks take their sequence numbers under a lock, but send after releasing it.
pub fn replies_out_of_order(version: Version) {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    in_tasks(3, (Mutex::new(0), sender), |state, _| async move {
        let (last, sender) = &*state;
        let mut last = last.lock().await;
        *last += 1;
        let number = *last;
        // The fixed version keeps the lock until the end of the block. In the buggy one, `then_some` drops it here.
        let _held = (version == Fixed).then_some(last);
        sender.send(number).unwrap();
    });
    assert_eq!([(); 3].map(|()| receiver.try_recv().unwrap()), [1, 2, 3]);
}
