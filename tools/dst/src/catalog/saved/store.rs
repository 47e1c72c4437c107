//! The saved runs of this user, with their inputs, in `$XDG_CACHE_HOME/seedbed/store` or `$DST_STORE`.
//!
//! ```text
//! runs/KEY.json.gz   a saved run, under each hash of its key; the checksum of gzip reveals any damage
//! files/             the contents of the inputs of all runs
//! builds/HASH/dst    the executables with which native runs have failed
//! ```
//!
//! The inputs may hold secrets, so only the user can enter the directory. Each entry appears by a rename, so commands
//! need no lock. The entries that were used least recently are removed beyond `$DST_STORE_LIMIT`. Executables may
//! take only half of that, since a few edits would otherwise evict everything else.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Once, OnceLock};
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use check::sort;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use seedbed::Size;
use seedbed::host::{Executables, Fallback};
use twox_hash::XxHash3_64;

use super::SavedRun;
use super::executable::{BUILDS, Executable};
use super::name::DIGITS;
use crate::base::exit::BadInput;
use crate::base::files;
use crate::base::format::{self, Versioned};
use crate::base::observer::Observer;
use crate::catalog::inputs::{self, FILES, pinned};
use crate::catalog::spin_loops;

/// The version of an entry in `runs`. Each holds a saved run of the same [format](Replay::FORMAT), version 3 has added
/// `executable`, and version 4 `has_passed`.
const FORMAT: u32 = 4;

const RUNS: &str = "runs";
const SUFFIX: &str = ".json.gz";

/// The lengths of the hashes in the names of entries: `runs/KEY.json.gz`, `files/CONTENTS-PATH` and `builds/CONTENTS`.
const KEY_DIGITS: usize = 16;
const CONTENTS_HASH_DIGITS: usize = 32;
const PATH_HASH_DIGITS: usize = 8;

/// The size of the store without `DST_STORE_LIMIT`: 2 GiB.
const DEFAULT_LIMIT: u64 = 2 << 30;
/// The limits on the numbers of entries. Each save lists all of them, and most are so small that the size limit alone
/// would allow too many.
const MAX_RUNS: usize = 10_000;
const MAX_FILES: usize = 50_000;

/// The store of this process. A caller of [`crate::run_from`] has none.
static STORE: OnceLock<Store> = OnceLock::new();

struct Store {
    directory: PathBuf,
    /// The limit on the total size of the entries, in bytes.
    limit: u64,
}

/// The hashes under which a run is stored, from the most specific to the least. A lookup takes the first that exists.
pub(crate) struct Key(Vec<u64>);

impl Key {
    /// The key of a run that a command line names as `SCENARIO SEED@DIGEST`.
    ///
    /// Two checkouts can have runs with the same name, but with other inputs and rates. So can two directories of one
    /// checkout, since the digest of a run that has ended its process covers only its failure and its files. The file
    /// name alone still finds the run after its project has moved.
    pub(crate) fn of_name(scenario: &Path, seed: u64, digest: &str) -> Key {
        let project = env::current_dir().unwrap_or_default();
        let absolute = scenario.canonicalize().unwrap_or_else(|_| project.join(scenario).iter().collect());
        let places = [
            format!("{project:?} {absolute:?}"),
            format!("{absolute:?}"),
            format!("{scenario:?}"),
            format!("{:?}", scenario.file_name()),
        ];
        Key::of_texts(&places.map(|place| format!("{place} {seed} {digest:.DIGITS$}")))
    }

    /// The key of the file of a saved run. An edit of more than its comments makes it the file of another run.
    pub(crate) fn of_file(text: &str) -> Key {
        let settings: String = text.lines().filter(|line| !line.starts_with('#')).collect();
        let project = env::current_dir().unwrap_or_default();
        Key::of_texts(&[format!("{project:?} {settings}"), settings])
    }

    /// The key under which `dst retest` remembers what it has measured about the old code of a run.
    pub(crate) fn of_measurement(seed: u64, digest: &str, scenario: &str) -> Key {
        let project = env::current_dir().unwrap_or_default();
        Key::of_texts(&[format!("measurement {project:?} {scenario:?} {seed} {digest:.DIGITS$}")])
    }

    fn of_texts(texts: &[String]) -> Key {
        Key(texts.iter().map(|text| XxHash3_64::oneshot(text.as_bytes())).collect())
    }
}

