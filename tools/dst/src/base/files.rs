//! Replaces files atomically, and reads inputs that may be endless streams. Output files that the user has named are
//! written through [`super::output`], which also protects existing files.

use std::fs::{File, Permissions};
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use seedbed::text_file;
use tempfile::{Builder, NamedTempFile};

/// The most that is read from a pipe or a device, which may never end. It suffices for a million operations.
const MAX_STREAM_MIB: u64 = 256;

/// The largest regular file that is read. Checking a history of this size takes several times as much memory.
const MAX_FILE_MIB: u64 = 1024;

/// Writes a file atomically, and replaces an existing one.
///
/// # Errors
///
/// If the directory does not exist or cannot be written to.
pub(crate) fn replace(file: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    replace_with(file, &|staged| staged.write_all(content.as_ref()))
}

/// As [`replace`], for content that `fill` writes piece by piece.
pub(super) fn replace_with(file: &Path, fill: &dyn Fn(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
    let mut buffered = BufWriter::new(temporary_in(directory(file))?);
    fill(&mut buffered)?;
    let staged = buffered.into_inner()?;
    staged.as_file().sync_all()?;
    staged.persist(file)?;
    Ok(())
}

/// Reads an input that the user has named.
///
/// # Errors
///
/// If it cannot be read, or exceeds [`MAX_FILE_MIB`]. Anything but a regular file has the limit of [`read_stream`].
pub(crate) fn read(path: &Path) -> io::Result<Vec<u8>> {
    if !path.is_file() {
        return read_stream(File::open(path)?);
    }
    let mib = path.metadata()?.len().div_ceil(1 << 20);
    if mib > MAX_FILE_MIB {
        let why = format!("expected at most {MAX_FILE_MIB} MiB, found {mib} MiB");
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    std::fs::read(path)
}

/// As [`read`], for text that the user may have saved with any editor.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(text_file::decode(&read(path)?)?)
}

/// Reads a pipe or a device to its end.
///
/// # Errors
///
/// If it cannot be read, or has more than [`MAX_STREAM_MIB`].
pub(crate) fn read_stream(stream: impl Read) -> io::Result<Vec<u8>> {
    let limit = MAX_STREAM_MIB << 20;
    let mut bytes = Vec::new();
    let length = stream.take(limit + 1).read_to_end(&mut bytes)?;
    if length as u64 > limit {
        let why = format!("expected at most {MAX_STREAM_MIB} MiB from a pipe or a device, found more");
        return Err(io::Error::new(ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// Whether the name of a file ends in an extension, in any case.
pub fn has_extension(file: &Path, extension: &str) -> bool {
    file.extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
}

/// The directory that a file is in.
pub fn directory(file: &Path) -> &Path {
    file.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Creates a temporary file in a directory. The file is deleted when the value is dropped.
pub(super) fn temporary_in(directory: &Path) -> io::Result<NamedTempFile> {
    temporary(0o666).tempfile_in(directory)
}

/// A builder of temporary files and directories. They are private by default, but what is renamed into place needs
/// ordinary permissions: `mode`, less the umask.
pub(crate) fn temporary(mode: u32) -> Builder<'static, 'static> {
    let mut builder = Builder::new();
    builder.prefix(".dst-").suffix(".tmp").permissions(Permissions::from_mode(mode));
    builder
}
