//! A generational slab: slots are reused, ids are not.
//!
//! Wakers, queued timers and socket handles outlive their values, so a stale id must find nothing. The crate `slab` has
//! no generations. `slotmap` has them, but its keys are opaque, and a waker must pack an id into 48 bits.

use std::fmt;
use std::marker::PhantomData;

/// Generations wrap at this value, because a waker stores a generation in 24 bits.
const GENERATIONS: u32 = 1 << 24;

/// The key of a value in a [`Slab`]: a slot and its generation. The key is invalid once the value is removed.
pub struct Id<T> {
    /// The generation in the upper half, the slot in the lower half. One word is stored and loaded whole: a load of two
    /// separately stored halves stalls the processor.
    bits: u64,
    of: PhantomData<fn() -> T>,
}

impl<T> Id<T> {
    /// An id that never refers to a value.
    pub(crate) const NONE: Id<T> = Id::new(u32::MAX, u32::MAX);

    pub(crate) const fn new(slot: u32, generation: u32) -> Id<T> {
        Id { bits: (generation as u64) << 32 | slot as u64, of: PhantomData }
    }

    /// A number that differs between the ids of one slab.
    pub(crate) const fn bits(self) -> u64 {
        self.bits
    }

    /// Converts to or from an untyped id, for a lower layer that does not know the type of the value.
    #[inline]
    pub(crate) const fn cast<U>(self) -> Id<U> {
        Id { bits: self.bits, of: PhantomData }
    }

    #[inline]
    pub(crate) const fn slot(self) -> u32 {
        self.bits as u32
    }

    /// Below 2²⁴, except for [`Id::NONE`].
    #[inline]
    pub(crate) const fn generation(self) -> u32 {
        (self.bits >> 32) as u32
    }
}

// Derived implementations would require the same traits of `T`.
impl<T> Clone for Id<T> {
    #[inline]
    fn clone(&self) -> Self {
        *self
    }
}
impl<T> Copy for Id<T> {}
impl<T> PartialEq for Id<T> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.bits == other.bits
    }
}
impl<T> Eq for Id<T> {}
impl<T> fmt::Debug for Id<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.slot(), self.generation())
    }
}

struct Slot<T> {
    generation: u32,
    value: Option<T>,
}

/// Values by [`Id`], with access in constant time. The slot that was freed last is reused first, so slots depend only
/// on the sequence of operations.
pub struct Slab<T> {
    slots: Vec<Slot<T>>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Slab { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    #[inline(always)]
    pub(crate) fn insert(&mut self, value: T) -> Id<T> {
        let slot = self.free.pop().unwrap_or_else(|| self.grow());
        let entry = &mut self.slots[slot as usize];
        // A free slot has nothing to drop.
        std::mem::forget(entry.value.replace(value));
        Id::new(slot, entry.generation)
    }

    #[cold]
    fn grow(&mut self) -> u32 {
        self.slots.push(Slot { generation: 0, value: None });
        self.slots.len() as u32 - 1
    }

    #[inline]
    pub(crate) fn contains(&self, id: Id<T>) -> bool {
        self.get(id).is_some()
    }

    #[inline]
    pub(crate) fn get(&self, id: Id<T>) -> Option<&T> {
        let slot = self.slots.get(id.slot() as usize)?;
        if slot.generation == id.generation() { slot.value.as_ref() } else { None }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, id: Id<T>) -> Option<&mut T> {
        let slot = self.slots.get_mut(id.slot() as usize)?;
        if slot.generation == id.generation() { slot.value.as_mut() } else { None }
    }

    #[inline]
    pub(crate) fn remove(&mut self, id: Id<T>) -> Option<T> {
        let slot = self.slots.get_mut(id.slot() as usize)?;
        if slot.generation != id.generation() {
            return None;
        }
        let value = slot.value.take()?;
        slot.generation = (slot.generation + 1) % GENERATIONS;
        self.free.push(id.slot());
        Some(value)
    }

    /// The number of values.
    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// All values, by slot.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Id<T>, &T)> {
        (0u32..)
            .zip(&self.slots)
            .filter_map(|(slot, entry)| Some((Id::new(slot, entry.generation), entry.value.as_ref()?)))
    }

