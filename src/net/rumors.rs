//! Carries rumors from the event loop to the embedder. They have a queue of their own, so that a flood of them
//! displaces no membership event. Their payloads lie in slots that are allocated at start.
//!
//! A reader that is too slow loses the newest rumors, and finds a marker in their place. Retained rumors can be read
//! again. This re-reading pauses while more than half of the queue is in use, so it displaces no new rumor.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::SeqCst;
use core::time::Duration;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, TryRecvError, TrySendError};

use super::payloads::{Payloads, Ticket};
use super::waiting::take_within;
use crate::class::Class;
use crate::excerpt::debug_with_excerpt;
use crate::id::NodeId;
use crate::id::{RumorId, Topic};
use crate::rumor::RumorRef;

/// A rumor with its payload. The reader owns this copy.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rumor {
    /// The id by which the whole cluster knows the rumor.
    pub id: RumorId,
    /// The topic on which the rumor was published.
    pub topic: Topic,
    /// The class with which the rumor was published. It decides how urgently the rumor spreads.
    pub class: Class,
    /// The age of the rumor when it arrived, or when it was delivered again. The rumor may be older than this, because
    /// the time that it spent on the network is known only in part. Zero means that the age is not known.
    pub age: Duration,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin.
    pub hops: u8,
    /// The payload.
    pub payload: Vec<u8>,
}

debug_with_excerpt! { Rumor, "Rumor" { id, topic, class, age, hops; payload } }

/// A rumor, or a report that rumors were lost or that all requested ones were delivered again. The reader gets them in
/// the order in which they occur.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Delivery {
    /// A rumor.
    Rumor(Rumor),
    /// Rumors of one origin that will never arrive, because no member has them any more.
    Lost {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the first lost rumor.
        from: u64,
        /// The sequence of the last lost rumor.
        to: u64,
    },
    /// Deliveries were lost at this point because they were not read in time. [`Handle::reread`](super::Handle::reread)
    /// delivers those that are still retained.
    Resync {
        /// The number of lost deliveries.
        lost: u64,
    },
    /// Everything that [`Handle::reread`](super::Handle::reread) asked for has been delivered.
    Reread {
        /// The origin of the rumors.
        origin: NodeId,
        /// The low half of the origin's boot id. It identifies the instance of the origin that published the rumors.
        boot: u32,
        /// The sequence of the last retained rumor; 0 when none was retained.
        to: u64,
    },
}

/// A delivery that waits for its reader. The payload of a rumor lies in a slot, and the [`Ticket`] says in which.
#[derive(Debug)]
pub(super) enum Queued {
    Rumor(RumorRef, Ticket),
    /// Any other delivery.
    Marker(Marker),
}

/// A report that rumors were lost, or that all requested ones were delivered again. It has no payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    Lost { origin: NodeId, boot: u32, from: u64, to: u64 },
    Resync { lost: u64 },
    Reread { origin: NodeId, boot: u32, to: u64 },
}

impl Marker {
    /// Returns how many lost deliveries to count if this marker itself is lost, because the queue is full. A report of
    /// lost rumors counts once for each of these rumors.
    const fn stands_for(self) -> u64 {
        match self {
            Self::Lost { from, to, .. } => to - from + 1,
            Self::Resync { lost } => lost,
            Self::Reread { .. } => 1,
        }
    }
}

/// The memory through which the event loop passes rumors to their reader.
#[derive(Debug)]
struct Passage {
    payloads: Payloads,
    /// Whether the event loop has stopped repeating old rumors for the reader, because too many deliveries wait. When
    /// the reader has read enough of them, it has to wake the event loop.
    held_up: AtomicBool,
    /// While more deliveries than this wait for the reader, the event loop repeats no old rumors.
    half: usize,
}

/// The event loop's side of the queue that carries rumors to the embedder.
#[derive(Debug)]
pub(super) struct Deliveries {
    passage: Arc<Passage>,
    queue: Sender<Queued>,
    /// The number of lost deliveries that the reader has not been told of yet.
    lost: u64,
}

/// The embedder's side of the queue that carries rumors from the event loop.
#[derive(Debug)]
pub(super) struct Reader {
    passage: Arc<Passage>,
    queue: Receiver<Queued>,
    /// Whether the event loop spins. Then it competes with the reader for a core, and the two take turns by yielding.
    pub loop_spins: bool,
}

/// Makes a queue for `places` deliveries, with payloads of at most `len_max` bytes.
pub(super) fn deliveries(places: usize, len_max: usize) -> (Deliveries, Reader) {
    let payloads = Payloads::new(places, len_max);
    let passage = Arc::new(Passage { payloads, held_up: AtomicBool::new(false), half: places / 2 });
    let (sender, queue) = crossbeam_channel::bounded(places);
    (Deliveries { passage: Arc::clone(&passage), queue: sender, lost: 0 }, Reader { passage, queue, loop_spins: false })
}

