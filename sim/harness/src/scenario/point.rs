//! The key `point` of `[run]`, which makes a run an [attempt](crate::run::forks::attempt).
//!
//! The test suite of an application causes calls between its services. A *point* is one fault at one of these calls,
//! such as the loss of the database's reply to an `INSERT`. The points are numbered, and an attempt tries one of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::target::Targets;

/// A point of a test suite, and the settings of the swarm from which the list of points follows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PointTable {
    /// The index of the point, modulo the number of points.
    pub number: u64,
    /// The roles of the application.
    #[serde(default)]
    pub(crate) application: Vec<String>,
    /// The nodes whose messages may be lost or late.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bad_links: Option<Targets>,
    /// The nodes that may be killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kills: Option<Targets>,
}
