//! Runs the program of the setting `on_event` for each event and notice, one at a time. The program reads the event as
//! a line of JSON from its standard input.

use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde::Deserialize;

use super::children::{Children, shell};
use crate::protocol::event::Level;
use crate::running::shared::Shared;
use crate::running::threads::{locked, thread};

/// The longest time for which the program may run for one event.
const TIME_MAX: Duration = Duration::from_secs(30);
/// The longest pause between two checks whether the program has ended.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// How often to look whether the processes still exist that programs have left running.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long an agent that ends lets the program work on the last events.
const FINISH_WITHIN: Duration = Duration::from_secs(2);
/// How long the processes have to end after SIGTERM, before they are killed.
const END_WITHIN: Duration = Duration::from_secs(1);

/// The name of an event, from its JSON document. The program receives the name as its first argument.
#[derive(Deserialize)]
struct Event {
    event: String,
}

/// The thread that runs the program. Dropping this value ends the program, and all processes that it has started.
pub struct EventProgram {
    shared: Arc<Shared>,
    children: Arc<Mutex<Children>>,
    /// Whether the program must not be started again.
    is_over: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl EventProgram {
    /// Starts the thread that runs the program `command`, a command line for `/bin/sh`, or on Windows for `cmd`. The
    /// program runs once for every event that happens after this call. Events that happen while it runs wait in a queue.
    /// If the queue overflows, the program runs for the event `resync`, which says how many were lost.
    ///
    /// # Errors
    /// If the system cannot start the thread.
    pub fn start(command: String, shared: &Arc<Shared>, children: Arc<Mutex<Children>>) -> io::Result<Self> {
        let is_over = Arc::new(AtomicBool::new(false));
        let (subscribed, is_subscribed) = sync_channel(1);
        let used = (Arc::clone(shared), Arc::clone(&children), Arc::clone(&is_over));
        let work = move || {
            let (shared, children, is_over) = used;
            let events = shared.cx.subscribers.add();
            // This cannot fail, because `start` waits for the message.
            let _ = subscribed.send(());
            while !is_over.load(Ordering::Relaxed) {
                let patience = if locked(&children).look() { LOOK_EVERY } else { Duration::from_secs(60) };
                let ran = match events.next(patience) {
                    Ok(line) => run(&children, &command, &line, &shared.control, TIME_MAX),
                    Err(RecvTimeoutError::Timeout) => Ok(()),
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                if let Err(why) = ran {
                    shared.cx.log.say(Level::Warn, &format!("the program of on_event {why}"));
                }
            }
            let left = std::iter::from_fn(|| events.next(Duration::ZERO).ok()).count();
            if left > 0 {
                let text =
                    format!("the program of on_event has not run for the last {left} events, because the agent ends");
                shared.cx.log.say(Level::Warn, &text);
            }
        };
        let thread = thread("on-event", work)?;
        // Wait until the thread has subscribed. This cannot fail, because the thread sends the message before it ends.
        let _ = is_subscribed.recv();
        Ok(Self { shared: Arc::clone(shared), children, is_over, thread })
    }
}

impl Drop for EventProgram {
    fn drop(&mut self) {
        self.shared.cx.subscribers.close();
        within(FINISH_WITHIN, || self.thread.is_finished().then_some(()));
        self.is_over.store(true, Ordering::Relaxed);
        locked(&self.children).terminate();
        within(END_WITHIN, || (!locked(&self.children).look()).then_some(()));
        locked(&self.children).kill();
        within(END_WITHIN, || self.thread.is_finished().then_some(()));
    }
}

/// Runs the program for one event, and kills it if it takes longer than `limit`. If the program runs `bruit` commands,
/// they talk to the agent whose control socket is at `control`.
///
/// # Errors
/// Says what went wrong, in words that continue the sentence `the program of on_event ...`.
fn run(children: &Mutex<Children>, command: &str, line: &str, control: &Path, limit: Duration) -> Result<(), String> {
    let Event { event } = serde_json::from_str(line).map_err(|error| format!("cannot be told of {line}: {error}"))?;
    let mut shell = shell(command, &event);
    // The program may change its folder. The path of a socket has little more than 100 bytes.
    let absolute = std::path::absolute(control).ok().filter(|path| path.as_os_str().len() <= 100);
    let control = absolute.as_deref().unwrap_or(control);
    // The agent may write its log as JSON to standard output, so the program's output goes to standard error.
    shell.env("BRUIT_CONTROL", control).stdout(io::stderr());
    let input =
        locked(children).start(&mut shell).map_err(|error| format!("cannot be started for `{event}`: {error}"))?;
    let mut told = Ok(());
    if let Some(mut input) = input {
        let line = format!("{line}\n");
        // Write on another thread, because the write may block if the program does not read. Ignore an error: the
        // program may end without reading the event.
        let write = move || drop(input.write_all(line.as_bytes()));
        told = thread("on-event-input", write).map(drop);
    }
    let ended = wait(children, limit).map_err(|why| format!("{why} for `{event}`"));
    told.map_err(|error| format!("got no input for `{event}`: {error}")).and(ended)
}

/// Waits for the program to end, and kills it if it still runs after `limit`. Returns an error unless it succeeds.
fn wait(children: &Mutex<Children>, limit: Duration) -> Result<(), String> {
    let status = within(limit, || {
        let mut children = locked(children);
        children.look();
        children.status().transpose()
    });
    match status {
        Some(Ok(status)) if status.success() => Ok(()),
        Some(Ok(status)) => Err(format!("has failed ({status})")),
        Some(Err(error)) => Err(format!("cannot be waited for ({error})")),
        None => {
            locked(children).kill_program();
            Err(format!("was ended after {}", humantime::format_duration(limit)))
        }
    }
}

/// Calls `look` until it returns something, but not for longer than `limit`.
fn within<T>(limit: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let (until, mut pause) = (Instant::now() + limit, Duration::from_millis(1));
    loop {
        let found = look();
        if found.is_some() || Instant::now() >= until {
            return found;
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    fn told(command: &str, limit: Duration) -> Result<(), String> {
        let line = r#"{"schema":1,"event":"failed","name":"it's $b"}"#;
        run(&Mutex::default(), command, line, Path::new("/run/a b.sock"), limit)
    }

    #[test]
    fn the_program_gets_the_event() {
        let wanted = r#"read -r line && test "$line" = '{"schema":1,"event":"failed","name":"it'"'"'s $b"}'"#;
        let minute = Duration::from_secs(60);
        assert_eq!(told(&format!(r#"{wanted} && test "$1 $BRUIT_CONTROL" = "failed /run/a b.sock""#), minute), Ok(()));
        assert_eq!(told("exit 0", minute), Ok(()), "it need not read the event");
    }

    #[test]
    fn failures_are_reported() {
        let failed = told("exit 7", Duration::from_secs(60));
        assert_eq!(failed, Err("has failed (exit status: 7) for `failed`".to_owned()));
        // The program waits for a child of its own, which must end too.
        let slow = told("sleep 1000; exit 0", Duration::from_millis(20));
        assert_eq!(slow, Err("was ended after 20ms for `failed`".to_owned()));
    }
}
