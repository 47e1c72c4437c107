//! Encodes the values of a history as integers for the checkers, and shows them again in explanations.
//!
//! The checkers know only integers. A small integer from 0 stands for itself, and any other value gets a larger code.

use std::cell::RefCell;

use super::{History, Value};
use crate::hash::FixedMap;
use crate::values::{ShowValue, Values};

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

    /// The value for which an integer from [`Legend::code`] stands.
    pub(super) fn value(&self, code: i128) -> Value {
        match usize::try_from(code - i128::from(FIRST_CODE)) {
            Ok(index) => self.values.borrow()[index].clone(),
            Err(_) => Value::Int(code as i64),
        }
    }

    /// Shows codes as their values.
    pub(super) fn values(&self) -> Values<'_> {
        Values(self)
    }
}

impl ShowValue for Legend<'_> {
    fn show(&self, code: i128) -> String {
        self.value(code).short()
    }
}
