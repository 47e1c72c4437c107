//! rename(2) and renameat2(2): their errors in the order of Linux, and the changes that a crash keeps or loses.
//!
//! A *change* is an atomic update of directory entries that is not durable yet. Its *anchors* are earlier changes
//! without which it would damage the tree, so a crash keeps it only together with them. After `mkdir d; mv f d/f`, for
//! example, the `mkdir` is an anchor of the move: with the move alone, `f` would be in a directory that has no name.

use std::io;

use libc::{EBUSY, EEXIST, EINVAL, EISDIR, ENOENT, ENOTDIR, ENOTEMPTY, W_OK};

use super::{Dentry, Dependencies, Namespace};
use crate::devices::disk::model::Behaviour;
use crate::devices::disk::{DirNo, Disk, Entry, os_error};

/// What a rename does if the new name exists: the flags of renameat2(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rename {
    /// The target is replaced, as by rename(2).
    Replace,
    /// `RENAME_NOREPLACE`: the call fails.
    NoReplace,
    /// `RENAME_EXCHANGE`: both names trade their files.
    Exchange,
}

/// A rename whose two names have been looked up.
#[derive(Clone, Copy)]
struct Move<'a> {
    from: &'a Dentry,
    to: &'a Dentry,
    /// The file or directory that has the old name.
    source: &'a Entry,
    target: Target<'a>,
}

