//! Compares the replay of a frozen run or corpus entry with the original.

use seedbed::Report;
use seedbed::scenario::Replay;

use super::ReplayArgs;
use crate::base::text;
use crate::catalog::inputs;
use crate::catalog::scenarios::Loaded;

/// A note if the replay differs from the run that the file records. The replay's verdict counts all the same.
pub(super) fn note(args: &ReplayArgs, loaded: &Loaded<'_>, report: &Report) -> Option<String> {
    if args.file_system.is_some() {
        return None;
    }
    // If a frozen run is also a corpus entry, `--refresh` keeps only its `digest` current.
    if let Some(Replay { frozen: Some(then), digest: None, .. }) = &loaded.replay {
        return (*then != report.world).then(|| {
            let (now, cause) = (&report.world, cause(loaded, report));
            format!("this run differs from the frozen run: its world digest was {then}, and is now {now}; {cause}")
        });
    }
    let kept = loaded.kept_run()?;
    let digest = kept.digest.as_deref()?;
    let has_its_bugs = kept.frozen.is_some() || kept.planted == args.planted.names;
    let is_that_run = kept.seed == report.seed && has_its_bugs && args.reseed_at.is_none();
    (is_that_run && digest != report.digest).then(|| {
        let advice = match loaded.expected_digest() {
            Some(_) => {
                format!("if that is intended: cargo dst sweep {} --refresh", text::quoted(loaded.scenario.path()))
            }
            None => cause(loaded, report),
        };
        format!("this run has drifted: its digest was {digest}, and is now {}; {advice}", report.digest)
    })
}

fn cause(loaded: &Loaded<'_>, report: &Report) -> String {
    let otherwise = if loaded.inputs.is_empty() {
        "the file, the system or the simulator has changed"
    } else {
        "no recorded input differs, so the scenario has changed, or the run depends on something else of the host"
    };
    inputs::difference(&loaded.inputs, loaded.entry.system, report).unwrap_or_else(|| otherwise.to_owned())
}
