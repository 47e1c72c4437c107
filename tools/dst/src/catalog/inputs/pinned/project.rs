//! Compares runs with the record of the project's files, and makes a new overlay if they differ.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use check::sort;
use nix::libc::ENOENT;
use seedbed::host::{Copies, Executables, Fallback, HostFiles, Places};
use seedbed::{DynSystem, Scenario};

use super::STORE;
use super::backup::{Backup, Budget};
use super::directory::CopyDirectory;
use super::scope::Scope;
use super::tree::{Entry, EntryId, File, Kind, Tree};
use crate::base::files;
use crate::catalog::hash::{hash_of, hash_of_bytes};
use crate::catalog::inputs::changes::{self, Change, ChangeKind, Version};
use crate::catalog::inputs::{copy_in, mode_of_copy};

/// The most paths that are pinned before any run has used them.
const MAX_SCANNED: usize = 1000;

/// What hides the changes of the host from a worker.
#[derive(Clone, Default)]
pub(crate) struct Overlay {
    /// The number of overlays before this one.
    pub generation: u64,
    /// `None` until something changes.
    pub copies: Option<Arc<Copies>>,
}

/// Whether a run has seen the pinned files.
pub(crate) enum Comparison {
    Same,
    /// It has read the pinned contents, but has seen other names, lengths or times. The present overlay hides that.
    OtherMetadata,
    /// It may have read other contents of this file. The present overlay hides that.
    OtherContents(PathBuf),
    /// It needs a version of a file that is lost, as this message says.
    Lost(String),
}

/// The pinned files of a command.
pub(super) struct Project {
    places: Places,
    scope: Scope,
    tree: Tree,
    executables: BTreeSet<PathBuf>,
    /// The hash of each scenario file as it was loaded, or `None` if the scenario did not come from that file.
    scenarios: BTreeMap<PathBuf, Option<String>>,
    /// The paths that runs have listed.
    listed: BTreeSet<PathBuf>,
    /// The directories whose entries are to be pinned in advance, and the number of paths that were pinned so.
    to_scan: VecDeque<PathBuf>,
    scanned: usize,
    used_budget: Budget,
    unused_budget: Budget,
    directory: Option<CopyDirectory>,
    copied: BTreeMap<PathBuf, Copied>,
    overlay: Overlay,
}

/// A file that has a copy.
struct Copied {
    hash: String,
    /// The generation of the first overlay with the copy.
    generation: u64,
}

impl Project {
    pub(super) fn new(executables: &Executables) -> Project {
        Project {
            places: executables.places.clone(),
            scope: Scope::new(executables),
            tree: Tree::new(&executables.places.project),
            executables: BTreeSet::new(),
            scenarios: BTreeMap::new(),
            listed: BTreeSet::new(),
            to_scan: VecDeque::new(),
            scanned: 0,
            used_budget: Budget::USED,
            unused_budget: Budget::UNUSED,
            directory: None,
            copied: BTreeMap::new(),
            overlay: Overlay::default(),
        }
    }

    pub(super) fn overlay(&self) -> Overlay {
        self.overlay.clone()
    }

    pub(super) fn exists(&self, path: &Path) -> bool {
        self.tree.find(&normalized(path)).is_some_and(|id| !matches!(self.tree[id].kind, Kind::Absent(_)))
    }

    pub(super) fn pin_executables(&mut self, executables: &Executables) {
        self.scope = Scope::new(executables);
        let known = self.executables.len();
        for path in executables.paths.values() {
            if self.scope.contains(path) && !self.executables.contains(path) {
                self.executables.insert(path.clone());
                self.tree.pin_executable(path);
            }
        }
        // The overlay might hide an executable that was built after it.
        if self.executables.len() > known && self.overlay.copies.is_some() {
            self.renew_overlay();
        }
    }

    /// Workers get the text of a scenario, so its files are noted only for [`Project::changes`].
    pub(super) fn pin_scenario(&mut self, scenario: &Scenario, system: &dyn DynSystem) {
        if self.scenarios.contains_key(Path::new(scenario.path())) {
            return;
        }
        let source = scenario.draft().source();
        for file in source.files().iter().chain([source]) {
            let path = Path::new(file.path());
            let hash = hash_of_bytes(file.text().as_bytes());
            self.scenarios.entry(path.to_owned()).or_insert_with(|| has_hash(path, &hash).then_some(hash));
        }
        for mount in system.description().mounts.iter().map(|mount| normalized(mount)) {
            if self.scope.contains(&mount) {
                self.tree.pin(&mount);
                self.to_scan.push_back(mount);
            }
        }
    }

