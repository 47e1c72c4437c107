//! The checks of a system, applied to an exported history.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use ::check::ParseError;
use ::check::jepsen::{Export, Exported, Findings};
use serde_json::Value as Json;

use super::{NamedCheck, NodeSpec};
use crate::base::NodeId;
use crate::check::{Finished, Verdict};
use crate::observation::history::{AnyOp, Ended, History, Import, Value};

/// Reads the operations of one type.
#[derive(Clone, Copy)]
pub(crate) struct Reader {
    pub kinds: &'static [&'static str],
    read: fn(&Exported) -> Result<Imported, ParseError>,
}

struct Imported {
    op: Rc<dyn AnyOp>,
    ret: Option<Rc<dyn Value>>,
    is_checked: bool,
}

impl Reader {
    pub(super) fn of<O: Import>() -> Reader {
        Reader { kinds: O::KINDS, read: read::<O> }
    }
}

fn read<O: Import>(exported: &Exported) -> Result<Imported, ParseError> {
    let Exported { kind, invocation, completion, .. } = exported;
    let misfit = |what, error| format!("`:value` is no {what} of `:{kind}`: {error}");
    let op =
        O::deserialize(&tagged(exported, O::KINDS)).map_err(|error| invocation.error(misfit("argument", error)))?;
    let Some((Ended::Ok, event)) = completion else {
        return Ok(Imported { op: Rc::new(op), ret: None, is_checked: false });
    };
    let ret = op.ret(&event.value).map_err(|error| event.error(misfit("result", error)))?;
    Ok(Imported { is_checked: op.is_checked(&ret), op: Rc::new(op), ret: Some(Rc::new(ret)) })
}

/// The operation as serde reads it: if there are several kinds, its kind is the name of its variant.
fn tagged(Exported { kind, invocation, .. }: &Exported, kinds: &[&str]) -> Json {
    let value = invocation.value.clone();
    if kinds.len() == 1 { value } else { Json::Object([(kind.clone(), value)].into_iter().collect()) }
}

/// Applies those of `checks` that read operations of the export.
pub(super) fn judge(checks: &[NamedCheck], export: &Export, budget: u64) -> Result<Findings, ParseError> {
    let (run, checked) = import(checks, export, budget)?;
    let (mut findings, mut has_evidence) = (Findings::default(), false);
    for &NamedCheck { name, check, reader, .. } in checks {
        let kinds = reader.map_or(&[][..], |reader| reader.kinds);
        if !run.history.entries().iter().any(|entry| kinds.contains(&entry.kind)) {
            continue;
        }
        findings.checks.push(name);
        has_evidence |= checked.iter().any(|kind| kinds.contains(kind));
        match catch_unwind(AssertUnwindSafe(|| check(&run))).unwrap_or_else(|_| Err("the check panicked".into())) {
            Ok(Verdict::Pass) => {}
            Ok(Verdict::Fail(violation)) => findings.violations.push((name, violation)),
            Ok(Verdict::Unknown(why)) | Err(why) => drop(findings.unknown.get_or_insert(format!("{name}: {why}"))),
        }
    }
    if !has_evidence {
        findings.unknown = Some("no operation has a result that a check judges, so nothing was checked".into());
    }
    Ok(findings)
}

/// The run as far as the export tells, and the kind of each operation that has a [checked](Import::is_checked) result.
fn import(checks: &[NamedCheck], export: &Export, budget: u64) -> Result<(Finished, Vec<&'static str>), ParseError> {
    let readers = checks.iter().filter_map(|check| check.reader);
    let kinds: Vec<_> = readers.flat_map(|reader| reader.kinds.iter().map(move |kind| (*kind, reader))).collect();
    let (mut history, mut nodes, mut checked) = (History::default(), Vec::<NodeSpec>::new(), Vec::new());
    for exported in &export.operations {
        let Exported { process, node, kind, invocation, completion } = exported;
        let Some(&(kind, reader)) = kinds.iter().find(|(known, _)| known == kind) else {
            let system = &export.run.system;
            return Err(invocation.error(format!("expected `:f` to be an operation of `{system}`, found `:{kind}`")));
        };
        let Imported { op, ret, is_checked } = (reader.read)(exported)?;
        checked.extend(is_checked.then_some(kind));
        let index = nodes.iter().position(|known| known.name == *node).unwrap_or_else(|| {
            nodes.push(NodeSpec { name: node.clone(), role: String::new(), group: String::new() });
            nodes.len() - 1
        });
        let entry = history.push(*process, NodeId::new(index as u16), kind, invocation.at_ns, op);
        if let Some((how, event)) = completion {
            history.end(entry, event.at_ns, *how, ret.as_ref());
        }
    }
    Ok((Finished { history, end_ns: export.run.end_ns, healed_ns: export.run.healed_ns, nodes, budget }, checked))
}