/// Lets this process use the store that its environment names. Nothing is created yet.
///
/// # Errors
///
/// If `DST_STORE_LIMIT` is not a size.
pub(crate) fn enable() -> Result<()> {
    let Some(directory) = configured_directory() else { return Ok(()) };
    let limit = match variable("DST_STORE_LIMIT") {
        None => DEFAULT_LIMIT,
        Some(text) => parse_limit(&text.to_string_lossy())?,
    };
    if limit > 0 {
        pinned::use_store(&directory);
        STORE.get_or_init(|| Store { directory, limit });
    }
    Ok(())
}

/// The value of an environment variable, unless it is unset or empty.
fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// The directory of the store. It is `None` if no variable names it, and the user has no home directory.
fn configured_directory() -> Option<PathBuf> {
    if let Some(directory) = variable("DST_STORE") {
        return Some(directory.into());
    }
    let cache = match variable("XDG_CACHE_HOME").map(PathBuf::from) {
        Some(cache) if cache.is_absolute() => cache,
        _ => env::home_dir()?.join(".cache"),
    };
    Some(cache.join("seedbed/store"))
}

fn parse_limit(text: &str) -> Result<u64> {
    if text == "0" {
        return Ok(0);
    }
    text.parse::<Size>().map(Size::bytes).map_err(|_| {
        let title = format!("expected a size in DST_STORE_LIMIT, found `{text}`");
        BadInput::error(title, "set it to a size such as 10GiB, or to 0 to save no runs")
    })
}

/// Saves a run that was made with the executables of this process. If that fails, it only warns.
pub(crate) fn save(key: &Key, run: &SavedRun, observer: &dyn Observer) {
    static WARNING: Once = Once::new();

    let Some(store) = STORE.get() else { return };
    let Err(error) = store.save(key, run) else { return };
    WARNING.call_once(|| {
        let directory = store.directory.display();
        observer.say(&format!("warning: cannot save a run in `{directory}`: {error:#}\n"));
        observer.say("  its replay will use the files of that day; DST_STORE chooses another directory\n");
    });
}

/// Whether this checkout has saved a run under the key.
pub(crate) fn contains(key: &Key) -> bool {
    STORE.get().is_some_and(|store| store.file_of(key.0[0]).exists())
}

/// Returns a saved run, if the store has it. A damaged one is reported, and counts as missing.
///
/// # Errors
///
/// If its format is unknown.
pub(crate) fn load(key: &Key, observer: &dyn Observer) -> Result<Option<SavedRun>> {
    let Some(store) = STORE.get() else { return Ok(None) };
    let Some(file) = key.0.iter().map(|hash| store.file_of(*hash)).find(|file| file.exists()) else { return Ok(None) };
    let json = read(&file);
    format::check_json(json.as_deref().unwrap_or_default(), FORMAT, &file)?;
    match json.and_then(|json| Ok(serde_json::from_slice::<SavedRun>(&json)?)) {
        Ok(run) => {
            touch(&file);
            spin_loops::remember(&run.replay.spin_loops);
            Ok(Some(run))
        }
        Err(error)
            if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied) =>
        {
            Ok(None)
        }
        Err(error) => {
            observer.say(&format!("warning: the saved run `{}` is damaged: {error}\n", file.display()));
            Ok(None)
        }
    }
}

/// Makes later runs use the inputs of a saved run, and returns whether they will. Copies that are damaged or evicted
/// are reported, and are restored if the host still has the originals.
pub(crate) fn provide(run: &SavedRun, observer: &dyn Observer) -> bool {
    let Some(store) = STORE.get() else { return false };
    let Some(inputs) = &run.inputs else { return false };

    if let Err(damage) = inputs.verify(&store.directory) {
        let is_restored = inputs.copy_to(&store.directory, &[]).is_ok();
        let remedy =
            if is_restored { "it was restored from the original" } else { "the current files are used instead" };
        observer.say(&format!("warning: a saved input is damaged or was evicted: {damage:#}; {remedy}\n"));
        if !is_restored {
            return false;
        }
    }
    store.touch_inputs(run);
    inputs.provide(&store.directory, Fallback::Host);
    true
}

/// The path of the copy of an executable, if the store has it.
pub(crate) fn copy_of(executable: &Executable) -> Option<PathBuf> {
    let store = STORE.get()?;
    let copy = executable.find_in(&store.directory)?;
    touch(&executable.entry_in(&store.directory));
    // The second process of a comparison has another working directory.
    std::path::absolute(copy).ok()
}

