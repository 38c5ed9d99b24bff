//! Writes the agent's log. A separate thread writes the lines, which reach it through a bounded queue. If the output is
//! blocked or fails, as with a paused terminal or a full disk, lines are dropped and counted, but the agent never
//! waits. Repeated warnings pass a [`Throttle`] first.

mod dropped_writes;
pub mod recent;
mod throttle;

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::config::LogFormat;
use crate::protocol::event::{Level, timestamp};
use crate::protocol::view::Pairs;
use crate::running::threads::{locked, thread};
use crate::terminal::journal::{self, Priority};
use crate::terminal::output::{self, BAD, DIM, DOUBTFUL, PLAIN, Paint};
use crate::terminal::plain_file;
use crate::terminal::screen::{indented, printable};
use recent::Recent;
use throttle::Throttle;

/// The most lines that wait to be written.
const WAITING_MAX: usize = 256;

enum Item {
    Line {
        text: String,
        json: bool,
        level: Level,
    },
    /// The throttle holds a line, which may be due before those that it held so far.
    Held,
    /// A request to flush, answered when all lines before it are written.
    Flush(SyncSender<()>),
}

/// The agent's log; cheap to clone.
#[derive(Clone, Debug)]
pub struct Log {
    queue: SyncSender<Item>,
    looks: Arc<Looks>,
    recent: Arc<Recent>,
    throttle: Arc<Mutex<Throttle>>,
    /// The number of lines that found no room in the queue, or could not be written, since the last line that reported
    /// such losses.
    lost: Arc<AtomicU64>,
}

/// The format of log lines.
#[derive(Debug)]
struct Looks {
    /// The agent's name, which is part of each line.
    name: String,
    json: AtomicBool,
    paint: Paint,
}

impl Log {
    /// Starts the thread that writes the log of the agent called `name`.
    ///
    /// # Errors
    /// If the system cannot start the thread or duplicate a file descriptor.
    pub fn start(name: &str, format: LogFormat) -> io::Result<Self> {
        let (queue, lines) = sync_channel(WAITING_MAX);
        let log = Self { queue, ..Self::silent(name) };
        log.set_format(format);
        let (looks, lost, throttle) = (Arc::clone(&log.looks), Arc::clone(&log.lost), Arc::clone(&log.throttle));
        let output = |to| Output { is_journal: journal::is_behind(&to), ..Output::new(to) };
        let (text_out, json_out) = (output(plain_file::of(&io::stderr())?), output(plain_file::of(&io::stdout())?));
        thread("log", move || write(&lines, [text_out, json_out], &looks, &lost, &throttle))?;
        Ok(log)
    }

    /// Returns a log that writes nothing. It still keeps its last lines for the status.
    pub fn silent(name: &str) -> Self {
        let looks = Arc::new(Looks { name: name.to_owned(), json: AtomicBool::default(), paint: Paint::stderr() });
        Self { queue: sync_channel(0).0, looks, recent: Arc::default(), throttle: Arc::default(), lost: Arc::default() }
    }

    /// Changes the format of all later lines.
    pub fn set_format(&self, format: LogFormat) {
        self.looks.json.store(format == LogFormat::Json, Ordering::Relaxed);
    }

    /// Logs an event, with a name and fields for scripts and a sentence for people.
    pub fn event(&self, level: Level, name: &str, fields: Vec<(&'static str, Value)>, sentence: &str) {
        let entry = Entry { level, name: name.to_owned(), fields, sentence: sentence.to_owned() };
        // Hold the lock until the lines are queued, so that they keep their order.
        let mut throttle = locked(&self.throttle);
        let due = throttle.due();
        let lines = throttle.pass(entry, Instant::now());
        if lines.is_empty() {
            self.recent.forget(level, name);
        }
        self.recent.note(&timestamp(), level, name, sentence);
        lines.into_iter().for_each(|entry| self.put(entry));
        if throttle.due().is_some_and(|next| due.is_none_or(|due| next < due)) {
            // Ignore an error: if the queue is full, the thread is awake.
            let _ = self.queue.try_send(Item::Held);
        }
    }

    fn put(&self, entry: Entry) {
        match self.queue.try_send(self.looks.item(entry)) {
            Ok(()) | Err(TrySendError::Disconnected(_)) => {}
            Err(TrySendError::Full(_)) => drop(self.lost.fetch_add(1, Ordering::Relaxed)),
        }
    }

    /// Logs a sentence that belongs to no event.
    pub fn say(&self, level: Level, sentence: &str) {
        self.event(level, "message", vec![("message", sentence.into())], sentence);
    }

    /// Returns the last lines of the log.
    pub fn recent(&self) -> Arc<Recent> {
        Arc::clone(&self.recent)
    }

    /// Waits up to `patience` for all lines to be written, including those that are held back.
    pub fn flush(&self, patience: Duration) {
        locked(&self.throttle).release_all(Instant::now()).into_iter().for_each(|entry| self.put(entry));
        let (done, all) = sync_channel(1);
        if self.queue.try_send(Item::Flush(done)).is_ok() {
            // Ignore a timeout: the process ends now in any case.
            let _ = all.recv_timeout(patience);
        }
    }
}

impl Looks {
    fn item(&self, entry: Entry) -> Item {
        let json = self.json.load(Ordering::Relaxed);
        let level = entry.level;
        Item::Line { text: self.line(json, level, &entry.name, entry.fields, &entry.sentence), json, level }
    }

