//! Applies all checks to a recording that has been exported from its run.

use super::{Purpose, Recording, durability, replicas, replies, restarts, service, versions, watches};
use crate::jepsen::{Error, History, Judgement};
use crate::{Conclusion, Violation};

impl Recording {
    /// Applies the checks that a run applies. Returns the judgement, and the history to whose positions it refers.
    ///
    /// # Errors
    ///
    /// Fails if an operation or an option does not fit the model.
    pub fn judge(&self) -> Result<(Judgement, History), Error> {
        let malformed = |help| Error::Options { title: "the recording is malformed".to_owned(), help };
        let history = self.recorder().map_err(malformed)?.into_history();
        let mut judgement = history.check(&self.options)?;

        let decided = |violations| Conclusion { violations, undecided: None };
        let checks = [
            ("isolation", decided(durability::check(self, |read| read.purpose == Purpose::FinalRead))),
            ("program", decided(replies::check_intact(self))),
            ("replies", replies::check_understood(self)),
            ("version", versions::check(self)),
            ("watch", watches::check(self)),
            ("replicas", replicas::check(self)),
            ("restart", decided(restarts::check(self))),
            ("servers", service::check(self)),
        ];
        for (name, Conclusion { violations, undecided }) in checks {
            let violations = violations.into_iter().map(|violation| prefix_with_check(name, violation)).collect();
            judgement.add(Conclusion { violations, undecided });
        }
        Ok((judgement, history))
    }
}

/// Prefixes a violation with the name of its check, so that `gap` becomes `watch:gap`.
fn prefix_with_check(check: &str, violation: Violation) -> Violation {
    let about = format!("{check}:{}", violation.about);
    let explanation = format!("{about}: {}", violation.explanation);
    // A judgement orders its violations by their positions in the history, which cannot be compared with nanoseconds.
    Violation { about, explanation, at_ns: None, ..violation }
}
