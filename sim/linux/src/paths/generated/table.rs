//! The tables in which generated files are declared.

use crate::paths::{below, next_name};
use crate::process::Thread;

/// The path of a file, and the function that generates its text from what it describes. Unless stated otherwise, that
/// is the thread that reads it.
pub(super) type Generated<T = Thread> = (&'static str, fn(&T) -> String);

/// Generates the file at a path, if the table has one.
pub(super) fn text_of<'a, T: 'a>(
    files: impl IntoIterator<Item = &'a Generated<T>>,
    path: &str,
    subject: &T,
) -> Option<String> {
    let (_, generate) = files.into_iter().find(|(file, _)| *file == path)?;
    Some(generate(subject))
}

/// The entries that the files of a table give to a directory, possibly with duplicates.
pub(super) fn names_in<T>(files: &[(&'static str, T)], directory: &str) -> Vec<String> {
    files.iter().filter_map(|(file, _)| next_name(file, directory)).map(str::to_owned).collect()
}

/// Directories that have the same files, such as one for each processor.
pub(super) struct Directories<T: 'static> {
    /// The directory below which they all lie.
    pub parent: &'static str,
    /// The path of each, relative to the parent, with what it describes.
    pub members: fn(&Thread) -> Vec<(String, T)>,
    pub files: &'static [Generated<T>],
}

/// [`Directories`] of any type.
pub(super) trait Family {
    fn text_at(&self, thread: &Thread, path: &str) -> Option<String>;

    /// The entries that it gives to a directory, possibly with duplicates.
    fn names(&self, thread: &Thread, directory: &str) -> Vec<String>;
}

impl<T> Family for Directories<T> {
    fn text_at(&self, thread: &Thread, path: &str) -> Option<String> {
        let path = below(path, self.parent)?;
        (self.members)(thread).iter().find_map(|(member, subject)| text_of(self.files, below(path, member)?, subject))
    }

    fn names(&self, thread: &Thread, directory: &str) -> Vec<String> {
        let Some(directory) = below(directory, self.parent) else {
            return Vec::from_iter(next_name(self.parent, directory).map(str::to_owned));
        };
        let names_of = |(member, _): &(String, T)| match below(directory, member) {
            Some(inner) => names_in(self.files, inner),
            None => Vec::from_iter(next_name(member, directory).map(str::to_owned)),
        };
        (self.members)(thread).iter().flat_map(names_of).collect()
    }
}
