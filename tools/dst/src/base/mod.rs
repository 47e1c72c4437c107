//! What all layers share: exit codes and errors, files and their formats, signals, child processes, the identity of the
//! build, the receiver of progress messages, sets of seeds, suggested commands, and small pieces of text.

pub(crate) mod build;
pub(crate) mod command_line;
pub(crate) mod cpu;
pub(crate) mod exit;
pub mod files;
pub(crate) mod format;
pub(crate) mod lines;
pub(crate) mod observer;
pub mod output;
pub(crate) mod seeds;
pub(crate) mod stop;
pub(crate) mod supervisor;
pub mod text;
