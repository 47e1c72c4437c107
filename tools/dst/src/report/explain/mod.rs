//! What happened in a run, as a page for a browser or as a narrative for a terminal.
//!
//! | file | contents |
//! |---|---|
//! | `page` | the page, from the files in `page/`: its text, style and scripts |
//! | `pack` | the run as data for the page's script |
//! | `series` | the states of the nodes and the fields of their events, for the page's tables of replicas |
//! | `output` | what the programs of each node have printed |
//! | `damage` | the writes that an operation has missed |
//! | `exchange` | the requests and replies of an operation |
//! | `labels` | the words beside the arrows of the page |
//! | `losses` | the data that a disk lost in each power loss |
//! | `spans` | faults, crashes and roles, from their beginnings to their ends |
//! | `linearization` | the picture of a history that is not linearizable |
//! | `cycle` | the picture of transactions that are not isolated |
//! | `narrative` | the few events that explain a failure, in sentences |

mod cycle;
mod damage;
mod exchange;
mod labels;
mod latency;
pub(crate) mod linearization;
mod losses;
pub(crate) mod narrative;
mod output;
mod pack;
pub(crate) mod page;
pub(crate) mod series;
pub(crate) mod spans;
