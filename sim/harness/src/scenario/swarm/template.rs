//! The rules of `template.toml`, as they apply to native systems and to programs.

use std::sync::LazyLock;

use toml::{Table, Value};

/// The key of the table with the values that apply only to programs.
const OVERRIDES: &str = "programs";

static NATIVE: LazyLock<Table> = LazyLock::new(|| read(false));
static PROGRAMS: LazyLock<Table> = LazyLock::new(|| read(true));

pub(super) fn template(runs_programs: bool) -> &'static Table {
    if runs_programs { &PROGRAMS } else { &NATIVE }
}

fn read(runs_programs: bool) -> Table {
    let mut template: Table = include_str!("template.toml").parse().expect("the template is TOML");
    for (_, entry) in &mut template {
        let tables = match entry {
            Value::Array(rules) => &mut rules[..],
            table => std::slice::from_mut(table),
        };
        for table in tables.iter_mut().filter_map(Value::as_table_mut) {
            if let (Some(Value::Table(overrides)), true) = (table.remove(OVERRIDES), runs_programs) {
                table.extend(overrides);
            }
        }
    }
    template
}