    pub(super) fn back_up(&mut self) {
        self.scan();
        let mut pending = std::mem::take(&mut self.tree.to_back_up);
        // The user's own files tend to lie above those of dependencies, and the budget may not suffice for both.
        sort::by_key(&mut pending, |id| self.tree[*id].location.as_os_str().len());
        for id in pending {
            let Entry { location, kind: Kind::File(file) } = &mut self.tree[id] else { continue };
            if matches!(file.backup, Backup::InMemory(_)) {
                continue;
            }
            let budget = if file.is_used { &mut self.used_budget } else { &mut self.unused_budget };
            match budget.back_up(location, file.version) {
                Backup::None => {}
                backup => file.backup = backup,
            }
        }
    }

    /// Pins the entries of directories breadth first, since a rare path of a program may read one only after an edit.
    fn scan(&mut self) {
        while let Some(path) = self.to_scan.pop_front() {
            let id = self.tree.pin_target(&path);
            let Entry { location, kind: Kind::Directory(directory) } = &self.tree[id] else { continue };
            if directory.is_scanned || self.scanned >= MAX_SCANNED || location.join("CACHEDIR.TAG").exists() {
                continue;
            }
            let children = self.tree.pin_children(&path, MAX_SCANNED - self.scanned);
            self.scanned += children.len();
            self.to_scan.extend(children.into_iter().filter(|child| !is_hidden(child)));
            if let Kind::Directory(directory) = &mut self.tree[id].kind {
                directory.is_scanned = true;
            }
        }
    }

    pub(super) fn compare_run(&mut self, files: &HostFiles, generation: u64, has_passed: bool) -> Comparison {
        self.pin_listings(files);
        let mut differing = Vec::new();
        for (path, hash) in files.contents() {
            if self.scope.contains(path) && !self.has_read_pinned(path, hash, generation) {
                differing.push(path);
            }
        }
        let has_pinned_metadata = self.has_pinned_metadata(files);

        for path in &differing {
            if let Err(why) = self.copy(path) {
                return Comparison::Lost(why);
            }
        }
        if !differing.is_empty() || !has_pinned_metadata {
            self.renew_overlay();
        }
        // A repetition can only help with another overlay.
        let is_outdated = generation != self.overlay.generation;
        match differing.first() {
            Some(&path) if is_outdated => Comparison::OtherContents(path.clone()),
            Some(path) => Comparison::Lost(changes::stop_message(path)),
            None if is_outdated && !has_pinned_metadata => Comparison::OtherMetadata,
            None if has_passed => Comparison::Same,
            None => self.describe_mixture(files).map_or(Comparison::Same, Comparison::Lost),
        }
    }

    fn pin_listings(&mut self, files: &HostFiles) {
        for path in &files.listed {
            if !self.scope.contains(path) || self.listed.contains(path) {
                continue;
            }
            self.listed.insert(path.clone());
            self.tree.pin_children(path, usize::MAX);
            let id = self.tree.pin_target(path);
            if let Kind::Directory(directory) = &mut self.tree[id].kind {
                directory.is_listed = true;
            }
        }
    }

    /// Whether a run that has reported this hash had the pinned contents of a file throughout.
    fn has_read_pinned(&mut self, path: &Path, hash: &str, generation: u64) -> bool {
        let id = self.tree.pin_target(path);
        if matches!(self.tree[id].kind, Kind::File(File { is_used: false, .. })) {
            self.tree.to_back_up.push(id);
        }
        let Kind::File(file) = &mut self.tree[id].kind else { return false };
        file.is_used = true;
        if let Some(copied) = self.copied.get(path) {
            return copied.generation <= generation && copied.hash == hash;
        }
        // The hash is not enough, since a write changes the file under a run that has mapped it.
        if file.is_late || Version::at(&self.places.project.join(path)) != Some(file.version) {
            return false;
        }
        file.hash.get_or_insert_with(|| hash.to_owned()) == hash
    }

