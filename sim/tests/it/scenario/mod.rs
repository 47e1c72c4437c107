//! Scenarios, run on small systems that are made for it.

mod availability;
mod faults;
mod frozen;
mod groups;
mod history_out;
mod images;
mod interim;
mod power;
mod restarts;
mod rules;
mod store;
mod timeline;
mod toy;
mod triggers;
mod vacuous;
