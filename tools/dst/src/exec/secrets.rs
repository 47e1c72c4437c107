//! Hides the values that a scenario takes from the environment in the bytes of messages, and in what is decoded from
//! them. The simulator masks only the texts of a trace.

use std::cmp::Reverse;
use std::fs;

use seedbed::scenario::Plan;

use crate::catalog::inputs::real_path;
use crate::catalog::programs;

/// As in the trace, shorter values are not secrets.
const SHORTEST: usize = 6;

/// Each text to hide with the name of its variable. Longer texts come first, since they may contain shorter ones.
#[derive(Clone, Default)]
pub(super) struct Secrets(Vec<(String, String)>);

impl Secrets {
    pub(super) fn of(plan: &Plan) -> Secrets {
        let mut secrets = Secrets::default();
        let Some(plugin) = programs::plugin() else { return secrets };
        for (name, value) in &plugin.secrets(plan, &|path| fs::read(real_path(path))) {
            secrets.add(name, value);
        }
        secrets
    }

    /// Decoding escapes a string, or reduces its white space.
    fn add(&mut self, name: &str, value: &str) {
        let quoted = format!("{value:?}");
        let reduced = Vec::from_iter(value.split_whitespace()).join(" ");
        let forms = value.lines().chain([&quoted[1..quoted.len() - 1], &reduced]);
        self.0.extend(forms.filter(|form| form.len() >= SHORTEST).map(|form| (form.to_owned(), name.to_owned())));
        self.0.sort_by_key(|(text, _)| Reverse(text.len()));
    }

    /// Overwrites each secret with asterisks, so that the lengths in a protocol stay right.
    pub(super) fn mask_bytes(&self, bytes: &mut [u8]) {
        for (secret, _) in &self.0 {
            for start in Vec::from_iter(memchr::memmem::find_iter(bytes, secret)) {
                bytes[start..start + secret.len()].fill(b'*');
            }
        }
    }

    /// Replaces each secret by `${NAME}`, even if an ellipsis has cut it short.
    pub(super) fn mask(&self, mut text: String) -> String {
        for (secret, name) in &self.0 {
            let shown = format!("${{{name}}}");
            text = text.replace(secret, &shown);
            for (length, _) in secret.char_indices().skip(SHORTEST) {
                let start = &secret[..length];
                if !text.contains(start) {
                    break;
                }
                for end in ["\"…", "…"] {
                    text = text.replace(&format!("{start}{end}"), &format!("{shown}{end}"));
                }
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_escaped_and_shortened_values_are_masked() {
        let mut secrets = Secrets::default();
        secrets.add("KEY", "open\tsesame");
        secrets.add("LEVEL", "1");
        let masked = secrets.mask(r#"open sesame {1: "open\tsesame", 2: "open\tses"…} open session"#.to_owned());
        assert_eq!(masked, r#"${KEY} {1: "${KEY}", 2: "${KEY}"…} open session"#);
    }
}
