//! The versions of the protocol, and the features that each of them adds.

use super::header::VERSION;

/// The protocol version from which on a member accepts datagrams of up to
/// [`MAX_MAX_DATAGRAM`](crate::wire::MAX_MAX_DATAGRAM) bytes, even if its own `max_datagram` is lower. The profile of a
/// member contains this version, or a later one if the member has a zone. The headers of datagrams still contain
/// version 1, because their layout is the same.
pub(crate) const LONG_DATAGRAMS_VERSION: u8 = 2;

/// The protocol version from which on a member supports zones. A member without a zone never names it as its newest.
///
/// Members of other zones rarely probe such a member, and exchange little data with it. They leave this to the members
/// of its own zone (see [`zones`](crate::members::zones::table)).
pub(crate) const ZONES_VERSION: u8 = 3;

/// The protocol version from which on a member probes its silent neighbours in the [failure detection
/// ring](crate::members::table::ring).
pub const RING_VERSION: u8 = 2;

/// The protocol version from which on a large zone has a failure detection ring of its own. Its members also ask others
/// before they declare another zone unreachable.
pub const ZONE_RINGS_VERSION: u8 = 4;

/// The newest protocol version of this build. `docs/wire.md` lists what each version adds.
pub const NEWEST_PROTOCOL: u8 = 4;

/// Returns the lowest and the highest protocol version in the profile of a node that speaks all versions up to
/// `newest`.
#[must_use]
pub const fn protocols(newest: u8, zone: &str) -> (u8, u8) {
    (VERSION, if newest == ZONES_VERSION && zone.is_empty() { LONG_DATAGRAMS_VERSION } else { newest })
}

/// The protocol version from which on a datagram with a page of the member list has the state fingerprint 0 only if its
/// sender holds no replicated state.
pub(crate) const SHOWS_STATE_VERSION: u8 = 4;

/// The first version whose members ask and answer questions.
pub(crate) const QUESTIONS_VERSION: u8 = 4;

/// The first version whose members add nothing to the ack of a fast ping.
pub(crate) const FAST_PINGS_VERSION: u8 = 4;

/// The protocol version from which on members write shared keys to logs of their own, and fold them.
pub(crate) const FOLDS_SINCE: u8 = 4;