/// The present owner of the new name, and what becomes of it.
#[derive(Clone, Copy)]
enum Target<'a> {
    Vacant,
    Replaced(&'a Entry),
    /// It moves to the old name.
    Exchanged(&'a Entry),
}

impl Disk {
    /// Renames a file or a directory. Each outcome of a crash has the new name with its old or its new file.
    pub(crate) fn rename(&mut self, from: &Dentry, to: &Dentry, mode: Rename) -> io::Result<()> {
        // Neither path may be the root, or end in `.` or `..`.
        if !from.is_name() {
            return Err(os_error(EBUSY));
        }
        if !to.is_name() {
            let errno = if mode == Rename::NoReplace { EEXIST } else { EBUSY };
            return Err(os_error(errno));
        }

        // A move may be two changes, so `stamp` reserves the sequence number `seq + 1` too.
        let seq = self.begin_change()?.seq;
        self.stamp();

        let source = from.entry()?.ok_or_else(|| os_error(ENOENT))?;
        let existing = to.entry()?;
        let target = match (mode, existing) {
            (Rename::NoReplace, Some(_)) => return Err(os_error(EEXIST)),
            (Rename::Exchange, None) => return Err(os_error(ENOENT)),
            (Rename::Exchange, Some(entry)) => Target::Exchanged(entry),
            (Rename::Replace, Some(entry)) => Target::Replaced(entry),
            (_, None) => Target::Vacant,
        };
        let rename = Move { from, to, source, target };

        self.namespace.check_paths(rename)?;
        // If both names belong to the same file, rename(2) does nothing.
        if existing.is_some_and(|existing| existing.is(source)) {
            return Ok(());
        }
        self.namespace.check_permissions_and_types(rename)?;
        self.namespace.apply_move(rename, seq)
    }
}

impl Namespace {
    /// Checks that neither path lies within the other, and that only a directory is named with a trailing slash.
    fn check_paths(&self, Move { from, to, source, target }: Move<'_>) -> io::Result<()> {
        if self.is_above(source, to) {
            return Err(os_error(EINVAL));
        }
        match target {
            Target::Exchanged(entry) if self.is_above(entry, from) => return Err(os_error(EINVAL)),
            Target::Replaced(entry) if self.is_above(entry, from) => return Err(os_error(ENOTEMPTY)),
            _ => {}
        }

        // In an exchange, each path must fit its present file. Otherwise both paths must fit the source.
        let named_by_to = if let Target::Exchanged(entry) = target { entry } else { source };
        if (from.has_slash() && !is_directory(source)) || (to.has_slash() && !is_directory(named_by_to)) {
            return Err(os_error(ENOTDIR));
        }
        Ok(())
    }

    /// Whether an entry is one of the directories that lead to a name.
    fn is_above(&self, entry: &Entry, name: &Dentry) -> bool {
        let Entry::Dir(number) = entry else { return false };
        self.ancestors(name.dir).any(|ancestor| ancestor == *number)
    }

    fn check_permissions_and_types(&self, Move { from, to, source, target }: Move<'_>) -> io::Result<()> {
        self.may_change(from)?;
        self.may_change(to)?;
        match (source, target) {
            (Entry::Dir(_), Target::Replaced(Entry::File(_))) => return Err(os_error(ENOTDIR)),
            (Entry::File(_), Target::Replaced(Entry::Dir(_))) => return Err(os_error(EISDIR)),
            _ => {}
        }

        // A directory that gets another parent must be writable, because its `..` changes.
        if from.dir != to.dir {
            if is_directory(source) {
                self.permit(&from.caller, W_OK, source)?;
            }
            if let Target::Exchanged(entry) = target
                && is_directory(entry)
            {
                self.permit(&from.caller, W_OK, entry)?;
            }
        }
        Ok(())
    }

    /// Adds the changes of a rename. Fails if that would replace a directory that is not empty.
    fn apply_move(&mut self, Move { from, to, source, target }: Move<'_>, seq: u64) -> io::Result<()> {
        let mut dependencies = match target {
            Target::Exchanged(entry) => {
                Dependencies { anchors: self.anchors_of_move(entry, from.dir), ..Dependencies::default() }
            }
            Target::Replaced(Entry::Dir(replaced)) => self.prepare_removal(*replaced)?,
            Target::Replaced(Entry::File(_)) | Target::Vacant => Dependencies::default(),
        };
        dependencies.anchors.extend(self.anchors_of_move(source, to.dir));

        let exchanged = if let Target::Exchanged(entry) = target { Some(entry) } else { None };
        let old_name = from.update_to(exchanged);
        let new_name = to.update_to(Some(source));
        let is_moved_file = exchanged.is_none() && !is_directory(source) && from.dir != to.dir;
        if is_moved_file && self.model.allows(Behaviour::BothNames) {
            // This file system adds the new name and removes the old one in two changes. A crash may leave both names,
            // but must leave at least one. So the removal depends on the new name, and also on its anchors, which may
            // still be unsynced when the new name is already durable.
            let after_new_name = Dependencies { after: [seq].into(), anchors: dependencies.anchors.clone() };
            self.change(seq, vec![new_name], dependencies);
            self.change(seq + 1, vec![old_name], after_new_name);
        } else {
            self.change(seq, vec![old_name, new_name], dependencies);
        }

        self.touch(from);
        self.touch(to);
        Ok(())
    }

    /// The changes without which an entry that moves into a directory could be orphaned, or be part of a cycle.
    fn anchors_of_move(&self, entry: &Entry, to_dir: DirNo) -> Vec<u64> {
        let mut anchors = Vec::new();
        // The way to the destination must survive. `linked` is the unsynced creation or move of a directory on it.
        for dir in self.ancestors(to_dir) {
            let Some(linked) = self.dirs[&dir].linked else { continue };
            // A durable directory is reachable after any crash, if perhaps under its old name. That is enough for a
            // file.
            if !is_directory(entry) && self.durable_directories().contains(&dir) {
                break;
            }
            anchors.push(linked);
        }

        // After `mv a/b b; mv a b/a`, the second move alone would put `a` and `b` inside each other. So the move of a
        // directory depends on all earlier ones.
        if is_directory(entry) {
            let moves = self.changes.iter().filter(|(_, change)| change.moves_directory());
            anchors.extend(moves.map(|(id, _)| id));
        }
        anchors
    }
}

fn is_directory(entry: &Entry) -> bool {
    matches!(entry, Entry::Dir(_))
}
