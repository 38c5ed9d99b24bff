//! Shows the progress of a command in one line on standard error, which is overwritten in place. The line appears only
//! on a terminal.

use std::fmt;
use std::io::{self, IsTerminal, Write as _};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::terminal::memory::resident_at_most;
use crate::terminal::output::bytes;

/// The shortest time between two updates of the progress line.
const EVERY: Duration = Duration::from_millis(100);

/// The progress line of a command. Dropping this value clears the line.
pub struct Line {
    shared: Arc<Shared>,
    began: Instant,
    /// The thread that writes the progress line, if it is shown. It writes at short intervals, so that the seconds in
    /// the line advance even if there is no other progress.
    writer: Option<JoinHandle<()>>,
    /// Whether the line is shown without such a thread.
    is_direct: bool,
}

struct Shared {
    progress: Mutex<Progress>,
    ended: Condvar,
}

/// The last reported progress.
#[derive(Default)]
struct Progress {
    text: String,
    reported_at: Option<Instant>,
    is_over: bool,
}

impl Line {
    /// Creates a progress line for the task called `what`.
    pub fn new(what: &str) -> Self {
        if io::stderr().is_terminal() { Self::shown(what, write) } else { Self::hidden() }
    }

    /// Creates a progress line that has only the reported text, and no thread that adds the time. This is for programs
    /// that measure their own processor time.
    pub fn direct() -> Self {
        let mut line = Self::hidden();
        line.is_direct = io::stderr().is_terminal();
        line
    }

    /// Creates a progress line that is never shown.
    pub fn hidden() -> Self {
        let shared = Shared { progress: Mutex::default(), ended: Condvar::new() };
        Self { shared: Arc::new(shared), began: Instant::now(), writer: None, is_direct: false }
    }

    fn shown(what: &str, write: impl Fn(&str) + Send + 'static) -> Self {
        let mut line = Self::hidden();
        let (shared, what, began) = (line.shared.clone(), what.to_owned(), line.began);
        let writer = std::thread::Builder::new().name("progress".to_owned());
        // If no thread can be started, there is no progress line. The task itself matters more.
        line.writer = writer.spawn(move || shared.show(&what, began, write)).ok();
        line
    }

    /// Shows how many pieces of the task are done. `of` is the number of all pieces.
    pub fn tell(&self, done: u32, of: u32) {
        self.set(format!("{done} of {of} done"));
    }

    /// Shows how many runs have ended. `of` is the number of all runs.
    pub fn runs(&self, ended: u32, of: u32) {
        self.set(format!("{ended} of {of} runs"));
    }

    /// Reports the progress in words. `text` is called at most once every 100 ms, and never if the line is hidden.
    pub fn show_text(&self, text: impl FnOnce() -> String) {
        let is_due =
            |progress: &Progress| progress.reported_at.is_none_or(|reported_at| reported_at.elapsed() >= EVERY);
        let is_shown = self.is_direct || self.writer.is_some();
        if is_shown && self.shared.progress.lock().is_ok_and(|progress| is_due(&progress)) {
            self.set(text());
        }
    }

    /// Reports the progress in words, as [`Line::show_text`] does.
    pub fn show(&self, text: fmt::Arguments<'_>) {
        self.show_text(|| text.to_string());
    }

    fn set(&self, text: String) {
        if self.is_direct {
            write(&format!("\r\x1b[K{text}"));
        }
        if let Ok(mut progress) = self.shared.progress.lock() {
            (progress.text, progress.reported_at) = (text, Some(Instant::now()));
        }
    }

    /// Clears the progress line. Then writes the running time and the highest memory use to standard error, unless the
    /// command prints JSON. These numbers are not part of the result, since they differ from run to run.
    pub fn end(self, json: bool) {
        let took = self.began.elapsed();
        drop(self);
        if !json {
            let peak =
                resident_at_most().map_or_else(String::new, |peak| format!(", {} resident at most", bytes(peak)));
            write(&format!("wall clock {:.1} s{peak}\n", took.as_secs_f64()));
        }
    }
}

impl Shared {
    fn show(&self, what: &str, began: Instant, write: impl Fn(&str)) {
        let mut written = String::new();
        let Ok(mut progress) = self.progress.lock() else { return };
        while !progress.is_over {
            let Ok((later, _)) = self.ended.wait_timeout_while(progress, EVERY, |progress| !progress.is_over) else {
                return;
            };
            progress = later;
            let line = format!("{what}: {}, {} s", progress.text, began.elapsed().as_secs());
            if line != written && !progress.is_over && !progress.text.is_empty() {
                write(&format!("\r\x1b[K{line}"));
                written = line;
            }
        }
        if !written.is_empty() {
            write("\r\x1b[K");
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        if let Ok(mut progress) = self.shared.progress.lock() {
            progress.is_over = true;
            if self.is_direct && progress.reported_at.is_some() {
                write("\r\x1b[K");
            }
        }
        self.shared.ended.notify_one();
        if let Some(writer) = self.writer.take() {
            // Ignore a failure of the thread: the result does not depend on it.
            let _ = writer.join();
        }
    }
}

fn write(text: &str) {
    let mut err = io::stderr().lock();
    // If standard error cannot be written, there is no way to report that.
    let _ = err.write_all(text.as_bytes()).and_then(|()| err.flush());
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn progress_line_updates_until_cleared() {
        let (sender, written) = channel();
        let line = Line::shown("detect", move |text| sender.send(text.to_owned()).expect("somebody reads"));
        line.runs(3, 60);
        let next = || written.recv_timeout(Duration::from_secs(30)).expect("the line is written");
        let (first, later) = (next(), next());
        for shown in [&first, &later] {
            assert!(shown.starts_with("\r\x1b[Kdetect: 3 of 60 runs, ") && shown.ends_with(" s"), "{shown:?}");
        }
        assert_ne!(first, later, "nothing but time has passed");
        drop(line);
        assert_eq!(written.iter().last().as_deref(), Some("\r\x1b[K"));
    }

    #[test]
    fn hidden_progress_is_not_formatted() {
        Line::hidden().show_text(|| panic!("the line is hidden"));
    }
}
