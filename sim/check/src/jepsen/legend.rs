//! From the values of a file to the integers of the checkers, and back in their explanations.
//!
//! The checkers know integers and times. A small integer from 0 stands for itself, and any other value gets a code of
//! ten digits. So one pass over an explanation finds all codes and all times, whichever checker wrote it.

use std::cell::RefCell;

use super::{History, Value};
use crate::hash::FixedMap;
use crate::{Details, Violation};

/// The first code. Codes fit 32 bits, as the owner of a lock must.
const FIRST: u32 = 4_000_000_000;

pub(super) struct Legend<'h> {
    pub history: &'h History,
    codes: RefCell<FixedMap<&'h Value, u32>>,
    values: RefCell<Vec<&'h Value>>,
}

impl<'h> Legend<'h> {
    pub(super) fn new(history: &'h History) -> Self {
        Legend { history, codes: RefCell::default(), values: RefCell::default() }
    }

    /// The integer that stands for a value. Equal values, and only they, have equal integers.
    pub(super) fn code<T: From<u32>>(&self, value: &'h Value) -> T {
        T::from(match value {
            Value::Int(small) if (0..i64::from(FIRST)).contains(small) => *small as u32,
            _ => *self.codes.borrow_mut().entry(value).or_insert_with(|| {
                let mut values = self.values.borrow_mut();
                values.push(value);
                FIRST + values.len() as u32 - 1
            }),
        })
    }

    /// The text with the value for each code, and the place in the file for each time.
    pub(super) fn restored(&self, text: &str) -> String {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (mut restored, mut rest) = (String::new(), text);
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            restored += &rest[..start];
            let (whole, after) = rest[start..].split_at(digits(&rest[start..]));
            let nanos = after.strip_prefix('.').filter(|nanos| digits(nanos) == 9 && nanos[9..].starts_with('s'));
            if let Some(position) = nanos.and_then(|nanos| format!("{whole}{}", &nanos[..9]).parse().ok()) {
                restored += &self.history.moment(position);
                rest = &after[".123456789s".len()..];
            } else {
                let index = whole.parse::<u32>().ok().and_then(|code| code.checked_sub(FIRST));
                let value = index.and_then(|index| self.values.borrow().get(index as usize).copied());
                restored += &value.map_or_else(|| whole.to_owned(), Value::short);
                rest = after;
            }
        }
        restored + rest
    }

    /// Restores all texts of a violation. Its times stay positions.
    pub(super) fn restore(&self, violation: &mut Violation) {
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
            *text = self.restored(text);
        }
    }
}
