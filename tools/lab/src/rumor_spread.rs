//! Measures when each node receives a rumor. One thread reads the rumors of all nodes in this process, so that it takes
//! hardly any processor time from them.

use std::time::{Duration, Instant};

use bruit::net::{Delivery, Handle};
use bruit::{Class, Topic};
use bruit_agent::terminal::failure::Failure;

use crate::interrupt;

/// The pause between two checks of all nodes for new rumors. It is short enough to measure milliseconds, and the checks
/// take a few hundredths of one core.
pub const CHECK_EVERY: Duration = Duration::from_micros(200);
/// The length of a rumor's payload in bytes. The payload begins with the number of the rumor.
pub const BYTES: usize = 64;

/// One rumor, and which members have received it.
#[derive(Debug)]
pub struct RumorSpread {
    number: u64,
    /// The time at which the rumor was published.
    began: Instant,
    /// For each member, the time at which this program read the rumor from its queue. The publisher has the rumor from
    /// the beginning.
    received_at: Vec<Option<Instant>>,
    /// How often the rumor was forwarded on its longest way to a member.
    pub hops: u8,
    /// The number of unexpected deliveries, such as repeated copies of this rumor, other rumors, and reports of lost
    /// rumors.
    pub strays: u64,
}

impl RumorSpread {
    /// Publishes a rumor at one member. `number` identifies it and must be unique. All other members must have
    /// subscribed.
    ///
    /// # Errors
    /// If the node refuses the rumor.
    pub fn publish(handles: &[Handle], origin: usize, class: Class, number: u64) -> Result<Self, Failure> {
        let topic = Topic::new("lab");
        let mut payload = [0; BYTES];
        payload[..size_of::<u64>()].copy_from_slice(&number.to_le_bytes());
        let began = Instant::now();
        // Do not wait for the answer of the publisher's event loop, because other members may receive the rumor before
        // the answer comes.
        handles[origin].try_publish(topic, class, &payload).map_err(Failure::doing("publishing"))?;
        let mut received_at = vec![None; handles.len()];
        received_at[origin] = Some(began);
        Ok(Self { number, began, received_at, hops: 0, strays: 0 })
    }

    /// Reads the deliveries of all members until every member has this rumor, but not for longer than `limit`.
    ///
    /// # Errors
    /// On Ctrl-C.
    pub fn watch(&mut self, handles: &[Handle], limit: Duration) -> Result<(), Failure> {
        while self.count() < self.received_at.len() && self.began.elapsed() < limit {
            interrupt::check()?;
            for (member, handle) in handles.iter().enumerate() {
                if self.received_at[member].is_none() {
                    self.read(member, handle);
                }
            }
            std::thread::sleep(CHECK_EVERY);
        }
        Ok(())
    }

    /// Reads all remaining deliveries, also those of members that already have the rumor. This finds repeated
    /// deliveries.
    pub fn finish(&mut self, handles: &[Handle]) {
        handles.iter().enumerate().for_each(|(member, handle)| self.read(member, handle));
    }

    fn read(&mut self, member: usize, handle: &Handle) {
        while let Some(delivery) = handle.next_rumor(Duration::ZERO) {
            match delivery {
                Delivery::Rumor(rumor)
                    if self.received_at[member].is_none() && rumor.payload.starts_with(&self.number.to_le_bytes()) =>
                {
                    self.received_at[member] = Some(Instant::now());
                    self.hops = self.hops.max(rumor.hops);
                }
                Delivery::Rumor(_) | Delivery::Lost { .. } | Delivery::Resync { .. } | Delivery::Reread { .. } => {
                    self.strays += 1;
                }
            }
        }
    }

    /// Returns how many members have the rumor.
    #[must_use]
    pub fn count(&self) -> usize {
        self.received_at.iter().flatten().count()
    }

    /// Returns the time from publication until this many members had the rumor, or `None` if they never did.
    #[must_use]
    pub fn after(&self, members: usize) -> Option<Duration> {
        let mut times: Vec<Instant> = self.received_at.iter().flatten().copied().collect();
        times.sort_unstable();
        times.get(members.checked_sub(1)?).map(|at| *at - self.began)
    }
}
