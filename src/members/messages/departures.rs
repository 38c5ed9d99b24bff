//! Section kind 84, departures: members that the sender misses, or that it knows to be gone.
//!
//! ```text
//!  0  members, each: 0 node id u64   8 incarnation u64   16 1 if it is gone, else 0, u8
//! ```
//! A node that is [stranded](crate::Node::stranded), or about to be, sends those that it misses. So a node that joins its side
//! is stranded too, and a member that has seen them leave can answer that they are gone.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::bounded::MemberSlot;
use crate::context::{Context, QueuedExtension, SendMode, Sender};
use crate::members::Members;
use crate::members::away::missing::Departure;
use crate::types::{Incarnation, NodeId};
use crate::wire::{Body, Writer, head_and_records};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 84;

/// A [`Departure`] on the wire and in a snapshot.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawDeparture {
    id: U64,
    incarnation: U64,
    is_gone: u8,
}

const _: () = assert!(size_of::<RawDeparture>() == 17);

impl RawDeparture {
    pub fn new(Departure { id, incarnation, is_gone }: Departure) -> Self {
        Self { id: id.as_u64().into(), incarnation: incarnation.as_u64().into(), is_gone: is_gone.into() }
    }

    pub fn get(&self) -> Departure {
        let (id, incarnation) = (NodeId::from_u64(self.id.get()), Incarnation::from_u64(self.incarnation.get()));
        Departure { id, incarnation, is_gone: self.is_gone != 0 }
    }
}

/// The section, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Departures<'a>(&'a [RawDeparture]);

impl<'a> Body<'a> for Departures<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        head_and_records::<(), _>(count, body).map(|((), records)| Self(records))
    }

    fn check(&self) -> bool {
        self.0.iter().all(|raw| raw.is_gone <= 1)
    }
}

/// The outbox entry: the members that are missing, or those that are gone, as many as fit from the id `first` on.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct OwnDepartures {
    first: U64,
    are_gone: bool,
}

impl QueuedExtension for OwnDepartures {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

impl Members {
    /// Tells a member which members this node misses.
    pub(crate) fn send_missing(&self, cx: &mut Context, to: MemberSlot) {
        let nth = cx.rng.below(self.missing.named().count() as u32);
        if let Some(first) = self.missing.named().nth(nth as usize) {
            let message = OwnDepartures { first: first.id.as_u64().into(), are_gone: false };
            let _is_repeated_later = cx.try_push(self.table.outgoing(to, message.into()));
        }
    }

    pub(crate) fn write_departures(&self, own: OwnDepartures, writer: &mut Writer<'_>) {
        let all = self.missing.all().filter(|departure| departure.is_gone == own.are_gone);
        let is_before = |departure: &Departure| departure.id.as_u64() < own.first.get();
        let in_turn = all.clone().skip_while(is_before).chain(all.take_while(is_before));
        let _written = writer.push_extension(CODE, &(), in_turn.map(RawDeparture::new));
    }

    /// Takes over the departures of members that are not up here. Answers if the sender misses one that is gone.
    pub(crate) fn on_departures(&mut self, cx: &mut Context, sender: Sender, departures: Departures<'_>) {
        if !cx.is_member() || self.table.present_slot(&sender).is_none() {
            return;
        }
        let mut first_gone = None;
        for departure in departures.0.iter().map(RawDeparture::get) {
            if departure.id == cx.me.id
                || self.table.find(departure.id).is_some_and(|slot| self.topology().is_reachable(slot))
            {
                continue;
            }
            self.missing.learn(cx.now(), departure);
            if !departure.is_gone && self.missing.is_gone(departure.id) {
                first_gone.get_or_insert(departure.id);
            }
        }
        let Some(first) = first_gone else { return };
        if let Err(reason) = cx.answer(sender, OwnDepartures { first: first.as_u64().into(), are_gone: true }.into()) {
            cx.counters.count_drop(reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn departures_have_the_specified_bytes() {
        let mut bytes = [7, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 1];
        let departure = Departure { id: NodeId::from_u64(7), incarnation: Incarnation::new(3, 2), is_gone: true };
        assert_eq!(RawDeparture::new(departure).as_bytes(), bytes);
        assert!(Departures::read(1, &bytes).is_some_and(|read| read.check() && read.0[0].get() == departure));
        assert!(Departures::read(2, &bytes).is_none());
        bytes[16] = 2;
        assert!(Departures::read(1, &bytes).is_some_and(|read| !read.check()));
    }
}
