//! Terminal output. Results go to stdout, and everything else to stderr.
//!
//! Text is written with colours. The streams strip the colours if the output is not a terminal, or `NO_COLOR` is set. A
//! closed pipe (`| head`) is not an error: the command continues without output, because its exit code still matters.
//! Other control characters are escaped, because they may come from code under test. [Data](Console::data) is not.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anstream::{AutoStream, ColorChoice};
use anyhow::{Context, Result};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use seedbed::trace::escape::{self, Colors};
use serde::Serialize;

use crate::base::lines::Lines;
use crate::base::text::WIDTH;
use crate::commands::wrap::wrap;

struct Stream {
    writer: Box<dyn Write + Send>,
    colors: Colors,
}

impl Stream {
    fn write(&mut self, text: &str) -> io::Result<()> {
        self.writer.write_all(text.as_bytes())?;
        self.writer.flush()
    }
}

/// The destination of a command's output: standard output and standard error, or substitutes for them.
///
/// A console is cheap to clone, and can be shared between threads.
#[derive(Clone)]
pub struct Console {
    out: Arc<Mutex<Stream>>,
    err: Arc<Mutex<Stream>>,
    /// The original standard output, if that of the process has been redirected.
    raw_out: Option<Arc<File>>,
    /// The progress bar that is currently shown. It is hidden while other output is written.
    bar: Arc<Mutex<Option<ProgressBar>>>,
    /// Whether stderr is a terminal.
    is_interactive: bool,
    /// The widths of the streams that are terminals. Pipes and files get whole lines, for `grep`.
    out_columns: Option<usize>,
    err_columns: Option<usize>,
}

/// Text is never wrapped to fewer columns.
const MIN_COLUMNS: usize = 40;

fn columns_of(stream: impl AsFd) -> Option<usize> {
    terminal_size::terminal_size_of(stream).map(|(columns, _)| usize::from(columns.0).max(MIN_COLUMNS))
}

fn stream(writer: impl Write + Send + 'static, color: ColorChoice) -> Arc<Mutex<Stream>> {
    let colors = if color == ColorChoice::Never { Colors::Remove } else { Colors::Keep };
    Arc::new(Mutex::new(Stream { writer: Box::new(writer), colors }))
}

impl Console {
    /// The console of the process. It redirects all other writes to stdout, such as a system's `println!`, to stderr,
    /// so that they cannot corrupt JSON output.
    ///
    /// # Errors
    ///
    /// If the process has no file descriptor left.
    pub(crate) fn terminal() -> Result<Console> {
        let out = io::stdout();
        let err = io::stderr();
        let out_color = AutoStream::choice(&out);
        let err_color = AutoStream::choice(&err);
        let original_out = File::from(out.as_fd().try_clone_to_owned().context("cannot redirect standard output")?);
        nix::unistd::dup2_stdout(&err).context("cannot redirect standard output")?;
        let original_out = Arc::new(original_out);
        Ok(Console {
            raw_out: Some(original_out.clone()),
            bar: Arc::default(),
            is_interactive: err.is_terminal(),
            out_columns: columns_of(&original_out),
            err_columns: columns_of(&err),
            out: stream(original_out, out_color),
            err: stream(err, err_color),
        })
    }

    /// The console of a worker process, whose only output comes from the system under test.
    pub(crate) fn of_worker() -> Console {
        Console::new(io::stdout(), io::stderr())
    }

    /// Creates a console that writes results to `out` and diagnostics to `err`, without colours or a progress bar.
    pub fn new(out: impl Write + Send + 'static, err: impl Write + Send + 'static) -> Console {
        Console {
            out: stream(out, ColorChoice::Never),
            err: stream(err, ColorChoice::Never),
            bar: Arc::default(),
            raw_out: None,
            is_interactive: false,
            out_columns: None,
            err_columns: None,
        }
    }

    /// Treats both streams as terminals that are `columns` wide, so that text is wrapped to fit.
    #[must_use]
    pub fn with_columns(self, columns: usize) -> Console {
        let columns = Some(columns.max(MIN_COLUMNS));
        Console { out_columns: columns, err_columns: columns, ..self }
    }

    /// A console that writes its results to stderr too.
    pub(crate) fn on_stderr(&self) -> Console {
        Console { out: self.err.clone(), out_columns: self.err_columns, ..self.clone() }
    }

