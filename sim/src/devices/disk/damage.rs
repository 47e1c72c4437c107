//! Damage at rest: sectors that rot, become unreadable, or are overwritten by a misdirected write.
//!
//! Damage hits only durable sectors without a newer version in the page cache, so that there is something to lose. The choice
//! depends on the disk, on its contents, and on the number of earlier damages.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::device::Strays;
use super::inode::Inode;
use super::platter::Place;
use super::{Disk, path};
use crate::base::glob_matches;
use crate::base::seed::Draw;

impl Disk {
    /// Picks distinct sectors among the [`Disk::durable_sectors`]. Returns their positions, each with a draw of its own.
    pub fn pick(&mut self, sectors: u64, files: &str) -> Vec<(u64, Draw)> {
        let all = self.durable_sectors(files);
        let mut picked = BTreeSet::new();
        let mut list = Vec::new();
        for i in 0..sectors.min(all) {
            let draw = self.device.damage_draw(i);
            let mut n = draw.below(all - i);
            // The n-th of those that are left.
            for &other in &picked {
                n += u64::from(other <= n);
            }
            picked.insert(n);
            list.push((n, draw.again()));
        }
        self.device.damages += 1;
        list
    }

    /// A sync wrote sectors, and some of them in the place of others. Returns how many sectors it wrote, and how many of them
    /// elsewhere.
    pub fn finish_astray(&mut self, inode: &Inode, strays: Strays) -> (u64, u64) {
        let (written, astray) = inode.content.borrow_mut().finish_astray(strays);
        for stray in &astray {
            let places = self.places("*");
            let all: u64 = places.iter().map(|(_, _, sectors)| sectors).sum();
            // In its own place it would not be astray: the last one stands in for it.
            let is_own = |place: &Place| place.inode.number == inode.number && place.sector == stray.sector;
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
        (written, astray.len() as u64)
    }

    /// The files of a glob that the cache has names of, and how many sectors of each are durable and clean.
    fn places(&self, files: &str) -> Vec<(String, Rc<Inode>, u64)> {
        let files = self.names.cached().into_iter().filter(|(path, _)| glob_matches(files, path));
        let places = files.map(|(path, inode)| {
            let sectors = inode.content.borrow().clean_sectors();
            (path, inode, sectors)
        });
        places.collect()
    }

    /// How many sectors of files of a glob are durable and have no newer version in the cache.
    pub fn durable_sectors(&self, files: &str) -> u64 {
        self.places(files).iter().map(|(_, _, sectors)| sectors).sum()
    }

    /// Flips a bit in the n-th of them. Returns which sector that is.
    pub fn corrupt(&mut self, files: &str, n: u64, bit: Draw) -> Option<(String, u64)> {
        let place = nth(&self.places(files), n)?;
        place.corrupt(bit);
        Some((place.path, place.sector))
    }

    /// Makes the n-th of them unreadable. Returns which sector that is.
    pub fn spoil(&mut self, files: &str, n: u64) -> Option<(String, u64)> {
        let place = nth(&self.places(files), n)?;
        place.spoil();
        Some((place.path, place.sector))
    }

    /// Whether a fault may have destroyed data: the device is unreliable, or a damaged sector was not written again.
    pub fn is_damaged(&self) -> bool {
        self.device.is_unreliable()
            || self.names.inodes().values().any(|inode| !inode.content.borrow().damage.is_empty())
    }

    /// Whether a fault destroyed some of these bytes of a file.
    pub fn is_damaged_at(&self, path: &str, from: u64, to: u64) -> bool {
        let cached = self.names.file(path).ok();
        let inodes: Vec<Rc<Inode>> = cached.into_iter().chain(self.names.durable_file(path)).collect();
        let is_again = |inode: &Rc<Inode>| inode.content.borrow().len() >= to;
        let was_wiped = self.wiped.get(&path::normal(path)).is_some_and(|&len| from < len);
        inodes.iter().any(|inode| inode.content.borrow().is_damaged(from, to))
            || was_wiped && !inodes.iter().any(is_again)
    }

    /// Whether a fault destroyed any byte of a file.
    pub fn is_file_damaged(&self, path: &str) -> bool {
        let wiped = self.wiped.get(&path::normal(path)).copied().unwrap_or(0);
        self.is_damaged_at(path, 0, wiped) || self.is_damaged_at(path, wiped, u64::MAX)
    }
}

fn nth(places: &[(String, Rc<Inode>, u64)], mut n: u64) -> Option<Place> {
    for (path, inode, sectors) in places {
        if n < *sectors {
            let sector = inode.content.borrow().clean_sector(n);
            return Some(Place { path: path.clone(), inode: inode.clone(), sector });
        }
        n -= sectors;
    }
    None
}
