//! The state of a cache server: values, lease tokens, and its position in the stream of invalidations.

use std::time::Duration;

use raft::Index;
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{always, observe, planted, rand, reachable, sometimes};

use super::events::{FillRefused, Filled, Hit, Invalidated, Missed};
use super::messages::{Copied, Reply, Token};
use crate::LineId;
use crate::notes::Issued;

/// The limits of a cache server.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How many values fit.
    pub capacity: usize,
    /// A value expires after this time.
    pub ttl: Duration,
    /// A token is good for this time. No other client gets one for the line until then.
    pub token: Duration,
}

/// What the server knows of a line.
#[derive(Default)]
struct Line {
    /// The value, and when it expires.
    value: Option<(u64, Instant)>,
    /// The token, and when it was given.
    token: Option<(Token, Instant)>,
    /// The entry of the last invalidation.
    changed: Index,
}

/// The lines of a cache server.
pub struct Lines {
    limits: Limits,
    lines: Map<LineId, Line>,
    /// All changes up to this entry are invalidated.
    position: Index,
    last_token: u64,
}

impl Lines {
    /// Without values. Tokens are greater than the given number.
    pub fn new(limits: Limits, token: u64) -> Lines {
        Lines { limits, lines: Map::new(), position: 0, last_token: token }
    }

    /// The value of a line, if there is one.
    pub fn get(&mut self, id: LineId, now: Instant) -> Option<Reply> {
        let (value, until) = self.lines.get_mut(&id)?.value.as_mut()?;
        if now >= *until {
            reachable!("cache: a value expires");
            return None;
        }
        if planted!("cache.hits-renew-values") {
            *until = now + self.limits.ttl;
        }
        let value = *value;
        let until = *until;
        observe!(Hit { line: id, value, within_ns: self.limits.ttl.as_nanos() as u64 });
        Some(Reply::Hit(value, Copied { position: self.position, left: until - now }))
    }

    /// A token for a line that has no value, unless another client has one.
    pub fn token(&mut self, id: LineId, now: Instant) -> Option<Token> {
        let line = self.lines.entry(id).or_default();
        let is_given = line.token.is_some_and(|(_, given)| now < given + self.limits.token);
        let fills = !is_given;
        sometimes!(fills && line.token.is_some(), "cache: a lease token expires, and another client gets one");
        observe!(Missed { line: id, fills });
        if !fills {
            return None;
        }
        self.last_token += 1;
        line.token = Some((Token(self.last_token), now));
        seedbed::event::note(Issued(Token(self.last_token)));
        Some(Token(self.last_token))
    }

    /// Stores a value if the token is valid: then the line was not invalidated since the miss.
    pub fn fill(&mut self, id: LineId, token: Token, value: u64, copied: Option<Copied>, now: Instant) {
        let line = self.lines.entry(id).or_default();
        let given = line.token.filter(|(of, _)| *of == token).map(|(_, given)| given);
        let has_expired = given.is_some_and(|given| now >= given + self.limits.token);
        sometimes!(has_expired, "cache: a fill arrives after its lease token has expired");
        let mut given = given.filter(|_| !has_expired);
        if given.is_none() && planted!("cache.stale-fill") {
            given = Some(now);
        }
        // The other server may lack an invalidation that this one has.
        let mut is_fresh = copied.is_none_or(|copied| copied.position >= line.changed);
        if planted!("cache.old-copy-taken") {
            is_fresh = true;
        }
        let Some(given) = given.filter(|_| is_fresh) else { return observe!(FillRefused { line: id }) };
        // The value was the latest after the token was given: the time counts from there.
        let until = given + copied.map_or(self.limits.ttl, |copied| copied.left);
        line.value = Some((value, until));
        line.token = None;
        observe!(Filled { line: id, is_copy: copied.is_some() });
        self.evict_if_full(id);
        let held = self.lines.values().filter(|line| line.value.is_some()).count();
        always!(
            held <= self.limits.capacity,
            "cache.capacity-is-kept",
            line = id,
            "holds {held} lines after a fill of line {id}, and has room for {}",
            self.limits.capacity
        );
    }

    fn evict_if_full(&mut self, wanted: LineId) {
        let others = self.lines.iter_mut().filter(|(id, line)| **id != wanted && line.value.is_some());
        let mut others: Vec<&mut Line> = others.map(|(_, line)| line).collect();
        if others.len() >= self.limits.capacity {
            let evicted = rand::below(others.len() as u64) as usize;
            others[evicted].value = None;
        }
    }

    /// Drops a line.
    pub fn drop(&mut self, id: LineId) {
        let line = self.lines.entry(id).or_default();
        line.value = None;
        line.token = None;
    }

    /// All changes up to this entry are invalidated.
    pub fn position(&self) -> Index {
        self.position
    }

    /// Drops the lines that have changed between two positions. Returns the new position, which is the old one if a
    /// part is missing.
    pub fn invalidate(&mut self, since: Index, upto: Index, lines: Vec<(LineId, Index)>) -> Index {
        if since > self.position {
            return self.position;
        }
        for (id, changed) in &lines {
            let line = self.lines.entry(*id).or_default();
            // A repeated request: the value may be newer by now.
            if *changed > line.changed {
                line.changed = *changed;
                self.drop(*id);
            }
        }
        self.position = self.position.max(upto);
        observe!(Invalidated { lines });
        self.position
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A server with tokens of one second, and values of ten.
    fn server() -> (Lines, Instant) {
        (Lines::new(Limits { capacity: 2, ttl: 10 * SECOND, token: SECOND }, 0), seedbed::time::now())
    }

    fn value(lines: &mut Lines, now: Instant) -> Option<u64> {
        match lines.get(7, now) {
            Some(Reply::Hit(value, _)) => Some(value),
            _ => None,
        }
    }

    #[seedbed::test]
    fn one_client_fills_a_line() {
        let (mut lines, now) = server();
        let token = lines.token(7, now).unwrap();
        assert_eq!(lines.token(7, now), None);
        lines.fill(7, token, 10, None, now);
        assert_eq!((value(&mut lines, now), value(&mut lines, now + 10 * SECOND)), (Some(10), None));
        // A client that does not fill does not block the line.
        lines.drop(7);
        assert!(lines.token(7, now).is_some() && lines.token(7, now + SECOND).is_some());
    }

    #[seedbed::test]
    fn a_value_from_before_a_change_is_refused() {
        let (mut lines, now) = server();
        let token = lines.token(7, now).unwrap();
        assert_eq!(lines.invalidate(0, 5, vec![(7, 5)]), 5);
        lines.fill(7, token, 10, None, now);
        assert_eq!(value(&mut lines, now), None);
        for (position, expected) in [(4, None), (5, Some(10))] {
            let token = lines.token(7, now + SECOND).unwrap();
            lines.fill(7, token, 10, Some(Copied { position, left: SECOND }), now + SECOND);
            assert_eq!(value(&mut lines, now + SECOND), expected, "a copy as of entry {position}");
            lines.drop(7);
        }
    }

    #[seedbed::test]
    fn a_part_of_the_stream_that_is_missing_is_asked_for() {
        let (mut lines, _) = server();
        assert_eq!(lines.invalidate(5, 6, vec![(7, 6)]), 0);
        assert_eq!(lines.invalidate(0, 6, vec![(7, 6)]), 6);
        assert_eq!(lines.invalidate(0, 4, vec![(7, 4)]), 6, "an earlier one that comes late");
    }
}
