//! The reader of an open log.

use std::rc::Rc;

use seedbed::task::boxed;

use super::Read;
use super::commit::Shared;
use super::scan::fetch;
use super::segment::{LOST, Place, Segment};
use crate::StorageError;
use crate::window::Window;

/// Reads the durable records of a log in order.
#[derive(Debug)]
pub struct Reader {
    shared: Rc<Shared>,
    next: u64,
    /// The segment of the last record, without its places, and the buffer for reading it.
    at: Option<(Segment, Window)>,
}

impl Reader {
    pub(super) fn new(shared: Rc<Shared>, from: u64) -> Reader {
        Reader { shared, next: from, at: None }
    }

    /// Returns the next record, or the next range of lost records. `None` at the end; the reader continues when more
    /// records are durable.
    ///
    /// # Errors
    ///
    /// `OutOfRange` if the record was removed by [`Wal::truncate_prefix`](super::Wal::truncate_prefix). `Io` if the
    /// file cannot be read at all. A record that stays unreadable is lost.
    #[boxed(?Send)]
    pub async fn next(&mut self) -> Result<Option<Read>, StorageError> {
        loop {
            let Some(place) = self.seek()? else { return Ok(None) };
            if place == LOST {
                let (first, last) = self.shared.log.borrow().lost_from(self.next);
                self.next = last + 1;
                return Ok(Some(Read::Lost { first, last }));
            }
            let (segment, window) = self.at.as_mut().expect("a record that is there is in a segment");
            let index = self.next;
            if let Some((_, payload)) = fetch(window, segment, place.offset).await? {
                self.next = index + 1;
                return Ok(Some(Read::Record { index, payload }));
            }
            // Unless the log was truncated in the meantime, the record was damaged after the log was opened.
            let mut log = self.shared.log.borrow_mut();
            if log.find(index).is_some_and(|(now, at)| now.name == segment.name && at == place) {
                seedbed::reachable!("wal: a record is damaged after the log was opened");
                log.mark_lost(index);
            }
        }
    }

    /// The place of the next record. `None` if there is none yet.
    fn seek(&mut self) -> Result<Option<Place>, StorageError> {
        let log = self.shared.log.borrow();
        let first = log.first;
        let last = log.last;
        if self.next < first {
            return Err(StorageError::OutOfRange { index: self.next, first, last });
        }
        let Some((segment, place)) = log.find(self.next) else { return Ok(None) };
        if self.at.as_ref().is_none_or(|(at, _)| at.name != segment.name) {
            let mut window = match self.at.take() {
                Some((_, window)) => window,
                None => Window::new(segment.file.clone(), &segment.path),
            };
            window.switch_to(&segment.file, &segment.path);
            let segment = Segment { places: Vec::new(), notes: Vec::new(), ..segment.clone() };
            self.at = Some((segment, window));
        }
        Ok(Some(place))
    }
}
