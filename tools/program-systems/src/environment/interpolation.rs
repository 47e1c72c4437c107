//! References to variables in a text, such as `$NAME` and `${NAME:-default}`, as Docker Compose reads them.

/// Finds the value of a variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A part of a text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Piece<'a> {
    /// Text that stands for itself. The escape `$$` gives the text `$`.
    Text(&'a str),
    /// A reference to a variable.
    Reference(Reference<'a>),
}

/// `$NAME`, `${NAME}`, or that with a modifier such as `:-default`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Reference<'a> {
    /// The name of the variable.
    pub name: &'a str,
    /// All that stands between the name and the closing brace.
    pub modifier: &'a str,
}

/// What a reference without a default gives if its variable is not set.
#[derive(Clone, Copy, PartialEq)]
pub enum IfUnset {
    /// An empty text, as in Compose.
    Empty,
    /// [`Error::Unset`].
    Fail,
}

/// Why a text has no value. It never quotes the text, which may be a secret.
#[derive(Debug, PartialEq)]
pub enum Error {
    /// The variable with this name is needed, but has no value.
    Unset(String),
    /// A `${` does not begin a reference.
    Malformed,
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Error::Unset(name) => write!(f, "the variable `{name}` is not set"),
            Error::Malformed => f.write_str("expected a reference such as `${NAME}` or `${NAME:-default}` after `${`"),
        }
    }
}

/// Splits a text into its references and the text around them.
///
/// # Errors
///
/// Fails if a reference is malformed.
pub fn pieces(text: &str) -> Result<Vec<Piece<'_>>, Error> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        pieces.push(Piece::Text(before));
        if let Some(braced) = after.strip_prefix('{') {
            let end = closing_brace(braced).ok_or(Error::Malformed)?;
            let (name, modifier) = split_name(&braced[..end]);
            let operator = modifier.strip_prefix(':').unwrap_or(modifier);
            if name.is_empty() || !(modifier.is_empty() || operator.starts_with(['-', '+', '?'])) {
                return Err(Error::Malformed);
            }
            pieces.push(Piece::Reference(Reference { name, modifier }));
            rest = &braced[end + 1..];
            continue;
        }

        let (name, after) = split_name(after);
        if name.is_empty() {
            pieces.push(Piece::Text("$"));
            rest = after.strip_prefix('$').unwrap_or(after);
        } else {
            pieces.push(Piece::Reference(Reference { name, modifier: "" }));
            rest = after;
        }
    }
    pieces.push(Piece::Text(rest));
    Ok(pieces)
}

/// Replaces the references in a text by their values.
///
/// # Errors
///
/// Fails if a reference is malformed, or needs a variable that is not set.
pub fn expand(text: &str, lookup: Lookup<'_>, if_unset: IfUnset) -> Result<String, Error> {
    let mut expanded = String::new();
    for piece in pieces(text)? {
        match piece {
            Piece::Text(text) => expanded += text,
            Piece::Reference(reference) => expanded += &reference.value(lookup, if_unset)?,
        }
    }
    Ok(expanded)
}

impl Reference<'_> {
    /// Returns the text that replaces the reference.
    ///
    /// # Errors
    ///
    /// As [`expand`].
    pub fn value(self, lookup: Lookup<'_>, if_unset: IfUnset) -> Result<String, Error> {
        let mut value = lookup(self.name);
        // With a colon, an empty variable counts as unset.
        let modifier = match self.modifier.strip_prefix(':') {
            Some(modifier) => {
                value = value.filter(|value| !value.is_empty());
                modifier
            }
            None => self.modifier,
        };
        match (modifier.split_at_checked(1), value) {
            (Some(("+", replacement)), Some(_)) | (Some(("-", replacement)), None) => {
                expand(replacement, lookup, if_unset)
            }
            (_, Some(value)) => Ok(value),
            (Some(("+", _)), None) => Ok(String::new()),
            (None, None) if if_unset == IfUnset::Empty => Ok(String::new()),
            (_, None) => Err(Error::Unset(self.name.to_owned())),
        }
    }
}

/// Writes the reference with braces.
impl std::fmt::Display for Reference<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "${{{}{}}}", self.name, self.modifier)
    }
}

/// Splits a text after the name with which it begins. That name may be empty.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()))
}

/// The offset of the brace that closes the one before this text.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    for (offset, c) in text.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => return Some(offset),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str, if_unset: IfUnset) -> Result<String, Error> {
        let lookup = |name: &str| match name {
            "SET" => Some("a b".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        };
        expand(text, &lookup, if_unset)
    }

    #[test]
    fn references_have_the_values_that_compose_gives_them() {
        for (text, expected) in [
            ("$SET.${SET}", "a b.a b"),
            ("${UNSET:-${SET}}|${EMPTY-d}|${EMPTY:-e}", "a b||e"),
            ("${SET:+f}|${EMPTY+g}|${EMPTY:+h}|${UNSET+i}", "f|g||"),
            ("$$SET $ 5$1", "$SET $ 5$1"),
            ("${UNSET:-{a}}x ${SET:-{a}}x", "{a}x a bx"),
        ] {
            assert_eq!(expanded(text, IfUnset::Fail).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_missing_variable_is_named() {
        assert_eq!(expanded("${UNSET:-$OTHER}", IfUnset::Fail), Err(Error::Unset("OTHER".to_owned())));
        assert_eq!(expanded("$UNSET", IfUnset::Empty).as_deref(), Ok(""));
        assert_eq!(expanded("${EMPTY:?why}", IfUnset::Empty), Err(Error::Unset("EMPTY".to_owned())));
        for text in ["${SET", "${}", "${SET:}", "${SET/a/b}", "${SETé}"] {
            assert_eq!(expanded(text, IfUnset::Empty), Err(Error::Malformed));
        }
    }
}
