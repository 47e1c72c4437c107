//! Finds races between the requests of a sequential suite.
//!
//! A *pair* is a request that changes data, together with a *rival*: its copy, a later request, or its own job. An
//! attempt sends one of the two, *holds* it before one of its writes, and sends the other meanwhile. The data must then
//! be that of one of the two *serial orders*, in which the second request begins after the first and its jobs have
//! ended. The suite only provides the requests, and the data on which they run.
//!
//! RaceDB (IEEE S&P 2025) also compares serial and concurrent replays, and ReqRacer (ESEC/FSE 2021) also replays
//! recorded pairs and copies with delays.
//!
//! | file | contents |
//! |---|---|
//! | `writes` | the calls before which a request can be held |
//! | `candidates`, `pairs` | the requests of a baseline that change data; their pairs, and the points of these |
//! | `users` | whether two requests come from the same user |
//! | `driver` | sends the requests of a pair in place of the suite |
//! | `serial` | the control experiments: each request alone, and both serial orders |
//! | `rule`, `replies` | which data and statuses are allowed; the status for which a whole reply stands |
//! | `interleaving` | the execution with the hold |
//! | `judge` | the verdict, and its report |

mod candidates;
mod driver;
mod interleaving;
mod judge;
mod pairs;
mod replies;
mod rule;
mod serial;
mod users;
mod writes;

pub(super) use judge::try_race;
pub(super) use pairs::{Pairs, RacePoint};
pub(super) use serial::{Serial, Untried};
