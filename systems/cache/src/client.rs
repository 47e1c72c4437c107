//! A client of any protocol.

use std::rc::Rc;
use std::time::Duration;

use seedbed::OpError;

use crate::{LineId, Params, Protocol, directory, look_aside, write_back};

/// The cache of the running client.
pub enum Cache {
    /// See [`directory`].
    Directory(Rc<directory::cache::Cache>),
    /// See [`write_back`].
    WriteBack(Rc<write_back::client::Cache>),
    /// See [`look_aside`].
    LookAside(Rc<look_aside::client::Client>),
}

impl Cache {
    /// The cache of the running client, which is the `index`-th.
    pub fn here(params: &Rc<Params>, index: usize) -> Cache {
        match params.protocol {
            Protocol::Directory => Cache::Directory(directory::cache::Cache::here(params)),
            Protocol::WriteBack => Cache::WriteBack(write_back::client::Cache::here(params)),
            Protocol::LookAside => Cache::LookAside(look_aside::client::Client::here(params, index)),
        }
    }

    /// Waits until no cache can have an older value than the client's last writes, and none of its earlier sessions is
    /// left.
    pub async fn settle(&self) {
        match self {
            Cache::Directory(_) => {}
            Cache::WriteBack(cache) => cache.settle().await,
            Cache::LookAside(client) => client.settle().await,
        }
    }

    /// Reads a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn read(&self, line: LineId, within: Duration) -> Result<u64, OpError> {
        match self {
            Cache::Directory(cache) => cache.read(line, within).await,
            Cache::WriteBack(cache) => cache.read(line, within).await,
            Cache::LookAside(client) => client.read(line, within).await,
        }
    }

    /// Writes a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`: nothing was written. [`OpError::Unknown`] if the value may be there, now or
    /// later.
    pub async fn write(&self, line: LineId, value: u64, within: Duration) -> Result<(), OpError> {
        match self {
            Cache::Directory(cache) => cache.write(line, value, within).await,
            Cache::WriteBack(cache) => cache.write(line, value, within).await,
            Cache::LookAside(client) => client.write(line, value, within).await,
        }
    }
}