    /// Pins all that a run has looked up, and returns whether the run has seen it as it is pinned.
    fn has_pinned_metadata(&mut self, files: &HostFiles) -> bool {
        let Project { scope, tree, to_scan, places, .. } = self;
        let mut is_same = true;
        for (path, modified) in files.modified.iter().filter(|(path, _)| scope.contains(path)) {
            let id = tree.pin_target(path);
            is_same &= match &tree[id].kind {
                Kind::File(file) => {
                    file.version.modified == *modified && file.is_runnable == files.runnable.contains(path)
                }
                Kind::Directory(directory) => directory.modified == *modified || tree.ignores_time(id),
                Kind::Absent(_) | Kind::Link(..) => false,
            };
            if matches!(tree[id].kind, Kind::Directory(_)) && tree[id].location == places.project {
                to_scan.push_back(path.clone());
            }
        }
        for (path, len) in files.unread.iter().filter(|(path, _)| scope.contains(path)) {
            let id = tree.pin_target(path);
            is_same &= matches!(&tree[id].kind, Kind::File(file) if file.version.len == *len);
        }
        for (path, link) in files.links.iter().filter(|(path, _)| scope.contains(path)) {
            let id = tree.pin(path);
            is_same &= matches!(&tree[id].kind, Kind::Link(pinned, _) if pinned == link);
        }
        for path in files.absent.keys().filter(|path| scope.contains(path)) {
            let id = tree.pin_target(path);
            is_same &= matches!(tree[id].kind, Kind::Absent(_));
        }
        is_same
    }

    /// A run that has read one file from before an edit, and another from after it, may have failed for that reason.
    fn describe_mixture(&self, files: &HostFiles) -> Option<String> {
        let read = || files.contents().filter_map(|(path, _)| Some((path, self.tree.find(path)?)));
        let is_late = |id: EntryId| matches!(self.tree[id].kind, Kind::File(File { is_late: true, .. }));
        let (new, _) = read().find(|(_, id)| is_late(*id))?;
        let (old, _) = read().find(|(path, id)| *path != new && change_of_file(&self.tree[*id]).is_some())?;
        Some(format!(
            "`{}` changed before any run had used it, and a run failed with it and the earlier version of `{}`; \
             run the command again",
            new.display(),
            old.display()
        ))
    }

    pub(super) fn compare_host(&mut self, generation: u64) -> Comparison {
        let mut first_file = None;
        let mut needs_overlay = false;
        for (path, id) in self.changed_paths() {
            needs_overlay |= !self.is_in_overlay(&path);
            let Kind::File(File { is_used, .. }) = self.tree[id].kind else { continue };
            match self.copy(&path) {
                Ok(()) => needs_overlay |= self.copied[&path].generation > self.overlay.generation,
                Err(why) if is_used => return Comparison::Lost(why),
                Err(_) => {}
            }
            if is_used && self.copied[&path].generation > generation {
                first_file.get_or_insert(path);
            }
        }
        if needs_overlay {
            self.renew_overlay();
        }
        match first_file {
            Some(path) => Comparison::OtherContents(path),
            None if generation != self.overlay.generation => Comparison::OtherMetadata,
            None => Comparison::Same,
        }
    }

    fn changed_paths(&self) -> Vec<(PathBuf, EntryId)> {
        let changed = self.tree.paths().filter(|(path, id)| self.tree.has_changed(path, *id));
        changed.map(|(path, id)| (path.to_owned(), self.tree.follow(id))).collect()
    }

    fn is_in_overlay(&self, path: &Path) -> bool {
        let Some(Copies { files, .. }) = self.overlay.copies.as_deref() else { return false };
        let has_listing = files.listed.contains(path) == self.listed.contains(path);
        has_listing && (files.modified.contains_key(path) || files.absent.contains_key(path))
    }

    /// Replaces the overlay, unless it has all that is pinned.
    fn renew_overlay(&mut self) {
        // Each overlay costs new workers, so it covers all changes so far. A lost file matters only once it is read.
        for (path, _) in self.changed_paths() {
            _ = self.copy(&path);
        }
        let mut files = self.tree.table();
        files.listed.clone_from(&self.listed);
        for (path, copied) in &self.copied {
            files.note_read(path, &copied.hash);
        }
        if self.overlay.copies.as_ref().is_some_and(|copies| copies.files == files) {
            return;
        }
        let directory = self.directory.as_ref().map(|directory| directory.path().to_owned()).unwrap_or_default();
        let places = self.places.clone();
        let copies = Copies { files, places, directory, substitutes: BTreeMap::new(), fallback: Fallback::Host };
        self.overlay = Overlay { generation: self.overlay.generation + 1, copies: Some(Arc::new(copies)) };
    }

    pub(super) fn copy_if_changed(&mut self, path: &Path) -> Option<PathBuf> {
        if !self.scope.contains(path) {
            return None;
        }
        let id = self.tree.pin(path);
        if self.tree.has_changed(path, id) {
            self.copy(path).ok()?;
        }
        let location = Copies::location(path, &self.copied.get(path)?.hash);
        Some(self.directory.as_ref()?.path().join(location))
    }