impl Deliveries {
    /// Returns another event loop's side of the same queue.
    pub(super) fn for_another_loop(&self) -> Self {
        Self { passage: Arc::clone(&self.passage), queue: self.queue.clone(), lost: 0 }
    }

    pub(super) const fn memory_bytes(places: usize, len_max: usize) -> usize {
        Payloads::memory_bytes(places, len_max) + places * (size_of::<Queued>() + size_of::<usize>())
    }

    /// Delivers a rumor. A rumor that is no longer retained has no payload and is lost. Returns the number of
    /// deliveries lost.
    pub(super) fn rumor(&mut self, rumor: RumorRef, payload: Option<&[u8]>) -> u64 {
        if !self.report_lost_items() {
            return self.lose(1);
        }
        let Some(ticket) = payload.and_then(|payload| self.passage.payloads.put(payload)) else { return self.lose(1) };
        match self.queue.try_send(Queued::Rumor(rumor, ticket)) {
            Ok(()) => 0,
            Err(error) => self.give_up(error),
        }
    }

    /// Queues a report for the reader, for example that rumors were lost. Returns the number of deliveries lost.
    pub(super) fn marker(&mut self, marker: Marker) -> u64 {
        if let Marker::Resync { lost } = marker {
            return self.lose(lost);
        }
        if !self.report_lost_items() {
            return self.lose(marker.stands_for());
        }
        self.queue.try_send(Queued::Marker(marker)).map_or_else(|error| self.give_up(error), |()| 0)
    }

    /// Queues a marker with the number of lost deliveries, if there were any. Returns `false` if the queue has no room
    /// for the marker yet.
    pub(super) fn report_lost_items(&mut self) -> bool {
        let marker = Queued::Marker(Marker::Resync { lost: self.lost });
        if self.lost > 0 && self.queue.try_send(marker).is_ok() {
            self.lost = 0;
        }
        self.lost == 0
    }

    /// Whether the event loop may now repeat old rumors that the reader has asked for. If not, too many deliveries wait
    /// for the reader. The reader then wakes the event loop when it has read enough of them.
    pub(super) fn may_reread(&self) -> bool {
        let may = || self.queue.len() <= self.passage.half;
        may() || {
            self.passage.held_up.store(true, SeqCst);
            // The reader may have read enough deliveries before it could see `held_up`, so check again.
            may()
        }
    }

    fn lose(&mut self, n: u64) -> u64 {
        self.lost += n;
        n
    }

    fn give_up(&mut self, error: TrySendError<Queued>) -> u64 {
        // A disconnected queue has no reader left, so nothing is lost.
        let is_full = error.is_full();
        let lost = match error.into_inner() {
            Queued::Rumor(_, ticket) => {
                self.passage.payloads.discard(ticket);
                1
            }
            Queued::Marker(marker) => marker.stands_for(),
        };
        if is_full { self.lose(lost) } else { 0 }
    }
}

impl Reader {
    /// Returns the next delivery: a rumor, or a report about rumors. Waits up to `timeout` for it.
    pub(super) fn next(&self, timeout: Duration) -> Option<Delivery> {
        let queued = if self.loop_spins {
            // Waiting with a time limit reads the clock, so do that only if nothing is there.
            self.queue.try_recv().or_else(|_| self.queue.recv_timeout(timeout))
        } else {
            take_within(&self.queue, timeout)
        };
        queued.ok().map(|queued| self.open(queued, &mut Vec::new()))
    }

    /// Returns the next delivery if one waits to be read, and `None` otherwise.
    pub(super) fn try_next(&self) -> Option<Delivery> {
        self.try_read(&mut Vec::new()).ok()
    }

    /// Like [`Reader::try_next`], but the error tells whether the node has ended. The payload takes the memory
    /// of `spare`.
    #[inline]
    pub(super) fn try_read(&self, spare: &mut Vec<u8>) -> Result<Delivery, TryRecvError> {
        self.queue.try_recv().map(|queued| self.open(queued, spare))
    }

    /// Returns the queue, so that a thread can wait for it. Each item that is taken out must be
    /// [opened](Reader::open).
    pub(super) const fn queue(&self) -> &Receiver<Queued> {
        &self.queue
    }

    /// Whether the reader has to wake the event loop now. This is the case if the event loop has stopped repeating old
    /// rumors, and the reader has read enough for the loop to go on.
    pub(super) fn lets_reread(&self) -> bool {
        self.passage.held_up.load(SeqCst)
            && self.queue.len() <= self.passage.half
            && self.passage.held_up.swap(false, SeqCst)
    }

