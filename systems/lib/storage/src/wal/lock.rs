//! The lock of a log's directory. Two writers would write to the same segment.
//!
//! A log on a real disk uses a lock file. In the simulator all writers of a directory are tasks of one process.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::commit::Shared;
use crate::StorageError;

seedbed::node_local! {
    static OPEN: RefCell<BTreeMap<String, Holder>> = RefCell::default();
}

/// The owner of a directory.
#[derive(Clone)]
enum Holder {
    /// A log that is being opened.
    Opening,
    /// An open log.
    Log(Rc<Shared>),
}

/// The exclusive right to write to a directory, until it is dropped.
#[derive(Debug)]
pub(super) struct Lock {
    dir: String,
}

impl Lock {
    /// Locks a directory. Waits for a log that has failed or was dropped, because its last operation may still be in
    /// progress.
    pub(super) async fn take(dir: &str) -> Result<Lock, StorageError> {
        loop {
            let holder = OPEN.with(|open| open.borrow().get(dir).cloned());
            match holder {
                None => break,
                Some(Holder::Log(log)) if log.is_ending() => log.wait_for_end().await,
                Some(_) => return Err(StorageError::InUse { dir: dir.to_owned() }),
            }
        }
        OPEN.with(|open| open.borrow_mut().insert(dir.to_owned(), Holder::Opening));
        Ok(Lock { dir: dir.to_owned() })
    }

    /// Names the log that owns the directory.
    pub(super) fn held_by(&self, log: &Rc<Shared>) {
        OPEN.with(|open| open.borrow_mut().insert(self.dir.clone(), Holder::Log(log.clone())));
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let old = OPEN.with(|open| open.borrow_mut().remove(&self.dir));
        drop(old);
    }
}
