//! The part of `bruit::net` that the models check. Each `mod name;` is the file of the library; the rest are stand-ins.

pub(crate) use crate::stand_ins::handle::{Handle, Incoming};

#[path = "../../../src/net/lock.rs"]
pub(crate) mod lock;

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
        pub(crate) fn spin<T>(take: impl FnOnce() -> T) -> T {
            take()
        }
    }
}
