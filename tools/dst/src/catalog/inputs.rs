//! The table `[inputs]` of a recorded run: the hashes of `dst`, the images, and the files of the host that it has read.
//! If a replay is a different run, the table tells why.

use std::collections::BTreeMap;

use seedbed::host::Executables;
use seedbed::host::image::image_digests;
use seedbed::scenario::ScenarioFile;
use seedbed::{DynSystem, Report};

use crate::base::build::Build;

/// The name and the hash of each input, in the order of their first use. A missing file has no hash.
fn of(system: &dyn DynSystem, report: &Report) -> Vec<(String, Option<String>)> {
    let build = Build::this();
    let mut inputs = vec![("dst".to_owned(), Some(format!("{} {}", env!("CARGO_PKG_VERSION"), build.identity())))];

    let (declared, paths) = (system.description().executables, Executables::provided().paths);
    let images = image_digests(declared.iter().filter_map(|executable| paths.get_key_value(executable.name())));
    inputs.extend(images.into_iter().map(|(name, digest)| (format!("image {name}"), Some(digest))));

    let files = &report.programs.files;
    // A worker moves the order to the measured part of its report.
    let order = files.order.iter().chain(&report.measured.looked_up.order);
    inputs.extend(order.map(|path| (path.display().to_string(), files.read.get(path).cloned())));
    inputs
}

/// Appends the table to the text of a scenario.
pub(crate) fn append(text: &str, system: &dyn DynSystem, report: &Report) -> String {
    let inputs = of(system, report).into_iter().filter_map(|(name, hash)| Some((name, hash?))).collect();
    format!("{text}\n{}", ScenarioFile { inputs, ..ScenarioFile::default() })
}

/// Names the first input of a run that is not as recorded. Another build of `dst` is often harmless, so the second one
/// is named too.
pub(crate) fn difference(recorded: &BTreeMap<String, String>, system: &dyn DynSystem, run: &Report) -> Option<String> {
    if recorded.is_empty() {
        return None;
    }
    let mut differences = of(system, run).into_iter().filter_map(|(name, now)| match (recorded.get(&name), now) {
        (Some(then), Some(now)) if *then != now => Some(format!("`{name}` (was {then}, is {now})")),
        (Some(_), None) => Some(format!("`{name}` (is missing)")),
        // In another checkout, the same file has another path.
        (None, Some(now)) if !recorded.values().any(|then| *then == now) => Some(format!("`{name}` (is new)")),
        _ => None,
    });
    let first = differences.next()?;
    let second = differences.next().map(|second| format!(", and the next is {second}")).unwrap_or_default();
    Some(format!("the first input that differs is {first}{second}"))
}
