//! The ways in which a client operation can fail.

/// The reason why an operation has no result. See `Client::record`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    /// The operation certainly had no effect, and never will.
    #[error("failed, without effect")]
    Failed,
    /// The operation may have had an effect, or may have one later.
    #[error("outcome unknown")]
    Unknown,
}
