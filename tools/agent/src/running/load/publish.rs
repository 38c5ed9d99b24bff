//! Publishes the rumors of a load test at a given rate, and reports the progress to the client.
//!
//! The rate is a schedule: if the agent is late, the scheduled times of later rumors stay the same, and each payload
//! says how late it was published. The agent stops as soon as the client has gone.

use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Publication, Topic};

use crate::protocol::Refused;
use crate::protocol::load::{Publishing, STAMP, Stamp, TOPIC};
use crate::protocol::measuring::{Due, Pacer, Schedule};
use crate::protocol::sockets::Stream;
use crate::running::clients::stream::send_document;
use crate::running::convert;
use crate::terminal::failure::{Code, Failure};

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
    let (topic, class, mut payload) = (Topic::new(TOPIC), Class::from(asked.class), vec![b'*'; asked.size as usize]);
    let mut publish_one = |due: Due| {
        let stamp = Stamp { run: asked.run, delay_us: u32::try_from(due.delay.as_micros()).unwrap_or(u32::MAX) };
        payload[..STAMP].copy_from_slice(&stamp.encode());
        handle.publish_within(&Publication { topic, class, payload: &payload }, TELL_EVERY)
    };
    let mut pacer = Pacer::new(Schedule { rumors: asked.rumors, rate: asked.rate }, Instant::now());
    while !pacer.done.over {
        if let Err(error) = pacer.publish_for(TELL_EVERY, &mut publish_one) {
            let no = match error {
                CommandError::Stopped => Failure::new(Code::Unreachable, "the agent is ending"),
                error => convert::refused(error),
            };
            return send_document(&mut out, &Refused::from(&no));
        }
        send_document(&mut out, &pacer.done)?;
    }
    Ok(())
}
