//! The part of `bruit::net` that the models check. Each `mod name;` is the file of the library; the rest are stand-ins.

pub(crate) use crate::stand_ins::handle::{Handle, Incoming};

/// The part of `tokio::net` that watches the pipe.
pub(crate) mod unix {
    pub(crate) mod pipe {
        pub(crate) use crate::stand_ins::pipe::Watched as Receiver;
    }
}

#[path = "../../../src/net/lock_free"]
pub(crate) mod lock_free {
    pub(crate) mod on_demand;
    pub(crate) mod payloads;
    pub(crate) mod queue;
    pub(crate) mod ring;
    pub(crate) mod seqlock;

    pub(crate) use crate::stand_ins::atomic;
}

#[path = "../../../src/net/wakeups"]
pub(crate) mod wakeups {
    pub(crate) mod doorbell;
    pub(crate) mod loop_waker;
    pub(crate) mod mailbox;
    pub(crate) mod readiness;

    /// Spinning only repeats a read, so a reader tries once and then sleeps.
    pub(crate) mod reader_backoff {
        pub(crate) use self::spin as spin_and_always_yield;

        pub(crate) fn spin<T>(take: impl FnOnce() -> T) -> T {
            take()
        }
    }
}

pub(crate) mod values {
    pub(crate) type Delivery = u64;
}

#[path = "../../../src/net/channels/deliveries"]
pub(crate) mod deliveries {
    pub(crate) mod queue;

    use std::sync::Arc;

    use super::wakeups::doorbell::Doorbell;

    pub(crate) fn new(capacity: usize) -> (queue::Deliveries, queue::Reader) {
        let (queue, doorbell) = (Arc::new(queue::Queue::new(capacity, 0)), Arc::new(Doorbell::default()));
        (queue::Deliveries::new(Arc::clone(&queue), doorbell.clone()), queue::Reader::new([queue].into(), doorbell))
    }

    /// A record has only the number of a rumor. No model loses a delivery, so none writes a marker.
    mod record {
        use crate::net::lock_free::ring::Record;

        #[derive(Clone, Copy)]
        pub(crate) enum Marker {
            Resync { lost: u64 },
            Other,
        }

        impl Marker {
            pub(super) fn stands_for(self) -> u64 {
                unreachable!("no model writes a marker")
            }
        }

        pub(super) fn of_marker(_: Marker) -> Record {
            unreachable!("no model writes a marker")
        }

        pub(super) fn of_rumor(rumor: &u64) -> Record {
            [*rumor, 0, 0, 0, 0]
        }

        pub(super) fn delivery(record: Record, _payload: &mut Vec<u8>) -> u64 {
            record[0]
        }
    }
}
