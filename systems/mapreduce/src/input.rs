//! The records of a split. A record that goes on in the next chunk belongs to the split in which it begins.

use std::time::Duration;

use dfs::client::{Client, Error};
use seedbed::planted;

use crate::scheduler::Split;

/// The lines that begin in a split, with their places in the file.
pub(super) async fn lines(
    client: &mut Client,
    split: &Split,
    chunk: u64,
    within: Duration,
) -> Result<Vec<(u64, String)>, Error> {
    let begin = u64::from(split.nth) * chunk;
    let end = (begin + chunk).min(split.len);
    // Whether a line begins with the split, the byte before it says.
    let from = begin.saturating_sub(1);
    let mut bytes = client.read(&split.file, from, (end - from) as usize, within).await?.to_vec();
    while !bytes.ends_with(b"\n") && from + (bytes.len() as u64) < split.len {
        if planted!("mapreduce.records-cut") {
            break;
        }
        let at = from + bytes.len() as u64;
        let more = client.read(&split.file, at, (split.len - at).min(chunk / 4) as usize, within).await?;
        let until = more.iter().position(|byte| *byte == b'\n').map_or(more.len(), |at| at + 1);
        bytes.extend(&more[..until]);
    }
    let mut lines = Vec::new();
    let mut at = from;
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        // The first piece ends a line that began before.
        if (at >= begin && at < end) && (at > from || from == begin) {
            lines.push((at, String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(line)).into_owned()));
        }
        at += line.len() as u64;
    }
    Ok(lines)
}
