//! Keeps the packet counters of a sealing node's event loops close together.
//!
//! All event loops take their counters from one sequence, and each sends its datagrams in batches. A receiver refuses a
//! sealed datagram whose counter is more than 960 below the highest one. So while one event loop has unsent datagrams,
//! for example because its thread was preempted, the others stop [`LEAD_MAX`] counters later. They behave as with a full
//! socket until they are woken: rumors wait, and probes and their answers still leave.

use core::sync::atomic::Ordering::SeqCst;
use core::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::Arc;

/// The furthest that an event loop may run ahead of an unsent packet counter. The rest of the receiver's replay window
/// is for probes and their answers, which are exempt, and for reordering in the network.
const LEAD_MAX: u64 = 704;
/// Stands for an event loop without unsent datagrams.
const ALL_SENT: u64 = u64::MAX;

/// A lower bound of the packet counters that one event loop has not sent yet. It has a cache line of its own.
#[derive(Debug)]
#[repr(align(64))]
struct Unsent(AtomicU64);

/// The packet counters of all event loops of a node.
#[derive(Debug)]
pub(crate) struct PacketCounters {
    /// The last counter that any event loop has taken.
    pub last: Arc<AtomicU64>,
    unsent: Box<[Unsent]>,
    /// The event loops that wait for another one, with one bit for each.
    waiting: AtomicU32,
}

impl PacketCounters {
    pub(crate) fn new(loops: usize) -> Self {
        let unsent = (0..loops).map(|_| Unsent(AtomicU64::new(ALL_SENT))).collect();
        Self { last: Arc::default(), unsent, waiting: AtomicU32::new(0) }
    }

    /// Returns the number of bytes that [`PacketCounters::new`] allocates for each event loop.
    pub(crate) const fn memory_bytes() -> usize {
        size_of::<Unsent>()
    }
}

/// Limits how far the packet counter of one event loop runs ahead of the others.
#[derive(Debug)]
pub(crate) struct Lead {
    index: usize,
    /// The counter up to which this event loop may write without looking at the others again.
    limit: u64,
    has_unsent: bool,
    /// Whether this event loop has stopped writing, and must try again when it is woken.
    pub is_waiting: bool,
}

impl Lead {
    pub(crate) const fn new(index: usize) -> Self {
        Self { index, limit: 0, has_unsent: false, is_waiting: false }
    }

    /// Notes that this event loop is about to write a datagram. Returns `false` if it is too far ahead of another one,
    /// which then wakes it.
    pub(crate) fn begin_datagram(&mut self, all: &PacketCounters) -> bool {
        let last = all.last.load(SeqCst);
        if !core::mem::replace(&mut self.has_unsent, true) {
            all.unsent[self.index].0.store(last, SeqCst);
        }
        if last < self.limit || self.raise_limit(all, last) {
            return true;
        }
        // Look once more after asking to be woken: the other event loop may have sent its datagrams in between.
        all.waiting.fetch_or(1 << self.index, SeqCst);
        let may_write = self.raise_limit(all, last);
        self.is_waiting |= !may_write;
        may_write
    }

    /// Computes the limit again, and returns whether it is above `last`.
    fn raise_limit(&mut self, all: &PacketCounters, last: u64) -> bool {
        let others = all.unsent.iter().enumerate().filter(|(index, _)| *index != self.index);
        self.limit = others.map(|(_, unsent)| unsent.0.load(SeqCst)).fold(last, u64::min) + LEAD_MAX;
        last < self.limit
    }

