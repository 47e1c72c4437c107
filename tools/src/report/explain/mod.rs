//! What happened in a run, as a page for a browser or as a story for a terminal.
//!
//! | file | contents |
//! |---|---|
//! | `page` | the page, from the files in `page/`: its text, style and scripts |
//! | `pack` | the run as data for the page's script |
//! | `output` | what the programs of each node have printed |
//! | `spans` | faults, crashes and roles, from their beginnings to their ends |
//! | `linearization` | the picture of a history that is not linearizable |
//! | `cycle` | the picture of transactions that are not isolated |
//! | `story` | the few events that explain a failure, in sentences |

mod cycle;
pub(crate) mod linearization;
mod output;
mod pack;
pub(crate) mod page;
pub(crate) mod spans;
pub(crate) mod story;
