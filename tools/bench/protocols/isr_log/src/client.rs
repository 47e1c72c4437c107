//! A client guesses the leader of each partition, and stays with it for as long as it answers.

use std::rc::Rc;
use std::time::Duration;

use seedbed::key_value::{self, KeyValueClient};
use seedbed::models::KvRet;
use seedbed::{NodeId, OpError, node, rand, rpc};

use crate::Params;
use crate::messages::{Answer, STORE_PORT, Store, partition_of};

const TIMEOUT: Duration = Duration::from_millis(250);

pub(crate) struct Client {
    brokers: Vec<NodeId>,
    /// By partition.
    leaders: Vec<Option<NodeId>>,
}

impl KeyValueClient for Client {
    type Params = Params;
    const DEDUPLICATES: bool = true;

    fn new(params: &Rc<Params>) -> Client {
        Client { brokers: node::of_role("broker"), leaders: vec![None; params.partitions] }
    }

    async fn attempt(&mut self, request: &key_value::Request) -> Result<KvRet, OpError> {
        let partition = partition_of(request.op.key(), self.leaders.len());
        let guess = &mut self.leaders[partition];
        let broker = *guess.get_or_insert_with(|| self.brokers[rand::below(self.brokers.len() as u64) as usize]);
        *guess = match rpc::call::<Store>(broker.port(STORE_PORT), request, TIMEOUT).await {
            Ok(Answer::Value(value)) => return Ok(KvRet::Value(value)),
            Ok(Answer::Done) => return Ok(KvRet::Done),
            Ok(Answer::TryAgain(leader)) => leader,
            Err(_) => None,
        };
        // Even after a refusal, the broker may become the leader and accept a duplicate of the request.
        Err(OpError::Unknown)
    }
}
