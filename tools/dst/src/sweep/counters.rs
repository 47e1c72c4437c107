//! The counters of a sweep: a sum for each name and scenario.

use std::collections::BTreeMap;

use seedbed::Counters;
use serde::{Deserialize, Serialize};

/// The sums by name. Scenarios share most names, so a shard stores each name once.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct CounterTable(BTreeMap<String, Column>);

/// The sums of one counter, as two parallel lists. Many counters occur in the same scenarios, so the lists of scenarios
/// compress well if they are stored apart from the sums.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Column {
    /// The indices of the scenarios that have the counter, in ascending order.
    scenarios: Vec<usize>,
    /// The sum for each of these scenarios.
    sums: Vec<u64>,
}

impl Column {
    fn add(&mut self, scenario: usize, count: u64) {
        match self.scenarios.binary_search(&scenario) {
            Ok(at) => self.sums[at] += count,
            Err(at) => {
                self.scenarios.insert(at, scenario);
                self.sums.insert(at, count);
            }
        }
    }

    fn iter(&self) -> impl Iterator<Item = (usize, u64)> {
        self.scenarios.iter().copied().zip(self.sums.iter().copied())
    }
}

impl CounterTable {
    /// Adds the counters of a run.
    pub(super) fn add_run(&mut self, scenario: usize, counters: &Counters) {
        for (name, &count) in counters {
            self.add_count(scenario, name, count);
        }
    }

    /// Adds to one counter.
    pub(super) fn add_count(&mut self, scenario: usize, name: &str, count: u64) {
        // Unlike `entry`, this copies the name only the first time.
        match self.0.get_mut(name) {
            Some(column) => column.add(scenario, count),
            None => self.0.entry(name.to_owned()).or_default().add(scenario, count),
        }
    }

    /// Removes the runs of a scenario.
    pub(super) fn forget(&mut self, scenario: usize) {
        for column in self.0.values_mut() {
            if let Ok(at) = column.scenarios.binary_search(&scenario) {
                column.scenarios.remove(at);
                column.sums.remove(at);
            }
        }
        self.0.retain(|_, column| !column.scenarios.is_empty());
    }

    /// Adds other runs.
    pub(super) fn add(&mut self, other: CounterTable) {
        for (name, other) in other.0 {
            let column = self.0.entry(name).or_default();
            for (scenario, count) in other.iter() {
                column.add(scenario, count);
            }
        }
    }

    /// Gives another index to the only scenario of the table.
    pub(super) fn renumber(&mut self, scenario: usize) {
        self.0.values_mut().for_each(|column| column.scenarios = vec![scenario]);
    }

    /// The sums over all scenarios.
    pub(super) fn sums(&self) -> Counters {
        self.0.iter().map(|(name, column)| (name.clone(), column.sums.iter().sum())).collect()
    }

    /// The counters of each scenario.
    pub(super) fn by_scenario(&self, scenarios: usize) -> Vec<Counters> {
        let mut all = vec![Counters::new(); scenarios];
        for (name, column) in &self.0 {
            for (scenario, sum) in column.iter() {
                all[scenario].insert(name.clone(), sum);
            }
        }
        all
    }
}