    /// The standard output of the process, for bytes that must not be changed.
    pub(crate) fn raw_stdout(&self) -> io::Result<File> {
        let stdout = io::stdout();
        let descriptor = match &self.raw_out {
            Some(original) => original.as_fd(),
            None => stdout.as_fd(),
        };
        descriptor.try_clone_to_owned().map(File::from)
    }

    /// The width of stdout, if it is a terminal.
    pub(crate) fn columns(&self) -> Option<usize> {
        self.out_columns
    }

    /// The width of stderr, if it is a terminal.
    pub(crate) fn error_columns(&self) -> Option<usize> {
        self.err_columns
    }

    /// The width for paragraphs and lists on stdout.
    pub fn width(&self) -> usize {
        self.out_columns.map_or(WIDTH, |columns| columns.min(WIDTH))
    }

    /// Writes text for a reader to stdout, wrapped if stdout is a terminal.
    ///
    /// # Errors
    ///
    /// As [`Console::print_unwrapped`].
    pub(crate) fn print(&self, text: impl Into<Lines>) -> Result<()> {
        self.print_unwrapped(&fit(&text.into(), self.out_columns))
    }

    /// Writes to stdout without wrapping: for traces, and for lines that imitate those of another tool.
    ///
    /// # Errors
    ///
    /// If the text cannot be written, except to a closed pipe.
    pub fn print_unwrapped(&self, text: &str) -> Result<()> {
        ignore_closed_pipe(self.with_bar_hidden(|| write(&self.out, text)))
    }

    /// Writes the contents of a file to stdout, such as a scenario or a script, exactly as they are.
    ///
    /// # Errors
    ///
    /// As [`Console::print_unwrapped`].
    pub(crate) fn data(&self, text: &str) -> Result<()> {
        ignore_closed_pipe(self.with_bar_hidden(|| lock(&self.out).write(text)))
    }

    /// Writes a value to stdout as one line of JSON. Its escapes are those of JSON, so the value does not change.
    ///
    /// # Errors
    ///
    /// As [`Console::print`].
    pub(crate) fn json(&self, value: &impl Serialize) -> Result<()> {
        let line = serde_json::to_string(value).context("cannot serialize the output as JSON")?;
        self.print_unwrapped(&(line + "\n"))
    }

    /// Writes to stderr. Errors are ignored, because there is nowhere left to report them.
    pub fn say(&self, text: impl Into<Lines>) {
        let _ = self.with_bar_hidden(|| write(&self.err, &fit(&text.into(), self.err_columns)));
    }

    /// Shows a progress bar until [`Console::remove_bar`] is called, if the console is a terminal.
    pub(crate) fn progress_bar(&self, length: u64) -> Option<ProgressBar> {
        if !self.is_interactive {
            return None;
        }
        let style = ProgressStyle::with_template("{bar:30.green} {wide_msg}").expect("a valid template");
        let bar = ProgressBar::with_draw_target(Some(length), ProgressDrawTarget::stderr_with_hz(5)).with_style(style);
        *self.bar.lock().unwrap_or_else(PoisonError::into_inner) = Some(bar.clone());
        Some(bar)
    }

    /// Removes a progress bar from the screen.
    pub(crate) fn remove_bar(&self, bar: &ProgressBar) {
        *self.bar.lock().unwrap_or_else(PoisonError::into_inner) = None;
        bar.finish_and_clear();
    }

    /// Calls `write` while the progress bar, if there is one, is hidden.
    fn with_bar_hidden<R>(&self, write: impl FnOnce() -> R) -> R {
        match &*self.bar.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(bar) => bar.suspend(write),
            None => write(),
        }
    }
}

/// Wraps text if the stream has a width.
fn fit(text: &Lines, columns: Option<usize>) -> String {
    columns.map_or_else(|| text.to_string(), |columns| wrap(text, columns))
}

fn write(stream: &Mutex<Stream>, text: &str) -> io::Result<()> {
    let mut stream = lock(stream);
    let escaped = escape::for_terminal(text, stream.colors);
    stream.write(&escaped)
}

fn lock(stream: &Mutex<Stream>) -> MutexGuard<'_, Stream> {
    stream.lock().unwrap_or_else(PoisonError::into_inner)
}

fn ignore_closed_pipe(written: io::Result<()>) -> Result<()> {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("cannot write to standard output"),
        _ => Ok(()),
    }
}