    /// Turns an item that was taken out of the [queue](Reader::queue) into a delivery. The payload takes the memory of
    /// `spare`.
    #[inline]
    pub(super) fn open(&self, queued: Queued, spare: &mut Vec<u8>) -> Delivery {
        match queued {
            Queued::Rumor(rumor, ticket) => {
                let mut payload = core::mem::take(spare);
                payload.resize(ticket.len(), 0);
                self.passage.payloads.take(ticket, &mut payload);
                let RumorRef { id, topic, class, age, hops, .. } = rumor;
                Delivery::Rumor(Rumor { id, topic, class, age: age.into(), hops, payload })
            }
            Queued::Marker(Marker::Lost { origin, boot, from, to }) => Delivery::Lost { origin, boot, from, to },
            Queued::Marker(Marker::Resync { lost }) => Delivery::Resync { lost },
            Queued::Marker(Marker::Reread { origin, boot, to }) => Delivery::Reread { origin, boot, to },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Span;

    fn rumor(sequence: u64) -> RumorRef {
        RumorRef {
            id: RumorId { origin: NodeId::from_u64(1), boot: 2, sequence },
            topic: Topic::from_u64(3),
            class: Class::Normal,
            age: Span::micros(4),
            hops: 5,
            len: 1,
            index: 0,
        }
    }

    fn sequences(reader: &Reader) -> Vec<Result<u64, u64>> {
        let read = core::iter::from_fn(|| reader.try_next());
        read.map(|delivery| match delivery {
            Delivery::Rumor(rumor) => {
                assert_eq!(rumor.payload, [rumor.id.sequence as u8]);
                Ok(rumor.id.sequence)
            }
            Delivery::Resync { lost } => Err(lost),
            Delivery::Lost { .. } | Delivery::Reread { .. } => panic!("{delivery:?}"),
        })
        .collect()
    }

    #[test]
    fn a_full_queue_drops_newer_rumors() {
        let (mut writer, reader) = deliveries(4, 8);
        let lost: u64 = (0..10).map(|n| writer.rumor(rumor(n), Some(&[n as u8]))).sum();
        assert_eq!(lost, 6);
        assert!(!writer.report_lost_items(), "no room for the marker yet");
        assert_eq!(sequences(&reader), [Ok(0), Ok(1), Ok(2), Ok(3)]);
        assert_eq!(writer.rumor(rumor(10), Some(&[10])), 0);
        assert_eq!(writer.rumor(rumor(11), None), 1, "retained no more");
        assert_eq!(sequences(&reader), [Err(6), Ok(10)]);
        assert!(writer.report_lost_items());
        assert_eq!(sequences(&reader), [Err(1)]);
        // All slots for payloads are free again.
        for n in 0..20 {
            assert_eq!(writer.rumor(rumor(n), Some(&[n as u8])), 0);
            assert_eq!(sequences(&reader), [Ok(n)]);
        }
    }

    #[test]
    fn a_payload_takes_the_memory_of_the_last_one() {
        let (mut writer, reader) = deliveries(4, 8);
        let mut spare = Vec::with_capacity(8);
        let memory = spare.as_ptr();
        for n in 1..4 {
            writer.rumor(rumor(n), Some(&vec![n as u8; n as usize]));
            let Ok(Delivery::Rumor(read)) = reader.try_read(&mut spare) else { panic!("a rumor waits") };
            assert_eq!((read.payload.as_ptr(), &read.payload), (memory, &vec![n as u8; n as usize]));
            spare = read.payload;
        }
    }

    #[test]
    fn dropped_loss_reports_still_count() {
        let (mut writer, reader) = deliveries(2, 8);
        let lost = Marker::Lost { origin: NodeId::from_u64(1), boot: 2, from: 11, to: 20 };
        assert_eq!((writer.marker(lost), writer.rumor(rumor(1), Some(&[1]))), (0, 0));
        assert_eq!(
            (writer.marker(lost), writer.marker(lost)),
            (10, 10),
            "the queue is full, and then a count is pending"
        );
        assert!(reader.try_next().is_some());
        assert!(writer.report_lost_items());
        assert_eq!(sequences(&reader), [Ok(1), Err(20)]);
    }

    #[test]
    fn resync_includes_losses_of_the_node() {
        let (mut writer, reader) = deliveries(4, 8);
        assert_eq!(writer.marker(Marker::Resync { lost: 3 }), 3);
        assert_eq!(writer.rumor(rumor(1), Some(&[1])), 0);
        assert_eq!(sequences(&reader), [Err(3), Ok(1)]);
    }

    #[test]
    fn rereads_pause_above_half_full() {
        let (mut writer, reader) = deliveries(4, 8);
        for n in 0..3 {
            assert!(writer.may_reread() && !reader.lets_reread());
            writer.rumor(rumor(n), Some(&[n as u8]));
        }
        assert!(!writer.may_reread(), "three of four wait");
        assert!(!reader.lets_reread());
        assert!(reader.try_next().is_some() && reader.lets_reread() && !reader.lets_reread(), "once");
        assert!(writer.may_reread());
    }

    #[test]
    fn without_a_reader_nothing_is_lost() {
        let (mut writer, reader) = deliveries(4, 8);
        drop(reader);
        assert_eq!((0..9).map(|n| writer.rumor(rumor(n), Some(&[1]))).sum::<u64>(), 0);
    }
}
