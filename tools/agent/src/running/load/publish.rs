//! Publishes the rumors of a load test at a given rate, and reports the progress to the client.
//!
//! The rate is a schedule: if the agent is late, the scheduled times of later rumors stay the same, and each payload
//! says how late it was published. The agent stops as soon as the client has gone.

use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Publication, RumorId, Topic};

use crate::protocol::Refused;
use crate::protocol::load::{Published, Publishing, STAMP, Stamp, TOPIC};
use crate::protocol::measuring::{PAUSE_MAX, Pacer, Schedule};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::convert;
use crate::terminal::failure::{Code, Failure};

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
    let schedule = Schedule { rumors: asked.rumors, rate: asked.rate };
    let mut payload = vec![b'*'; asked.size as usize];
    let (mut pacer, mut told) = (Pacer::new(schedule, Instant::now()), Instant::now());
    while !pacer.is_over() {
        let is_due = pacer.wait(TELL_EVERY.saturating_sub(told.elapsed()));
        if is_due
            && !pacer.give_up_after(schedule.due(schedule.rumors) * 2 + PAUSE_MAX)
            && let Err(no) = publish_batch(handle, asked, &mut pacer, &mut payload)
        {
            return send_document(&mut out, &Refused::from(&no));
        }
        if told.elapsed() >= TELL_EVERY {
            send_document(&mut out, &Published { schema: 1, ..pacer.done.clone() })?;
            told = Instant::now();
        }
    }
    send_document(&mut out, &Published { schema: 1, over: true, ..pacer.done })
}

/// Publishes all rumors that are due.
fn publish_batch(handle: &Handle, asked: &Publishing, pacer: &mut Pacer, payload: &mut [u8]) -> Result<(), Failure> {
    let (topic, class) = (Topic::new(TOPIC), Class::from(asked.class));
    let mut results = Vec::with_capacity(BATCH_MAX);
    for delay in pacer.batch(BATCH_MAX as u64) {
        let stamp = Stamp { run: asked.run, delay_us: u32::try_from(delay.as_micros()).unwrap_or(u32::MAX) };
        payload[..STAMP].copy_from_slice(&stamp.encode());
        match handle.publish_within(&Publication { topic, class, payload }, TELL_EVERY) {
            // This rumor and the later ones are still due.
            Err(CommandError::QueueFull) => break,
            result => results.push(result),
        }
    }
    pacer.note_delay();
    results.into_iter().try_for_each(|result| count(&mut pacer.done, result))
}

fn count(done: &mut Published, result: Result<RumorId, CommandError>) -> Result<(), Failure> {
    match result {
        Ok(id) => (done.published, done.last) = (done.published + 1, id.sequence),
        Err(CommandError::Stopped) => return Err(convert::refused(CommandError::Stopped)),
        Err(error) => {
            if done.published == 0 {
                // The node has refused every rumor so far, so the load is not the reason for the refusal. It would
                // refuse all later rumors too.
                return Err(convert::refused(error));
            }
            done.refuse(error);
        }
    }
    Ok(())
}
