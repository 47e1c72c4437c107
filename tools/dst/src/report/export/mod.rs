//! A run in the formats of other tools.
//!
//! | file | contents |
//! |---|---|
//! | `pcap` | messages as UDP and TCP packets, for Wireshark |
//! | `perfetto` | tasks, messages and faults on a timeline, for Perfetto |
//! | `history` | the operations of clients, for other checkers: JSON lines and Jepsen's EDN |

pub(crate) mod history;
pub(crate) mod pcap;
pub(crate) mod perfetto;
