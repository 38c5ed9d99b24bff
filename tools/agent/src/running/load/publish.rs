//! Publishes the rumors of a load test at a given rate, and reports the progress to the client.
//!
//! The rate is a schedule: if the agent is late, the scheduled times of later rumors stay the same, and each payload
//! says how late it was published. The agent stops as soon as the client has gone.

use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Publication, RumorId, Topic};
use bruit_terminal::failure::{Code, Failure};

use crate::protocol::Refused;
use crate::protocol::load::{Published, Publishing, STAMP, Stamp, TOPIC};
use crate::protocol::measuring::{PAUSE_MAX, Schedule};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::convert;

/// The most rumors that are passed to the node together.
const BATCH_MAX: usize = 256;
/// The longest payload to prepare. No node accepts longer ones, whatever its limits are.
const SIZE_MAX: usize = 1 << 16;
/// How often to tell the client how many rumors are published.
const TELL_EVERY: Duration = Duration::from_millis(100);

/// Publishes the rumors of a load test. Sends lines about the progress to the client. The last line has `over` set.
///
/// # Errors
/// If the client has gone or does not read.
pub fn publish(stream: &Stream, handle: &Handle, asked: &Publishing) -> std::io::Result<()> {
    let mut out = stream;
    if !(STAMP..=SIZE_MAX).contains(&(asked.size as usize)) || asked.rate == 0 {
        let cause = format!("size must be {STAMP} to {SIZE_MAX}, and rate at least 1");
        let no = Failure::new(Code::Usage, cause);
        return send_document(&mut out, &Refused::from(&no));
    }
    let mut work = Work { asked, start: Instant::now(), done: Published { schema: 1, ..Published::default() } };
    let mut payloads = vec![vec![b'*'; asked.size as usize]; BATCH_MAX];
    let mut told = Instant::now();
    while !work.is_over() {
        if let Err(no) = work.publish_next(handle, &mut payloads, told + TELL_EVERY) {
            return send_document(&mut out, &Refused::from(&no));
        }
        if told.elapsed() >= TELL_EVERY {
            send_document(&mut out, &work.done)?;
            told = Instant::now();
        }
    }
    send_document(&mut out, &Published { over: true, ..work.done })
}

struct Work<'a> {
    asked: &'a Publishing,
    start: Instant,
    done: Published,
}

impl Work<'_> {
    /// Returns how many rumors are published or refused.
    const fn offered(&self) -> u64 {
        self.done.published + self.done.refused
    }

    const fn is_over(&self) -> bool {
        self.offered() + self.done.given_up >= self.asked.rumors
    }

    /// Publishes all rumors that are due. If there are none, waits for the next one, or until `end` if that is earlier.
    fn publish_next(&mut self, handle: &Handle, payloads: &mut [Vec<u8>], end: Instant) -> Result<(), Failure> {
        let (next, schedule) = (self.offered(), Schedule { rumors: self.asked.rumors, rate: self.asked.rate });
        let early = schedule.due(next).saturating_sub(self.start.elapsed());
        if !early.is_zero() {
            std::thread::sleep(early.min(end.saturating_duration_since(Instant::now())));
            return Ok(());
        }
        let elapsed = self.start.elapsed();
        if elapsed > schedule.due(schedule.rumors) * 2 + PAUSE_MAX {
            self.done.given_up = self.asked.rumors - next;
            return Ok(());
        }
        let batch = schedule.batch(next, elapsed, payloads.len() as u64);
        let payloads = &mut payloads[..batch as usize];
        for (n, payload) in (next..).zip(&mut *payloads) {
            let delay = elapsed.saturating_sub(schedule.due(n)).as_micros();
            let stamp = Stamp { run: self.asked.run, delay_us: u32::try_from(delay).unwrap_or(u32::MAX) };
            payload[..STAMP].copy_from_slice(&stamp.encode());
        }
        let (topic, class) = (Topic::new(TOPIC), Class::from(self.asked.class));
        let publications: Vec<Publication<'_>> =
            payloads.iter().map(|payload| Publication { topic, class, payload }).collect();
        let results = handle.publish_all(&publications);
        let late = self.start.elapsed().saturating_sub(schedule.due(next));
        self.done.latest_us = self.done.latest_us.max(u64::try_from(late.as_micros()).unwrap_or(u64::MAX));
        results.into_iter().try_for_each(|result| self.take(result))
    }

    fn take(&mut self, result: Result<RumorId, CommandError>) -> Result<(), Failure> {
        match result {
            Ok(id) => (self.done.published, self.done.last) = (self.done.published + 1, id.sequence),
            Err(CommandError::Stopped) => return Err(convert::refused(CommandError::Stopped)),
            // The rumor did not get into the queue, so it is still due.
            Err(CommandError::QueueFull) => {}
            Err(error @ (CommandError::Refused(_) | CommandError::NoAnswer)) => {
                if self.done.published == 0 {
                    // The node has refused every rumor so far, so the load is not the reason for the refusal. It would
                    // refuse all later rumors too.
                    return Err(convert::refused(error));
                }
                self.done.refused += 1;
                self.done.refused_because.get_or_insert_with(|| error.to_string());
            }
        }
        Ok(())
    }
}
