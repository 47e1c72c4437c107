//! The operations of the ready-made models, as operations of a run's history.

use ::check::models::*;

use crate::api::history::Op;

/// Implements [`Op`] with one kind for each variant.
macro_rules! ops {
    ($($op:ident -> $ret:ty { $($variant:ident = $kind:literal),+ })+) => {$(
        impl Op for $op {
            type Ret = $ret;
            const KINDS: &'static [&'static str] = &[$($kind),+];

            fn kind(&self) -> &'static str {
                match self {
                    $($op::$variant { .. } => $kind),+
                }
            }
        }
    )+};
}

ops! {
    CounterOp -> CounterRet { Read = "read", Add = "add", FetchAdd = "fetch_add" }
    KvOp -> KvRet { Get = "get", Put = "put", Append = "append" }
    ListOp -> ListRet { Read = "read", Append = "append", Insert = "insert", Pop = "pop" }
    LockOp -> LockRet { Acquire = "acquire", TryAcquire = "try_acquire", Release = "release" }
    QueueOp -> QueueRet { Enqueue = "enqueue", Dequeue = "dequeue" }
    RegisterOp -> RegisterRet { Read = "read", Write = "write", Cas = "cas" }
    SetOp -> SetRet { Add = "add", Remove = "remove", Contains = "contains", Read = "read" }
    StoreOp -> StoreRet { Get = "get", Put = "put", Append = "append", Cas = "cas", Delete = "delete", Scan = "scan" }
}

impl<O: Op> Op for KeyedOp<O> {
    type Ret = O::Ret;
    const KINDS: &'static [&'static str] = O::KINDS;

    fn kind(&self) -> &'static str {
        self.op.kind()
    }
}
