//! Counts and shortened texts for messages.
//!
//! The other crates of Seedbed use this module too, since this crate lies below all of them.

/// `1 run`, `2 runs`, `2 entries`.
pub fn count(n: u64, one: &str) -> String {
    format!("{n} {}", noun_for(n, one))
}

/// As [`count`], with the digits in groups: `12,345 runs`.
pub fn large_count(n: u64, one: &str) -> String {
    format!("{} {}", grouped(n), noun_for(n, one))
}

/// A number with its digits in groups of three: `12,345`.
pub fn grouped(n: u64) -> String {
    if n < 1000 { n.to_string() } else { format!("{},{:03}", grouped(n / 1000), n % 1000) }
}

fn noun_for(n: u64, one: &str) -> String {
    match one.strip_suffix("ry") {
        _ if n == 1 => one.to_owned(),
        Some(stem) => format!("{stem}ries"),
        None if one.ends_with("ch") => format!("{one}es"),
        None => format!("{one}s"),
    }
}

/// The first `max_chars` characters of a text, and `mark` if there are more.
pub fn shortened(text: &str, max_chars: usize, mark: &str) -> String {
    text.char_indices().nth(max_chars).map_or_else(|| text.to_owned(), |(end, _)| text[..end].to_owned() + mark)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noun_agrees_with_its_count() {
        assert_eq!([0, 1, 2].map(|n| count(n, "entry")), ["0 entries", "1 entry", "2 entries"]);
        assert_eq!([count(2, "key"), count(1000, "search")], ["2 keys", "1000 searches"]);
        assert_eq!(large_count(1_002_030, "run"), "1,002,030 runs");
    }

    #[test]
    fn a_text_is_shortened_by_characters() {
        assert_eq!([2, 3].map(|max_chars| shortened("été", max_chars, "…")), ["ét…", "été"]);
    }
}
