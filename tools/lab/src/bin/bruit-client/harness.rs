//! The part that the programs with a library in the race have in common: their arguments, and their dialogue with
//! `bruit-lab race`. The program in `benches/zenoh` includes this file, so it can use only the standard library.
//!
//! ```text
//! PROGRAM OWN PUBLISHER [SECRETS]
//!
//! the publisher   "probe" → an empty message;  a burst → the time of its beginning
//! a subscriber    a burst → "listening", and at its end "over";  "counts" → its counts
//! ```
//! The process whose own address is that of the publisher publishes. All print `started`, and end with their input.
//! A subscriber prints `ready` for the first probe that it receives.

// Each side of the pipe uses one half of this file.
#[allow(dead_code)]
#[path = "../../burst/schedule.rs"]
mod schedule;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, Once};
use std::time::Duration;

use schedule::{Burst, Tally};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The arguments of a process.
pub struct Setup {
    pub own: SocketAddr,
    pub publisher: SocketAddr,
    /// The folder with the keys, if the process encrypts.
    pub secrets: Option<PathBuf>,
}

/// Prints the version, or calls `run` with the arguments.
pub fn main(version: &str, run: fn(&Setup) -> Result<()>) -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--version"] => {
            println!("{version}");
            Ok(())
        }
        [own, publisher, ref secrets @ ..] if secrets.len() <= 1 => run(&Setup {
            own: own.parse()?,
            publisher: publisher.parse()?,
            secrets: secrets.first().map(PathBuf::from),
        }),
        _ => Err("the arguments are OWN PUBLISHER [SECRETS]. This program is for `bruit-lab race`".into()),
    }
}

/// Calls `send` with the payloads that are due, until the input ends.
pub fn publish(mut send: impl FnMut(&[&[u8]]) -> Result<()>) -> Result<()> {
    println!("started");
    for line in std::io::stdin().lines() {
        match line?.as_str() {
            "probe" => send(&[&[]])?,
            line => {
                let burst = burst(line)?;
                println!("{}", burst.publish(|all| send(&all.chunks(burst.size).collect::<Vec<_>>()))?);
            }
        }
    }
    Ok(())
}

/// Counts the messages that the library delivers on another thread.
pub struct Subscriber {
    tally: Mutex<Tally>,
    ready: Once,
}

impl Subscriber {
    pub fn new() -> Self {
        Self { tally: Mutex::new(Tally::new(Burst::at_once(0, 0, 0))), ready: Once::new() }
    }

    pub fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().expect("no panic")
    }

    pub fn count(&self, payload: &[u8]) {
        match payload {
            [] => self.ready.call_once(|| println!("ready")),
            payload => self.tally().count(payload),
        }
    }

    /// Answers commands, until the input ends.
    pub fn serve(&self) -> Result<()> {
        println!("started");
        for line in std::io::stdin().lines() {
            match line?.as_str() {
                // The counts are printed only on request, since that takes processor time from subscribers that still wait.
                "counts" => println!("{}", self.tally().heard.line()),
                line => {
                    *self.tally() = Tally::new(burst(line)?);
                    println!("listening");
                    while !self.tally().is_over() {
                        std::thread::sleep(Duration::from_millis(100));
                    }
                    println!("over");
                }
            }
        }
        Ok(())
    }
}

fn burst(line: &str) -> Result<Burst> {
    Burst::parse(line).ok_or_else(|| format!("{line:?} describes no burst").into())
}
