//! The client library: the namespace, and the content of files.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use kit::retry::{Attempt, Backoff, Pause, retry};
use kit::session::{RequestId, Requests};
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{NodeId, OpError, node, planted, rand, rpc, time};

use crate::master::{Answer, Command, Found, Located, Master, Query, Reply};
use crate::messages::{ChunkService, PORT, Request};
use crate::namespace::NameError;
use crate::record::{Record, len_of, records};
use crate::server::masters;
use crate::{Handle, Params, messages};

/// The pause before another attempt.
const PAUSE: Pause = Pause::UpTo(Duration::from_millis(20));
/// After so many timeouts in a row a client waits longer for chunkservers.
const ROUND: usize = 4;

/// Why an operation has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The name is refused: nothing was done.
    #[error(transparent)]
    Name(#[from] NameError),
    /// No chunkserver has space: a part may have been written.
    #[error("no chunkserver has space for another chunk")]
    Full,
    /// A record is longer than a quarter of a chunk.
    #[error("a record of {0} bytes is longer than a quarter of a chunk")]
    TooLong(usize),
    /// The time was up.
    #[error(transparent)]
    Op(#[from] OpError),
}

impl From<Error> for OpError {
    /// For the history: what is refused had no effect.
    fn from(error: Error) -> OpError {
        match error {
            Error::Name(_) | Error::TooLong(_) => OpError::Failed,
            Error::Full => OpError::Unknown,
            Error::Op(error) => error,
        }
    }
}

/// A client. It performs one operation at a time, and caches chunk locations.
///
/// ```
/// use std::time::Duration;
/// use dfs::{Client, client::Error};
///
/// async fn greet(client: &mut Client) -> Result<(), Error> {
///     let within = Duration::from_secs(2);
///     client.create("greetings", within).await?;
///     client.write("greetings", 0, b"hello", within).await?;
///     assert_eq!(client.read("greetings", 1, 3, within).await?, b"ell"[..]);
///     let offset = client.append("greetings", b"a record", within).await?;
///     assert_eq!(client.records("greetings", within).await?[0].offset, offset);
///     Ok(())
/// }
/// ```
pub struct Client {
    params: Rc<Params>,
    master: rsm::Client<Master>,
    requests: Requests,
    reads: Rc<Backoff>,
    mutations: Rc<Backoff>,
    /// The cache of chunk locations, by file and chunk index.
    located: Map<(String, u32), (Instant, Located)>,
    /// The chunk that a record is appended to.
    last: Map<String, u32>,
    /// Which of a chunk's servers reads ask; any if there is none.
    asks: Option<usize>,
}

/// The result of a mutation.
enum Mutated {
    /// The data is there, from this offset on.
    At(u32),
    /// The chunk has no space for the record.
    Full,
}

impl Client {
    /// A client that knows nothing yet.
    pub fn new(params: &Rc<Params>) -> Client {
        Client {
            params: params.clone(),
            master: rsm::Client::new(masters(), params.timeouts()),
            requests: Requests::begin(),
            reads: Rc::new(Backoff::new(params.attempt(), ROUND)),
            // The primary may have to get a lease first.
            mutations: Rc::new(Backoff::new(10 * params.attempt(), ROUND).retransmitting(4 * params.attempt())),
            located: Map::new(),
            last: Map::new(),
            asks: None,
        }
    }

    /// From now on reads ask only the server of that number among those of each chunk. None: any that answers. For
    /// checks.
    pub fn ask_only(&mut self, nth: Option<usize>) {
        self.asks = nth;
    }

    /// Clears the cache of chunk locations.
    pub fn forget(&mut self) {
        self.located.clear();
    }

    /// The chunks that hold `len` bytes from an offset on, as far as their locations are cached. After an operation
    /// on these bytes, they are the chunks that it used.
    pub(super) fn cached_handles(&self, path: &str, offset: u64, len: usize) -> Vec<Handle> {
        let chunk = u64::from(self.params.chunk_bytes);
        let numbers = offset / chunk..(offset + len as u64).div_ceil(chunk);
        let cached = numbers.filter_map(|nth| self.located.get(&(path.to_owned(), nth as u32)));
        cached.map(|(_, located)| located.handle).collect()
    }

    /// Makes an empty file.
    ///
    /// # Errors
    ///
    /// [`Error::Name`], [`Error::Op`].
    pub async fn create(&mut self, path: &str, within: Duration) -> Result<(), Error> {
        self.name(Command::Create(path.to_owned()), within).await
    }

    /// Deletes a file, or all files of a directory. They can be renamed back for a while: see [`super::namespace`].
    ///
    /// # Errors
    ///
    /// As [`Client::create`].
    pub async fn delete(&mut self, path: &str, within: Duration) -> Result<(), Error> {
        self.name(Command::Delete(path.to_owned()), within).await
    }

    /// Gives a file or a directory another name, which must be free.
    ///
    /// # Errors
    ///
    /// As [`Client::create`].
    pub async fn rename(&mut self, from: &str, to: &str, within: Duration) -> Result<(), Error> {
        self.name(Command::Rename(from.to_owned(), to.to_owned()), within).await
    }

    /// Makes a copy-on-write snapshot of a file or a directory. Writes wait in the meantime.
    ///
    /// # Errors
    ///
    /// As [`Client::create`].
    pub async fn snapshot(&mut self, from: &str, to: &str, within: Duration) -> Result<(), Error> {
        self.name(Command::Snapshot(from.to_owned(), to.to_owned()), within).await
    }

    async fn name(&mut self, command: Command, within: Duration) -> Result<(), Error> {
        self.located.clear();
        self.last.clear();
        let deadline = time::now() + within;
        let done = retry(deadline, PAUSE, async || match self.master.execute(command.clone(), deadline).await {
            Ok(Reply::Done) => ControlFlow::Break(Ok(())),
            Ok(Reply::Refused(error)) => ControlFlow::Break(Err(error.into())),
            Ok(_) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(Err(error.into())),
        });
        done.await.unwrap_or(Err(OpError::Failed.into()))
    }

    /// The files below a directory; all for the empty name.
    ///
    /// # Errors
    ///
    /// [`Error::Op`].
    pub async fn list(&mut self, dir: &str, within: Duration) -> Result<Vec<String>, Error> {
        match self.master.query(Query::List(dir.to_owned()), time::now() + within).await? {
            Answer::Names(names) => Ok(names),
            _ => Err(OpError::Failed.into()),
        }
    }

    /// Whether a file or a directory may have that name.
    ///
    /// # Errors
    ///
    /// [`Error::Name`] says why not. [`Error::Op`].
    pub async fn check_free(&mut self, path: &str, within: Duration) -> Result<(), Error> {
        match self.master.query(Query::IsFree(path.to_owned()), time::now() + within).await? {
            Answer::IsFree(result) => Ok(result?),
            _ => Err(OpError::Failed.into()),
        }
    }

    /// How many chunks a file has; none if there is no such file.
    ///
    /// # Errors
    ///
    /// [`Error::Op`].
    pub async fn stat(&mut self, path: &str, within: Duration) -> Result<Option<u32>, Error> {
        match self.master.query(Query::Stat(path.to_owned()), time::now() + within).await? {
            Answer::Chunks(chunks) => Ok(chunks),
            _ => Err(OpError::Failed.into()),
        }
    }

    /// The length of a file in bytes.
    ///
    /// # Errors
    ///
    /// As [`Client::read`].
    pub async fn len(&mut self, path: &str, within: Duration) -> Result<u64, Error> {
        let Some(last) = self.stat(path, within).await?.ok_or(NameError::NotFound)?.checked_sub(1) else {
            return Ok(0);
        };
        let (_, len) = self.read_chunk(path, last, 0, 1, time::now() + within).await?;
        Ok(u64::from(last) * u64::from(self.params.chunk_bytes) + u64::from(len))
    }

    /// The chunkservers that have the chunk of that number now.
    ///
    /// # Errors
    ///
    /// As [`Client::read`].
    pub async fn hosts(&mut self, path: &str, nth: u32, within: Duration) -> Result<Vec<NodeId>, Error> {
        Ok(self.locate(path, nth, time::now() + within).await?.map_or_else(Vec::new, |located| located.servers))
    }

    /// How many chunks there are; 0 if the master does not answer.
    pub(super) async fn chunks(&mut self, within: Duration) -> u32 {
        let mut chunks = 0;
        for file in self.list("", within).await.unwrap_or_default() {
            chunks += self.stat(&file, within).await.ok().flatten().unwrap_or(0);
        }
        chunks
    }

    /// Whether all chunks are fully replicated.
    pub async fn is_healthy(&mut self, within: Duration) -> bool {
        matches!(self.master.query(Query::Health, time::now() + within).await, Ok(Answer::Healthy(true)))
    }

    /// Reads so many bytes from an offset on. Where nothing was written, there are zeros.
    ///
    /// # Errors
    ///
    /// `NotFound`; [`OpError::Failed`] after `within`.
    pub async fn read(&mut self, path: &str, offset: u64, len: usize, within: Duration) -> Result<Bytes, Error> {
        let deadline = time::now() + within;
        let mut bytes = Vec::with_capacity(len);
        while bytes.len() < len {
            let (nth, from, most) = self.place(offset + bytes.len() as u64, len - bytes.len());
            let (piece, _) = self.read_chunk(path, nth, from, most, deadline).await?;
            bytes.extend(&piece);
            bytes.resize(bytes.len() + most as usize - piece.len(), 0);
        }
        Ok(bytes.into())
    }

    /// The chunk of an offset, the offset in it, and how much of `len` bytes is in it.
    fn place(&self, offset: u64, len: usize) -> (u32, u32, u32) {
        let chunk = u64::from(self.params.chunk_bytes);
        let from = offset % chunk;
        ((offset / chunk) as u32, from as u32, (len as u64).min(chunk - from) as u32)
    }

    /// Reads a part of a chunk, as far as it goes. Returns the length of the chunk, too.
    async fn read_chunk(
        &mut self,
        path: &str,
        nth: u32,
        from: u32,
        len: u32,
        deadline: Instant,
    ) -> Result<(Bytes, u32), Error> {
        let backoff = self.reads.clone();
        let read = backoff.retry(deadline, PAUSE, async |attempt| {
            let located = match self.locate(path, nth, deadline).await {
                Ok(Some(located)) => located,
                Ok(None) => return ControlFlow::Break(Ok((Bytes::new(), 0))),
                Err(Error::Op(_)) => return ControlFlow::Continue(()),
                Err(error) => return ControlFlow::Break(Err(error)),
            };
            let mut servers = located.servers;
            match self.asks {
                // In the order of their numbers, so that each is asked once.
                Some(nth) => {
                    servers.sort_unstable();
                    servers = servers.get(nth % servers.len().max(1)).copied().into_iter().collect();
                }
                None if servers.is_empty() => {}
                None => {
                    // The nearest one is on the same machine.
                    let own = servers.iter().position(|server| *server == node::this());
                    let first = own.unwrap_or_else(|| rand::below(servers.len() as u64) as usize);
                    servers.rotate_left(first);
                }
            }
            for server in servers {
                let request = Request::Read { handle: located.handle, offset: from, len };
                let reply = attempt.call::<ChunkService>(server.port(PORT), &request).await;
                if let Some(messages::Reply::Data(bytes, len)) = reply {
                    return ControlFlow::Break(Ok((bytes, len)));
                }
            }
            self.located.remove(&(path.to_owned(), nth));
            ControlFlow::Continue(())
        });
        read.await.unwrap_or(Err(OpError::Failed.into()))
    }

    /// Where the chunk of that number is. None if nothing was written there.
    async fn locate(&mut self, path: &str, nth: u32, deadline: Instant) -> Result<Option<Located>, Error> {
        let key = (path.to_owned(), nth);
        if let Some((until, located)) = self.located.get(&key) {
            let mut is_fresh = time::now() < *until;
            if planted!("dfs.location-cache-never-expires") {
                is_fresh = true;
            }
            if is_fresh {
                return Ok(Some(located.clone()));
            }
        }
        seedbed::sometimes!(self.located.contains_key(&key), "dfs: a cached chunk location expires");
        let until = time::now() + self.params.location_ttl.duration();
        match self.master.query(Query::Locate(path.to_owned(), nth), deadline).await? {
            Answer::Found(Some(Found::At(located))) => {
                self.located.insert(key, (until, located.clone()));
                Ok(Some(located))
            }
            Answer::Found(Some(_)) => Ok(None),
            Answer::Found(None) => Err(NameError::NotFound.into()),
            _ => Err(OpError::Failed.into()),
        }
    }

    /// Writes bytes from an offset on. What goes into different chunks is written one after the other.
    ///
    /// # Errors
    ///
    /// Each [`Error`] but `TooLong`. After an error of the second chunk, the first one is written.
    pub async fn write(&mut self, path: &str, offset: u64, bytes: &[u8], within: Duration) -> Result<(), Error> {
        let deadline = time::now() + within;
        let mut done = 0;
        while done < bytes.len() {
            let (nth, from, len) = self.place(offset + done as u64, bytes.len() - done);
            let piece = Bytes::copy_from_slice(&bytes[done..done + len as usize]);
            let id = self.requests.next_id();
            let changed = self.mutate(id, (path, nth), Some(from), piece, deadline).await;
            changed.map_err(|error| match error {
                Error::Op(OpError::Failed) | Error::Name(_) if done > 0 => Error::Op(OpError::Unknown),
                error => error,
            })?;
            done += len as usize;
        }
        Ok(())
    }

    /// Appends a record, at least once, and returns where it is in the file.
    ///
    /// # Errors
    ///
    /// Each [`Error`]. After an error that is not of the name, the record may be there.
    pub async fn append(&mut self, path: &str, record: &[u8], within: Duration) -> Result<u64, Error> {
        let deadline = time::now() + within;
        let chunk = self.params.chunk_bytes;
        if len_of(record.len()) > chunk / 4 {
            return Err(Error::TooLong(record.len()));
        }
        let mut nth = match self.last.get(path) {
            Some(nth) => *nth,
            None => self.stat(path, within).await?.ok_or(NameError::NotFound)?.saturating_sub(1),
        };
        // An attempt may leave the record in a chunk that is then full: the copy in the next one has the same id.
        let id = self.requests.next_id();
        let mut was_tried = false;
        loop {
            self.last.insert(path.to_owned(), nth);
            match self.mutate(id, (path, nth), None, Bytes::copy_from_slice(record), deadline).await {
                Ok(Mutated::At(offset)) => return Ok(u64::from(nth) * u64::from(chunk) + u64::from(offset)),
                Ok(Mutated::Full) => nth += 1,
                // An earlier attempt may have left the record in the chunk before.
                Err(Error::Op(_) | Error::Name(_)) if was_tried => return Err(OpError::Unknown.into()),
                Err(error) => return Err(error),
            }
            was_tried = true;
        }
    }

    /// All records of a file, in order. A record that was appended twice is there twice, with the same id.
    ///
    /// # Errors
    ///
    /// As [`Client::read`].
    pub async fn records(&mut self, path: &str, within: Duration) -> Result<Vec<Record>, Error> {
        let deadline = time::now() + within;
        let chunks = self.stat(path, within).await?.ok_or(NameError::NotFound)?;
        let chunk = self.params.chunk_bytes;
        let mut all = Vec::new();
        for nth in 0..chunks {
            let (bytes, _) = self.read_chunk(path, nth, 0, chunk, deadline).await?;
            let begin = u64::from(nth) * u64::from(chunk);
            all.extend(records(&bytes).map(|record| Record { offset: begin + record.offset, ..record }));
        }
        Ok(all)
    }

    /// The chunk of that index, ready for a mutation: the next chunk is created, and a shared one is copied on write.
    async fn prepare(&mut self, path: &str, nth: u32, deadline: Instant) -> Result<Option<Located>, Error> {
        let until = time::now() + self.params.location_ttl.duration();
        match self.master.execute(Command::Prepare(path.to_owned(), nth), deadline).await? {
            Reply::Located(located) => {
                self.located.insert((path.to_owned(), nth), (until, located.clone()));
                Ok(Some(located))
            }
            Reply::TooFar(chunks) => {
                for before in chunks..nth {
                    self.master.execute(Command::Prepare(path.to_owned(), before), deadline).await?;
                }
                Ok(None)
            }
            Reply::Refused(error) => Err(error.into()),
            Reply::Full => Err(Error::Full),
            _ => Ok(None),
        }
    }

    /// Mutates a chunk: the data is pushed to all replicas first, then the primary orders the mutation.
    async fn mutate(
        &mut self,
        id: RequestId,
        (path, nth): (&str, u32),
        offset: Option<u32>,
        data: Bytes,
        deadline: Instant,
    ) -> Result<Mutated, Error> {
        let backoff = self.mutations.clone();
        let mut must_prepare = false;
        let mut is_sent = false;
        let mutated = backoff.retry(deadline, PAUSE, async |attempt| {
            let located = match must_prepare {
                true => self.prepare(path, nth, deadline).await,
                false => self.locate(path, nth, deadline).await,
            };
            let located = match located {
                Ok(located) => located,
                Err(Error::Op(_)) if !is_sent => return ControlFlow::Break(Err(OpError::Failed.into())),
                // Also if the name is gone: the file may have had the mutation before.
                Err(Error::Op(_) | Error::Name(_)) if is_sent => {
                    return ControlFlow::Break(Err(OpError::Unknown.into()));
                }
                Err(error) => return ControlFlow::Break(Err(error)),
            };
            must_prepare |= located.is_none();
            if let Some(located) = located.filter(|located| !located.servers.is_empty()) {
                // The first one may be out of reach.
                let first = if is_sent { rand::below(located.servers.len() as u64) as usize } else { 0 };
                is_sent = true;
                match self.ask_primary(attempt, located.servers[first], located, (id, offset, &data)).await {
                    Some(messages::Reply::Written(at)) => return ControlFlow::Break(Ok(Mutated::At(at))),
                    Some(messages::Reply::Full) => return ControlFlow::Break(Ok(Mutated::Full)),
                    refused => must_prepare = refused == Some(messages::Reply::AskMaster),
                }
            }
            self.located.remove(&(path.to_owned(), nth));
            ControlFlow::Continue(())
        });
        let mutated = mutated.await;
        mutated.unwrap_or(Err(if is_sent { OpError::Unknown } else { OpError::Failed }.into()))
    }

    /// Pushes the data of a mutation, and follows redirections until a server gives another reply.
    async fn ask_primary(
        &self,
        attempt: Attempt<'_>,
        mut primary: NodeId,
        Located { file, handle, mut version, mut servers, .. }: Located,
        (id, offset, data): (RequestId, Option<u32>, &Bytes),
    ) -> Option<messages::Reply> {
        let mut is_pushed = false;
        loop {
            is_pushed = is_pushed || self.push(id, data, &servers).await;
            let request = Request::Mutate { file, handle, version, id, offset };
            match attempt.call::<ChunkService>(primary.port(PORT), &request).await? {
                messages::Reply::Version(newer) => version = newer,
                messages::Reply::Primary(other) => primary = other,
                messages::Reply::NoData => {
                    // The master left out a member that it considered dead, and that member holds the lease now.
                    if !servers.contains(&primary) {
                        seedbed::reachable!("dfs: a client hears of a primary that the master has not named");
                        servers.push(primary);
                    }
                    is_pushed = false;
                }
                reply => return Some(reply),
            }
        }
    }

    /// Pushes data along a chain of all servers, beginning with any. False if one of them does not get it.
    async fn push(&self, id: RequestId, data: &Bytes, servers: &[NodeId]) -> bool {
        let mut next = servers.to_vec();
        next.rotate_left(rand::below(servers.len() as u64) as usize);
        let first = next.remove(0);
        let within = self.params.attempt() * servers.len() as u32;
        let push = Request::Push { id, data: data.clone(), next };
        rpc::call::<ChunkService>(first.port(PORT), &push, within).await == Ok(messages::Reply::Done)
    }
}
