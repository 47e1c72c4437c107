//! The table of the owners and the modes in a root directory.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use seedbed_core::devices::disk::{Owner, path_from_bytes};
use seedbed_core::programs::Executables;

use super::files::{self, Entry, Found, Links};

/// The name of the file at the top of a [root directory](crate::program::Program::root) that states the owners and the
/// modes of its files. An image can thus be unpacked without privileges.
///
/// The file has the output of `find -printf '%m %U %G %P\0'`. The last record of a path applies. A path without a
/// record belongs to root, and has mode 644 or 755. Only a program with a [user](crate::program::Program::user) is
/// affected.
pub const OWNERS: &str = ".seedbed-owners";

/// The permissions and the owner of each normalized path.
pub(crate) type Owners = BTreeMap<String, (u32, Owner)>;

/// Reads the table of a root directory, if it has one.
pub(crate) fn read(host: &Executables, root: &Path) -> Result<Option<Arc<Owners>>, String> {
    /// The tables by the hashes of their files. Each health check starts a program, and a table may be large.
    static PARSED: Mutex<BTreeMap<Option<u128>, Arc<Owners>>> = Mutex::new(BTreeMap::new());

    let path = root.join(OWNERS);
    let Ok(Found { entry: Entry::File(file), .. }) = files::status(host, &path, Links::Keep) else { return Ok(None) };
    let unreadable = |error| format!("cannot read `{}`: {error}", path.display());
    let contents = file.read().map_err(unreadable)?;
    let hash = file.hash().map_err(unreadable)?;
    let mut parsed = PARSED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = parsed.get(&hash) {
        return Ok(Some(known.clone()));
    }

    let invalid =
        |record| format!("expected `MODE UID GID PATH` in `{}`, found {record:?}; correct it", path.display());
    let records = contents.bytes().split(|byte| *byte == 0).filter(|record| !record.is_empty()).map(path_from_bytes);
    let owners = records.map(|record| parse(&record).ok_or_else(|| invalid(record))).collect::<Result<_, _>>()?;
    Ok(Some(parsed.entry(hash).or_insert(Arc::new(owners)).clone()))
}

fn parse(record: &str) -> Option<(String, (u32, Owner))> {
    let mut fields = record.splitn(4, ' ');
    let mut number = |radix| u32::from_str_radix(fields.next()?, radix).ok();
    let mode = number(8)? & 0o7777;
    let owner = Owner { user: number(10)?, group: number(10)? };
    Some((fields.next()?.to_owned(), (mode, owner)))
}