    /// Writes the pinned contents of a file to a copy, for the next overlay. Any other entry needs none.
    fn copy(&mut self, path: &Path) -> Result<(), String> {
        if self.copied.contains_key(path) {
            return Ok(());
        }
        let id = self.tree.pin_target(path);
        let Entry { location, kind: Kind::File(file) } = &mut self.tree[id] else { return Ok(()) };
        let contents = file.backup.contents(location, file.version);
        let contents = contents.or_else(|| find_contents(path, location, file.hash.as_ref()?).map(Into::into));
        let Some(contents) = contents else { return Err(changes::stop_message(path)) };
        let hash = hash_of_bytes(&contents);
        if *file.hash.get_or_insert_with(|| hash.clone()) != hash {
            return Err(changes::stop_message(path));
        }

        write_copy(&mut self.directory, &Copies::location(path, &hash), &contents, file.mode).map_err(|error| {
            let help = "set DST_STORE or TMPDIR to a writable directory";
            format!("`{}` changed, and its earlier version cannot be written: {error}; {help}", path.display())
        })?;
        self.copied.insert(path.to_owned(), Copied { hash, generation: self.overlay.generation + 1 });
        Ok(())
    }

    pub(super) fn changes(&self) -> Vec<Change> {
        let mut kinds = BTreeMap::new();
        for (path, hash) in &self.scenarios {
            if hash.as_ref().is_some_and(|hash| !has_hash(path, hash)) {
                let kind = if path.exists() { ChangeKind::Contents } else { ChangeKind::Missing };
                kinds.insert(self.places.project.join(path), kind);
            }
        }
        for entry in self.tree.entries() {
            let kind = match &entry.kind {
                Kind::File(file) if file.is_used => {
                    change_of_file(entry).or(file.is_late.then_some(ChangeKind::BeforeFirstUse))
                }
                Kind::Absent(ENOENT) if entry.location.is_file() => Some(ChangeKind::New),
                Kind::Link(link, _) if fs::read_link(&entry.location).ok().as_ref() != Some(&link.target) => {
                    Some(ChangeKind::Target)
                }
                _ => None,
            };
            kinds.extend(kind.map(|kind| (entry.location.clone(), kind)));
        }
        // Without an overlay, a new file came after the last run, as the reports of the command do.
        if let Some(copies) = &self.overlay.copies {
            let new = changes::new_entries(&copies.files, &self.places.project);
            let new = new.iter().map(|path| self.places.project.join(path)).filter(|path| path.is_file());
            kinds.extend(new.map(|path| (path, ChangeKind::New)));
        }

        let shown = |path: &Path| normalized(path.strip_prefix(&self.places.project).unwrap_or(path));
        let mut changes = Vec::from_iter(kinds.into_iter().map(|(path, kind)| Change { path: shown(&path), kind }));
        sort::by_key(&mut changes, |change| change.kind);
        changes
    }
}

/// How the contents of a file on the host differ from the pinned ones.
fn change_of_file(entry: &Entry) -> Option<ChangeKind> {
    let Entry { location, kind: Kind::File(file) } = entry else { return None };
    let Some(version) = Version::at(location) else { return Some(ChangeKind::Missing) };
    let is_same = version == file.version || file.hash.as_ref().is_some_and(|hash| has_hash(location, hash));
    (!is_same).then_some(ChangeKind::Contents)
}

/// Finds contents without a backup by their hash. The original may be merely touched, or the store may have them.
fn find_contents(path: &Path, original: &Path, hash: &str) -> Option<Vec<u8>> {
    let saved = STORE.get().map(|store| copy_in(store, path, hash));
    let found = [original].into_iter().chain(saved.as_deref()).find(|file| has_hash(file, hash))?;
    fs::read(found).ok()
}

/// Writes a file into the directory, which is created at the first call. `mode` is that of the original.
fn write_copy(directory: &mut Option<CopyDirectory>, name: &Path, contents: &[u8], mode: u32) -> io::Result<()> {
    let directory = match directory {
        Some(directory) => directory,
        None => directory.insert(CopyDirectory::create()?),
    };
    let copy = directory.path().join(name);
    fs::create_dir_all(files::directory(&copy))?;
    OpenOptions::new().write(true).create(true).truncate(true).mode(mode_of_copy(mode)).open(copy)?.write_all(contents)
}

fn has_hash(path: &Path, hash: &str) -> bool {
    path.is_file() && hash_of(path).is_ok_and(|found| found == hash)
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

/// A path without repeated or trailing slashes, as runs report it.
fn normalized(path: &Path) -> PathBuf {
    path.iter().collect()
}
