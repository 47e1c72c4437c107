//! The identity of this build. Shards of a sweep can be merged only if they come from the same build.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{LazyLock, OnceLock};

use seedbed::host::HostFiles;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

/// The placeholder for an unknown commit or executable.
const UNKNOWN: &str = "unknown";

/// The executable is hashed in blocks of this many bytes.
const BLOCK: usize = 1 << 16;

/// The type and the owner of the ELF note in which the linker puts a hash of its whole output; see elf(5).
const BUILD_ID: &[u8] = b"\x03\0\0\0GNU\0";

/// Linkers put that note right after the program headers, within this many bytes.
const HEADERS: usize = 4096;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Sets the git commit that the program was built from. Append `-dirty` if there were uncommitted changes.
///
/// Summaries show the commit, and `dst merge` accepts shards from different executables if they were built from the
/// same clean commit. Without a commit, all shards must come from the same executable. Calling this function is
/// optional, and only the first call has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

static FEATURES: OnceLock<&str> = OnceLock::new();

/// Sets the Cargo features that the program was built with, separated by commas, if they may not be the default ones.
/// `dst optimize` builds it again with the same features.
#[doc(hidden)]
pub fn set_features(features: &'static str) {
    FEATURES.get_or_init(|| features);
}

/// The argument of [`set_features`].
pub(crate) fn features() -> Option<&'static str> {
    FEATURES.get().copied()
}

/// The identity of a build. Two programs with the same identity behave identically for the same seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// The argument of [`set_commit`], or `unknown`.
    pub commit: String,
    /// A hash of the running executable, as 32 hexadecimal digits.
    pub executable: String,
}

impl Build {
    /// The program that is running.
    pub(crate) fn this() -> Build {
        static EXECUTABLE: LazyLock<String> = LazyLock::new(|| {
            running().and_then(|file| hash_of_executable(&file)).unwrap_or_else(|_| UNKNOWN.to_owned())
        });
        Build { commit: COMMIT.get().copied().unwrap_or(UNKNOWN).to_owned(), executable: EXECUTABLE.clone() }
    }

    /// The commit, if the program names one.
    pub(crate) fn known_commit(&self) -> Option<&str> {
        Some(self.commit.as_str()).filter(|commit| *commit != UNKNOWN)
    }

    /// The hash of the executable, if it could be read.
    pub(crate) fn known_executable(&self) -> Option<&str> {
        Some(self.executable.as_str()).filter(|hash| *hash != UNKNOWN)
    }

    /// A string that is equal for two builds that have no [difference](Build::difference).
    pub(crate) fn identity(&self) -> String {
        if is_clean(&self.commit) { self.commit.clone() } else { format!("{} {}", self.commit, self.executable) }
    }

    /// Returns `None` if `other` is the same build, and otherwise explains why it is not, or may not be.
    pub(crate) fn difference(&self, other: &Build) -> Option<String> {
        if self.commit != other.commit {
            return Some(format!("expected commit {}, found {}", self.commit, other.commit));
        }
        if is_clean(&self.commit) {
            return None;
        }
        if self.executable == UNKNOWN || other.executable == UNKNOWN {
            return Some(format!("commit {} does not identify the build, and the executable is unknown", self.commit));
        }
        if self.executable != other.executable {
            let Build { commit, executable } = self;
            return Some(format!(
                "at commit {commit}, expected the executable {executable}, found {}",
                other.executable
            ));
        }
        None
    }
}

/// The place of a build in the history of its repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// The commit, with `-dirty` appended if there were uncommitted changes, or `unknown`.
    pub commit: String,
    /// When it was committed, in seconds since 1970, if git knows.
    pub committed: Option<u64>,
}

impl Revision {
    /// Whether the commit is known, and was built without uncommitted changes.
    pub(crate) fn is_clean(&self) -> bool {
        is_clean(&self.commit)
    }

    /// The argument of [`set_commit`], or else what is checked out in the current directory.
    pub(crate) fn here() -> Revision {
        let stamped = COMMIT.get().filter(|commit| **commit != UNKNOWN).map(|commit| (*commit).to_owned());
        // Excluding all tags makes `git describe` print the hash of the commit instead of the name of a tag.
        let commit = stamped.or_else(|| git(&["describe", "--always", "--abbrev=64", "--dirty", "--exclude=*"]));
        let committed = commit.as_deref().and_then(commit_time);
        Revision { commit: commit.unwrap_or_else(|| UNKNOWN.to_owned()), committed }
    }
}

