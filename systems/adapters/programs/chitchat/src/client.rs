//! Changes the members' keys, and compares each copy of a state with its original. It logs what is wrong.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;
use wire::{Peer, duration, json, log, setting};

use crate::{PATIENCE, Request, State, View};

/// The original was read after the copy. Each member expires keys by its own clock, so those prove nothing.
fn compare(copy: &State, original: &State) -> Result<(), &'static str> {
    let lacks = |a: &State, b: &State| {
        b.items.iter().any(|(key, item)| !item.expires && item.version <= a.version && a.items.get(key) != Some(item))
    };
    if lacks(copy, original) {
        Err("missing")
    } else if copy.version >= original.version && lacks(original, copy) {
        Err("undeleted")
    } else {
        Ok(())
    }
}

fn audit(observer: &View, owner: &View) {
    let original = &owner.states[&owner.me];
    if let Some(copy) = observer.states.get(&owner.me)
        && let Err(what) = compare(copy, original)
    {
        log!("{what}: {} has {copy:?}, and its owner {} has {original:?}", observer.me, owner.me);
    }
    if !observer.live.contains(&owner.me) {
        log!("suspected: {} by {}", owner.me, observer.me);
    }
}

pub async fn work(mut members: Vec<Peer>) {
    // The default seed comes from the clock, which is much the same in all simulated runs.
    fastrand::seed(std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0));
    let think = duration("think", Duration::from_millis(200));
    loop {
        let [observer, owner] = [(); 2].map(|()| fastrand::usize(..members.len()));
        if let Ok(copy) = members[observer].call(Request::View, PATIENCE).await
            && let Ok(original) = members[owner].call(Request::View, PATIENCE).await
        {
            audit(&copy, &original);
        }
        for _ in 0..fastrand::u8(1..6) {
            let (key, value) = (format!("k{}", fastrand::u8(..setting("keys", 4))), fastrand::u8(..9).to_string());
            let request = match fastrand::u8(..if setting("ttl", true) { 8 } else { 6 }) {
                0..4 => Request::Set(key, value),
                4..6 => Request::Delete(key),
                6 => Request::SetWithTtl(key, value),
                _ => Request::DeleteAfterTtl(key),
            };
            let Ok(()) = members[owner].call(&request, PATIENCE).await else { break };
            println!("{owner}: {}", json(request));
        }
        sleep(Duration::from_millis(fastrand::u64(..=think.as_millis() as u64))).await;
    }
}

async fn agree(members: &mut [Peer]) -> Result<(), String> {
    let mut views: Vec<View> = vec![];
    for member in members {
        views.push(member.call(Request::View, PATIENCE).await.map_err(|error| format!("membership: {error}"))?);
    }
    let all: BTreeSet<_> = views.iter().map(|view| view.me.clone()).collect();
    if let Some(view) = views.iter().find(|view| view.live != all || !view.watched.keys().eq(&all)) {
        return Err(format!(
            "membership: {} has {:?}, and {:?} in its watcher",
            view.me,
            view.live,
            view.watched.keys()
        ));
    }
    for (view, owner) in views.iter().flat_map(|view| views.iter().map(move |owner| (view, owner))) {
        let [copy, watched, original] = [&view.states, &view.watched, &owner.states].map(|states| &states[&owner.me]);
        let wrong =
            |what, copy| Err(format!("{what}: {} has {copy:?}, and its owner {} has {original:?}", view.me, owner.me));
        if let Err(what) = compare(copy, original) {
            return wrong(what, copy);
        } else if copy != original || copy.items.values().any(|item| item.expires) {
            return wrong("diverged", copy);
        } else if watched.version != original.version || compare(watched, original).is_err() {
            return wrong("watcher", watched);
        }
    }
    match views.iter().find(|view| !view.states.keys().eq(&all)) {
        Some(view) => Err(format!("uncollected: {} has {:?}", view.me, view.states.keys())),
        None => Ok(()),
    }
}

/// Waits until all members see exactly each other, with the same keys.
pub async fn settle(mut members: Vec<Peer>) {
    for left in (0..duration("settle", Duration::from_secs(40)).as_secs()).rev() {
        sleep(Duration::from_secs(1)).await;
        match agree(&mut members).await {
            Ok(()) => return println!("settled"),
            Err(why) if left == 0 => log!("{why}"),
            Err(_) => {}
        }
    }
}
