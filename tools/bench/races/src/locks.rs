//! Races between threads that use locks, condition variables and channels.
//!
//! Each function has a buggy and a fixed version, and its comment describes the bug. `in_parallel(n, state, work)` runs
//! `work` on `n` threads, and passes it the shared state and an index from 0.

use crate::Version::{self, Buggy, Fixed};
use crate::sync::atomic::Ordering::SeqCst;
use crate::sync::atomic::{AtomicBool, AtomicUsize};
use crate::sync::{Arc, Condvar, Mutex, RwLock, mpsc};
use crate::{in_parallel, thread};

/// A value is looked up in one critical section, and created in the next.
pub fn double_initialization(version: Version) {
    let state = in_parallel(2, (Mutex::new(None), AtomicUsize::new(0)), move |(value, created), _| {
        if value.lock().unwrap().is_none() {
            let mut value = value.lock().unwrap();
            if version == Buggy || value.is_none() {
                *value = Some(created.fetch_add(1, SeqCst));
            }
        }
    });
    // The value must have been created once.
    assert_eq!(state.1.load(SeqCst), 1);
}

/// Three philosophers each take the fork to their left first.
pub fn lock_order(version: Version) {
    in_parallel(3, <[Mutex<()>; 3]>::default(), move |forks, me| {
        let mut wanted = [me, (me + 1) % 3];
        if version == Fixed {
            wanted.sort_unstable();
        }
        let _held = wanted.map(|fork| forks[fork].lock().unwrap());
    });
}

/// The condition is changed without the mutex, so the notification can fall between the check and the wait.
pub fn lost_notification(version: Version) {
    in_parallel(2, (AtomicBool::new(false), Mutex::new(()), Condvar::new()), move |(is_set, lock, changed), index| {
        if index == 0 {
            let mut guard = lock.lock().unwrap();
            while !is_set.load(SeqCst) {
                guard = changed.wait(guard).unwrap();
            }
        } else {
            // Only the fixed version takes the mutex.
            let _guard = (version == Fixed).then(|| lock.lock().unwrap());
            is_set.store(true, SeqCst);
            changed.notify_one();
        }
    });
}

/// A consumer does not check its queue again after a wait, although another may have come first.
pub fn stolen_item(version: Version) {
    in_parallel(3, (Mutex::new(Vec::new()), Condvar::new()), move |(queue, filled), index| {
        // Thread 2 produces one item for each of the two consumers.
        if index == 2 {
            for item in 0..2 {
                queue.lock().unwrap().push(item);
                filled.notify_one();
            }
            return;
        }
        let mut queue = queue.lock().unwrap();
        while queue.is_empty() {
            queue = filled.wait(queue).unwrap();
            if version == Buggy {
                break;
            }
        }
        queue.pop().expect("the queue is empty");
    });
}

/// An id is chosen under the read lock, and used under the write lock.
pub fn upgraded_read_lock(version: Version) {
    let names = in_parallel(3, RwLock::new(Vec::new()), move |names, _| {
        let early = names.read().unwrap().len();
        let mut names = names.write().unwrap();
        let id = if version == Buggy { early } else { names.len() };
        names.push(id);
    });
    assert_eq!(*names.read().unwrap(), [0, 1, 2]);
}

/// A worker finds its channel empty, and then the flag for the shutdown set. A job may have arrived in between.
pub fn dropped_at_shutdown(version: Version) {
    let (jobs, queue) = mpsc::channel();
    let is_closed = Arc::new(AtomicBool::new(false));
    let seen = is_closed.clone();
    let worker = thread::spawn(move || {
        let mut done = 0;
        loop {
            // The fixed version reads the flag before it looks at the channel, and the buggy one afterwards.
            let was_closed = version == Fixed && seen.load(SeqCst);
            match queue.try_recv() {
                Ok(()) => done += 1,
                Err(_) if was_closed || (version == Buggy && seen.load(SeqCst)) => return done,
                Err(_) => thread::yield_now(),
            }
        }
    });
    (0..3).for_each(|_| jobs.send(()).unwrap());
    is_closed.store(true, SeqCst);
    assert_eq!(worker.join().unwrap(), 3);
}

/// A transfer releases one account before it takes the other, and an audit holds both.
pub fn split_transfer(version: Version) {
    in_parallel(2, [50, 50].map(Mutex::new), move |[from, to], index| {
        // Thread 0 audits, and thread 1 transfers.
        for _ in 0..5 {
            let mut from = from.lock().unwrap();
            if index == 0 {
                assert_eq!(*from + *to.lock().unwrap(), 100);
            } else {
                *from -= 10;
                // The fixed version keeps the lock until the end of the block. In the buggy one, `then_some` drops it
                // here.
                let _held = (version == Fixed).then_some(from);
                *to.lock().unwrap() += 10;
            }
        }
    });
}

/// A thread is unparked before its result is stored, and so may park again for good.
pub fn unparked_too_early(version: Version) {
    let is_done = Arc::new(AtomicBool::new(false));
    let result = is_done.clone();
    let waiter = thread::current();
    let worker = thread::spawn(move || {
        if version == Buggy {
            waiter.unpark();
        }
        result.store(true, SeqCst);
        if version == Fixed {
            waiter.unpark();
        }
    });
    while !is_done.load(SeqCst) {
        thread::park();
    }
    worker.join().unwrap();
}
