//! The trends across commits: for a terminal, as Markdown, as JSON, and as a page with charts. All share their `words`.

mod chart;
pub(crate) mod json;
pub(crate) mod markdown;
pub(crate) mod page;
pub(crate) mod screen;
pub(crate) mod words;
