//! Values that must not appear in traces and reports, although programs may print them.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Shorter values, such as `1` or `debug`, are not secrets, and masking them would garble other text.
const SHORTEST: usize = 6;

/// Each text to hide, with what is shown in its place. Longer texts come first, since they may contain shorter ones.
#[derive(Clone, Debug, Default)]
pub struct Secrets(Vec<(String, String)>);

impl Secrets {
    /// Hides the value of a variable. Output is handled by lines, and Rust's assertions print a value with escapes.
    pub fn add(&mut self, name: &str, value: &str) {
        let escaped = format!("{value:?}");
        for text in value.lines().chain([&escaped[1..escaped.len() - 1]]).filter(|text| text.len() >= SHORTEST) {
            if self.0.iter().all(|(known, _)| known != text) {
                let at = self.0.partition_point(|(known, _)| known.len() >= text.len());
                self.0.insert(at, (text.to_owned(), format!("${{{name}}}")));
            }
        }
    }

    /// Whether there is nothing to hide.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces each secret by `${NAME}`.
    pub fn mask(&self, text: &mut String) {
        for (secret, shown) in &self.0 {
            if text.contains(secret) {
                *text = text.replace(secret, shown);
            }
        }
    }

    /// Masks each string in a value, and returns whether any had a secret.
    pub fn mask_json(&self, value: &mut Value) -> bool {
        match value {
            Value::String(text) => {
                let has_secret = self.0.iter().any(|(secret, _)| text.contains(secret));
                self.mask(text);
                has_secret
            }
            Value::Array(items) => self.mask_each(items.iter_mut()),
            Value::Object(map) => self.mask_each(map.values_mut()),
            _ => false,
        }
    }

    fn mask_each<'a>(&self, values: impl Iterator<Item = &'a mut Value>) -> bool {
        let mut has_secret = false;
        for value in values {
            has_secret |= self.mask_json(value);
        }
        has_secret
    }

    /// Masks each string in any data. The data is lost if that breaks it, as when a secret is the name of a variant.
    pub fn mask_data<T: Serialize + DeserializeOwned>(&self, data: T) -> Option<T> {
        if self.is_empty() {
            return Some(data);
        }
        let mut json = serde_json::to_value(&data).ok()?;
        if self.mask_json(&mut json) { serde_json::from_value(json).ok() } else { Some(data) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_escaped_values_are_masked_but_short_values_are_not() {
        let mut secrets = Secrets::default();
        for (name, value) in [("LEVEL", "1"), ("PART", "second"), ("KEY", "first line\nsecond line")] {
            secrets.add(name, value);
        }
        let mut text = r#"1: second line, "first line\nsecond line", second"#.to_owned();
        secrets.mask(&mut text);
        assert_eq!(text, r#"1: ${KEY}, "${KEY}", ${PART}"#);
    }
}
