//! The queues between the tasks of a server. Each log entry passes two of them, and they need none of the atomic
//! operations of tokio's channels.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use local_channel::mpsc;
pub(super) use local_channel::mpsc::Sender;

/// The receiving end of an unbounded queue.
#[derive(Debug)]
pub struct Queue<T>(mpsc::Receiver<T>);

pub(super) fn channel<T>() -> (Sender<T>, Queue<T>) {
    let (sender, receiver) = mpsc::channel();
    (sender, Queue(receiver))
}

impl<T> Queue<T> {
    /// Waits for the next item; `None` when the server is gone. A cancelled call loses no item.
    pub async fn recv(&mut self) -> Option<T> {
        self.0.recv().await
    }

    /// The next item, if the queue has one now. Only a later poll of [`Queue::recv`] makes a new item wake the task.
    pub fn try_recv(&mut self) -> Option<T> {
        match pin!(self.recv()).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(item) => item,
            Poll::Pending => None,
        }
    }
}
