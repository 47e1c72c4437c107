//! Damage at rest: bit rot, latent sector errors, and misdirected writes.
//!
//! Damage hits only durable sectors without a newer version in the page cache, so that there is something to lose. The
//! choice depends on the disk, on its contents, and on the number of earlier damages.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::device::Misdirection;
use super::inode::Inode;
use super::media::CleanSector;
use super::{Caller, Disk, Follow, path};
use crate::base::seed::Draw;

impl Disk {
    /// Picks distinct sectors among the [`Disk::durable_sectors`]. Returns their positions, each with a draw of its
    /// own.
    pub(crate) fn pick(&mut self, sectors: u64, files: &str) -> Vec<(u64, Draw)> {
        let all = self.durable_sectors(files);
        let mut picked = BTreeSet::new();
        let mut list = Vec::new();
        for i in 0..sectors.min(all) {
            let draw = self.device.damage_draw(i);
            let mut n = draw.below(all - i);
            // The n-th of the remaining sectors.
            for &other in &picked {
                n += u64::from(other <= n);
            }
            picked.insert(n);
            list.push((n, draw.again()));
        }
        self.device.damages += 1;
        list
    }

    /// Completes a sync with misdirected writes. Returns the numbers of written and of misdirected sectors.
    pub(crate) fn finish_misdirected(&mut self, inode: &Inode, misdirection: Misdirection) -> (u64, u64) {
        let (written, misdirected) = inode.content.borrow_mut().finish_misdirected(misdirection);
        for stray in &misdirected {
            let places = self.places("*");
            let all: u64 = places.iter().map(|(_, _, sectors)| sectors).sum();
            // A misdirected write must not hit its own sector: the last sector takes that place.
            let is_own = |place: &CleanSector| place.inode.number == inode.number && place.sector == stray.sector;
            let has_own = places.iter().any(|(_, other, _)| other.number == inode.number)
                && inode.content.borrow().is_clean(stray.sector);
            let others = all - u64::from(has_own);
            let hit = match nth(&places, stray.place.below(others)) {
                Some(place) if is_own(&place) => nth(&places, others).filter(|last| !is_own(last)),
                hit => hit,
            };
            if let Some(place) = hit {
                place.overwrite(&stray.block);
            }
        }
        (written, misdirected.len() as u64)
    }

    /// The files that match a glob, each with its number of clean durable sectors.
    fn places(&self, files: &str) -> Vec<(String, Rc<Inode>, u64)> {
        // A file with several names is one place.
        let mut seen = BTreeSet::new();
        let mut is_new = |inode: &Inode| inode.links.get() == 1 || seen.insert(inode.number);
        let files =
            self.namespace.cached().into_iter().filter(|(path, inode)| path::matches(files, path) && is_new(inode));
        let places = files.map(|(path, inode)| {
            let sectors = inode.content.borrow().clean_sectors();
            (path, inode, sectors)
        });
        places.collect()
    }

    /// The number of clean durable sectors in the files that match a glob.
    pub fn durable_sectors(&self, files: &str) -> u64 {
        self.places(files).iter().map(|(_, _, sectors)| sectors).sum()
    }

    /// Flips a bit in the n-th durable sector. Returns its file and its number.
    pub(crate) fn corrupt(&mut self, files: &str, n: u64, bit: Draw) -> Option<(String, u64)> {
        let place = nth(&self.places(files), n)?;
        place.corrupt(bit);
        Some((place.path, place.sector))
    }

    /// Makes the n-th durable sector unreadable. Returns its file and its number.
    pub(crate) fn make_unreadable(&mut self, files: &str, n: u64) -> Option<(String, u64)> {
        let place = nth(&self.places(files), n)?;
        place.make_unreadable();
        Some((place.path, place.sector))
    }

    /// Whether a fault may have destroyed data: the device is unreliable, or a damaged sector was not written again.
    pub fn is_damaged(&self) -> bool {
        self.device.is_unreliable()
            || self.namespace.inodes().values().any(|inode| !inode.content.borrow().damage.is_empty())
    }

    /// Whether a fault destroyed some of these bytes of a file.
    pub(crate) fn is_damaged_at(&self, path: &str, from: u64, to: u64) -> bool {
        let cached = self.namespace.lookup(path, Follow::Always, Caller::default()).and_then(|at| at.file().cloned());
        let inodes: Vec<Rc<Inode>> = cached.into_iter().chain(self.namespace.durable_file(path)).collect();
        let is_again = |inode: &Rc<Inode>| inode.content.borrow().len() >= to;
        let was_wiped = !self.wiped.is_empty() && self.wiped.get(&path::normal(path)).is_some_and(|&len| from < len);
        inodes.iter().any(|inode| inode.content.borrow().is_damaged(from, to))
            || was_wiped && !inodes.iter().any(is_again)
    }

    /// Whether a fault destroyed any byte of a file.
    pub(crate) fn is_file_damaged(&self, path: &str) -> bool {
        let wiped = self.wiped.get(&path::normal(path)).copied().unwrap_or(0);
        self.is_damaged_at(path, 0, wiped) || self.is_damaged_at(path, wiped, u64::MAX)
    }
}

fn nth(places: &[(String, Rc<Inode>, u64)], mut n: u64) -> Option<CleanSector> {
    for (path, inode, sectors) in places {
        if n < *sectors {
            let sector = inode.content.borrow().clean_sector(n);
            return Some(CleanSector { path: path.clone(), inode: inode.clone(), sector });
        }
        n -= sectors;
    }
    None
}
