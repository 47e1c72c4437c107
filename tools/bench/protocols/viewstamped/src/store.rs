//! The replicated service, which is a key/value store.

use std::collections::BTreeMap;

use seedbed::models::{KvOp, KvRet};

#[derive(Default)]
pub struct Store(BTreeMap<String, String>);

impl Store {
    pub fn execute(&mut self, op: &KvOp) -> KvRet {
        match op {
            KvOp::Get { key } => return KvRet::Value(self.0.get(key).cloned().unwrap_or_default()),
            KvOp::Put { key, value } => self.0.entry(key.clone()).or_default().clone_from(value),
            KvOp::Append { key, value } => self.0.entry(key.clone()).or_default().push_str(value),
        }
        KvRet::Done
    }
}
