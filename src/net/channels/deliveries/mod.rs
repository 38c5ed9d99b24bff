//! Carries rumors from the event loops to the program. Rumors have queues of their own, so that a flood of them
//! displaces no membership event.
//!
//! ```text
//!   first event loop -- Deliveries --> Queue --+--> Reader of this queue    (a `RumorReader`)
//!                                              +--> Reader of all queues    (the `Handle`)
//!   rumor loop -------- Deliveries --> Queue --+--> Reader of this queue
//! ```
//! Each event loop has its own queue. If they shared one, its cache lines would move between their cores for each rumor,
//! and two event loops would deliver no more than one.
//!
//! A reader that is too slow loses the newest rumors, and finds a marker in their place. A
//! [reread](crate::net::Handle::reread) delivers retained rumors again. It pauses while more than half of the queue is
//! in use, so it displaces no new rumor.

mod queue;
mod record;

use std::sync::Arc;

use arrayvec::ArrayVec;

use self::queue::Queue;
use crate::config::Limits;
use crate::net::lock_free::ring::Ring;
use crate::net::wakeups::doorbell::Doorbell;
use crate::node::Node;
use crate::types::{Instant, RumorId};

pub(crate) use self::queue::{Deliveries, Reader};
pub(crate) use self::record::Marker;

/// Makes a queue for `capacity` deliveries, with payloads of at most `len_max` bytes.
pub(crate) fn queue(capacity: usize, len_max: usize) -> (Deliveries, Reader) {
    let queue = Arc::new(Queue::new(capacity, len_max));
    let doorbell = Arc::new(Doorbell::default());
    (Deliveries::new(Arc::clone(&queue), Arc::clone(&doorbell)), Reader::new([queue].into(), doorbell))
}

/// Returns one reader for the queues of several event loops. Call this before they run.
pub(crate) fn reader_of_all<'a>(writers: impl Iterator<Item = &'a mut Deliveries>) -> Reader {
    let doorbell = Arc::new(Doorbell::default());
    Reader::new(writers.map(|writer| writer.add_reader(Arc::clone(&doorbell))).collect(), doorbell)
}

/// Returns the number of bytes that [`queue()`] allocates for the deliveries.
pub(crate) const fn memory_bytes(capacity: usize, len_max: usize) -> usize {
    Ring::memory_bytes(capacity, len_max)
}

/// The highest number of origins whose rumors can be delivered again at the same time.
const ORIGINS_MAX: usize = 64;
/// The highest number of rumors that one round of the event loop looks up, each by its sequence number.
const LOOKUPS_PER_ROUND: usize = 256;

/// The progress of delivering the retained rumors of one origin again.
#[derive(Clone, Copy, Debug)]
struct Cursor {
    next: RumorId,
    /// The sequence number of the last rumor that was found.
    last: u64,
    /// The number of sequence numbers in a row, up to the present one, for which no retained rumor was found.
    absent: u64,
}

/// The origins whose retained rumors are being delivered again, one origin after the other. Each round of the event loop
/// delivers a limited number of them.
#[derive(Debug)]
pub(crate) struct Reread {
    cursors: ArrayVec<Cursor, ORIGINS_MAX>,
    /// If more sequence numbers in a row than this have no retained rumor, the search for further rumors of an origin
    /// ends. The node cannot retain two rumors of an origin that are further apart.
    absent_max: u64,
}

