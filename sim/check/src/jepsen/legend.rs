//! Encodes the values of a history as integers for the checkers, and decodes them again in explanations.
//!
//! The checkers know only integers. A small integer from 0 stands for itself, and any other value gets a code of ten
//! digits. A model shows its values through `Debug` and [`describe`](crate::linearizable::Model::describe), which take
//! no printer, so the codes are replaced in the finished explanation.

use std::cell::RefCell;

use super::{History, Value};
use crate::hash::FixedMap;
use crate::{Details, Violation};

/// The first code. Codes fit 32 bits, as the owner of a lock must.
const FIRST_CODE: u32 = 4_000_000_000;

/// The codes that have been assigned so far.
pub(super) struct Legend<'h> {
    pub history: &'h History,
    codes: RefCell<FixedMap<&'h Value, u32>>,
    /// The value of each code, starting with [`FIRST_CODE`].
    values: RefCell<Vec<&'h Value>>,
}

impl<'h> Legend<'h> {
    pub(super) fn new(history: &'h History) -> Self {
        Legend { history, codes: RefCell::default(), values: RefCell::default() }
    }

    /// The integer that stands for a value. Equal values, and only they, have equal integers.
    pub(super) fn code<T: From<u32>>(&self, value: &'h Value) -> T {
        if let Value::Int(small) = *value
            && (0..i64::from(FIRST_CODE)).contains(&small)
        {
            return T::from(small as u32);
        }

        let mut values = self.values.borrow_mut();
        let next = FIRST_CODE + values.len() as u32;
        let code = *self.codes.borrow_mut().entry(value).or_insert(next);
        if code == next {
            values.push(value);
        }
        T::from(code)
    }

    /// The value for which a word of an explanation stands, if that word is a code.
    fn value_of(&self, word: &str) -> Option<&'h Value> {
        let index = word.parse::<u32>().ok()?.checked_sub(FIRST_CODE)?;
        self.values.borrow().get(index as usize).copied()
    }

    /// Replaces each code in a text by its value.
    pub(super) fn decode(&self, text: &str) -> String {
        let mut decoded = String::new();
        let mut rest = text;
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            decoded += &rest[..start];
            let len = rest[start..].bytes().take_while(u8::is_ascii_digit).count();
            let (number, after) = rest[start..].split_at(len);
            decoded += &self.value_of(number).map_or_else(|| number.to_owned(), Value::short);
            rest = after;
        }
        decoded + rest
    }

    /// Decodes all texts of a violation.
    pub(super) fn decode_violation(&self, violation: &mut Violation) {
        let mut texts = vec![&mut violation.explanation];
        match violation.details.as_deref_mut() {
            Some(Details::Linearization(data)) => {
                texts.extend([&mut data.part, &mut data.before, &mut data.state]);
                for step in &mut data.operations {
                    texts.push(&mut step.input);
                    texts.extend(
                        [&mut step.output, &mut step.state, &mut step.why, &mut step.needs].into_iter().flatten(),
                    );
                }
            }
            Some(Details::Cycle(cycle)) => {
                for one in &mut cycle.transactions {
                    texts.push(&mut one.accesses);
                    texts.extend(&mut one.why);
                }
            }
            Some(Details::Lost(_)) | None => {}
        }
        for text in texts {
            *text = self.decode(text);
        }
    }
}
