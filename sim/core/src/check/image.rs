//! Oracles on crash images.

use std::rc::Rc;

use crate::api::event::On;
use crate::base::Violation;

/// An oracle on crash images, which `[images]` in a scenario switches on. `P` is the system's parameters.
///
/// An image is the disk that a power loss would leave at some moment (Pillai et al., "All File Systems Are Not Created
/// Equal", OSDI 2014). The oracle is a fold over events that tracks what has been acknowledged so far. Each image gets
/// a clone of the fold from its moment.
///
/// Images are opened after the run, so they do not change it. The node then boots with the image for its disk and with
/// [`open`](ImageCheck::open) for its code. All other nodes are down, and no invariant receives its events.
///
/// With `states` in `[images]`, images are also taken after each event of the fold. So the fold must be right after
/// each event, and not only at the next operation of the disk.
///
/// ```
/// use std::rc::Rc;
/// use seedbed::check::{ImageCheck, Violation};
/// use seedbed::event::On;
/// use seedbed::{NoArgs, ensure, fs};
///
/// seedbed::event! {
///     /// A server has acknowledged its log.
///     "example.acked" => pub struct Acked {
///         /// The length of the log.
///         pub len: usize,
///     }
/// }
///
/// /// In `describe`: `m.image_check::<LogIsKept>("server")`.
/// #[derive(Clone, Default)]
/// struct LogIsKept(usize);
///
/// impl ImageCheck<NoArgs> for LogIsKept {
///     const NAME: &'static str = "log-is-kept";
///
///     fn subscribe(on: &mut On<Self>) {
///         on.fold::<Acked>(|this, _, acked| this.0 = acked.len);
///     }
///
///     async fn open(self, _: Rc<NoArgs>) -> Result<(), Violation> {
///         let found = fs::read("log").await.unwrap_or_default().len();
///         ensure!(found >= self.0, "{} bytes were acknowledged, {found} are left", self.0);
///         Ok(())
///     }
/// }
/// ```
pub trait ImageCheck<P>: Clone + Default + 'static {
    /// The name in `[images]`, signatures and `breaks`.
    const NAME: &'static str;

    /// Subscribes to the events of the fold.
    fn subscribe(on: &mut On<Self>);

    /// Recovers from the node's disk with the system's own code, and compares the result with the fold. `params` are
    /// the node's at the moment of the image.
    ///
    /// If the recovery writes, a second image is taken at one of its writes and opened with the same fold. So the
    /// function must not add data of its own.
    fn open(self, params: Rc<P>) -> impl Future<Output = Result<(), Violation>> + 'static;
}
