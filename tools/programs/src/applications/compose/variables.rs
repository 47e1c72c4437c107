//! Turns the references in a Compose file into placeholders, and collects the table `variables` that defines them.

use std::collections::BTreeMap;

use program_systems::environment::interpolation::{Piece, pieces};

use super::names::escape_braces;

/// Compose defines this variable itself.
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// The references that the roles use, by the names of their placeholders.
#[derive(Default)]
pub(super) struct Variables(pub BTreeMap<String, String>);

impl Variables {
    /// Converts a text in the syntax of Compose, which belongs to the project with this name, to that of a scenario.
    pub(super) fn template(&mut self, written: &str, project: &str) -> String {
        let mut template = String::new();
        let mut text = String::new();
        for piece in pieces(written).unwrap_or_else(|_| vec![Piece::Text(written)]) {
            match piece {
                Piece::Text(part) => text += part,
                Piece::Reference(reference) if reference.name == PROJECT_NAME => text += project,
                Piece::Reference(reference) => {
                    // The brace of the placeholder is escaped along with the text, so that one before it is doubled.
                    let escaped = escape_braces(&format!("{}{{", std::mem::take(&mut text)));
                    let name = self.name_for(reference.name, reference.to_string());
                    template += &format!("{escaped}variables.{name}}}");
                }
            }
        }
        template + &escape_braces(&text)
    }

    /// The name of the placeholder for a reference. References to one variable differ if their defaults do.
    fn name_for(&mut self, variable: &str, reference: String) -> String {
        let mut base = variable.to_lowercase();
        if base.starts_with('_') {
            base.insert(0, 'v');
        }
        let mut names = (1..).map(|number| if number == 1 { base.clone() } else { format!("{base}_{number}") });
        let name = names.find(|name| self.0.get(name).is_none_or(|known| *known == reference));
        let name = name.expect("the numbers do not end");
        self.0.insert(name.clone(), reference);
        name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_become_placeholders_and_other_text_stays_text() {
        let mut variables = Variables::default();
        let template = variables.template("$A ${A:-x} {$A} $${name} $COMPOSE_PROJECT_NAME", "shop");
        assert_eq!(template, "{variables.a} {variables.a_2} {{{variables.a}} ${{name} shop");
        assert_eq!(Vec::from_iter(variables.0.into_values()), ["${A}", "${A:-x}"]);
    }
}
