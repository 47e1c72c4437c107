//! Reports how bugs and metrics develop across commits: for a terminal, as Markdown, as JSON, and as an HTML page with
//! charts. The phrases that these formats share are in `words`.

mod chart;
pub(crate) mod json;
pub(crate) mod markdown;
pub(crate) mod page;
pub(crate) mod screen;
pub(crate) mod words;
