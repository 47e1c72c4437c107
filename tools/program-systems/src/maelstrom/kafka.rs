//! The workload `kafka`: append-only logs, with offsets that consumers commit.

use std::collections::BTreeMap;

use seedbed::check::kafka::{self, LogOp, LogRet, Offsets};
use seedbed::check::{Check, Finished, Verdict};
use seedbed::history::{Op, OpClass};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::checks::converged_ns;
use super::params::Workload;
use super::requests::Request;

impl Request for LogOp {
    fn body(&self, _: Workload) -> Json {
        match self {
            LogOp::Send { key, msg } => json!({ "type": self.kind(), "key": key, "msg": msg }),
            LogOp::Poll { offsets } | LogOp::Commit { offsets } => json!({ "type": self.kind(), "offsets": offsets }),
            LogOp::Committed { keys } => json!({ "type": self.kind(), "keys": keys }),
        }
    }

    fn result(&self, _: Workload, reply: &Json) -> Result<LogRet, &'static str> {
        match self {
            LogOp::Send { .. } => reply["offset"].as_i64().map(LogRet::Offset).ok_or("an integer as `offset`"),
            LogOp::Poll { .. } => {
                // Go writes an empty slice as null.
                let batches = BTreeMap::<String, Option<Vec<_>>>::deserialize(&reply["msgs"]);
                let batches = batches.map_err(|_| "a list of `[offset, msg]` for each key as `msgs`")?;
                Ok(LogRet::Messages(batches.into_iter().map(|(key, batch)| (key, batch.unwrap_or_default())).collect()))
            }
            LogOp::Commit { .. } => Ok(LogRet::Done),
            LogOp::Committed { .. } => Offsets::deserialize(&reply["offsets"])
                .map(LogRet::Offsets)
                .map_err(|_| "an integer for each key as `offsets`"),
        }
    }

    fn is_read(&self) -> bool {
        self.class() == OpClass::Read
    }
}

/// Applies [`kafka::check`]. A poll counts as final if it begins after the time by which the nodes must have converged.
pub(super) struct Logs;

impl Check for Logs {
    const NAME: &'static str = "kafka";

    fn check(run: &Finished) -> Result<Verdict, String> {
        let mut findings = kafka::check(&run.history.of::<LogOp>(), &|invoked| invoked >= converged_ns(run));
        // A run that has ended before the heal has failed already, so it need not also be reported as undecided.
        if run.healed_ns.is_none() {
            findings.undecided = None;
        }
        Ok(findings.into())
    }
}
