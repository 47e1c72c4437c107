//! Files of variables, such as `.env`, as Docker Compose reads them.
//!
//! The crate `dotenvy` reads another dialect: it refuses `NAME=two words` and `NAME: value`, and has no defaults in
//! references. A scenario must give its programs the values that they have under Compose.

use super::Variables;
use super::interpolation::{IfUnset, Lookup, expand};

/// A malformed entry. It never quotes the file, which may hold secrets.
#[derive(Debug, PartialEq)]
pub struct Error {
    /// The number of the line on which the entry begins.
    pub line: usize,
    /// What is wrong.
    pub message: String,
}

/// Reads the entries of a file. `outer` has the variables that entries can refer to besides the earlier entries.
///
/// # Errors
///
/// Fails at the first malformed entry.
pub fn parse(text: &str, outer: Lookup<'_>) -> Result<Variables, Error> {
    let mut variables = Variables::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let line = || text[..text.len() - rest.len()].matches('\n').count() + 1;
        let after = parse_entry(rest, outer, &mut variables).map_err(|message| Error { line: line(), message })?;
        rest = after.trim_start();
    }
    Ok(variables)
}

/// Reads a file with `format: raw`, in which a value is the rest of its line.
pub fn parse_raw(text: &str, outer: Lookup<'_>) -> Variables {
    let lines = text.lines().map(str::trim_start);
    let entry = |line: &str| match line.split_once('=') {
        Some((name, value)) => Some((name.to_owned(), value.to_owned())),
        None => Some((line.to_owned(), outer(line)?)),
    };
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).filter_map(entry).collect()
}

/// Reads the entry or the comment at the start of a text, and returns the rest.
fn parse_entry<'t>(text: &'t str, outer: Lookup<'_>, variables: &mut Variables) -> Result<&'t str, String> {
    if text.starts_with('#') {
        return Ok(split_line(text).1);
    }
    let text = text.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(text);
    let (name, rest) = text.split_at(text.find(['=', ':', '\n']).unwrap_or(text.len()));
    let name = name.trim();
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
        return Err("expected NAME=VALUE, with letters, digits and `_` in the name".to_owned());
    }

    // A name alone takes its value from outside.
    let Some(rest) = rest.strip_prefix(['=', ':']) else {
        variables.extend(outer(name).map(|value| (name.to_owned(), value)));
        return Ok(rest);
    };
    let rest = rest.trim_start_matches([' ', '\t']);
    let lookup = |name: &str| outer(name).or_else(|| variables.get(name).cloned());
    let interpolate = |text: &str| expand(text, &lookup, IfUnset::Empty).map_err(|error| error.to_string());

    let (value, rest) = if let Some(quoted) = rest.strip_prefix('\'') {
        split_quoted(quoted, '\'')?
    } else if let Some(quoted) = rest.strip_prefix('"') {
        let (value, rest) = split_quoted(quoted, '"')?;
        (interpolate(&unescape(&value))?, rest)
    } else {
        let (line, rest) = split_line(rest);
        let value = line.split_once(" #").map_or(line, |(value, _)| value);
        (interpolate(value.trim_end())?, rest)
    };
    variables.insert(name.to_owned(), value);
    Ok(rest)
}

fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

/// Splits a text at its closing quote. An escaped quote loses its backslash, and all other escapes stay.
fn split_quoted(text: &str, quote: char) -> Result<(String, &str), String> {
    let mut value = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c == quote {
            return Ok((value, chars.as_str()));
        }
        if c != '\\' {
            value.push(c);
            continue;
        }
        let escaped = chars.next();
        if escaped != Some(quote) {
            value.push(c);
        }
        value.extend(escaped);
    }
    Err(format!("expected a closing {quote}, found the end of the file"))
}

/// Replaces the escapes of a value in double quotes. `\$` becomes `$$`, since references are expanded afterwards.
fn unescape(text: &str) -> String {
    const CONTROLS: [(char, &str); 9] = [
        ('a', "\x07"),
        ('b', "\x08"),
        ('f', "\x0c"),
        ('n', "\n"),
        ('r', "\r"),
        ('t', "\t"),
        ('v', "\x0b"),
        ('\\', "\\"),
        ('$', "$$"),
    ];
    let mut value = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        value += before;
        let control = CONTROLS.iter().find(|(letter, _)| after.starts_with(*letter));
        let octal = after.strip_prefix('0').and_then(|digits| u8::from_str_radix(digits.get(..3)?, 8).ok());
        if let Some((_, meaning)) = control {
            value += meaning;
            rest = &after[1..];
        } else if let Some(code) = octal {
            value.push(code.into());
            rest = &after[4..];
        } else {
            value.push('\\');
            rest = after;
        }
    }
    value + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outer(name: &str) -> Option<String> {
        (name == "OUTER").then(|| "outside".to_owned())
    }

    /// The expected values are those that Compose 5.5.1 prints.
    #[test]
    fn entries_have_the_values_that_compose_gives_them() {
        for (text, expected) in [
            ("A=a b  \r\n", "a b"),
            ("# comment\n\n  export A = x", "x"),
            ("A: y z", "y z"),
            ("A=a#b #c", "a#b"),
            ("A= #c", "#c"),
            ("A=", ""),
            (r#"A='$B \n \' "q"' # c"#, r#"$B \n ' "q""#),
            (r#"A="\n\t\"\\ \$B \x \0101 $$ #""#, "\n\t\"\\ $B \\x A $ #"),
            ("A=\"one\r\ntwo\"", "one\r\ntwo"),
            (r#"A={"a":"b\n"}"#, r#"{"a":"b\n"}"#),
            ("A=1\nA=2$A$UNSET", "21"),
            ("OUTER=inside\nA=$OUTER", "outside"),
            ("B=\"b\" A=a", "a"),
        ] {
            assert_eq!(parse(text, &outer).unwrap()["A"], expected, "{text}");
        }
        assert_eq!(Vec::from_iter(parse("UNSET\nOUTER", &outer).unwrap().into_values()), ["outside"]);
        assert_eq!(parse_raw("# comment\r\nA=\"$B\" #c\r\n", &outer)["A"], "\"$B\" #c");
    }

    #[test]
    fn an_error_has_its_line_but_not_its_text() {
        for entry in ["hunter2 hunter2=x", "A='hunter2", "A=${hunter2"] {
            let error = parse(&format!("B=1\n\n{entry}\nC=2"), &outer).unwrap_err();
            assert_eq!(error.line, 3);
            assert!(!error.message.contains("hunter2"));
        }
    }
}
