//! The texts of a model in an explanation.

use super::Model;

/// Puts the operations, states and keys of the model `M` into words.
///
/// The models of integers implement this for [`Values`](crate::values::Values), so that they can show the values for
/// which their integers stand.
pub(crate) trait Wording<M: Model> {
    /// As [`Model::describe`].
    fn operation(&self, op: &M::Op, ret: Option<&M::Ret>) -> String;

    /// As [`Hints::precondition`](super::Hints::precondition).
    fn precondition(&self, op: &M::Op, ret: &M::Ret) -> Option<String>;

    fn state(&self, state: &M::State) -> String;

    fn key(&self, key: &M::Key) -> String {
        key.to_string()
    }
}

/// The texts that a model has by itself.
pub(crate) struct OwnWording;

impl<M: Model> Wording<M> for OwnWording {
    fn operation(&self, op: &M::Op, ret: Option<&M::Ret>) -> String {
        M::describe(op, ret)
    }

    fn precondition(&self, op: &M::Op, ret: &M::Ret) -> Option<String> {
        (M::HINTS.precondition)(op, ret)
    }

    fn state(&self, state: &M::State) -> String {
        format!("{state:?}")
    }
}