impl Reread {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self { cursors: ArrayVec::new_const(), absent_max: u64::from(limits.rumors) + u64::from(limits.rumor_window) }
    }

    /// Whether any rumors are still to be delivered again.
    pub(crate) fn is_under_way(&self) -> bool {
        !self.cursors.is_empty()
    }

    /// Begins to deliver the rumors of an origin again, from the id `from` on. Replaces an earlier request for the same
    /// instance of the origin. Returns `false` if the rumors of too many origins are being delivered again already.
    pub(crate) fn begin(&mut self, from: RumorId) -> bool {
        debug_assert!(from.sequence > 0, "sequences begin at 1");
        self.cursors.retain(|cursor| cursor.next.origin != from.origin || cursor.next.boot != from.boot);
        self.cursors.try_push(Cursor { next: from, last: 0, absent: 0 }).is_ok()
    }

    /// Continues to deliver old rumors again, one origin after the other, up to the limit for one round. Pauses while
    /// more than half of the queue to the reader is in use. Returns the number of deliveries that were lost because the
    /// reader is too slow.
    pub(crate) fn go_on(&mut self, now: Instant, node: &Node, deliveries: &mut Deliveries) -> u64 {
        let mut lost = 0;
        for _ in 0..LOOKUPS_PER_ROUND {
            let Some(cursor) = self.cursors.first_mut() else { break };
            if !deliveries.may_reread() {
                break;
            }
            match node.retained(now, cursor.next) {
                Some((rumor, payload)) => {
                    lost += deliveries.rumor(&rumor, Some(payload));
                    (cursor.last, cursor.absent) = (cursor.next.sequence, 0);
                }
                None => cursor.absent += 1,
            }
            cursor.next.sequence = cursor.next.sequence.saturating_add(1);
            if cursor.absent > self.absent_max {
                lost += deliveries.marker(cursor.end());
                self.cursors.remove(0);
            }
        }
        lost
    }
}

