//! Keeps the commands of one process from seeing each other's inputs.
//!
//! The inputs of programs are global to the process, but callers of [`crate::run_from`] may run several commands in it.
//! Commands that use the files of the host run at the same time. One that switches to copies, such as the replay of a
//! bundle, first waits for the others to end, and then runs alone.

use std::cell::RefCell;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

static PROCESS: RwLock<()> = RwLock::new(());

thread_local! {
    /// What the command of this thread holds, if the thread runs one.
    static HELD: RefCell<Option<Held>> = const { RefCell::new(None) };
}

enum Held {
    Shared { _guard: RwLockReadGuard<'static, ()> },
    Exclusive { _guard: RwLockWriteGuard<'static, ()> },
}

/// The right of this thread's command to use the inputs of the process. It ends when this value is dropped.
pub(crate) struct Turn(());

impl Turn {
    /// Waits until no command uses copies.
    pub(crate) fn take() -> Turn {
        HELD.set(Some(Held::Shared { _guard: PROCESS.read().unwrap_or_else(PoisonError::into_inner) }));
        Turn(())
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        HELD.set(None);
    }
}

/// Waits until the command of this thread is the only one that runs. It remains so for the rest of its [`Turn`].
pub(super) fn make_exclusive() {
    if !HELD.with_borrow(|held| matches!(held, Some(Held::Shared { .. }))) {
        return;
    }
    // Two commands that waited with their shared locks would wait for each other.
    HELD.set(None);
    HELD.set(Some(Held::Exclusive { _guard: PROCESS.write().unwrap_or_else(PoisonError::into_inner) }));
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::thread;

    use super::*;

    #[test]
    fn commands_begin_together_and_run_alone_once_they_need_copies() {
        let both_have_begun = Barrier::new(2);
        let command = || {
            let _turn = Turn::take();
            both_have_begun.wait();
            make_exclusive();
            // A command may switch to copies more than once.
            make_exclusive();
            assert!(PROCESS.try_read().is_err(), "another command could begin");
        };
        thread::scope(|scope| {
            scope.spawn(command);
            scope.spawn(command);
        });
    }
}