    /// Notes that the kernel has taken all datagrams of this event loop. Returns the event loops to wake, with one bit
    /// for each.
    pub(crate) fn note_all_sent(&mut self, all: &PacketCounters) -> u32 {
        if !core::mem::take(&mut self.has_unsent) {
            return 0;
        }
        let oldest = all.unsent[self.index].0.swap(ALL_SENT, SeqCst);
        // Wake the other event loops only if this one was `LEAD_MAX` packet counters behind, since only then can it
        // have blocked them. Otherwise waiting loops would wake each other.
        let has_stopped_others = all.last.load(SeqCst) >= oldest + LEAD_MAX && all.waiting.load(SeqCst) != 0;
        if has_stopped_others { all.waiting.swap(0, SeqCst) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_loop_runs_far_ahead_of_unsent_datagrams() {
        let all = PacketCounters::new(2);
        let (mut slow, mut fast) = (Lead::new(0), Lead::new(1));
        let mut send = |most: u64| {
            let mut one = || {
                let may_write = fast.begin_datagram(&all);
                all.last.fetch_add(u64::from(may_write), SeqCst);
                assert_eq!(fast.note_all_sent(&all), 0);
                may_write
            };
            (0..most).take_while(|_| one()).count() as u64
        };
        assert_eq!(send(5_000), 5_000, "the other one has nothing to send");
        assert!(slow.begin_datagram(&all));
        assert_eq!(send(5_000), LEAD_MAX);
        assert_eq!(slow.note_all_sent(&all), 0b10);
        assert_eq!(send(5_000), 5_000);
    }

    #[test]
    #[cfg(all(target_os = "linux", feature = "seal"))]
    fn a_sealing_loop_waits_for_a_preempted_one() {
        use std::time::{Duration, Instant};

        use crate::config::Config;
        use crate::config::Identity;
        use crate::config::Limits;
        use crate::config::Params;
        use crate::config::Profile;
        use crate::net::{Loop, Loops, Options, start};
        use crate::seal::Key;
        use crate::seal::Keyring;
        use crate::seal::Sealing;
        use crate::types::BootId;
        use crate::types::Class;
        use crate::types::Topic;

        const PATIENCE: Duration = Duration::from_secs(120);
        let keys = Keyring::new([Key::from_bytes(&core::array::from_fn(|n| n as u8))]).expect("one key");
        let params =
            Params::new(&Config::new(Profile::Local), &Limits::for_members(16)).expect("consistent").unsealed();
        let params = params.with_sealing(Sealing::new(keys)).expect("rumors are short enough");
        let options = Options { bind: ([127, 0, 0, 1], 0).into(), ..Options::default() };
        let identity = |name: &str| {
            let name = name.parse().expect("a name");
            Identity { name, cluster: "lead", addr: options.bind, boot: BootId::random(), zone: "", tags: &[] }
        };
        let seed = start(params.clone(), &identity("seed"), &[], &options).expect("a free port");
        let two = Loops::new(2).expect("few");
        let (mut loops, node) = Loop::divided(two, params, &identity("a"), &[seed.addr()], &options).expect("a port");
        let group = Arc::clone(&loops[1].first().and_then(|end| end.grouped.as_ref()).expect("one of two").group);
        // The second event loop has begun a datagram, and gets no processor time.
        let (all, mut preempted) = (&group.counters, Lead::new(1));
        assert!(preempted.begin_datagram(all));
        let first = loops.remove(0);
        let thread = std::thread::spawn(move || first.run());
        assert!(node.wait_joined(PATIENCE));
        let publish_until = |is_done: &dyn Fn() -> bool| {
            let began = Instant::now();
            while !is_done() {
                assert!(began.elapsed() < PATIENCE, "the counter is at {}", all.last.load(SeqCst));
                // A node that holds too many unsent rumors refuses further ones.
                let _ = node.publish(Topic::from_u64(1), Class::Urgent, &[0; 1_000]);
            }
        };
        let is_beyond_window = || all.last.load(SeqCst) > 960;
        publish_until(&|| all.waiting.load(SeqCst) != 0 || is_beyond_window());
        assert_eq!(preempted.note_all_sent(all), 0b01, "the first event loop waits");
        publish_until(&is_beyond_window);
        node.stop();
        drop(loops);
        thread.join().expect("no panic").expect("the selector works");
    }
}
