//! The two requests of a race, side by side.

use comfy_table::Table;
use seedbed::attempt::{Contender, Race, RaceStep};

use super::html;
use crate::base::text::{count, one_line};
use crate::report::table;

/// The most characters of a call and of a reply in a cell. Two cells fit in 100 columns.
const REQUEST_WIDTH: usize = 46;
const REPLY_WIDTH: usize = 42;

/// The most calls that are shown before the hold, during it, and after it.
const CALLS_PER_PART: usize = 4;

/// The rows of the table, beginning with its header. A run without a race has none.
#[derive(Default)]
pub(super) struct SideBySide(Vec<[String; 2]>);

impl SideBySide {
    pub(super) fn new(race: &Race) -> SideBySide {
        let release = race.steps.iter().position(|step| step.is_held).unwrap_or(race.steps.len());
        let hold = race.steps[..release].iter().take_while(|step| step.contender == Contender::Held).count();
        let omitted_at_start = hold.saturating_sub(CALLS_PER_PART);

        let mut table = SideBySide(vec![race.names.clone()]);
        table.add_omission(&race.steps[..omitted_at_start]);
        table.add_steps(&race.steps[omitted_at_start..hold]);
        table.add(Contender::Held, "(held)".to_owned());
        table.add_steps(&race.steps[hold..release]);
        table.add_steps(&race.steps[release..]);
        table.0.push(race.statuses.clone().map(|status| status.map_or(String::new(), |it| format!("gets {it}"))));
        table
    }

    fn add_steps(&mut self, steps: &[RaceStep]) {
        let (shown, omitted) = steps.split_at(steps.len().min(CALLS_PER_PART));
        for step in shown {
            self.add(step.contender, one_line(REQUEST_WIDTH, &format!("{}: {}", step.caller, step.request)));
            if !step.reply.is_empty() {
                self.add(step.contender, format!("  → {}", one_line(REPLY_WIDTH, &step.reply)));
            }
        }
        self.add_omission(omitted);
    }

    fn add_omission(&mut self, omitted: &[RaceStep]) {
        if let Some(first) = omitted.first() {
            self.add(first.contender, format!("({})", count(omitted.len() as u64, "more call")));
        }
    }

    fn add(&mut self, contender: Contender, cell: String) {
        self.0.push(match contender {
            Contender::Held => [cell, String::new()],
            Contender::Rival => [String::new(), cell],
        });
    }

    pub(super) fn text(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        let mut rows = Table::new();
        rows.add_rows(&self.0);
        format!("\n{}", table::lines(rows, 2, usize::MAX))
    }

    pub(super) fn html(&self) -> String {
        let row = |[left, right]: &[String; 2]| {
            format!("<tr><td>{}</td><td>{}</td></tr>", html::printable(left), html::printable(right))
        };
        self.0.iter().map(row).collect()
    }
}