    /// Removes all values, in slot order. Their ids may be issued again.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = T> {
        self.free.clear();
        self.slots.drain(..).filter_map(|slot| slot.value)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_name_is_of_one_value_and_its_slot_of_many() {
        let mut slab = Slab::default();
        let a = slab.insert('a');
        let b = slab.insert('b');
        assert_eq!((slab.get(a), slab.get(b)), (Some(&'a'), Some(&'b')));
        assert_eq!(slab.remove(a), Some('a'));
        assert_eq!((slab.contains(a), slab.len()), (false, 1));
        assert_eq!(slab.remove(a), None);

        let c = slab.insert('c');
        assert_eq!((c.slot(), c.generation()), (a.slot(), a.generation() + 1));
        assert_eq!(slab.get_mut(a), None);
        assert_eq!(slab.get_mut(c), Some(&mut 'c'));
        assert!(!slab.contains(Id::NONE));
    }

    #[test]
    fn the_slot_freed_last_is_used_first() {
        let mut slab = Slab::default();
        let ids: Vec<Id<u32>> = (0..4).map(|n| slab.insert(n)).collect();
        slab.remove(ids[1]);
        slab.remove(ids[3]);
        assert_eq!([slab.insert(5).slot(), slab.insert(6).slot(), slab.insert(7).slot()], [3, 1, 4]);
    }

    #[test]
    fn generations_fit_in_24_bits() {
        let mut slab = Slab { slots: vec![Slot { generation: GENERATIONS - 1, value: None }], free: vec![0] };
        let last = slab.insert(1);
        assert_eq!(last.generation(), GENERATIONS - 1);
        slab.remove(last);
        assert_eq!(slab.insert(2).generation(), 0);
    }

    #[test]
    fn what_is_drained_is_gone() {
        let mut slab = Slab::default();
        let ids: Vec<Id<u32>> = (0..3).map(|n| slab.insert(n)).collect();
        slab.remove(ids[1]);
        assert_eq!(slab.drain().collect::<Vec<_>>(), [0, 2]);
        assert_eq!((slab.len(), slab.get(ids[0])), (0, None));
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        /// Every fourth operation removes; the ids of removed values stay in the pool and must find nothing.
        #[test]
        fn it_is_a_map_whose_keys_are_never_given_twice(operations in proptest::collection::vec((0u8..4, any::<usize>()), 0..200)) {
            let mut slab = Slab::default();
            let mut map = BTreeMap::new();
            let mut ids: Vec<Id<usize>> = Vec::new();
            for (n, (operation, which)) in operations.into_iter().enumerate() {
                if operation == 0 || ids.is_empty() {
                    let id = slab.insert(n);
                    prop_assert!(!ids.contains(&id));
                    map.insert((id.slot(), id.generation()), n);
                    ids.push(id);
                    continue;
                }
                let id = ids[which % ids.len()];
                let key = (id.slot(), id.generation());
                match operation {
                    1 => prop_assert_eq!(slab.remove(id), map.remove(&key)),
                    2 => prop_assert_eq!(slab.get(id), map.get(&key)),
                    _ => {
                        let value = slab.get_mut(id);
                        let expected = map.get_mut(&key);
                        prop_assert_eq!(value.is_some(), expected.is_some());
                        if let (Some(value), Some(expected)) = (value, expected) {
                            (*value, *expected) = (n, n);
                        }
                    }
                }
                prop_assert_eq!(slab.len(), map.len());
            }
            let left: Vec<((u32, u32), usize)> = slab.iter().map(|(id, &n)| ((id.slot(), id.generation()), n)).collect();
            prop_assert_eq!(left, map.into_iter().collect::<Vec<_>>());
        }
    }
}