/// Does some work with the saved inputs of a run, if there are any, and then returns to the present executables.
///
/// # Errors
///
/// As [`load`].
pub(crate) fn with_inputs_of<T>(key: &Key, observer: &dyn Observer, work: impl FnOnce() -> T) -> Result<T> {
    let present = Executables::provided();
    let is_provided = match load(key, observer)? {
        Some(run) => provide(&run, observer),
        None => false,
    };
    let result = work();
    if is_provided {
        present.provide();
    }
    Ok(result)
}

/// The JSON in an entry.
fn read(file: &Path) -> io::Result<Vec<u8>> {
    let mut json = Vec::new();
    GzDecoder::new(File::open(file)?).read_to_end(&mut json)?;
    Ok(json)
}

/// Marks an entry as used. If that fails, it is only evicted earlier.
fn touch(entry: &Path) {
    _ = File::open(entry).and_then(|file| file.set_modified(SystemTime::now()));
}

impl Store {
    fn file_of(&self, hash: u64) -> PathBuf {
        self.directory.join(RUNS).join(format!("{hash:016x}{SUFFIX}"))
    }

    fn save(&self, key: &Key, run: &SavedRun) -> Result<()> {
        for name in [RUNS, FILES, BUILDS] {
            let directory = self.directory.join(name);
            DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
            // The directory may have existed. This also fails if it belongs to another user.
            fs::set_permissions(&directory, Permissions::from_mode(0o700))?;
        }

        // An entry of a later version is not ours to replace.
        for file in key.0.iter().map(|hash| self.file_of(*hash)) {
            format::check_json(&read(&file).unwrap_or_default(), FORMAT, &file)?;
        }

        if let Some(inputs) = &run.inputs {
            let bytes: u64 = inputs.files.contents().map(|(path, _)| size_of_entry(&inputs::real_path(path))).sum();
            ensure!(bytes < self.limit, "its inputs have {bytes} bytes, which is more than DST_STORE_LIMIT allows");
            inputs.copy_to(&self.directory, &[])?;
        }

        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&serde_json::to_vec(&Versioned { format: FORMAT, contents: run })?)?;
        self.touch_inputs(run);
        let compressed = encoder.finish()?;
        for hash in &key.0 {
            // Like the copies, the entry need not be durable, since each reader verifies it.
            let mut staged = files::temporary(0o600).tempfile_in(self.directory.join(RUNS))?;
            staged.write_all(&compressed)?;
            staged.persist(self.file_of(*hash))?;
        }

        let mut own = BTreeSet::from_iter(key.0.iter().map(|hash| self.file_of(*hash)));
        own.extend(self.entries_of_inputs(run));

        // The executable comes last, because the run is useful without it.
        let mut copied = Ok(());
        if let Some(executable) = run.executable.as_ref().filter(|it| it.bytes <= self.limit_of_builds()) {
            copied = executable.copy_to(&self.directory);
            let entry = executable.entry_in(&self.directory);
            touch(&entry);
            own.insert(entry);
        }
        self.evict(&own, MAX_FILES).context("cannot remove old entries")?;
        copied.context("cannot copy this executable")
    }

    /// The limit on the total size of the executables, in bytes.
    fn limit_of_builds(&self) -> u64 {
        self.limit / 2
    }

    /// Marks the inputs of a run as used, by touching the directory of each copy. If the copy itself got a new time, a
    /// command that is using it would report it as changed.
    fn touch_inputs(&self, run: &SavedRun) {
        self.entries_of_inputs(run).for_each(|entry| touch(&entry));
    }

    fn entries_of_inputs(&self, run: &SavedRun) -> impl Iterator<Item = PathBuf> {
        let contents = run.inputs.iter().flat_map(|inputs| inputs.files.contents());
        contents.map(|(path, hash)| files::directory(&inputs::copy_in(&self.directory, path, hash)).to_owned())
    }

    /// Removes the entries that were used least recently, until the rest is within the limits. Those in `kept` stay,
    /// even if they alone exceed a limit.
    fn evict(&self, kept: &BTreeSet<PathBuf>, max_files: usize) -> io::Result<()> {
        let mut entries = Vec::new();
        for name in [RUNS, FILES, BUILDS] {
            for entry in fs::read_dir(self.directory.join(name))? {
                let path = entry?.path();
                // Another command may have removed it meanwhile.
                if is_entry(&path)
                    && let Ok(used) = path.metadata().and_then(|metadata| metadata.modified())
                {
                    entries.push((used, path));
                }
            }
        }
        sort::by_key(&mut entries, |(used, _)| *used);

        // Count from the newest entry on, and remove all entries beyond a limit.
        let mut bytes = 0;
        let mut runs = 0;
        let mut files = 0;
        let mut bytes_of_builds = 0;
        for (_, path) in entries.iter().rev() {
            let size = size_of_entry(path);
            let is_too_many = if files::directory(path).ends_with(RUNS) {
                runs += 1;
                runs > MAX_RUNS
            } else if files::directory(path).ends_with(BUILDS) {
                bytes_of_builds += size;
                bytes_of_builds > self.limit_of_builds()
            } else {
                files += 1;
                files > max_files
            };
            let is_removed = (bytes + size > self.limit || is_too_many) && !kept.contains(path);
            if is_removed {
                _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
            }
            // An entry that its own kind has displaced must not displace older ones of other kinds.
            if !(is_removed && is_too_many) {
                bytes += size;
            }
        }
        Ok(())
    }
}

