//! The dialogue of a *flood*, in which publishers send as fast as their library lets them. It costs a message far less than
//! the bursts of `harness.rs`. The floor and the program in `benches/zenoh` include this file, so it can use only the
//! standard library.
//!
//! ```text
//! PROGRAM flood INDEX PUBLISHERS SECRETS|- ADDRESS...
//!
//! "probe"          a publisher sends one byte
//! "send SIZE MS"   a publisher sends numbered messages for that time → "sent COUNT"
//! "await COUNT"    waits until so many messages have arrived since the last answer → "heard COUNT OUT-OF-ORDER IDLE-µS"
//! ```
//! The first processes publish, and each one receives the messages of all others. All print `started`, and `ready` when
//! they have had a probe of each publisher. They end with their input.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A payload begins with the index of its publisher `u8`, and its number `u64`.
const HEAD: usize = 9;
/// The messages between two readings of the clock.
const GROUP: u64 = 256;
/// A receiver gives up after it has had no message for this long.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The arguments of a process.
pub struct Setup {
    pub index: usize,
    pub publishers: usize,
    /// The folder with the keys, if the process encrypts.
    pub secrets: Option<PathBuf>,
    /// The addresses of all processes.
    pub addrs: Vec<SocketAddr>,
}

impl Setup {
    /// Reads the arguments of this process. Returns `None` if they are not those of a flood.
    pub fn of_process() -> Result<Option<Self>> {
        let args: Vec<String> = std::env::args().skip(1).collect();
        let [mode, index, publishers, secrets, addrs @ ..] = &args[..] else { return Ok(None) };
        if mode != "flood" {
            return Ok(None);
        }
        let setup = Self {
            index: index.parse()?,
            publishers: publishers.parse()?,
            secrets: (secrets != "-").then(|| secrets.into()),
            addrs: addrs.iter().map(|addr| addr.parse()).collect::<std::result::Result<_, _>>()?,
        };
        if setup.index >= addrs.len() || !(1..=addrs.len()).contains(&setup.publishers) {
            return Err("each index and each publisher needs an address".into());
        }
        Ok(Some(setup))
    }

    pub fn own(&self) -> SocketAddr {
        self.addrs[self.index]
    }

    pub const fn publishes(&self) -> bool {
        self.index < self.publishers
    }

    pub const fn receives(&self) -> bool {
        self.publishers > 1 || !self.publishes()
    }
}

/// The sending side of a library.
pub trait Publisher {
    fn send(&mut self, payload: &[u8]) -> Result<()>;

    /// Sends what is held back. Only the floor holds anything back.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

impl<F: FnMut(&[u8]) -> Result<()>> Publisher for F {
    fn send(&mut self, payload: &[u8]) -> Result<()> {
        self(payload)
    }
}

/// The counts for one publisher. Only one thread at a time delivers its messages, so they need no atomic additions.
#[derive(Default)]
#[repr(align(128))]
struct Stream {
    probes: AtomicU64,
    delivered: AtomicU64,
    out_of_order: AtomicU64,
    /// The lowest number that is in order.
    next: AtomicU64,
}

/// Counts the messages that the library delivers on other threads.
pub struct Counter {
    streams: Vec<Stream>,
    /// The number of other publishers whose first probe is still to come.
    unheard: AtomicU64,
}

impl Counter {
    pub fn new(setup: &Setup) -> Self {
        let unheard = AtomicU64::new(setup.publishers as u64 - u64::from(setup.publishes()));
        Self { streams: (0..setup.publishers).map(|_| Stream::default()).collect(), unheard }
    }

    pub fn count(&self, payload: &[u8]) {
        let Some((&publisher, rest)) = payload.split_first() else { return };
        let Some(stream) = self.streams.get(usize::from(publisher)) else { return };
        let Some(number) = rest.first_chunk().copied().map(u64::from_le_bytes) else {
            let is_first = stream.probes.fetch_add(1, Relaxed) == 0;
            if is_first && self.unheard.fetch_sub(1, Relaxed) == 1 {
                println!("ready");
            }
            return;
        };
        if number < stream.next.load(Relaxed) {
            stream.out_of_order.fetch_add(1, Relaxed);
            return;
        }
        stream.next.store(number + 1, Relaxed);
        stream.delivered.store(stream.delivered.load(Relaxed) + 1, Relaxed);
    }

    fn sum(&self, count: fn(&Stream) -> &AtomicU64) -> u64 {
        self.streams.iter().map(|stream| count(stream).load(Relaxed)).sum()
    }

    /// Waits until so many messages have arrived in all, or none comes any more. Returns their number, and the time since
    /// the last one if some are missing.
    fn wait_for(&self, total: u64) -> (u64, Duration) {
        let (mut last, mut last_at) = (0, Instant::now());
        loop {
            let delivered = self.sum(|stream| &stream.delivered);
            if delivered >= total {
                return (delivered, Duration::ZERO);
            } else if delivered > last {
                (last, last_at) = (delivered, Instant::now());
            } else if last_at.elapsed() > SILENCE_MAX {
                return (delivered, last_at.elapsed());
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Answers commands, until the input ends.
pub fn serve(setup: &Setup, counter: &Counter, mut publisher: impl Publisher) -> Result<()> {
    let (index, mut sent, mut heard) = (u8::try_from(setup.index)?, 0_u64, 0);
    println!("started");
    for line in std::io::stdin().lines() {
        match line?.split(' ').collect::<Vec<_>>()[..] {
            ["probe"] => publisher.send(&[index]).and_then(|()| publisher.flush())?,
            ["send", size, ms] => {
                let mut payload = vec![index; size.parse::<usize>()?.max(HEAD)];
                let (first, end) = (sent, Instant::now() + Duration::from_millis(ms.parse()?));
                while Instant::now() < end {
                    for number in sent..sent + GROUP {
                        payload[1..HEAD].copy_from_slice(&number.to_le_bytes());
                        publisher.send(&payload)?;
                    }
                    sent += GROUP;
                }
                publisher.flush()?;
                println!("sent {}", sent - first);
            }
            ["await", count] => {
                let (delivered, idle) = counter.wait_for(heard + count.parse::<u64>()?);
                let out_of_order = counter.sum(|stream| &stream.out_of_order);
                println!("heard {} {out_of_order} {}", delivered - heard, idle.as_micros());
                heard = delivered;
            }
            ref other => return Err(format!("{other:?} is no command of a flood").into()),
        }
    }
    Ok(())
}