    fn line(&self, json: bool, level: Level, name: &str, fields: Vec<(&'static str, Value)>, sentence: &str) -> String {
        if json {
            let head: [(&str, Value); 5] = [
                ("schema", 1.into()),
                ("time", timestamp().into()),
                ("level", level.name().into()),
                ("event", name.into()),
                ("self", self.name.as_str().into()),
            ];
            return output::json(&head.into_iter().chain(fields).collect::<Pairs<Value>>());
        }
        let style = match level {
            Level::Info => PLAIN,
            Level::Warn => DOUBTFUL,
            Level::Error => BAD,
        };
        let time = self.paint.paint(DIM, &timestamp());
        let event = self.paint.paint(style, &format!("{name:<13}"));
        // Only messages of the agent itself have several lines. Events can contain text from other members.
        let sentence = if name == "message" { indented(sentence) } else { printable(sentence) };
        format!("{time} {} {event} {sentence}", printable(&self.name))
    }
}

/// Writes text lines to standard error and JSON lines to standard output. If a line cannot be written, it is lost and
/// the agent goes on.
fn write(
    lines: &Receiver<Item>,
    [mut text_out, mut json_out]: [Output<File>; 2],
    looks: &Looks,
    lost: &AtomicU64,
    throttle: &Mutex<Throttle>,
) {
    for item in std::iter::from_fn(|| next_items(lines, looks, throttle)).flatten() {
        match item {
            Item::Held => {}
            Item::Line { text, json, level } => {
                let out = if json { &mut json_out } else { &mut text_out };
                if !out.put_as(level, &text) {
                    lost.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                let missing = lost.load(Ordering::Relaxed);
                if missing > 0 {
                    let (fields, sentence) =
                        (vec![("lines", missing.into())], format!("{} lost", output::count(missing, "log line")));
                    if out.put_as(Level::Warn, &looks.line(json, Level::Warn, "log_lost", fields, &sentence)) {
                        lost.fetch_sub(missing, Ordering::Relaxed);
                    }
                }
            }
            // Ignore an error: the thread that asked for the flush may no longer wait for it.
            Item::Flush(done) => drop(done.try_send(())),
        }
    }
}

/// Waits for the next item of the queue, or for lines whose pause is over. Returns `None` when the log has been dropped.
fn next_items(lines: &Receiver<Item>, looks: &Looks, throttle: &Mutex<Throttle>) -> Option<Vec<Item>> {
    let Some(due) = locked(throttle).due() else { return lines.recv().ok().map(|item| vec![item]) };
    match lines.recv_timeout(due.saturating_duration_since(Instant::now())) {
        Ok(item) => Some(vec![item]),
        Err(RecvTimeoutError::Timeout) => {
            Some(locked(throttle).release(Instant::now()).into_iter().map(|entry| looks.item(entry)).collect())
        }
        Err(RecvTimeoutError::Disconnected) => None,
    }
}

/// Writes whole lines. If a line was written only in part, a line break is written before the next line.
struct Output<W> {
    to: W,
    /// Whether the last line was written only in part, for example because the disk was full.
    torn: bool,
    /// Whether the lines go to the journal of systemd.
    is_journal: bool,
}

impl<W: Write> Output<W> {
    const fn new(to: W) -> Self {
        Self { to, torn: false, is_journal: false }
    }

    /// Writes a message, for the journal with its priority. Returns whether all of it was written.
    fn put_as(&mut self, level: Level, text: &str) -> bool {
        let priority = match level {
            Level::Info => Priority::Info,
            Level::Warn => Priority::Warning,
            Level::Error => Priority::Error,
        };
        if self.is_journal { self.put(&journal::prefixed(priority, text)) } else { self.put(text) }
    }

    /// Writes a line. Returns whether all of it was written.
    fn put(&mut self, line: &str) -> bool {
        let text = format!("{}{line}\n", if self.torn { "\n" } else { "" });
        let mut rest = text.as_bytes();
        while !rest.is_empty() {
            match self.to.write(rest) {
                Ok(written) if written > 0 => rest = &rest[written..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Ok(_) | Err(_) => {
                    if let Some(last) = text.as_bytes()[..text.len() - rest.len()].last() {
                        self.torn = *last != b'\n';
                    }
                    return false;
                }
            }
        }
        self.torn = false;
        true
    }
}

/// A line of the log, before it is formatted.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// How much attention the line deserves.
    pub level: Level,
    /// The name of the event.
    pub name: String,
    /// The fields for scripts.
    pub fields: Vec<(&'static str, Value)>,
    /// The sentence for people.
    pub sentence: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk that has room for `room` bytes.
    struct Disk {
        written: Vec<u8>,
        room: usize,
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let fits = bytes.len().min(self.room);
            if fits == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            self.room -= fits;
            self.written.extend(&bytes[..fits]);
            Ok(fits)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn partial_lines_leave_the_next_intact() {
        let mut out = Output::new(Disk { written: Vec::new(), room: 9 });
        assert!(out.put("first"));
        assert!(!out.put("second"), "there is room for half of it");
        assert!(!out.put("third"), "there is room for nothing");
        out.to.room = 100;
        assert!(out.put("fourth"));
        assert!(out.put("fifth"));
        assert_eq!(String::from_utf8_lossy(&out.to.written), "first\nsec\nfourth\nfifth\n");
    }

    #[test]
    fn log_lines_name_the_agent() {
        let looks = Looks { name: "db-7".to_owned(), json: AtomicBool::default(), paint: Paint::stderr() };
        let line = |json| looks.line(json, Level::Info, "up", vec![("name", "b".into())], "b is up");
        let json: Value = serde_json::from_str(&line(true)).expect("an object");
        assert_eq!((&json["self"], &json["name"], &json["event"]), (&"db-7".into(), &"b".into(), &"up".into()));
        assert!(line(false).contains(" db-7 up "), "{}", line(false));
    }
}
