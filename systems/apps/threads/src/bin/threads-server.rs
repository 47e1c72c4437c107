//! A key/value server with a thread for each connection.

use store::Store;

fn main() -> std::io::Result<()> {
    let store = Store::open()?;
    let splits_appends = store::has_flag("--split-appends");
    threads::serve(|request| match request.split(' ').collect::<Vec<_>>()[..] {
        // A planted bug: the lock is free between the read and the write, for some instructions and no system call.
        ["append", key, text] if splits_appends => {
            let old = store.apply(&format!("get {key}"));
            store.commit(&format!("set {key} {}{text}", old.trim_start_matches("value ")))
        }
        _ => store.commit(request),
    })
}