fn is_clean(commit: &str) -> bool {
    commit != UNKNOWN && !commit.ends_with("-dirty")
}

/// The time of a commit, in seconds since 1970.
fn commit_time(commit: &str) -> Option<u64> {
    let output = git(&["log", "-1", "--format=%ct", commit.trim_end_matches("-dirty"), "--"])?;
    output.lines().last()?.parse().ok()
}

/// The output of git, if it is installed and succeeds.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

/// The file of the running program.
///
/// # Errors
///
/// If the operating system cannot report the path.
pub(crate) fn running() -> io::Result<PathBuf> {
    // A rebuild may have replaced the executable, but this link still leads to the running file.
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() {
        return Ok(link);
    }
    std::env::current_exe().map_err(|error| {
        io::Error::new(error.kind(), format!("cannot find this program at `{}`: {error}; mount /proc", link.display()))
    })
}

/// The hash that a file has as [`Build::executable`].
///
/// # Errors
///
/// If it cannot be read.
pub(crate) fn hash_of_executable(file: &Path) -> io::Result<String> {
    hash(File::open(file)?)
}

/// Hashes an executable. Headers with a build ID stand for the whole file, which takes longer to read than a short
/// sweep takes to run.
fn hash(mut file: impl Read) -> io::Result<String> {
    let mut block = Vec::with_capacity(BLOCK);
    file.by_ref().take(HEADERS as u64).read_to_end(&mut block)?;
    if block.windows(BUILD_ID.len()).any(|bytes| bytes == BUILD_ID) {
        return Ok(format!("{:032x}", HostFiles::hash(&block)));
    }

    let mut file = io::Cursor::new(std::mem::take(&mut block)).chain(file);
    let mut hasher = XxHash3_128::new();
    // The streaming hasher is compiled into this crate and is slow, so it sees only the hash of each block.
    while file.by_ref().take(BLOCK as u64).read_to_end(&mut block)? > 0 {
        hasher.write(&HostFiles::hash(&block).to_le_bytes());
        block.clear();
    }
    Ok(format!("{:032x}", hasher.finish_128()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(commit: &str, executable: &str) -> Build {
        Build { commit: commit.to_owned(), executable: executable.to_owned() }
    }

    #[test]
    fn a_clean_commit_is_enough() {
        assert_eq!(build("c1", "e1").difference(&build("c1", "e2")), None);
        assert_eq!(build("c1", UNKNOWN).difference(&build("c1", "e2")), None);
        assert!(build("c1", "e1").difference(&build("c2", "e1")).unwrap().contains("expected commit c1, found c2"));
    }

    #[test]
    fn without_one_the_executables_must_be_the_same() {
        for commit in ["c1-dirty", UNKNOWN] {
            assert_eq!(build(commit, "e1").difference(&build(commit, "e1")), None);
            assert!(build(commit, "e1").difference(&build(commit, "e2")).unwrap().contains("executable e1, found e2"));
            assert!(build(commit, UNKNOWN).difference(&build(commit, UNKNOWN)).is_some());
        }
        assert!(build("c1", "e1").difference(&build("c1-dirty", "e1")).is_some());
    }

    #[test]
    fn an_executable_is_known_by_its_build_id_or_else_by_all_its_bytes() {
        let of = |headers: &[u8], last: u8| hash(&[headers, &[0; 2 * BLOCK], &[last]].concat()[..]).unwrap();
        let [first, second] = [1, 2].map(|id| [BUILD_ID, &[id]].concat());
        assert!(of(&first, 0) == of(&first, 1) && of(&first, 0) != of(&second, 0));
        assert!(of(b"a", 0) != of(b"a", 1) && of(b"a", 0) != of(b"b", 0));
    }

    #[test]
    fn the_running_program_has_a_hash() {
        let build = Build::this();
        assert_eq!(build.executable.len(), 32, "{build:?}");
        assert_eq!(build, Build::this());
    }
}
