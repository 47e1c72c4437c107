//! Reads the stdout and stderr of a worker. A limited number of lines is passed to the observer, and the last lines of
//! the current run are kept in case they are needed to explain the worker's death.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, PipeReader, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use super::death;
use crate::base::observer::Observer;

/// The ASCII record separator, which a worker prints before the output of each run.
pub(crate) const MARK: u8 = 0x1e;

/// The number of lines that all workers together may show.
const MAX_SHOWN_LINES: usize = 200;
/// The number of lines that are kept of each run.
const MAX_KEPT_LINES: usize = 8;
/// The length at which a line is truncated.
const MAX_LINE_BYTES: usize = 1000;
/// The most bytes that are read at once.
const CHUNK_BYTES: usize = 64 << 10;

/// The shared destination of the output of all workers.
pub(crate) struct Shown {
    observer: Arc<dyn Observer>,
    left: AtomicUsize,
}

impl Shown {
    /// Passes the lines on to `observer`.
    pub(crate) fn new(observer: Arc<dyn Observer>) -> Arc<Shown> {
        Arc::new(Shown { observer, left: AtomicUsize::new(MAX_SHOWN_LINES) })
    }

    /// A destination that passes nothing on.
    pub(crate) fn muted(&self) -> Arc<Shown> {
        Arc::new(Shown { observer: self.observer.clone(), left: AtomicUsize::new(0) })
    }

    /// A copy that shows any number of lines, for a single run.
    pub(crate) fn unlimited(&self) -> Arc<Shown> {
        Arc::new(Shown { observer: self.observer.clone(), left: usize::MAX.into() })
    }

    #[allow(deprecated, reason = "the successor of `fetch_update` needs Rust 1.95")]
    fn line(&self, line: &str) {
        let take = |left: usize| left.checked_sub(1);
        match self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take) {
            Ok(1) => self.observer.say(&format!("{line}\n(further output of the runs is not shown)\n")),
            Ok(_) => self.observer.say(&format!("{line}\n")),
            Err(_) => {}
        }
    }
}

/// The output of one worker.
pub(crate) struct Output {
    tail: Arc<Mutex<VecDeque<String>>>,
    /// Never receives a message, but is disconnected when the reading thread ends.
    ended: Receiver<()>,
}

impl Output {
    /// Starts a thread that reads the pipe to its end.
    pub(crate) fn read(pipe: PipeReader, shown: Arc<Shown>) -> Output {
        let tail: Arc<Mutex<VecDeque<String>>> = Arc::default();
        let lines = tail.clone();
        let (end, ended) = mpsc::channel();
        thread::spawn(move || {
            let _end = end;
            let mut pipe = BufReader::with_capacity(CHUNK_BYTES, pipe);
            let mut line = Vec::new();
            while read_line(&mut pipe, &mut line) {
                handle_line(&line, &lines, &shown);
            }
            // An unterminated last line cannot be a mark, because a newline follows every mark.
            if !line.is_empty() {
                keep(&line, &mut lock(&lines), &shown);
            }
        });
        Output { tail, ended }
    }

    /// Waits for the remaining output after the worker has ended. Does not wait for children of the worker that keep
    /// the pipe open.
    pub(crate) fn wait(&self) {
        let _ = self.ended.recv_timeout(Duration::from_secs(1));
    }

    /// The last lines of the run that was made last, after the worker's end.
    pub(crate) fn last_lines(&self) -> Vec<String> {
        self.wait();
        lock(&self.tail).iter().cloned().collect()
    }
}

fn lock(tail: &Mutex<VecDeque<String>>) -> MutexGuard<'_, VecDeque<String>> {
    tail.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Handles a complete line. A mark at its end means that a new run begins, so the kept lines are discarded.
fn handle_line(line: &[u8], tail: &Mutex<VecDeque<String>>, shown: &Shown) {
    let mut tail = lock(tail);
    // Output without a final newline may precede the mark.
    let (line, is_mark) = match line.split_last() {
        Some((&MARK, before)) => (before, true),
        _ => (line, false),
    };
    if !(is_mark && line.is_empty()) {
        keep(line, &mut tail, shown);
    }
    if is_mark {
        tail.clear();
    }
}

