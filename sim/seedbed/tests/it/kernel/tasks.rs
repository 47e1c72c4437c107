//! Tasks, their handles and their wakers.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed::{simulate, task, time};

use super::{OnDrop, ms, only_failure};

#[test]
fn a_join_handle_behaves_like_that_of_tokio() {
    let run = simulate(1, |sim| {
        sim.node("a", || async {
            let mut handle = task::spawn(async { 7 });
            assert!(!handle.is_finished() && !handle.abort_handle().is_finished());
            assert_eq!((&mut handle).await, Ok(7));
            assert!(handle.is_finished() && handle.abort_handle().is_finished(), "though the result was taken");
            // One that has ended cannot be aborted any more.
            let ended = task::spawn(async { 8 });
            time::sleep(ms(1)).await;
            assert!(ended.is_finished());
            ended.abort();
            assert_eq!(ended.await, Ok(8));
            // Another one can, also without the handle that awaits it.
            let waiting = task::spawn(std::future::pending::<()>());
            let other = waiting.abort_handle();
            other.abort();
            let error = waiting.await.unwrap_err();
            assert!(error.is_cancelled() && !error.is_panic() && other.is_finished());
            let _ = (&mut handle).await;
        });
        sim.run_for(Duration::from_secs(1));
    });
    let run = run.unwrap();
    let failure = only_failure(&run);
    assert!(failure.explanation.ends_with("JoinHandle polled after completion"), "{}", failure.explanation);
}

#[test]
fn wakers_are_safe_anywhere() {
    let waker = Arc::new(Mutex::new(None));
    let keep = waker.clone();
    let polls = simulate(1, |sim| {
        let kept = keep.clone();
        let node = sim.node("a", move || {
            let keep = kept.clone();
            async move {
                std::future::poll_fn(|cx| {
                    *keep.lock().unwrap() = Some(cx.waker().clone());
                    std::task::Poll::<()>::Pending
                })
                .await
            }
        });
        sim.run_for(ms(1));
        let stale: std::task::Waker = keep.lock().unwrap().clone().unwrap();
        sim.crash(node);
        // Of a dead task, whose slot has a new owner.
        sim.node("b", std::future::pending);
        sim.run_for(ms(1));
        let before = sim.polls();
        stale.wake_by_ref();
        sim.run_for(ms(1));
        assert_eq!(sim.polls(), before);
        before
    });
    assert!(polls.unwrap().value > 0);
    // After the run, on another thread, and inside another run.
    let waker = waker.lock().unwrap().take().unwrap();
    waker.wake_by_ref();
    let other = waker.clone();
    std::thread::spawn(move || other.wake()).join().unwrap();
    let polls = simulate(2, |sim| {
        sim.node("a", std::future::pending);
        sim.run_for(ms(1));
        let before = sim.polls();
        waker.wake_by_ref();
        sim.run_for(ms(1));
        sim.polls() - before
    });
    assert_eq!(polls.unwrap().value, 0);
}

#[test]
fn no_user_code_runs_while_a_kernel_structure_is_borrowed() {
    // A foreign waker whose wake, clone and drop all come back into the kernel, kept by a timer, a socket and a call.
    struct Nosy(std::task::Waker);
    impl std::task::Wake for Nosy {
        fn wake(self: Arc<Self>) {
            let _ = time::now();
            self.0.wake_by_ref();
        }
    }
    impl Drop for Nosy {
        fn drop(&mut self) {
            let _ = time::now();
        }
    }
    fn through_nosy<F: Future>(future: F) -> impl Future<Output = F::Output> {
        let mut future = Box::pin(future);
        std::future::poll_fn(move |cx| {
            let nosy = std::task::Waker::from(Arc::new(Nosy(cx.waker().clone())));
            future.as_mut().poll(&mut std::task::Context::from_waker(&nosy))
        })
    }
    struct Echo;
    impl seedbed::rpc::Service for Echo {
        type Request = u8;
        type Reply = u8;
    }
    let run = simulate(1, |sim| {
        let server = sim.node("server", || async {
            let mut server = seedbed::rpc::Server::<Echo>::bind(1).unwrap();
            loop {
                let call = through_nosy(server.recv()).await;
                call.responder.send(&call.request);
            }
        });
        let client = sim.node("client", move || async move {
            for i in 0..100 {
                through_nosy(time::sleep(ms(1))).await;
                let reply = seedbed::rpc::call::<Echo>(server.port(1), &i, ms(20));
                assert_eq!(through_nosy(reply).await, Ok(i));
                // Cancelled with a nosy waker inside.
                let _ = time::timeout(Duration::from_nanos(1), through_nosy(time::sleep(ms(50)))).await;
            }
            through_nosy(std::future::pending::<()>()).await;
        });
        sim.run_for(ms(50));
        sim.crash(server);
        sim.run_for(ms(1));
        sim.boot(server);
        sim.run_for(Duration::from_secs(5));
        sim.crash(client);
    });
    // The call that the crash caught timed out: the only assertion that may have failed.
    for failure in run.unwrap().failures {
        assert!(failure.explanation.contains("Err(Timeout)"), "{failure:?}");
    }
}

#[test]
fn a_task_can_be_aborted_by_another_and_by_itself() {
    let run = simulate(1, |sim| {
        sim.node("a", || async {
            let dropped = Rc::new(Cell::new(0));
            let count = dropped.clone();
            let handle = task::spawn(async move {
                let _guard = OnDrop(|| count.set(count.get() + 1));
                std::future::pending::<()>().await;
            });
            time::sleep(ms(1)).await;
            handle.abort();
            assert_eq!(handle.await, Err(task::JoinError::Ended));
            assert_eq!(dropped.get(), 1);

            let own: Rc<RefCell<Option<task::JoinHandle<()>>>> = Rc::default();
            let mine = own.clone();
            let count = dropped.clone();
            *own.borrow_mut() = Some(task::spawn(async move {
                let _guard = OnDrop(|| count.set(count.get() + 1));
                time::sleep(ms(1)).await;
                if let Some(handle) = mine.borrow().as_ref() {
                    handle.abort();
                }
                time::sleep(ms(1)).await;
                panic!("still running");
            }));
            time::sleep(ms(10)).await;
            assert_eq!(dropped.get(), 2);
        });
        sim.run_for(ms(100));
    });
    assert_eq!(run.unwrap().failures, []);
}
