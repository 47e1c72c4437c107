//! Random sequences of calls.

use std::path::Path;

use anyhow::Result;
use fastrand::Rng;

use crate::calls::{Caller, PAGE};
use crate::tree;

/// A sequence draws from one or two of these, so that its few calls meet. A verb that comes twice is twice as likely.
const THEMES: [&str; 10] = [
    "write write append append truncate open_trunc write_dsync write_back fsync fdatasync close",
    "cut cut append append truncate write_back fdatasync",
    "create create rename rename rename unlink fsync fdatasync sync_dir close",
    "mkdir mkdir rmdir move_dir move_dir create rename unlink fsync sync_dir",
    "link link exchange exchange rename unlink create fsync sync_dir",
    "allocate reserve punch zero write append write_back fdatasync",
    "store store store msync msync write append truncate write_back commit",
    "write_direct write_direct write_direct write_direct_dsync write append truncate commit",
    "punch punch zero write store write_direct write_back commit",
    "cut cut write_dsync write_direct write_direct_dsync truncate allocate store msync commit",
];
/// The file whose sync commits the journal of ext4 and XFS, without writing back the data of other files.
const BYSTANDER: &str = "y";
const SYNCS: [&str; 6] = ["fsync", "fsync", "fdatasync", "sync_dir", "sync_dir", "commit"];
const OFFSETS: [u64; 6] = [0, 0, 1000, 4096, 6000, 8192];
const LENGTHS: [u64; 5] = [100, 500, 4096, 4096, 5000];

/// Draws three to eight calls that succeed, by trying them in `top`. The last is a sync.
pub fn draw(rng: &mut Rng, top: &Path) -> Result<Vec<String>> {
    let mut caller = Caller::start(top)?;
    let verbs: Vec<&str> = [(); 2].map(|()| pick(rng, &THEMES)).iter().flat_map(|theme| theme.split(' ')).collect();
    let mut calls = Vec::<String>::new();
    let length = rng.usize(3..=8);
    while calls.len() < length {
        let verb = pick(rng, if calls.len() + 1 == length { &SYNCS } else { &verbs });
        let call = with_arguments(rng, verb, &caller.top, &calls)?;
        if calls.last() != Some(&call) && caller.call(&call).is_ok() {
            calls.push(call);
        }
    }
    Ok(calls)
}

fn pick<T: Copy>(rng: &mut Rng, among: &[T]) -> T {
    among[rng.usize(..among.len())]
}

fn with_arguments(rng: &mut Rng, verb: &str, top: &Path, earlier: &[String]) -> Result<String> {
    let paths = tree::paths(top)?;
    let (mut dirs, mut files): (Vec<&str>, Vec<&str>) =
        paths.iter().map(|path| &**path).filter(|path| *path != BYSTANDER).partition(|path| path.ends_with('/'));
    dirs.push("");
    if files.is_empty() {
        files.push("a");
    }
    // Mostly the file that was named last.
    let last = earlier.iter().flat_map(|call| call.split(' ')).rfind(|word| files.contains(word));
    let file = last.filter(|_| rng.u8(..3) > 0).unwrap_or(pick(rng, &files));
    let dir = Some(pick(rng, &dirs).trim_end_matches('/')).filter(|dir| !dir.is_empty()).unwrap_or(".");
    let new_file = format!("{}{}", pick(rng, &dirs), pick(rng, &["a", "b", "c"]));
    let new_dir = format!("{}{}", pick(rng, &dirs), pick(rng, &["d", "e", "f"]));
    let end = top.join(file).metadata().map_or(0, |found| found.len());
    let offset = pick(rng, &OFFSETS);
    let length = pick(rng, &LENGTHS);
    // Each write has a letter of its own.
    let letter = char::from(b'D' + earlier.len() as u8);
    Ok(match verb {
        "write" | "write_dsync" | "store" => format!("{verb} {file} {offset} {length} {letter}"),
        "write_direct" | "write_direct_dsync" => {
            format!("{verb} {file} {} {} {letter}", offset / PAGE * PAGE, length.next_multiple_of(PAGE))
        }
        "commit" => format!("write_dsync {BYSTANDER} {} 1 {letter}", earlier.len()),
        "append" => format!("write {file} {end} {length} {letter}"),
        "create" => format!("write {new_file} 0 {length} {letter}"),
        "cut" => format!("truncate {file} {}", end * rng.u64(1..8) / 8),
        "truncate" => format!("truncate {file} {}", pick(rng, &[offset, end + length])),
        "allocate" | "reserve" | "punch" | "zero" | "msync" => format!("{verb} {file} {offset} {length}"),
        "rename" | "link" => format!("{verb} {file} {new_file}"),
        "exchange" => format!("exchange {file} {}", pick(rng, &files)),
        "mkdir" => format!("mkdir {new_dir}"),
        "rmdir" => format!("rmdir {dir}"),
        "move_dir" => format!("rename {dir} {new_dir}"),
        "sync_dir" => format!("fsync {dir}"),
        "close" => verb.to_owned(),
        _ => format!("{verb} {file}"),
    })
}
