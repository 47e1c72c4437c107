//! The requests of the shuffle: workers fetch the outputs of map tasks from each other.

use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use crate::job::Pair;
use crate::scheduler::Attempt;

/// The port of a worker.
pub const PORT: u16 = 5;

/// The service of a worker.
pub struct WorkerService;

impl Service for WorkerService {
    type Request = Fetch;
    /// None if the worker does not have it.
    type Reply = Option<Vec<Pair>>;
}

/// Asks for one partition of a map attempt's output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The attempt of the map task.
    pub attempt: Attempt,
    /// The number of the reduce task.
    pub part: u32,
}
