//! The frames of Go code, which has no unwind tables and only compressed debug information.

use super::FunctionTable;
use super::pclntab::GoFunction;
use crate::elf::Frame;

/// How a [`Frame`] begins the path of a file of Go's standard library.
pub const GOROOT: &str = "$GOROOT/";

/// A function that each program has, and its file in the standard library.
const LANDMARK: (&str, &str) = ("runtime.main", "runtime/proc.go");

/// The directories of the standard library in which goroutines usually wait or synchronize. With `-trimpath`, nothing
/// but these names tells its files from those of a module.
const STANDARD: &str = "bufio context crypto database encoding fmt internal io log math net os reflect runtime sync \
                        syscall testing time vendor";

impl<'a> FunctionTable<'a> {
    /// The function at an address, after those that are inlined there.
    pub(crate) fn frames(&self, function: &GoFunction<'a>, address: u64, is_in_executable: bool) -> Vec<Frame> {
        let root = self.standard_library().unwrap_or_default();
        let is_standard = |path: &&str| {
            !root.is_empty() || STANDARD.split(' ').any(|name| path.split_once('/').is_some_and(|(top, _)| top == name))
        };
        let frames = self.lines(function, address).into_iter().map(|line| {
            let path = String::from_utf8_lossy(line.file);
            let standard = path.strip_prefix(root).filter(is_standard).map(|path| format!("{GOROOT}{path}"));
            let site = Some((standard.unwrap_or_else(|| path.to_string()), line.number));
            Frame { function: String::from_utf8_lossy(line.function).into_owned(), site, is_in_executable }
        });
        frames.collect()
    }

    /// The directory that had the sources of the standard library, with a slash at its end.
    fn standard_library(&self) -> Option<&'a str> {
        let function = self.function_named(LANDMARK.0)?;
        let line = self.lines(&function, function.addresses.start).pop()?;
        str::from_utf8(line.file).ok()?.strip_suffix(LANDMARK.1)
    }
}
