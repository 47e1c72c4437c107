//! The client, which changes the keys of the members and checks what they have learned from each other.
//!
//! Each member owns a *state*, which is a set of versioned keys. The owner has the *original*, and gossip gives every
//! other member a *copy*.
//!
//! Each change of a state gets the next version, and a copy at version N claims to reflect all changes up to N. A
//! member's [`View`] has its name, all states that it knows, the members that it takes to be `live`, and the `watched`
//! states, which chitchat has published to its subscribers.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use wire::{Peer, duration, setting};

use crate::member::{PATIENCE, Request, State, View};

/// The kind of a wrong result, and its details.
pub type Violation = (&'static str, String);

/// The kind of violation that a known bug of chitchat causes.
pub const UNDELETED: &str = "a deleted key has come back";

fn members() -> Vec<Peer> {
    wire::addresses().iter().map(|address| Peer::new(address)).collect()
}

/// Whether `state` lacks an item of `other` that its version should include. Items that expire are ignored, because
/// each member removes them by its own clock.
fn lacks_item(state: &State, other: &State) -> bool {
    let mut due = other.items.iter().filter(|(_, item)| !item.expires && item.version <= state.version);
    due.any(|(key, item)| state.items.get(key) != Some(item))
}

/// Checks a copy against its original, which must have been read after the copy.
fn compare(copy: &State, original: &State) -> Result<(), Violation> {
    let details = || format!("the copy is {copy:?}, and the original {original:?}");
    if lacks_item(copy, original) {
        return Err(("a key is missing", details()));
    }

    // A copy that lags may still have a key that the owner has deleted. A copy that is up to date may not.
    if copy.version >= original.version && lacks_item(original, copy) {
        return Err((UNDELETED, details()));
    }
    Ok(())
}

/// Checks the copy that `observer` has of the state of `owner`, provided that both answer and the copy exists.
async fn check_copy(members: &mut [Peer], observer: usize, owner: usize) -> Result<(), Violation> {
    let Ok(observer) = members[observer].call::<View>(Request::View, PATIENCE).await else { return Ok(()) };
    let Ok(owner) = members[owner].call::<View>(Request::View, PATIENCE).await else { return Ok(()) };
    match observer.states.get(&owner.me) {
        Some(copy) => compare(copy, &owner.states[&owner.me]),
        None => Ok(()),
    }
}

fn random_change(rng: &mut fastrand::Rng) -> Request {
    let key = format!("k{}", rng.u8(..setting("keys", 4)));
    let value = rng.u8(..9).to_string();
    // The last two choices need the setting `ttl`.
    let choices = if setting("ttl", true) { 8 } else { 6 };
    match rng.u8(..choices) {
        0..4 => Request::Set(key, value),
        4..6 => Request::Delete(key),
        6 => Request::SetWithTtl(key, value),
        _ => Request::DeleteAfterTtl(key),
    }
}

/// For this many seconds, repeatedly picks a member, checks one copy of its state, and changes some of its keys.
pub async fn work(seconds: u64) -> Result<(), Violation> {
    let mut members = members();
    let mut rng = wire::rng();
    let end = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < end {
        let observer = rng.usize(..members.len());
        let owner = rng.usize(..members.len());
        check_copy(&mut members, observer, owner).await?;

        for _ in 0..rng.u8(1..6) {
            let request = random_change(&mut rng);
            let Ok(()) = members[owner].call(&request, PATIENCE).await else { break };
        }
        sleep(duration("think", "200ms").mul_f64(rng.f64())).await;
    }
    Ok(())
}

/// Checks that all members see exactly each other, with the same keys.
async fn check_agreement() -> Result<(), Violation> {
    let mut views: Vec<View> = vec![];
    for mut member in members() {
        let view = member.call(Request::View, PATIENCE).await.map_err(|error| ("no answer", error.to_string()))?;
        views.push(view);
    }

    let all: BTreeSet<_> = views.iter().map(|view| view.me.clone()).collect();
    for View { me, states, live, watched } in &views {
        let knows_exactly_all = *live == all && watched.keys().eq(&all) && states.keys().eq(&all);
        if !knows_exactly_all {
            return Err(("wrong members", format!("{me} has {live:?}, {:?} and {:?}", watched.keys(), states.keys())));
        }
        for owner in &views {
            let copy = &states[&owner.me];
            let watched = &watched[&owner.me];
            let original = &owner.states[&owner.me];
            compare(copy, original)?;
            compare(watched, original)?;

            // Once the changes have stopped, each copy must catch up, and each item that expires must vanish.
            let is_behind = copy != original || watched.version != original.version;
            let awaits_expiry = copy.items.values().any(|item| item.expires);
            if is_behind || awaits_expiry {
                return Err(("a copy is stale", format!("{me} has {copy:?} and {watched:?} for {original:?}")));
            }
        }
    }
    Ok(())
}

/// Waits until the members agree.
pub async fn settle(seconds: u64) -> Result<(), Violation> {
    for _ in 0..seconds {
        if check_agreement().await.is_ok() {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    check_agreement().await
}
