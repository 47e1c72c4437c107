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

/// The table of a root directory, by normalized path.
pub(crate) type Owners = BTreeMap<String, Ownership>;

/// The record of one file in the table.
#[derive(Clone, Copy)]
pub(crate) struct Ownership {
    pub permissions: u32,
    pub owner: Owner,
}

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

    let mut owners = Owners::new();
    for record in contents.bytes().split(|byte| *byte == 0).filter(|record| !record.is_empty()) {
        let record = path_from_bytes(record);
        let Some((name, ownership)) = parse_record(&record) else {
            return Err(format!("expected `MODE UID GID PATH` in `{}`, found {record:?}; correct it", path.display()));
        };
        owners.insert(name.to_owned(), ownership);
    }

    let owners = Arc::new(owners);
    parsed.insert(hash, owners.clone());
    Ok(Some(owners))
}

/// Parses a record such as `750 999 999 var/lib/redis` into its path and the rest.
fn parse_record(record: &str) -> Option<(&str, Ownership)> {
    let mut fields = record.splitn(4, ' ');
    let mode = u32::from_str_radix(fields.next()?, 8).ok()?;
    let user = fields.next()?.parse().ok()?;
    let group = fields.next()?.parse().ok()?;
    let path = fields.next()?;
    Some((path, Ownership { permissions: mode & 0o7777, owner: Owner { user, group } }))
}
