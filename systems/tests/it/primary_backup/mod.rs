//! Primary/backup.

mod labs;
mod metrics;
mod params;
mod scenarios;
mod transcripts;
