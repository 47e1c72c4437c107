//! Samples of a Rust type: one value of each shape, against which the conditions of a scenario are checked.
//!
//! The samples of `Option<Vec<i32>>` are `None` and `Some([-1])`. They are serialized like the values of a run, so they
//! have the same names and nesting.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use super::explorer::for_each_shape;
use super::{Builder, Data};
use crate::base::message_type::UNNAMED;

/// Values that stand for all those of a type.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    /// Each value, with the [type](crate::base::message_type) that it has as a message.
    pub values: Vec<(String, Data)>,
    /// Whether every value of the type has the shape of one of them.
    pub is_complete: bool,
}

impl Samples {
    /// Makes up the samples of `T`.
    pub fn of<T: Serialize + Deserialize<'static>>() -> Samples {
        let mut values = Vec::new();
        let is_complete = for_each_shape(&mut |explorer| {
            let Ok(value) = T::deserialize(explorer) else { return false };
            let mut outline = Builder::complete().into_outline();
            let _ = value.serialize(&mut outline);
            let name = Some(outline.type_name()).filter(|name| !name.is_empty()).unwrap_or(UNNAMED);
            values.push((name.to_owned(), Data::of_message(&value)));
            true
        });
        Samples { values, is_complete }
    }
}

/// Lets a macro take samples of a type that may lack `Deserialize`, with `(&Sampler::<T>(PhantomData)).samples()`. That
/// calls [`Explorable`] if it applies, and otherwise [`Opaque`], which needs one more reference.
pub struct Sampler<T>(pub PhantomData<T>);

/// A [`Sampler`] of a type that has `Deserialize`.
pub trait Explorable {
    /// The samples of the type.
    fn samples(&self) -> Samples;
}

impl<T: Serialize + Deserialize<'static>> Explorable for Sampler<T> {
    fn samples(&self) -> Samples {
        Samples::of::<T>()
    }
}

/// A [`Sampler`] of any other type.
pub trait Opaque {
    /// No samples.
    fn samples(&self) -> Samples {
        Samples::default()
    }
}

impl<T> Opaque for &Sampler<T> {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn shown(samples: Samples) -> (Vec<String>, bool) {
        (samples.values.iter().map(|(_, value)| value.to_string()).collect(), samples.is_complete)
    }

    #[test]
    fn samples_have_each_variant_and_one_element_in_each_list() {
        let (values, is_complete) = shown(Samples::of::<(Option<&str>, BTreeMap<u32, Vec<i8>>)>());
        assert_eq!(values, ["(None, {1: [-1] })", r#"(Some("x"), {1: [-1] })"#]);
        assert!(is_complete);
    }

    #[test]
    fn samples_are_incomplete_if_a_type_is_recursive_or_has_any_shape() {
        #[derive(Serialize, Deserialize)]
        struct Tree(Vec<Tree>);
        #[derive(Serialize, Deserialize)]
        enum Message {
            Ping,
            Forward(Box<Message>),
        }
        assert!(!Samples::of::<Tree>().is_complete);
        assert!(!Samples::of::<Message>().is_complete);
        assert!(!Samples::of::<toml::Value>().is_complete);
    }

    #[test]
    fn a_type_without_deserialize_has_no_samples() {
        #[derive(Serialize)]
        struct Written;
        let known = &Sampler::<bool>(PhantomData);
        let unknown = &Sampler::<Written>(PhantomData);
        assert_eq!(shown(known.samples()), (vec!["false".to_owned()], true));
        assert_eq!(shown(unknown.samples()), (Vec::new(), false));
    }
}
