//! The interface of a system under test.
//!
//! [`System::describe`] declares roles, workloads, events, selectors, oracles and planted bugs. It takes no parameters,
//! so tools can use it for listing, validation and completion. [`System::build`] creates the nodes for a given set of
//! parameters. The system's code runs on those nodes and uses `seedbed::{time, task, net, rpc, fs, rand}`.
//!
//! A system declares the events that its own code and its libraries report. [`Manifest::events_in_module_of`] declares
//! all events of a module in one call. The declaration of a planted bug contains everything that tests and tools need
//! to search for it; see [`Planted`].

pub(crate) mod client;
mod crash_states;
mod declined;
mod description;
mod evidence;
mod excuses;
pub(crate) mod faults;
pub(crate) mod instance;
pub(crate) mod manifest;
mod named;
mod names;
pub(crate) mod obligations;
mod planted;
mod probes;
mod protect;
pub(crate) mod recording;
mod release;
mod selectors;
pub(crate) mod setup;
mod shared;
mod swarm;
pub(crate) mod traits;

use client::Client;
pub(crate) use crash_states::Opener;
pub use description::{Description, EventInfo, Suggested};
pub use evidence::{Evidence, TestCounts, Witness};
pub use excuses::{Excuse, Excuses};
pub use faults::{
    boot_count, extend_quiet, fault_free_since, has_failed_permanently, has_had_disk_fault, only_actions_since,
    quiet_time_left,
};
#[doc(hidden)]
pub use instance::{ClientSlot, Instance, Schemas};
pub(crate) use instance::{DynSystem, MakeOpener, check_replaced};
use manifest::Manifest;
pub(crate) use manifest::NamedCheck;
#[doc(hidden)]
pub use names::TARGET_KEYWORDS;
#[doc(hidden)]
pub use obligations::{INVARIANT, LEADER_EVENT};
pub use obligations::{
    ObligationKind, note_attempts, note_effects, note_excuse, note_required, note_skipped, note_warning, with_evidence,
};
pub use planted::{Planted, PlantedInfo, Search};
#[doc(hidden)]
pub use probes::note_required_probe;
pub(crate) use protect::Protected;
pub use protect::{Keep, Protect};
#[doc(hidden)]
pub use recording::with_recording;
pub(crate) use release::releases;
pub use release::{Release, note_release};
pub use seedbed_core::base::NodeSpec;
pub(crate) use seedbed_core::base::{OPERATOR, of_role};
pub(crate) use seedbed_core::world::RoleMain;
pub use selectors::{KeyedSelector, KeyedSelectorInfo, Selector};
pub(crate) use selectors::{NamedSelector, Query};
pub use setup::{
    fail_as_not_ready, mask_secrets, note_hint, per_run_params, refuse, report_not_ready, run_on, setup_time_left,
    skip_smoke_test, time_out_setup,
};
pub use shared::PerGroup;
pub(crate) use shared::Protections;
pub use swarm::{Affected, Swarm};
use traits::System;

pub use crate::document::ReadError;
use crate::topology::{MAX_NODES, Topology};
