//! Finds the *witness*, which is the interaction in which a test has seen wrong data, and the *suspects*, which are the
//! earlier interactions that may have done the damage.
//!
//! Both are guesses. They rest on the words that the calls share with the failed assertion (the [`Clues`]), and on
//! where the faults have struck.
//!
//! An *interaction* is one request of a test with the calls between services that follow it. A *clue* is a word of the
//! failed assertion, such as `account-47`, that also occurs in calls; the rarer and longer it is, the greater its
//! *weight*. The *strong* clues are the heaviest ones.

use std::cmp::Reverse;

use super::Application;
use crate::report::explain::narrative::calls::Call;
use crate::report::explain::narrative::clues::Clues;
use crate::report::explain::narrative::groups::{group_by, interleave, shape};
use crate::report::explain::narrative::interactions::Interaction;

/// Shorter words are ignored when a request is compared with the name of a test.
const MIN_WORD_LENGTH: usize = 4;
/// The maximum number of interactions that are suspected only because one of their calls has failed.
const MAX_SUSPECTS_WITHOUT_CLUE: usize = 2;
/// The maximum number of suspects with the same kind of request, so that one kind does not displace the others.
const MAX_SUSPECTS_PER_KIND: usize = 2;

/// How likely an interaction is to be the witness. The fields are compared in order, and the greatest rank wins. The
/// weights are those of the clues in the test's own call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WitnessRank {
    is_in_last_execution: bool,
    strong_weight: usize,
    strong_weight_of_request: usize,
    total_weight: usize,
    has_failed_call: bool,
    words_shared_with_test_name: usize,
}

/// How hard the faults have hit an interaction. The fields are compared in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Impact {
    has_failed_call: bool,
    has_fault: bool,
}

impl Impact {
    const NONE: Impact = Impact { has_failed_call: false, has_fault: false };
}

impl Application<'_> {
    /// The interaction in which the failing test has most likely seen the wrong data.
    pub(crate) fn witness(&self) -> &Interaction {
        let strong = self.clues.strong();
        let best = self.interactions.iter().max_by_key(|interaction| self.witness_rank(interaction, &strong));
        best.expect("an application has interactions")
    }

    fn witness_rank(&self, interaction: &Interaction, strong: &Clues) -> WitnessRank {
        let call = self.root_call(interaction);
        // The signature of the failure contains the name of the test.
        let signature = self.facts.failure.signature.to_lowercase();
        let request = shape(&call.request.text).to_lowercase();
        let shared_words =
            request.split(' ').filter(|word| word.len() >= MIN_WORD_LENGTH && signature.contains(word)).count();
        WitnessRank {
            is_in_last_execution: interaction.events.start > self.last_execution,
            strong_weight: strong.weight(&call.texts()),
            strong_weight_of_request: strong.weight(&[&call.request.text]),
            total_weight: self.clues.weight(&call.texts()),
            has_failed_call: self.has_failed_call(interaction),
            words_shared_with_test_name: shared_words,
        }
    }

    /// The call from which the witness has most likely got the wrong data, such as a query to a database.
    pub(crate) fn source_of_wrong_data(&self) -> &Call {
        let witness = self.witness();
        let root = self.root_call(witness);
        let answered = self.inner_calls(witness).filter(|call| !call.has_failed() && call.end() < root.end());
        answered.max_by_key(|call| self.clues.weight(&call.texts())).unwrap_or(root)
    }

    /// The most likely suspect, or the witness if there is none.
    pub(crate) fn main_suspect(&self) -> &Interaction {
        self.suspects().first().copied().unwrap_or_else(|| self.witness())
    }

    /// The earlier interactions that may have done the damage, the most likely first.
    pub(crate) fn suspects(&self) -> Vec<&Interaction> {
        // In a run that tries a single fault, the interaction that it has hit is known.
        if let Some(disturbed) = self.disturbed_interaction() {
            return vec![disturbed];
        }
        let strong = self.clues.strong();
        let witness = self.witness();

        // Suspect the interaction in which the clues first appear, and each one that has a clue in a request.
        let origin = self.origin_of_clues(witness, &strong);
        let mut suspects = Vec::from_iter(origin);
        for interaction in self.latest_before(witness) {
            if self.all_calls(interaction).any(|call| strong.weight(&[&call.request.text]) > 0) {
                suspects.push(interaction);
            }
        }

        // If no fault has hit any of these, the damage was probably done before the clues appeared.
        let first_sign = origin.unwrap_or(witness);
        if suspects.iter().all(|suspect| self.impact(suspect) == Impact::NONE) {
            let failed = self.latest_before(first_sign).filter(|interaction| self.has_failed_call(interaction));
            suspects.extend(failed.take(MAX_SUSPECTS_WITHOUT_CLUE));
        }

        // The hardest hit come first, and among equals the nearest to the first sign of the damage.
        suspects.sort_by_cached_key(|suspect| (Reverse(self.impact(suspect)), suspect.root.abs_diff(first_sign.root)));

        // An exact repetition of another suspect adds nothing.
        let distinct = group_by(suspects, |suspect| self.texts(suspect)).into_iter().map(|equal| equal[0]);
        let by_kind = group_by(distinct, |suspect| self.kind(self.root_call(suspect)));
        interleave(&by_kind, MAX_SUSPECTS_PER_KIND)
    }

    /// The earliest of the interactions before the witness that match the clues best, unless it precedes all faults.
    fn origin_of_clues(&self, witness: &Interaction, clues: &Clues) -> Option<&Interaction> {
        // `max_by_key` returns the last of equal elements, which here is the earliest interaction.
        let best = self.latest_before(witness).max_by_key(|interaction| clues.weight(&self.texts(interaction)))?;
        let has_clue = clues.weight(&self.texts(best)) > 0;
        if has_clue && best.events.end > self.first_fault { Some(best) } else { None }
    }

    /// The interactions that precede the given one, the latest first.
    fn latest_before(&self, interaction: &Interaction) -> impl Iterator<Item = &Interaction> {
        self.interactions.iter().rev().filter(|other| other.root < interaction.root)
    }

    fn impact(&self, interaction: &Interaction) -> Impact {
        Impact {
            has_failed_call: self.has_failed_call(interaction),
            has_fault: !self.faults_during(interaction).is_empty(),
        }
    }

    fn has_failed_call(&self, interaction: &Interaction) -> bool {
        self.all_calls(interaction).any(Call::has_failed)
    }

    /// The texts of all requests and replies of an interaction.
    fn texts(&self, interaction: &Interaction) -> Vec<&str> {
        self.all_calls(interaction).flat_map(Call::texts).collect()
    }
}
