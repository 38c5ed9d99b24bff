//! Holds the content of an [extension](crate::extensions) in the outbox, without knowing its type.

use zerocopy::{Immutable, IntoBytes, TryFromBytes};

/// The send policy of a message: whether budgets apply, and whether updates, rumors and state are piggybacked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendMode {
    /// Sent even if the budgets are used up or the driver is congested, with other content piggybacked: probes, their
    /// answers, leave messages, and votes for majority leases (fences).
    Immediate,
    /// Sent like `Immediate`, but without other content: fast pings and their acks.
    Bare,
    /// Sent within the budgets, with other content piggybacked.
    WithUpdates,
    /// Sent within the budgets, without other content. Choose this in three cases: the receiver may be no member, the
    /// message may fill the datagram, or a quick answer matters more than additional content.
    Alone,
}

/// The maximum size of a [`QueuedExtension`] in bytes.
const CONTENT_MAX: usize = 28;

/// The fields of an extension message, as they are stored in the outbox.
pub(crate) trait QueuedExtension: IntoBytes + TryFromBytes + Immutable {
    /// The kind of the section on the wire.
    const CODE: u8;
    const MODE: SendMode;
    /// Whether the event loops that handle only rumors may send the message.
    const IS_ABOUT_RUMORS: bool = false;
}

/// A [`QueuedExtension`] of any type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extension {
    pub code: u8,
    pub mode: SendMode,
    pub is_about_rumors: bool,
    bytes: [u8; CONTENT_MAX],
}

impl Extension {
    pub(super) fn new<T: QueuedExtension>(content: &T) -> Self {
        const { assert!(size_of::<T>() <= CONTENT_MAX) };
        let mut bytes = [0; CONTENT_MAX];
        bytes[..size_of::<T>()].copy_from_slice(content.as_bytes());
        Self { code: T::CODE, mode: T::MODE, is_about_rumors: T::IS_ABOUT_RUMORS, bytes }
    }

    /// Returns the content, if it has this type.
    pub(crate) fn content<T: QueuedExtension>(&self) -> Option<T> {
        if self.code == T::CODE { T::try_read_from_prefix(&self.bytes).ok().map(|(content, _)| content) } else { None }
    }
}
