//! The protocol of a cache: what becomes of its copy of a line.
//!
//! The names of the first four states are those of MESI. The others are transient: the cache waits for the directory,
//! and hears of recalls in the meantime. Messages about earlier grants are left out before they come here.

use serde::{Deserialize, Serialize};

/// The state of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum State {
    /// There is none.
    #[default]
    Invalid,
    /// It may be read. Others may have copies.
    Shared,
    /// It may be read, and written without asking. The directory has the same value.
    Exclusive,
    /// It may be read and written. The directory has an older value.
    Modified,
    /// The cache has asked for a copy to read.
    AwaitsShared,
    /// The cache has asked for a copy to write.
    AwaitsModified,
    /// The cache has a copy to read, and has asked for writing.
    Upgrades,
    /// The cache gives the changed value back.
    WritesBack,
    /// The directory has recalled the value while the cache was giving it back.
    GaveBack,
}

/// What happens to a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Input {
    /// The client reads.
    Read,
    /// The client writes.
    Write,
    /// Another line needs the place.
    Evict,
    /// The directory grants a copy to read.
    Shared,
    /// The directory grants the only copy, to a reader.
    Exclusive,
    /// The directory grants the only copy, to a writer.
    Modified,
    /// The directory recalls the right to write.
    Downgrade,
    /// The directory recalls the copy.
    Invalidate,
    /// The directory has the value that was given back.
    Done,
    /// The lease is over.
    Expire,
}

/// What the cache does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// The client's operation is done with this copy.
    Hit,
    /// The client waits.
    Wait,
    /// Ask the directory for the line.
    Ask,
    /// Give the value back to the directory.
    PutBack,
    /// Take the value of the grant.
    Take,
    /// Answer the recall: the directory has the value.
    Yield,
    /// Answer the recall with the value.
    YieldValue,
    /// Nothing.
    Ignore,
}

/// All states, in order.
pub const STATES: [State; 9] = {
    use State::*;
    [Invalid, Shared, Exclusive, Modified, AwaitsShared, AwaitsModified, Upgrades, WritesBack, GaveBack]
};

/// All inputs, in order.
pub const INPUTS: [Input; 10] = {
    use Input::*;
    [Read, Write, Evict, Shared, Exclusive, Modified, Downgrade, Invalidate, Done, Expire]
};

/// What the cache does, and the next state. None if this cannot happen:
///
/// - A grant is the reply to a request, so it comes only to a copy that awaits one, and of a kind that was asked for.
/// - Only lines in the first four states are evicted, and a lease is that of a copy which may be used.
/// - Only a copy that may be written is downgraded. A cache that shares a line, or has given it back, takes that for an
///   invalidation.
pub fn step(state: State, input: Input) -> Option<(Action, State)> {
    use Action::{Ask, Hit, Ignore, PutBack, Take, Wait, Yield, YieldValue};
    use Input::{Done, Downgrade, Evict, Expire, Invalidate, Read, Write};
    use State::{AwaitsModified, AwaitsShared, Exclusive, GaveBack, Invalid, Modified, Shared, Upgrades, WritesBack};
    Some(match (state, input) {
        (Invalid, Read) => (Ask, AwaitsShared),
        (Invalid, Write) => (Ask, AwaitsModified),
        // A copy that was not changed is dropped without a word.
        (Invalid, Downgrade | Invalidate) => (Yield, Invalid),

        (Shared, Read) => (Hit, Shared),
        (Shared, Write) => (Ask, Upgrades),
        (Shared, Evict | Expire) => (Ignore, Invalid),
        (Shared, Invalidate) => (Yield, Invalid),

        (Exclusive, Read) => (Hit, Exclusive),
        (Exclusive, Write) => (Hit, Modified),
        (Exclusive, Evict | Expire) => (Ignore, Invalid),
        (Exclusive, Downgrade) => (Yield, Shared),
        (Exclusive, Invalidate) => (Yield, Invalid),

        (Modified, Read | Write) => (Hit, Modified),
        // The value may not be used after the lease. The directory takes it all the same, if it has not given it up.
        (Modified, Evict | Expire) => (PutBack, WritesBack),
        (Modified, Downgrade) => (YieldValue, Shared),
        (Modified, Invalidate) => (YieldValue, Invalid),

        (AwaitsShared | AwaitsModified, Read | Write) => (Wait, state),
        (AwaitsShared, Input::Shared) => (Take, Shared),
        (AwaitsShared, Input::Exclusive) => (Take, Exclusive),
        (AwaitsModified, Input::Modified) => (Take, Modified),
        // The recall has overtaken the grant that it is about.
        (AwaitsShared | AwaitsModified, Downgrade | Invalidate) => (Yield, state),

        (Upgrades, Read) => (Hit, Upgrades),
        (Upgrades, Write) => (Wait, Upgrades),
        (Upgrades, Input::Modified) => (Take, Modified),
        // Another one writes first.
        (Upgrades, Invalidate) => (Yield, AwaitsModified),
        (Upgrades, Downgrade) => (Yield, Upgrades),
        (Upgrades, Expire) => (Ignore, AwaitsModified),

        (WritesBack | GaveBack, Read | Write) => (Wait, state),
        (WritesBack, Downgrade | Invalidate) => (YieldValue, GaveBack),
        (GaveBack, Invalidate) => (Yield, GaveBack),
        (WritesBack | GaveBack, Done) => (Ignore, Invalid),

        _ => return None,
    })
}
