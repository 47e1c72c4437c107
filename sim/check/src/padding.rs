//! The padding that follows the name of a written value, by which a reader can tell whether the value is whole.
//!
//! It is pseudo-random, so that no part of a value also fits another value or another offset. It has only digits,
//! because letters could spell a word that a pattern looks for.
//!
//! These loops visit each byte of each value. They are never inlined, since their caller is not optimised.

/// The first `len` bytes of the padding for a name.
#[inline(never)]
pub fn of(name: &str, len: usize) -> String {
    digits(name).take(len).map(char::from).collect()
}

/// How many of the first `len` bytes of the padding for a name a text begins with.
#[inline(never)]
pub fn intact(text: &str, name: &str, len: usize) -> usize {
    text.bytes().zip(digits(name)).take(len).take_while(|(found, expected)| found == expected).count()
}

fn digits(name: &str) -> impl Iterator<Item = u8> {
    // A linear congruential generator with the multiplier of Knuth's MMIX. Its seed is the name.
    let mut state = name.bytes().fold(0, |state: u64, byte| state << 8 | u64::from(byte));
    std::iter::repeat_with(move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        b'0' + ((state >> 32) % 10) as u8
    })
}
