//! Extracts parts from the `Debug` text of a message.

/// The length limit of a message in a sentence.
const MAX_CHARS: usize = 100;

/// A message without its envelope: from `name` to the matching closing bracket.
pub(crate) fn body<'a>(content: &'a str, name: &str) -> &'a str {
    let Some(start) = content.find(name).filter(|_| !name.is_empty()) else { return content };
    let rest = &content[start..];
    let mut open = 0usize;
    let mut quoted = false;
    let mut escaped = false;
    for (at, c) in rest.char_indices().skip(name.chars().count()) {
        match c {
            _ if std::mem::take(&mut escaped) => {}
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ if quoted => {}
            '(' | '{' | '[' => open += 1,
            ')' | '}' | ']' if open == 0 => return rest[..at].trim_end(),
            ')' | '}' | ']' => {
                open -= 1;
                if open == 0 {
                    return &rest[..=at];
                }
            }
            ',' if open == 0 => return &rest[..at],
            _ => {}
        }
    }
    rest
}

/// The numeric fields of a text: `session: 1, number: 2`.
pub(crate) fn numbers(text: &str) -> Vec<(&str, &str)> {
    let field = |part: &'_ str| -> Option<(usize, usize)> { part.find(": ").map(|at| (at, at + 2)) };
    let parts = text.split([',', '{', '}', '(', ')']).filter_map(|part| {
        let (end, begin) = field(part)?;
        let (name, value) = (part[..end].trim(), part[begin..].trim());
        let is_number = !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit());
        (is_number && !name.contains(' ')).then_some((name, value))
    });
    parts.collect()
}

/// The list element that is open at the end of `before`, with its numbers: `Entry of term 3, index 7`.
pub(crate) fn envelope(before: &str) -> Option<String> {
    let begin = before.rfind('[')?;
    let mut last = begin + 1;
    let mut open = 0usize;
    for (at, c) in before[begin + 1..].char_indices() {
        match c {
            '{' | '(' => open += 1,
            '}' | ')' => open = open.saturating_sub(1),
            ',' if open == 0 => last = begin + 1 + at + 1,
            _ => {}
        }
    }
    let text = before[last..].trim();
    let (name, fields) = text.split_once(" {")?;
    let own = fields.split_once('{').map_or(fields, |(own, _)| own);
    let numbers: Vec<String> = numbers(own).into_iter().map(|(name, value)| format!("{name} {value}")).collect();
    (!numbers.is_empty()).then(|| format!("{name} of {}", numbers.join(", ")))
}

/// Truncates a text to one line.
pub(crate) fn truncated(text: &str) -> String {
    let text = text.replace('\n', " ");
    if text.chars().count() <= MAX_CHARS {
        return text;
    }
    text.chars().take(MAX_CHARS - 1).collect::<String>() + "…"
}
