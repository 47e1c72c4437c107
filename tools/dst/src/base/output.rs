//! The files that commands write for the user. A command checks each [`Destination`] before it starts its work.
//!
//! An existing file is replaced only if that loses nothing, or with `--force`. Nothing is lost if the file is empty, or
//! if `dst` generated it as the same [`Kind`] of output and nobody has edited it since. To tell that, a generated file
//! ends with a *mark*: a comment, or another line without effect, that names its kind and has a checksum of the text
//! before it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use twox_hash::XxHash3_64;

use crate::base::exit::BadInput;
use crate::base::files;

/// A kind of output file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Junit,
    Markdown,
    /// The code coverage of a sweep.
    Lcov,
    /// The HTML page of a run or of a history.
    Page,
    /// The HTML page of `merge --trends`.
    Trends,
    /// The scenario of `dst maelstrom`, or of a failure of `dst test`.
    Scenario,
    ManualPage,
    /// Commands for gdb.
    Symbols,
    /// A file for the user to edit. It has no mark.
    Template,
    /// A shrunk scenario, a frozen run, a corpus entry or an export. It may be the only record of a run, and has no
    /// mark.
    Record,
}

impl Kind {
    /// The mark with which files of this kind are written.
    fn mark(self) -> Option<Mark> {
        // The delimiters of a comment in each format.
        let markup = ("<!--", " -->");
        let hash = ("#", "");
        let roff = (r#".\""#, "");
        Some(match self {
            Kind::Junit => Mark::comment("JUnit report", markup),
            Kind::Markdown => Mark::comment("summary", markup),
            // LCOV 2.0 rejects comments. A test name applies to the records after it, and there are none.
            Kind::Lcov => Mark { before: "TN:generated_by_Seedbed_checksum_".to_owned(), after: "\n".to_owned() },
            Kind::Page => Mark::comment("page", markup),
            Kind::Trends => Mark::comment("report of trends", markup),
            Kind::Scenario => Mark::comment("scenario", hash),
            Kind::ManualPage => Mark::comment("manual page", roff),
            Kind::Symbols => Mark::comment("script", hash),
            Kind::Template | Kind::Record => return None,
        })
    }

    /// The mark that earlier versions have written, if it differs.
    fn former_mark(self) -> Option<Mark> {
        (self == Kind::Lcov).then(|| Mark::comment("tracefile", ("#", "")))
    }

    /// The content of a file, followed by its mark if this kind has one.
    pub(crate) fn marked(self, content: impl Into<Vec<u8>>) -> Vec<u8> {
        match self.mark() {
            Some(mark) => mark.append_to(content.into()),
            None => content.into(),
        }
    }

    /// Whether a regular file is an output of this kind that has not been edited since it was written.
    pub fn is_unedited(self, path: &Path) -> io::Result<bool> {
        for mark in self.mark().into_iter().chain(self.former_mark()) {
            if mark.ends(path)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The text before and after the checksum in a mark.
struct Mark {
    before: String,
    after: String,
}

impl Mark {
    fn comment(name: &str, (open, close): (&str, &str)) -> Mark {
        let before =
            format!("\n{open} Seedbed generated this {name}, and may replace it unless it is edited. Checksum: ");
        Mark { before, after: format!("{close}\n") }
    }

    fn append_to(&self, mut content: Vec<u8>) -> Vec<u8> {
        let checksum = XxHash3_64::oneshot(&content);
        content.extend(format!("{}{checksum:016x}{}", self.before, self.after).bytes());
        content
    }

    /// Whether a regular file ends with this mark, and has the checksum that it names.
    fn ends(&self, path: &Path) -> io::Result<bool> {
        // Another `dst` may replace the file meanwhile, so everything is read from one descriptor.
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        let mark_len = self.append_to(Vec::new()).len() as u64;
        let Some(content_len) = len.checked_sub(mark_len) else { return Ok(false) };

        // A file that `dst` did not write may be huge, so look for the mark before reading the whole file.
        let mut found = vec![0; self.before.len()];
        file.read_exact_at(&mut found, content_len)?;
        if found != self.before.as_bytes() {
            return Ok(false);
        }
        let mut whole = vec![0; len as usize];
        file.read_exact_at(&mut whole, 0)?;
        Ok(self.append_to(whole[..content_len as usize].to_vec()) == whole)
    }
}

/// A file that will be written later.
#[derive(Clone, Debug)]
pub struct Destination {
    path: PathBuf,
    kind: Kind,
    /// The value of `--force`; `None` if the command has no such flag.
    force: Option<bool>,
}

impl Destination {
    /// Checks that the file can be written, without creating it.
    ///
    /// # Errors
    ///
    /// [`BadInput`] if the file cannot be written, or exists and may not be replaced.
    pub fn check(path: &Path, kind: Kind) -> Result<Destination> {
        Destination { path: path.to_owned(), kind, force: None }.checked()
    }

    /// As [`Destination::check`], for a command that has the flag `--force`, which replaces any regular file.
    pub(crate) fn check_or_force(path: &Path, kind: Kind, force: bool) -> Result<Destination> {
        Destination { path: path.to_owned(), kind, force: Some(force) }.checked()
    }

    fn checked(self) -> Result<Destination> {
        let name = self.path.display();
        let directory = files::directory(&self.path);
        if self.path.is_dir() || self.path.as_os_str().as_encoded_bytes().ends_with(b"/") {
            return Err(BadInput::error(format!("`{name}` is a directory"), "specify a file name"));
        }
        // The first entry of a corpus makes its directory.
        let is_created = matches!(self.kind, Kind::Record) && !directory.exists();
        let directory = if is_created { files::directory(directory) } else { directory };
        if !directory.is_dir() {
            let title = format!("cannot write `{name}`: there is no directory `{}`", directory.display());
            return Err(BadInput::error(title, "create the directory first"));
        }
        self.check_existing()?;
        probe(directory).map_err(|error| self.unwritable(&error))?;
        Ok(self)
    }

    /// Fails if something is at the path that must not be replaced.
    fn check_existing(&self) -> Result<()> {
        let name = self.path.display();
        let existing = match self.path.symlink_metadata() {
            Ok(existing) => existing,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(self.unwritable(&error)),
        };
        if !existing.is_file() {
            let what = if existing.is_symlink() { "a symbolic link" } else { "not a regular file" };
            let help = "specify a regular file, because the output is written atomically with a rename";
            return Err(BadInput::error(format!("`{name}` is {what}, and would be replaced"), help));
        }
        if self.force == Some(true) || existing.len() == 0 || self.kind.is_unedited(&self.path).unwrap_or(false) {
            return Ok(());
        }
        let why = if self.kind.mark().is_some() { ", and is not an unedited output of this command" } else { "" };
        let remedy = if self.force.is_some() { "overwrite the file with --force" } else { "remove the file" };
        Err(BadInput::error(format!("`{name}` already exists{why}"), format!("choose another name, or {remedy}")))
    }

    fn unwritable(&self, error: &io::Error) -> anyhow::Error {
        let title = format!("cannot write `{}`: {error}", self.path.display());
        BadInput::error(title, "choose a path in a directory that you can write to")
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the file atomically, with its mark.
    ///
    /// # Errors
    ///
    /// If the file can no longer be written, or a file that may not be replaced has appeared since the check.
    pub fn write(&self, content: impl Into<Vec<u8>>) -> Result<()> {
        let content = self.kind.marked(content);
        self.stream(&|file| file.write_all(&content))
    }

    /// As [`Destination::write`], for content that `fill` writes piece by piece. It gets no mark.
    pub(crate) fn stream(&self, fill: &dyn Fn(&mut dyn io::Write) -> io::Result<()>) -> Result<()> {
        self.check_existing()?;
        std::fs::create_dir_all(files::directory(&self.path))
            .and_then(|()| files::replace_with(&self.path, fill))
            .with_context(|| format!("cannot write `{}`", self.path.display()))
    }
}

/// Checks that the outputs of one command are different files, however their paths are spelled.
///
/// # Errors
///
/// [`BadInput`] if two are the same.
pub(crate) fn check_distinct<'a>(outputs: impl IntoIterator<Item = &'a Destination>) -> Result<()> {
    let mut seen = BTreeSet::new();
    for Destination { path, .. } in outputs {
        let directory = files::directory(path);
        let directory = if directory.exists() { directory.canonicalize() } else { std::path::absolute(directory) };
        if !seen.insert((directory?, path.file_name())) {
            let title = format!("`{}` was given for two outputs", path.display());
            return Err(BadInput::error(title, "use a different file for each output"));
        }
    }
    Ok(())
}

/// Creates a directory for outputs if necessary, and makes sure that files can be written to it.
///
/// # Errors
///
/// [`BadInput`] if they cannot.
pub fn prepare_directory(directory: &Path) -> Result<()> {
    fs::create_dir_all(directory).and_then(|()| probe(directory)).map_err(|error| {
        let title = format!("cannot write to the directory `{}`: {error}", directory.display());
        BadInput::error(title, "use a directory that you can write to, or a path where one can be created")
    })
}

/// Tests a directory by writing a temporary file to it. Its permissions alone would not reveal a read-only or full file
/// system.
fn probe(directory: &Path) -> io::Result<()> {
    let written = files::temporary_in(directory).and_then(|mut file| file.write_all(b"\n"));
    // The message of `tempfile` has the name of the temporary file, which means nothing to the user.
    written.map_err(|error| error.kind().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_appears_after_the_check_is_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("report.xml");
        let destination = Destination::check(&path, Kind::Junit).unwrap();
        fs::write(&path, "mine").unwrap();
        assert!(destination.write("report").is_err());
        assert_eq!(fs::read_to_string(path).unwrap(), "mine");
    }
}
