//! The blocks of a replica's file and their checksums (GFS, section 5.2).

use bytes::Bytes;
use seedbed::collections::Set;
use seedbed::fs::File;
use seedbed::planted;

use super::{Replica, Store, StoreError, path_of};

/// A block that cannot be read so often is damaged.
const ATTEMPTS: u32 = 4;

/// The checksum of a block covers its place, so that a misdirected write is detected.
pub(super) fn checksum(file: u64, block: usize, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&(file ^ (block as u64) << 40).to_le_bytes()), bytes)
}

impl Store {
    /// Computes the length and the checksums after a mutation. Verifies the first and the last block, if parts of them
    /// stay.
    pub(super) async fn update_checksums(
        &self,
        replica: &mut Replica,
        offset: u32,
        bytes: &[u8],
    ) -> Result<(), StoreError> {
        let block = self.block;
        let end = offset + bytes.len() as u32;
        let len = replica.len.max(end);
        let first = offset / block;
        let last = end.div_ceil(block);
        let begin = first * block;
        let mut blocks = vec![0; ((last * block).min(len) - begin) as usize];
        // The blocks in between are replaced as a whole.
        for at in Set::from([first, last - 1]) {
            let from = at * block;
            let to = ((at + 1) * block).min(replica.len);
            let is_replaced = offset <= from && end >= to;
            if from < to && !is_replaced {
                let old = self.read_block(replica, at as usize).await?;
                let at = (from - begin) as usize;
                blocks[at..at + old.len()].copy_from_slice(&old);
            }
        }
        blocks[(offset - begin) as usize..(end - begin) as usize].copy_from_slice(bytes);
        replica.sums.resize(len.div_ceil(block) as usize, 0);
        for (at, block) in (first as usize..).zip(blocks.chunks(block as usize)) {
            replica.sums[at] = checksum(replica.file, at, block);
        }
        replica.len = len;
        Ok(())
    }

    /// Reads a block of a replica that nobody changes.
    async fn read_block(&self, replica: &Replica, at: usize) -> Result<Vec<u8>, StoreError> {
        let from = at as u32 * self.block;
        let path = path_of(replica.file);
        let mut lasts = false;
        let mut last = None;
        for _ in 0..ATTEMPTS {
            let mut bytes = vec![0; (replica.len - from).min(self.block) as usize];
            let read = async { File::open(&path).await?.read_exact_at(&mut bytes, u64::from(from)).await };
            let is_read = read.await.is_ok();
            if is_read && checksum(replica.file, at, &bytes) == replica.sums[at] {
                return Ok(bytes);
            }
            let found = is_read.then_some(bytes);
            lasts = found.is_some() && found == last;
            last = found;
        }
        Err(StoreError::Damaged(lasts))
    }

    pub(super) async fn read_range(&self, replica: &Replica, from: u32, to: u32) -> Result<Bytes, StoreError> {
        if from >= to {
            return Ok(Bytes::new());
        }
        if planted!("dfs.checksums-not-verified") {
            let mut bytes = vec![0; (to - from) as usize];
            let file = File::open(&path_of(replica.file)).await.map_err(|_| StoreError::Damaged(false))?;
            file.read_exact_at(&mut bytes, u64::from(from)).await.map_err(|_| StoreError::Damaged(false))?;
            return Ok(bytes.into());
        }
        let first = from / self.block;
        let begin = first * self.block;
        let mut bytes = vec![0; ((to.div_ceil(self.block) * self.block).min(replica.len) - begin) as usize];
        let path = path_of(replica.file);
        let read = async { File::open(&path).await?.read_exact_at(&mut bytes, u64::from(begin)).await };
        // The zeros of an attempt that has failed may look like a block of zeros.
        let is_read = read.await.is_ok();
        for (at, block) in (first as usize..).zip(bytes.chunks_mut(self.block as usize)) {
            if !is_read || checksum(replica.file, at, block) != replica.sums[at] {
                block.copy_from_slice(&self.read_block(replica, at).await?);
            }
        }
        let skipped = (from - begin) as usize;
        Ok(Bytes::from(bytes).slice(skipped..skipped + (to - from) as usize))
    }
}
