//! The transition table of the cache controller.
//!
//! The first four states are the stable states of MESI. The others are transient: the cache waits for the directory,
//! and may get recalls meanwhile. Messages about earlier grants are filtered out before they come here.

use serde::{Deserialize, Serialize};

/// The state of a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum State {
    /// There is none.
    #[default]
    Invalid,
    /// It may be read. Others may have copies.
    Shared,
    /// It is clean, and may be written without a request.
    Exclusive,
    /// It is dirty, and may be read and written.
    Modified,
    /// The cache has requested a copy to read (IS).
    AwaitsShared,
    /// The cache has requested a copy to write (IM).
    AwaitsModified,
    /// The cache has a shared copy, and has requested an upgrade (SM).
    Upgrades,
    /// The cache is writing the dirty value back (MI).
    WritesBack,
    /// A recall has arrived during the write-back (II).
    GaveBack,
}

/// What happens to a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Input {
    /// The client reads.
    Read,
    /// The client writes.
    Write,
    /// The line is evicted for another one.
    Evict,
    /// The directory grants a copy to read.
    Shared,
    /// The directory grants the only copy, to a reader.
    Exclusive,
    /// The directory grants the only copy, to a writer.
    Modified,
    /// The directory downgrades the copy to shared.
    Downgrade,
    /// The directory invalidates the copy.
    Invalidate,
    /// The directory acknowledges the write-back.
    Done,
    /// The lease expires.
    Expire,
}

/// What the cache does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// The client's operation is done with this copy.
    Hit,
    /// The client's operation stalls.
    Wait,
    /// Request the line from the directory.
    Ask,
    /// Write the value back to the directory.
    WriteBack,
    /// Install the value of the grant.
    Take,
    /// Acknowledge the recall: the copy is clean.
    Ack,
    /// Acknowledge the recall with the dirty value.
    AckWithData,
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
/// - Only lines in stable states are evicted, and only readable copies have a lease.
/// - Only a writable copy is downgraded. A cache that shares a line, or has written it back, treats a downgrade as an
///   invalidation.
pub fn step(state: State, input: Input) -> Option<(Action, State)> {
    use Action::{Ack, AckWithData, Ask, Hit, Ignore, Take, Wait, WriteBack};
    use Input::{Done, Downgrade, Evict, Expire, Invalidate, Read, Write};
    use State::{AwaitsModified, AwaitsShared, Exclusive, GaveBack, Invalid, Modified, Shared, Upgrades, WritesBack};
    Some(match (state, input) {
        (Invalid, Read) => (Ask, AwaitsShared),
        (Invalid, Write) => (Ask, AwaitsModified),
        // Clean copies are evicted silently, so a recall may find none.
        (Invalid, Downgrade | Invalidate) => (Ack, Invalid),

        (Shared, Read) => (Hit, Shared),
        (Shared, Write) => (Ask, Upgrades),
        (Shared, Evict | Expire) => (Ignore, Invalid),
        (Shared, Invalidate) => (Ack, Invalid),

        (Exclusive, Read) => (Hit, Exclusive),
        (Exclusive, Write) => (Hit, Modified),
        (Exclusive, Evict | Expire) => (Ignore, Invalid),
        (Exclusive, Downgrade) => (Ack, Shared),
        (Exclusive, Invalidate) => (Ack, Invalid),

        (Modified, Read | Write) => (Hit, Modified),
        // The value may not be used after the lease. The directory still accepts it, unless it has given up on this
        // owner.
        (Modified, Evict | Expire) => (WriteBack, WritesBack),
        (Modified, Downgrade) => (AckWithData, Shared),
        (Modified, Invalidate) => (AckWithData, Invalid),

        (AwaitsShared | AwaitsModified, Read | Write) => (Wait, state),
        (AwaitsShared, Input::Shared) => (Take, Shared),
        (AwaitsShared, Input::Exclusive) => (Take, Exclusive),
        (AwaitsModified, Input::Modified) => (Take, Modified),
        // The recall has overtaken the grant that it is about.
        (AwaitsShared | AwaitsModified, Downgrade | Invalidate) => (Ack, state),

        (Upgrades, Read) => (Hit, Upgrades),
        (Upgrades, Write) => (Wait, Upgrades),
        (Upgrades, Input::Modified) => (Take, Modified),
        // Another one writes first.
        (Upgrades, Invalidate) => (Ack, AwaitsModified),
        (Upgrades, Downgrade) => (Ack, Upgrades),
        (Upgrades, Expire) => (Ignore, AwaitsModified),

        (WritesBack | GaveBack, Read | Write) => (Wait, state),
        (WritesBack, Downgrade | Invalidate) => (AckWithData, GaveBack),
        (GaveBack, Invalidate) => (Ack, GaveBack),
        (WritesBack | GaveBack, Done) => (Ignore, Invalid),

        _ => return None,
    })
}