/// Shows a line and appends it to the tail. A message that explains the worker's exit is never evicted from the tail,
/// so that the backtrace after it cannot displace it.
fn keep(line: &[u8], tail: &mut VecDeque<String>, shown: &Shown) {
    let line = String::from_utf8_lossy(line).into_owned();
    shown.line(&line);
    if tail.len() < MAX_KEPT_LINES {
        tail.push_back(line);
    } else if tail.front().is_some_and(|first| !death::explains_exit(first)) {
        tail.pop_front();
        tail.push_back(line);
    }
}

/// Reads a line, without its newline and truncated to [`MAX_LINE_BYTES`]. Returns false if the pipe ends before the
/// newline.
///
/// Newlines are found with `read_until`, which uses memchr. Speed matters, because a worker that floods its output
/// waits for this function, and that wait does not count towards its time limit.
fn read_line(pipe: &mut impl BufRead, line: &mut Vec<u8>) -> bool {
    line.clear();
    while let Ok(1..) = pipe.by_ref().take(CHUNK_BYTES as u64).read_until(b'\n', line) {
        let is_complete = line.pop_if(|last| *last == b'\n').is_some();
        // A mark is kept even in a truncated line.
        let has_mark = line.get(MAX_LINE_BYTES..).is_some_and(|cut| cut.contains(&MARK));
        line.truncate(MAX_LINE_BYTES);
        line.extend(has_mark.then_some(MARK));
        if is_complete {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::observer::{Progress, Silent};
    use std::io::{self, Write};

    #[derive(Default)]
    struct Screen(Mutex<String>);

    impl Observer for Screen {
        fn say(&self, text: &str) {
            self.0.lock().unwrap().push_str(text);
        }
        fn search(&self, _: u64) -> Box<dyn Progress + '_> {
            Box::new(Silent)
        }
    }

    /// Returns the stored lines and the forwarded output.
    fn read(text: &[u8]) -> (Vec<String>, String) {
        let (pipe, mut writer) = io::pipe().unwrap();
        let screen = Arc::new(Screen::default());
        let output = Output::read(pipe, Shown::new(screen.clone()));
        writer.write_all(text).unwrap();
        drop(writer);
        let kept = output.last_lines();
        let shown = screen.0.lock().unwrap().clone();
        (kept, shown)
    }

    #[test]
    fn only_the_last_run_is_kept_and_all_is_shown() {
        let (kept, shown) = read(b"\x1e\none\ntw\x1e\nthree\nfo");
        assert_eq!(kept, ["three", "fo"]);
        assert_eq!(shown, "one\ntw\nthree\nfo\n");
    }

    #[test]
    fn what_is_no_text_is_bounded_and_no_mark() {
        let (kept, _) = read(b"\x1e\none\ntwo\xff\x1e");
        assert_eq!(kept, ["one", "two\u{fffd}\u{1e}"]);
        let (kept, _) = read(&[MARK].repeat(1 << 20));
        assert_eq!(kept[0].len(), MAX_LINE_BYTES + 1);
        let (kept, _) = read(&[&b"x".repeat(1 << 20)[..], b"\x1e\nthree\n"].concat());
        assert_eq!(kept, ["three"]);
    }

    #[test]
    fn a_flood_is_bounded() {
        let (kept, shown) = read(&b"a line\n".repeat(10_000));
        assert_eq!(kept.len(), MAX_KEPT_LINES);
        assert_eq!(shown.lines().count(), MAX_SHOWN_LINES + 1);
        // A backtrace does not evict its error message.
        let (kept, _) = read(format!("a\nmemory allocation of 9 bytes failed\n{}", "b\n".repeat(100)).as_bytes());
        assert!(kept[0].starts_with("memory allocation") && kept.len() == MAX_KEPT_LINES, "{kept:?}");
        let (kept, _) = read(&b"x".repeat(1 << 20));
        assert_eq!(kept, ["x".repeat(MAX_LINE_BYTES)]);
    }
}
