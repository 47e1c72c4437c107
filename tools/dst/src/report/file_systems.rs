//! Describes on which other file systems a failure that needs a power loss still occurs. The reruns that determine this
//! are made by `analysis::file_systems`.

use crate::analysis::file_systems::{FileSystems, Reruns};
use crate::base::lines::Lines;
use crate::base::text::count;

/// The number of failures on the run's own file system from which their absence on another one is significant. If three
/// failures are expected, the probability of seeing none by chance is about e^-3, or 5 %.
const SIGNIFICANT_FAILURES: u64 = 3;

/// The paragraph for a failure that does not depend on the files that the narrative lists as lost.
pub(crate) const LOSS_IS_IRRELEVANT: &str = "
The failure also occurs if a power loss keeps all unsynced data, so a sync alone will not fix it.
Data can still be lost in other ways, for example if it was never written to a file.
";

/// A line with the result, and one with the command that shows the failure on another file system, if there is one.
pub(crate) fn lines(FileSystems { runs, seeds, own, others }: &FileSystems) -> Vec<Lines> {
    let (seen, unseen): (Vec<&Reruns>, Vec<&Reruns>) = others.iter().partition(|reruns| reruns.failed > 0);
    let list = |all: &[&Reruns]| all.iter().map(|reruns| reruns.model.name()).collect::<Vec<_>>().join(", ");
    let mut parts = Vec::new();
    if !seen.is_empty() {
        parts.push(format!("also on {}", list(&seen)));
    }
    if !unseen.is_empty() {
        let each = if unseen.len() > 1 { " each" } else { "" };
        let name = own.model.name();
        let evidence = if unseen.iter().all(|it| it.complete == *runs) {
            ", with all crash states".to_owned()
        } else if own.failed >= SIGNIFICANT_FAILURES {
            format!("; {} on {name}", own.failed)
        } else {
            format!(", which is weak evidence: only {} on {name}", own.failed)
        };
        // Name the number of seeds, because a few reruns cannot show that a file system is free of the bug.
        let scope = if *seeds == 1 { "this one seed".to_owned() } else { count(*seeds, "seed") };
        parts.push(format!("not seen on {} with {scope} ({}{each}{evidence})", list(&unseen), count(*runs, "run")));
    }
    let otherwise: Vec<&Reruns> = unseen.into_iter().filter(|it| it.failed_otherwise > 0).collect();
    if !otherwise.is_empty() {
        parts.push(format!("other failures on {}", list(&otherwise)));
    }
    let replay =
        seen.first().and_then(|it| Some(Lines::from(format!("  on {}: ", it.model.name())) + it.replay.as_ref()?));
    [format!("file systems: {}", parts.join("; ")).into()].into_iter().chain(replay).collect()
}

/// The lines as a paragraph.
pub(crate) fn paragraph(found: &FileSystems) -> Lines {
    lines(found).into_iter().fold(Lines::from("\n"), |text, line| text + line + "\n")
}

#[cfg(test)]
mod tests {
    use seedbed::fs::FileSystem::{Btrfs, Ext4, Posix};

    use super::*;

    #[test]
    fn an_absence_is_not_made_to_look_stronger_than_it_is() {
        let reruns =
            |model, failed, failed_otherwise| Reruns { model, failed, failed_otherwise, complete: 0, replay: None };
        let line = |runs, seeds, own, others| {
            lines(&FileSystems { runs, seeds, own: reruns(Posix, own, 0), others }).remove(0).to_string()
        };
        assert_eq!(
            line(32, 20, 2, vec![reruns(Ext4, 0, 4), reruns(Btrfs, 7, 0)]),
            "file systems: also on btrfs; not seen on ext4 with 20 seeds (32 runs, which is weak evidence: only 2 on \
             posix); other failures on ext4"
        );
        assert_eq!(
            line(8, 1, 8, vec![reruns(Ext4, 0, 0)]),
            "file systems: not seen on ext4 with this one seed (8 runs; 8 on posix)"
        );
    }
}
