//! Changes the members' keys, and compares each copy of a state with its original.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use wire::{Peer, duration, setting};

use crate::member::{PATIENCE, Request, State, View};

/// The kind of a wrong result, and its details.
pub type Wrong = (&'static str, String);

pub const UNDELETED: &str = "a deleted key has come back";

fn members() -> Vec<Peer> {
    wire::addresses().iter().map(|address| Peer::new(address)).collect()
}

/// The original was read after the copy. Each member expires keys by its own clock, so those prove nothing.
fn compare(copy: &State, original: &State) -> Result<(), Wrong> {
    let lacks = |a: &State, b: &State| {
        b.items.iter().any(|(key, item)| !item.expires && item.version <= a.version && a.items.get(key) != Some(item))
    };
    let details = || format!("the copy is {copy:?}, and the original {original:?}");
    if lacks(copy, original) {
        Err(("a key is missing", details()))
    } else if copy.version >= original.version && lacks(original, copy) {
        Err((UNDELETED, details()))
    } else {
        Ok(())
    }
}

pub async fn work(seconds: u64) -> Result<(), Wrong> {
    let mut members = members();
    let mut rng = wire::rng();
    let end = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < end {
        let [observer, owner] = [(); 2].map(|()| rng.usize(..members.len()));
        if let Ok(of_observer) = members[observer].call::<View>(Request::View, PATIENCE).await
            && let Ok(of_owner) = members[owner].call::<View>(Request::View, PATIENCE).await
            && let Some(copy) = of_observer.states.get(&of_owner.me)
        {
            compare(copy, &of_owner.states[&of_owner.me])?;
        }
        for _ in 0..rng.u8(1..6) {
            let key = format!("k{}", rng.u8(..setting("keys", 4)));
            let value = rng.u8(..9).to_string();
            let request = match rng.u8(..if setting("ttl", true) { 8 } else { 6 }) {
                0..4 => Request::Set(key, value),
                4..6 => Request::Delete(key),
                6 => Request::SetWithTtl(key, value),
                _ => Request::DeleteAfterTtl(key),
            };
            let Ok(()) = members[owner].call(&request, PATIENCE).await else { break };
        }
        sleep(duration("think", "200ms").mul_f64(rng.f64())).await;
    }
    Ok(())
}

/// Checks that all members see exactly each other, with the same keys.
async fn agree() -> Result<(), Wrong> {
    let mut views: Vec<View> = vec![];
    for mut member in members() {
        views.push(member.call(Request::View, PATIENCE).await.map_err(|error| ("no answer", error.to_string()))?);
    }
    let all: BTreeSet<_> = views.iter().map(|view| view.me.clone()).collect();
    for View { me, states, live, watched } in &views {
        if *live != all || !watched.keys().eq(&all) || !states.keys().eq(&all) {
            return Err(("wrong members", format!("{me} has {live:?}, {:?} and {:?}", watched.keys(), states.keys())));
        }
        for owner in &views {
            let [copy, watched, original] = [states, watched, &owner.states].map(|states| &states[&owner.me]);
            compare(copy, original)?;
            compare(watched, original)?;
            if copy != original || watched.version != original.version || copy.items.values().any(|item| item.expires) {
                return Err(("a copy is stale", format!("{me} has {copy:?} and {watched:?} for {original:?}")));
            }
        }
    }
    Ok(())
}

/// Waits until the members agree.
pub async fn settle(seconds: u64) -> Result<(), Wrong> {
    for _ in 0..seconds {
        if agree().await.is_ok() {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    agree().await
}
