//! The operations of the ready-made models, as operations of a run's history.

use ::check::models::*;

use crate::api::history::{Op, OpClass};

/// Implements [`Op`] with the name of its model, and one kind for each variant.
macro_rules! ops {
    ($($op:ident -> $ret:ty, $model:literal { $($variant:ident = $kind:literal),+ })+) => {$(
        impl Op for $op {
            type Ret = $ret;
            const KINDS: &'static [&'static str] = &[$($kind),+];

            fn kind(&self) -> &'static str {
                match self {
                    $($op::$variant { .. } => $kind),+
                }
            }

            fn model(&self) -> Option<&'static str> {
                Some($model)
            }
        }
    )+};
}

ops! {
    CounterOp -> CounterRet, "counter" { Read = "read", Add = "add", FetchAdd = "fetch_add" }
    KvOp -> KvRet, "kv" { Get = "get", Put = "put", Append = "append" }
    ListOp -> ListRet, "list" { Read = "read", Append = "append", Insert = "insert", Pop = "pop" }
    LockOp -> LockRet, "mutex" { Acquire = "acquire", TryAcquire = "try_acquire", Release = "release" }
    QueueOp -> QueueRet, "queue" { Enqueue = "enqueue", Dequeue = "dequeue" }
    RegisterOp -> RegisterRet, "register" { Read = "read", Write = "write", Cas = "cas" }
    SetOp -> SetRet, "set" { Add = "add", Remove = "remove", Contains = "contains", Read = "read" }
    StoreOp -> StoreRet, "store" { Get = "get", Put = "put", Append = "append", Cas = "cas", Delete = "delete", Scan = "scan" }
}

impl<O: Op> Op for KeyedOp<O> {
    type Ret = O::Ret;
    const KINDS: &'static [&'static str] = O::KINDS;

    fn kind(&self) -> &'static str {
        self.op.kind()
    }

    fn class(&self) -> OpClass {
        self.op.class()
    }
}
