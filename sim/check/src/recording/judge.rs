//! All checks of a recording at once, for one that has been exported from its run.

use super::{Purpose, Recording, durability, replicas, replies, restarts, service, versions, watches};
use crate::jepsen::{Error, History, Judgement};
use crate::{Findings, Violation};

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
        let decided = |violations| Findings { violations, undecided: None };
        let checks = [
            ("isolation", decided(durability::lost(self, |read| read.purpose == Purpose::FinalRead))),
            ("program", decided(replies::intact(self))),
            ("replies", replies::understood(self)),
            ("version", versions::check(self)),
            ("watch", watches::check(self)),
            ("replicas", replicas::check(self)),
            ("restart", decided(restarts::check(self))),
            ("servers", service::check(self)),
        ];
        for (name, Findings { violations, undecided }) in checks {
            let named = |it: Violation| {
                let about = format!("{name}:{}", it.about);
                // The times of a judgement are positions.
                Violation { explanation: format!("{about}: {}", it.explanation), about, at_ns: None, ..it }
            };
            judgement.add(Findings { violations: violations.into_iter().map(named).collect(), undecided });
        }
        Ok((judgement, history))
    }
}
