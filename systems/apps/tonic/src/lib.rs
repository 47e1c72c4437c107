//! The gRPC service: a session is a stream of requests, and a stream with a reply to each.

/// A request or a reply.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Line {
    #[prost(string, tag = "1")]
    pub text: String,
}

include!(concat!(env!("OUT_DIR"), "/example.Kv.rs"));
