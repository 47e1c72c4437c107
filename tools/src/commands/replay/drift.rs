//! Compares the replay of a frozen run or corpus entry with the original.

use seedbed::Report;

use super::ReplayArgs;
use crate::base::text;
use crate::catalog::scenarios::Loaded;
use crate::commands::origin::or_other_processor;

/// A note if the replay differs from the run that the file records. The replay's verdict counts all the same.
pub(super) fn note(args: &ReplayArgs, loaded: &Loaded<'_>, report: &Report) -> Option<String> {
    if args.file_system.is_some() {
        return None;
    }
    if let Some(frozen) = &loaded.frozen {
        let system = if !report.has_programs() { "the system" } else { "the system, its programs" };
        return (frozen.world != report.world).then(|| {
            format!(
                "this run differs from the frozen run: its world digest was {}, and is now {}; the file, {system} or \
                 the simulator has changed{}",
                frozen.world,
                report.world,
                or_other_processor(frozen, report)
            )
        });
    }
    let (kept, digest) = (loaded.kept_run()?, loaded.expected_digest()?);
    let is_that_run = kept.seed == report.seed && kept.planted == args.planted.names && args.reseed_at.is_none();
    (is_that_run && digest != report.digest).then(|| {
        let file = text::quoted(loaded.scenario.path());
        format!(
            "this run has drifted: its digest was {digest}, and is now {}; if that is intended: cargo dst sweep \
             {file} --refresh",
            report.digest
        )
    })
}
