//! The integration tests of the systems and of their libraries, with a module for each. They are one program, so that
//! the code that they share is compiled and linked once.

mod cache;
mod dfs;
mod journal;
mod kv;
mod mapreduce;
mod metrics;
mod primary_backup;
mod raft;
mod ring;
mod rsm;
mod shardkv;
mod storage;
mod txn;
