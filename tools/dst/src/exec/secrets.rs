//! Hides the values of the variables in `pass_env` in decoded messages. The simulator masks the texts of a trace, but
//! not the raw bytes from which these messages come.

use std::cmp::Reverse;

use seedbed::scenario::Plan;
use toolchains::test::variables;

/// As in the trace, shorter values are not secrets.
const SHORTEST: usize = 6;

/// Each text to hide with the name of its variable. Longer texts come first, since they may contain shorter ones.
#[derive(Default)]
pub(super) struct Secrets(Vec<(String, String)>);

impl Secrets {
    pub(super) fn of(plan: &Plan) -> Secrets {
        let mut secrets = Secrets::default();
        let params = plan.system_params();
        let names = params.get("pass_env").and_then(|names| names.as_array());
        for name in names.into_iter().flatten().filter_map(|name| name.as_str()) {
            secrets.add(name, &variables::get(name).unwrap_or_default());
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