impl Cursor {
    const fn end(&self) -> Marker {
        let RumorId { origin, boot, .. } = self.next;
        Marker::Reread { origin, boot, to: self.last }
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::*;
    use crate::events::RumorRef;
    use crate::net::wakeups::doorbell::Source;
    use crate::net::wakeups::mailbox::NoItem;
    use crate::net::{Delivery, Rumor};
    use crate::types::{Class, NodeId, Span, Topic};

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

    fn try_next(reader: &Reader) -> Option<Delivery> {
        reader.try_read(&mut Vec::new()).ok()
    }

    fn sequences(reader: &Reader) -> Vec<Result<u64, u64>> {
        let read = core::iter::from_fn(|| try_next(reader));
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
    fn losses_are_reported_after_the_end() {
        let (mut writer, reader) = queue(2, 8);
        (0..5).for_each(|n| _ = writer.rumor(&rumor(n), Some(&[n as u8])));
        drop(writer);
        assert_eq!(sequences(&reader), [Ok(0), Ok(1), Err(3)]);
    }

    #[test]
    fn a_full_queue_drops_newer_rumors() {
        let (mut writer, reader) = queue(4, 8);
        let lost: u64 = (0..10).map(|n| writer.rumor(&rumor(n), Some(&[n as u8]))).sum();
        assert_eq!(lost, 6);
        assert!(!writer.report_lost_items(), "no room for the marker yet");
        assert_eq!(sequences(&reader), [Ok(0), Ok(1), Ok(2), Ok(3)]);
        assert_eq!(writer.rumor(&rumor(10), Some(&[10])), 0);
        assert_eq!(writer.rumor(&rumor(11), None), 1, "retained no more");
        assert_eq!(sequences(&reader), [Err(6), Ok(10)]);
        assert!(writer.report_lost_items());
        assert_eq!(sequences(&reader), [Err(1)]);
        // All slots are free again.
        for n in 0..20 {
            assert_eq!(writer.rumor(&rumor(n), Some(&[n as u8])), 0);
            assert_eq!(sequences(&reader), [Ok(n)]);
        }
    }

    #[test]
    fn a_payload_takes_the_memory_of_the_last_one() {
        let (mut writer, reader) = queue(4, 8);
        let mut spare = Vec::with_capacity(8);
        let memory = spare.as_ptr();
        for n in 1..4 {
            writer.rumor(&rumor(n), Some(&vec![n as u8; n as usize]));
            let Ok(Delivery::Rumor(read)) = reader.try_read(&mut spare) else { panic!("a rumor waits") };
            assert_eq!((read.payload.as_ptr(), &read.payload), (memory, &vec![n as u8; n as usize]));
            spare = read.payload;
        }
    }

    #[test]
    fn dropped_loss_reports_still_count() {
        let (mut writer, reader) = queue(2, 8);
        let lost = Marker::Lost { origin: NodeId::from_u64(1), boot: 2, from: 11, to: 20 };
        assert_eq!((writer.marker(lost), writer.rumor(&rumor(1), Some(&[1]))), (0, 0));
        assert_eq!(
            (writer.marker(lost), writer.marker(lost)),
            (10, 10),
            "the queue is full, and then a count is pending"
        );
        assert!(try_next(&reader).is_some());
        assert!(writer.report_lost_items());
        assert_eq!(sequences(&reader), [Ok(1), Err(20)]);
    }

    #[test]
    fn resync_includes_losses_of_the_node() {
        let (mut writer, reader) = queue(4, 8);
        assert_eq!(writer.marker(Marker::Resync { lost: 3 }), 3);
        assert_eq!(writer.rumor(&rumor(1), Some(&[1])), 0);
        assert_eq!(sequences(&reader), [Err(3), Ok(1)]);
    }

    #[test]
    fn rereads_pause_above_half_full() {
        let (mut writer, reader) = queue(4, 8);
        for n in 0..3 {
            assert!(writer.may_reread() && !reader.lets_reread());
            writer.rumor(&rumor(n), Some(&[n as u8]));
        }
        assert!(!writer.may_reread(), "three of four wait");
        assert!(!reader.lets_reread());
        assert!(try_next(&reader).is_some() && reader.lets_reread() && !reader.lets_reread(), "once");
        assert!(writer.may_reread());
    }

    #[test]
    fn without_a_reader_nothing_is_lost() {
        let (mut writer, reader) = queue(4, 8);
        drop(reader);
        assert_eq!((0..9).map(|n| writer.rumor(&rumor(n), Some(&[1]))).sum::<u64>(), 0);
    }

    #[test]
    fn every_field_reaches_the_reader() {
        let (mut writer, reader) = queue(8, 8);
        let (origin, boot) = (NodeId::from_u64(u64::MAX - 1), u32::MAX - 2);
        for class in Class::ALL.iter().copied() {
            let (id, topic) = (RumorId { origin, boot, sequence: u64::MAX - 3 }, Topic::from_u64(u64::MAX - 4));
            writer
                .rumor(&RumorRef { id, topic, class, age: Span::nanos(u64::MAX), hops: 254, ..rumor(0) }, Some(b"abc"));
            let rumor =
                Rumor { id, topic, class, age: Duration::from_nanos(u64::MAX), hops: 254, payload: b"abc".into() };
            assert_eq!(try_next(&reader), Some(Delivery::Rumor(rumor)));
        }
        writer.marker(Marker::Lost { origin, boot, from: 5, to: u64::MAX });
        writer.marker(Marker::Reread { origin, boot, to: 6 });
        assert_eq!(try_next(&reader), Some(Delivery::Lost { origin, boot, from: 5, to: u64::MAX }));
        assert_eq!(try_next(&reader), Some(Delivery::Reread { origin, boot, to: 6 }));
    }

    #[test]
    fn readers_are_woken_once_for_many_rumors() {
        for (capacity, due_after) in [(2, 1), (16, 4), (1_024, 256), (1 << 16, 256)] {
            let (mut writer, reader) = queue(capacity, 8);
            let is_woken = reader.doorbell().pretend_to_sleep();
            for n in 0..due_after {
                assert!(!is_woken(), "{n} of {capacity}");
                writer.rumor(&rumor(n), Some(&[n as u8]));
            }
            assert!(is_woken(), "{capacity}");
        }
    }

    #[test]
    #[cfg(unix)]
    fn a_reader_of_the_descriptor_is_woken_as_early_as_others() {
        let (mut writer, _reader) = queue(16, 8);
        let signal = Arc::new(crate::net::wakeups::readiness::Signal::default());
        signal.open().expect("a pipe");
        writer.set_signal(&signal);
        // `lower` returns whether the signal was raised.
        assert!(signal.lower());
        let raised_by = |n| {
            writer.rumor(&rumor(n), Some(&[n as u8]));
            signal.lower()
        };
        assert_eq!([1, 2, 3, 4, 5].map(raised_by), [false, false, false, true, false]);
        writer.wake_readers();
        assert!(signal.lower());
    }

    #[test]
    fn the_doorbell_rings_until_all_is_read() {
        let (mut writer, reader) = queue(4, 8);
        writer.rumor(&rumor(1), Some(&[1]));
        writer.rumor(&rumor(2), Some(&[2]));
        writer.wake_readers();
        // Returns the result of a reader, and whether it has woken another one that sleeps.
        let read = || {
            let is_woken = reader.doorbell().pretend_to_sleep();
            let has_read = reader.sleep_for_next(Duration::from_millis(1), &mut Vec::new()).is_some();
            let result = (has_read, is_woken());
            reader.doorbell().notify();
            result
        };
        assert_eq!([read(), read(), read()], [(true, true), (true, false), (false, false)]);
        drop(writer);
        assert_eq!([read(), read()], [(false, true); 2], "all readers learn of the end");
    }

    #[test]
    fn a_busy_event_loop_does_not_starve_the_others() {
        let [(mut busy, _), (mut quiet, _)] = [(); 2].map(|()| queue(1_000, 8));
        let all = reader_of_all([&mut busy, &mut quiet].into_iter());
        (0..1_000).for_each(|n| assert_eq!(busy.rumor(&rumor(n), Some(&[n as u8])), 0));
        quiet.rumor(&rumor(1_000), Some(&[1_000_u64 as u8]));
        let mut read = sequences(&all);
        assert_eq!(read.remove(queue::TURN_LEN), Ok(1_000));
        assert_eq!(read, (0..1_000).map(Ok).collect::<Vec<_>>());
    }

    #[test]
    fn the_end_comes_after_the_last_delivery_of_the_last_event_loop() {
        let [(mut first, of_first), (mut second, _)] = [(); 2].map(|()| queue(4, 8));
        let all = reader_of_all([&mut first, &mut second].into_iter());
        let error = |reader: &Reader| reader.try_read(&mut Vec::new()).err();
        drop(first);
        assert_eq!((error(&of_first), error(&all)), (Some(NoItem::Ended), Some(NoItem::Empty)));
        second.rumor(&rumor(1), Some(&[1]));
        drop(second);
        assert_eq!((error(&all), error(&all)), (None, Some(NoItem::Ended)));
        assert_eq!(all.next(Duration::MAX, &mut Vec::new()), None);
    }

    /// A reader that misses a wake-up sleeps until its time limit, and the writer fails before that.
    #[test]
    fn sleeping_readers_get_each_rumor_once() {
        const WITHIN: Duration = Duration::from_secs(120);
        let rumors: u64 = if cfg!(miri) { 30 } else { 3_000 };
        let [(mut first, of_first), (mut second, _)] = [(); 2].map(|()| queue(4, 8));
        let all = reader_of_all([&mut first, &mut second].into_iter());
        let (report, reports) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            for reader in [&all, &all, &of_first] {
                let report = report.clone();
                scope.spawn(move || {
                    while let Some(Delivery::Rumor(rumor)) = reader.sleep_for_next(WITHIN * 2, &mut Vec::new()) {
                        report.send(rumor.id.sequence).expect("the test waits");
                    }
                });
            }
            let mut writers = [first, second];
            for n in (0..rumors).step_by(3) {
                let writer = &mut writers[n as usize % 2];
                (n..n + 3).for_each(|n| assert_eq!(writer.rumor(&rumor(n), Some(&[0])), 0));
                writer.wake_readers();
                let mut read = [(); 3].map(|()| reports.recv_timeout(WITHIN).expect("a reader was woken"));
                read.sort_unstable();
                assert_eq!(read, [n, n + 1, n + 2]);
            }
        });
        assert!(reports.try_recv().is_err());
    }
}