/// Whether a file is named like an entry of the store. `DST_STORE` may name a directory that holds other files too.
fn is_entry(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if let Some(key) = name.strip_suffix(SUFFIX) {
        return is_hash(key, KEY_DIGITS);
    }
    if files::directory(path).ends_with(BUILDS) {
        return is_hash(&name, CONTENTS_HASH_DIGITS);
    }
    let Some((contents_hash, path_hash)) = name.split_once('-') else { return false };
    is_hash(contents_hash, CONTENTS_HASH_DIGITS) && is_hash(path_hash, PATH_HASH_DIGITS)
}

fn is_hash(text: &str, digits: usize) -> bool {
    text.len() == digits && text.chars().all(|c| c.is_ascii_hexdigit())
}

/// The bytes of a file, or of the files in a directory.
fn size_of_entry(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(files) => files.flatten().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn empty_store(directory: &Path, limit: u64) -> Store {
        for name in [RUNS, FILES, BUILDS] {
            fs::create_dir(directory.join(name)).unwrap();
        }
        Store { directory: directory.to_owned(), limit }
    }

    #[test]
    fn executables_evict_each_other_but_no_older_run() {
        let directory = tempfile::tempdir().unwrap();
        let store = empty_store(directory.path(), 400);
        let run = store.file_of(1);
        fs::write(&run, [0; 100]).unwrap();
        File::open(&run).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let builds = [1, 2, 3, 4, 5].map(|hash| store.directory.join(format!("{BUILDS}/{hash:032x}")));
        for (build, second) in builds.iter().zip(1..) {
            fs::create_dir(build).unwrap();
            fs::write(build.join("dst"), [0; 100]).unwrap();
            File::open(build).unwrap().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }

        store.evict(&BTreeSet::new(), MAX_FILES).unwrap();
        assert_eq!(builds.map(|build| build.exists()), [false, false, false, true, true]);
        assert!(run.exists());
    }

    #[test]
    fn eviction_removes_the_least_recently_used_entries_and_no_other_file() {
        let directory = tempfile::tempdir().unwrap();
        let store = empty_store(directory.path(), 250);

        // The files have 100 bytes each, and are listed from the oldest to the newest. The first lacks the suffix of an
        // entry, so it is not counted. Two of the three entries fit within the limit.
        let files =
            [store.directory.join("runs/0123456789abcdef"), store.file_of(1), store.file_of(2), store.file_of(3)];
        for (file, second) in files.iter().zip(1..) {
            fs::write(file, [0; 100]).unwrap();
            File::open(file).unwrap().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }

        // Using entry 1 leaves entry 2 as the least recently used.
        touch(&files[1]);
        store.evict(&BTreeSet::new(), MAX_FILES).unwrap();
        assert_eq!(files.map(|file| file.exists()), [true, true, false, true]);
    }

    #[test]
    fn a_run_with_too_many_inputs_evicts_only_those_of_others() {
        let directory = tempfile::tempdir().unwrap();
        let store = empty_store(directory.path(), DEFAULT_LIMIT);
        let inputs = [0, 1, 2, 3].map(|hash| store.directory.join(format!("{FILES}/{hash:032x}-00000000")));
        for input in &inputs {
            fs::create_dir_all(input).unwrap();
        }
        File::open(&inputs[0]).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();

        store.evict(&inputs[1..].iter().cloned().collect(), 2).unwrap();
        assert_eq!(inputs.map(|input| input.exists()), [false, true, true, true]);
    }
}
