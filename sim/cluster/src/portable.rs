//! Passes a function with its argument to another process of the same executable.
//!
//! That process may be loaded at another address. The distances within the executable stay the same, so a function is
//! passed as its offset from a fixed static.
//!
//! The other process does not know the type of that function. So it also gets the offset of a *starter*: an instance of
//! a generic function that casts the offsets back to the right types, and makes the call.

#![allow(unsafe_code, reason = "an address from another process must become a function again")]

use std::any::Any;
use std::{mem, ptr};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::json;

/// Calls the user's function of the type `F`, and converts its result. The last parameter is the context of [`run`].
type Adapter<F, A> = fn(F, A, &dyn Any) -> Value;

/// Takes the offsets of an adapter and of a function, their argument, and the context.
type Starter = unsafe fn(usize, usize, Value, &dyn Any) -> Value;

/// Describes the call `adapter(function, argument, context)` for [`run`]. `F` must be a function pointer.
///
/// # Panics
///
/// If the argument does not survive a conversion to JSON and back.
#[track_caller]
pub(crate) fn pack<F: Copy, A: Serialize + DeserializeOwned>(
    function: F,
    argument: &A,
    adapter: Adapter<F, A>,
) -> Value {
    let argument = json::encode(argument).expect("an argument for a node must survive a conversion to JSON and back");
    let starter: Starter = start::<F, A>;
    json!([offset_of(starter), offset_of(adapter), offset_of(function), argument])
}

/// Makes a call that [`pack`] has described. The description must come from the simulator.
pub(crate) fn run(packed: Value, context: &dyn Any) -> Value {
    let (starter, adapter, function, argument) = serde_json::from_value(packed).expect("`pack` wrote it");
    // SAFETY: The simulator passes on what `pack` has computed in this very executable. So the offsets are those of a
    // starter, and of the two functions for whose types it was instantiated.
    unsafe { function_at::<Starter>(starter)(adapter, function, argument, context) }
}

/// # Safety
///
/// The offsets must be those of an `Adapter<F, A>` and of an `F`.
unsafe fn start<F: Copy, A: DeserializeOwned>(
    adapter: usize,
    function: usize,
    argument: Value,
    context: &dyn Any,
) -> Value {
    let argument = json::decode(&argument);
    // SAFETY: The caller guarantees the types.
    unsafe { function_at::<Adapter<F, A>>(adapter)(function_at::<F>(function), argument, context) }
}

/// The address from which the offsets count. It is that of a static, because a function may have several addresses.
fn base() -> usize {
    static BASE: u8 = 0;
    (&raw const BASE).addr()
}

fn offset_of<F: Copy>(function: F) -> usize {
    const { assert!(size_of::<F>() == size_of::<*const ()>()) };
    // SAFETY: `F` is a function pointer, which has the representation of a raw pointer.
    let address: *const () = unsafe { mem::transmute_copy(&function) };
    address.expose_provenance().wrapping_sub(base())
}

/// # Safety
///
/// The offset must be what [`offset_of`] has returned for an `F`, in any process of this executable.
unsafe fn function_at<F: Copy>(offset: usize) -> F {
    let address: *const () = ptr::with_exposed_provenance(base().wrapping_add(offset));
    // SAFETY: By the caller's guarantee, a function of this type is at that address.
    unsafe { mem::transmute_copy(&address) }
}
