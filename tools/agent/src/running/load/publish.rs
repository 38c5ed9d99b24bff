//! Publishes the rumors of a load test: for a client, which is told the progress, or for the leader of the test.
//!
//! The rate is a schedule: if the agent is late, the scheduled times of later rumors stay the same, and each payload has
//! its own. The agent stops as soon as the client has gone, or the run has ended.

use std::ops::ControlFlow;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Publication, Topic};

use super::clock;
use crate::protocol::Refused;
use crate::protocol::load::{Publishing, STAMP, Stamp, TOPIC};
use crate::protocol::measuring::{Due, Pacer, Published, Schedule};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::convert;
use crate::running::threads::{locked, thread};
use crate::terminal::failure::{Code, Failure};

/// The longest payload to prepare. No node accepts longer ones, whatever its limits are.
const SIZE_MAX: usize = 1 << 16;
/// How often to tell how many rumors are published.
const TELL_EVERY: Duration = Duration::from_millis(100);

/// Publishes the rumors of a load test. Sends lines about the progress to the client. The last line has `over` set.
///
/// # Errors
/// If the client has gone or does not read.
pub fn publish(stream: &Stream, handle: &Handle, asked: &Publishing) -> std::io::Result<()> {
    let (mut out, mut sent) = (stream, Ok(()));
    let published = publish_all(handle, asked, 0, |done| {
        sent = send_document(&mut out, done);
        if sent.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    match published {
        Ok(()) => sent,
        Err(no) => send_document(&mut out, &Refused::from(&no)),
    }
}

/// This agent's share of the rumors of another leader. A thread publishes it until this value is dropped.
pub struct Share(Arc<Mutex<Result<Published, String>>>);

impl Share {
    /// Begins to publish. The leader's clock is `offset_us` ahead.
    pub fn begin(handle: &Handle, asked: Publishing, offset_us: i64) -> std::io::Result<Self> {
        let progress = Arc::new(Mutex::new(Ok(Published::default())));
        let (handle, told) = (handle.clone(), Arc::downgrade(&progress));
        thread("load-share", move || {
            let tell = |news| told.upgrade().map(|progress| *locked(&progress) = news);
            let published = publish_all(&handle, &asked, offset_us, |done| {
                tell(Ok(done.clone())).map_or(ControlFlow::Break(()), ControlFlow::Continue)
            });
            if let Err(no) = published {
                tell(Err(no.cause));
            }
        })?;
        Ok(Self(progress))
    }

    /// Returns how much is published, or why the node takes no rumors.
    pub fn progress(&self) -> Result<Published, String> {
        locked(&self.0).clone()
    }
}

/// Publishes all rumors, and calls `tell` with the progress until that breaks.
fn publish_all(
    handle: &Handle,
    asked: &Publishing,
    offset_us: i64,
    mut tell: impl FnMut(&Published) -> ControlFlow<()>,
) -> Result<(), Failure> {
    if !(STAMP..=SIZE_MAX).contains(&(asked.size as usize)) || asked.rate == 0 {
        return Err(Failure::new(Code::Usage, format!("size must be {STAMP} to {SIZE_MAX}, and rate at least 1")));
    }
    let (topic, class, mut payload) = (Topic::new(TOPIC), Class::from(asked.class), vec![b'*'; asked.size as usize]);
    let start = Instant::now();
    let start_us = clock::micros_at(start).wrapping_add(offset_us) as u32;
    let mut publish_one = |due: Due| {
        let stamp = Stamp { run: asked.run, due_us: start_us.wrapping_add(due.at.as_micros() as u32) };
        payload[..STAMP].copy_from_slice(&stamp.encode());
        handle.publish_within(&Publication { topic, class, payload: &payload }, TELL_EVERY)
    };
    let mut pacer = Pacer::new(Schedule { rumors: asked.rumors, rate: asked.rate }, start);
    loop {
        let published = match asked.flat_out_ms {
            Some(ms) => pacer.flood_for(TELL_EVERY, Duration::from_millis(ms), &mut publish_one),
            None => pacer.publish_for(TELL_EVERY, &mut publish_one),
        };
        published.map_err(|error| match error {
            CommandError::Stopped => Failure::new(Code::Unreachable, "the agent is ending"),
            error => convert::refused(error),
        })?;
        if tell(&pacer.done).is_break() || pacer.done.over {
            return Ok(());
        }
    }
}
