//! Replies that match no pattern. Reports count them by their *shape*, which leaves out ids, times and other numbers.

/// The maximum number of characters of a reply that its shape shows. The errors of psql need 70 before they name
/// their cause.
const SHAPE_CHARS: usize = 120;

/// A reply that no pattern has matched, or the output of a command that has exited with an error.
pub(crate) struct Unmatched {
    /// What was expected and what was found, as a clause.
    pub why: String,
    /// The beginning of the reply, with `#` for each word that has a digit. Similar replies have the same shape.
    pub shape: String,
    /// Whether `ok` would have matched if the reply had text in place of its unprintable bytes. It is then a result
    /// with corrupt data, and not an error message.
    pub is_corrupt: bool,
}

impl Unmatched {
    pub(crate) fn new(why: String, reply: &str) -> Unmatched {
        Unmatched { why, shape: shape(reply), is_corrupt: false }
    }
}

/// Returns the shape of a reply. For example, `503 Busy until 12:05` has the shape `503 Busy until #:#`.
pub(crate) fn shape(reply: &str) -> String {
    let mut shape = String::new();
    for (index, piece) in reply.trim_end().split_inclusive(|c: char| !c.is_ascii_alphanumeric()).enumerate() {
        let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        // HTTP and many other protocols begin a reply with a status of three digits.
        let is_status = index == 0 && word.len() == 3 && word.bytes().all(|byte| byte.is_ascii_digit());
        let varies = word.contains(|c: char| c.is_ascii_digit()) && !is_status;
        let separator = &piece[word.len()..];
        shape += if varies { "#" } else { word };
        shape += separator;

        // A character has at most four bytes.
        if shape.len() > 4 * SHAPE_CHARS {
            break;
        }
    }
    super::readable(&shape.chars().take(SHAPE_CHARS).collect::<String>())
}

/// The reply with a digit in place of each unprintable character, if it has any.
pub(crate) fn repaired(reply: &str) -> Option<String> {
    reply.contains(is_unprintable).then(|| reply.replace(is_unprintable, "0"))
}

/// Whether a character is neither printable ASCII nor white space.
pub(crate) fn is_unprintable(c: char) -> bool {
    !c.is_ascii_graphic() && !c.is_ascii_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shape_keeps_the_words_and_the_status_of_a_reply() {
        assert_eq!(shape("503 Busy until 12:05, id=ab12\r\n"), "503 Busy until #:#, id=#");
        assert_eq!(shape("$8\r\nv0\x00\x0044\r\n"), r"$#\r\n#\u0000\u0000#");
        assert_eq!(shape(&"é ".repeat(1000)).chars().count(), SHAPE_CHARS);
    }
}
