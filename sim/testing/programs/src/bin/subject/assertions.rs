//! Writes lines as Antithesis' SDK does.

use std::fs::{self, File};
use std::io::Write;
use std::{env, thread};

/// Copies `/etc/assertions`: at once and appending, as the SDK 0.4 opens its file, or else as 0.2 does, which truncates
/// and writes in pieces. That takes a thread for each line.
pub fn assertions(is_old: bool) {
    let path = env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").unwrap();
    let text = fs::read("/etc/assertions").unwrap();
    let mut file = &File::options().create(true).write(true).append(!is_old).truncate(is_old).open(path).unwrap();
    if !is_old {
        return file.write_all(&text).unwrap();
    }
    thread::scope(|scope| {
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            scope.spawn(move || line.chunks(9).for_each(|piece| file.write_all(piece).unwrap()));
        }
    });
}
