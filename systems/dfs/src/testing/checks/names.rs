//! The sequential specification of the namespace, for the check of linearizability: a set of paths.

use seedbed::check::linearizable::{Keys, Model};
use seedbed::collections::Set;
use seedbed::history::Op;
use serde::Serialize;

use crate::namespace::NameError;

/// An operation on names. All its paths are below the same top directory.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum NameOp {
    /// Makes a file.
    Create(String),
    /// Deletes a file or a directory.
    Delete(String),
    /// Gives a file or a directory another name.
    Rename(String, String),
    /// Lists a top directory.
    List(String),
}

/// What an operation on names returns.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub enum NameRet {
    /// Done, or why not.
    Done(Result<(), NameError>),
    /// The files.
    Names(Vec<String>),
}

impl Op for NameOp {
    type Ret = NameRet;
    const KINDS: &'static [&'static str] = &["create", "delete", "rename", "list"];

    fn kind(&self) -> &'static str {
        match self {
            NameOp::Create(_) => "create",
            NameOp::Delete(_) => "delete",
            NameOp::Rename(..) => "rename",
            NameOp::List(_) => "list",
        }
    }
}

/// See the module.
pub struct Names;

/// Whether a path is another one, or is below it.
fn is_in(path: &str, of: &str) -> bool {
    path.strip_prefix(of).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether nothing has that name, and nothing above it is a file.
fn is_free(files: &Set<String>, path: &str) -> Result<(), NameError> {
    if files.iter().any(|file| is_in(file, path)) {
        Err(NameError::Exists)
    } else if files.iter().any(|file| is_in(path, file)) {
        Err(NameError::NotADirectory)
    } else {
        Ok(())
    }
}

impl Model for Names {
    type Op = NameOp;
    type Ret = NameRet;
    type State = Set<String>;
    type Key = String;
    const NAME: &'static str = "names";
    const KEY: &'static str = "directory";

    fn keys(op: &NameOp, _: Option<&NameRet>) -> Keys<String> {
        let (NameOp::Create(path) | NameOp::Delete(path) | NameOp::Rename(path, _) | NameOp::List(path)) = op;
        Keys::One(path.split('/').next().unwrap_or_default().to_owned())
    }

    fn init() -> Set<String> {
        Set::new()
    }

    fn step(files: &Set<String>, op: &NameOp, ret: Option<&NameRet>) -> Option<Set<String>> {
        let mut files = files.clone();
        let returned = match op {
            NameOp::Create(path) => NameRet::Done(is_free(&files, path).map(|()| files.extend([path.clone()]))),
            NameOp::Delete(path) => {
                let before = files.len();
                files.retain(|file| !is_in(file, path));
                NameRet::Done(if files.len() < before { Ok(()) } else { Err(NameError::NotFound) })
            }
            NameOp::Rename(from, to) => {
                let moved: Vec<String> = files.iter().filter(|file| is_in(file, from)).cloned().collect();
                NameRet::Done(match is_free(&files, to) {
                    _ if moved.is_empty() => Err(NameError::NotFound),
                    Ok(()) if is_in(to, from) => Err(NameError::Invalid),
                    Ok(()) => {
                        files.retain(|file| !is_in(file, from));
                        files.extend(moved.iter().map(|file| format!("{to}{}", &file[from.len()..])));
                        Ok(())
                    }
                    Err(error) => Err(error),
                })
            }
            NameOp::List(dir) => {
                NameRet::Names(files.iter().filter(|file| is_in(file, dir) && *file != dir).cloned().collect())
            }
        };
        ret.is_none_or(|ret| *ret == returned).then_some(files)
    }

    fn describe(op: &NameOp, ret: Option<&NameRet>) -> String {
        let ret = match ret {
            Some(NameRet::Done(Ok(()))) => " -> done".to_owned(),
            Some(NameRet::Done(Err(error))) => format!(" -> {error}"),
            Some(NameRet::Names(names)) => format!(" -> {names:?}"),
            None => String::new(),
        };
        match op {
            NameOp::Create(path) => format!("create({path}){ret}"),
            NameOp::Delete(path) => format!("delete({path}){ret}"),
            NameOp::Rename(from, to) => format!("rename({from}, {to}){ret}"),
            NameOp::List(dir) => format!("list({dir}){ret}"),
        }
    }

    fn is_read_only(op: &NameOp, ret: Option<&NameRet>) -> bool {
        matches!(op, NameOp::List(_)) || matches!(ret, Some(NameRet::Done(Err(_))))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::namespace::Namespace;

    fn path() -> impl Strategy<Value = String> {
        "d(/[ab]){1,3}"
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        /// The master's names do what the specification says.
        #[test]
        fn the_master_does_as_specified(ops in prop::collection::vec((0..4, path(), path()), 0..30)) {
            let mut names = Namespace::default();
            let mut files = Names::init();
            for (index, (kind, from, to)) in ops.into_iter().enumerate() {
                let (op, ret) = match kind {
                    0 => (NameOp::Create(from.clone()), NameRet::Done(names.create(&from, 0))),
                    1 => {
                        let deleted = names.delete(&from, std::time::Duration::ZERO, index as u64);
                        (NameOp::Delete(from), NameRet::Done(deleted))
                    }
                    2 => (NameOp::Rename(from.clone(), to.clone()), NameRet::Done(names.rename(&from, &to))),
                    _ => (NameOp::List("d".into()), NameRet::Names(names.below("d").cloned().collect())),
                };
                let next = Names::step(&files, &op, Some(&ret));
                prop_assert!(next.is_some(), "{} is not possible with {files:?}", Names::describe(&op, Some(&ret)));
                files = next.unwrap();
            }
        }
    }
}
