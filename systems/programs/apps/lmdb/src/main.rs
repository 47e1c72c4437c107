//! The threaded server, with its data in LMDB.

use std::fs::{self, File};

use heed::types::Str;
use heed::{CommitOrAbort, Env, EnvFlags, EnvOpenOptions, RoTxn, WithoutTls};

fn open(folder: &str) -> heed::Result<Env<WithoutTls>> {
    let mut flags = EnvFlags::empty();
    flags.set(EnvFlags::WRITE_MAP, store::has_flag("--write-map"));
    flags.set(EnvFlags::NO_META_SYNC, store::has_flag("--no-meta-sync"));
    // SAFETY: nothing else changes the files.
    let env = unsafe { EnvOpenOptions::new().read_txn_without_tls().map_size(1 << 30).flags(flags).open(folder) }?;
    // A process that was killed may have left a commit in the page cache only.
    env.force_sync()?;
    Ok(env)
}

fn main() -> heed::Result<()> {
    // LMDB cannot open a database whose creation a crash has cut short, and it syncs no folder.
    if !fs::exists("data")? {
        _ = fs::remove_dir_all("new");
        fs::create_dir("new")?;
        drop(open("new")?);
        File::open("new")?.sync_all()?;
        fs::rename("new", "data")?;
    }
    File::open(".")?.sync_all()?;
    let env = open("data")?;
    let opened = env.open_databases_and_commit(env.read_txn()?, |opener, transaction| {
        opener.open_database::<Str, Str>(transaction, None).map(CommitOrAbort::<_, ()>::Commit)
    });
    let values = opened?.unwrap_commit().expect("the main database exists");
    let get = |transaction: &RoTxn, key: &str| values.get(transaction, key).unwrap().unwrap_or_default().to_owned();
    Ok(threads::serve(|request| {
        if request.starts_with("get ") {
            return store::execute(request, |key| get(&env.read_txn().unwrap(), key)).0;
        }
        let mut transaction = env.write_txn().unwrap();
        let (reply, write) = store::execute(request, |key| get(&transaction, key));
        if let Some((key, value)) = write {
            values.put(&mut transaction, key, &value).and_then(|()| transaction.commit()).unwrap();
        }
        reply
    })?)
}
