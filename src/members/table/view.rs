//! Shows a member outside its table: to the program that embeds the node, and to the rumor loops.
//! "The way of a profile" in `ARCHITECTURE.md` lists the further copies.

use core::net::SocketAddr;

use super::member::Rtt;
use super::tags::Tags;
use super::{LOCAL_SLOT, Table};
use crate::bounded::MemberSlot;
use crate::context::{Context, Named};
use crate::events::MemberRef;
use crate::members::Members;
use crate::types::{BootId, Incarnation, Name, NodeId, Span};
use crate::wire::{Claim, PROTOCOL, Profile, State};

impl Table {
    /// Returns a member with its name, for a notice.
    pub(crate) fn named(&self, member: NodeId) -> Named {
        (member, self.find(member).and_then(|slot| Name::new(self.texts(slot).0)))
    }

    /// Like [`Members::view`], but with the state in the table: a member of an unreachable zone is not shown as dead.
    pub(crate) fn entry(&self, slot: MemberSlot) -> MemberView<'_> {
        let m = self.get(slot);
        let (name, zone, raw_tags) = self.texts(slot);
        MemberView {
            id: m.id,
            boot: m.boot,
            incarnation: m.incarnation,
            state: m.state,
            addr: self.addr(slot),
            name,
            zone,
            raw_tags,
            rtt: self.contact(slot).rtt.smoothed(),
            verified: m.has_acked,
            is_self: slot == LOCAL_SLOT,
        }
    }

    /// Returns the member at a slot, in the form that events contain.
    pub(crate) fn member_ref(&self, cx: &Context, slot: MemberSlot) -> MemberRef {
        let m = self.get(slot);
        let name = Name::accepted(self.name(slot));
        MemberRef {
            id: m.id,
            name: name.unwrap_or(cx.me.name),
            addr: self.addr(slot),
            boot: m.boot,
            incarnation: m.incarnation,
        }
    }
}

impl Members {
    /// Returns the member at a slot, in the form for the embedder.
    pub(crate) fn view(&self, slot: MemberSlot) -> MemberView<'_> {
        MemberView { state: self.topology().shown_state(slot), ..self.table.entry(slot) }
    }
}

/// A member as this node sees it now.
#[derive(Clone, Copy, Debug)]
pub struct MemberView<'a> {
    /// The id of the member: the hash of its name.
    pub id: NodeId,
    /// The boot id of the member, drawn at random each time its process starts.
    pub boot: BootId,
    /// The last known incarnation of the member.
    pub incarnation: Incarnation,
    /// The state of the member, as far as this node knows. Members of an unreachable zone are [`State::Dead`] until the
    /// zone answers again.
    pub state: State,
    /// The address at which the member listens.
    pub addr: SocketAddr,
    /// The name of the member.
    pub name: &'a str,
    /// The zone of the member; may be empty.
    pub zone: &'a str,
    /// The tags in their encoded form; [`MemberView::tags`] decodes them.
    pub raw_tags: &'a [u8],
    /// The smoothed round-trip time to the member; `None` until it has answered a ping of this node.
    pub rtt: Option<Span>,
    /// Whether this instance of the member has acked a ping of this node.
    pub verified: bool,
    /// Whether this is the node itself.
    pub is_self: bool,
}

impl<'a> MemberView<'a> {
    /// Returns the tags as pairs of key and value.
    pub fn tags(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        Tags::new(self.raw_tags)
    }
}

/// An entry of the member table, for the copies that the event loop and the simulator keep.
#[cfg(feature = "net")]
#[derive(Clone, Copy, Debug)]
pub struct MemberEntry<'a> {
    /// The member, with the state that it has in the protocol even if it is unreachable.
    pub member: MemberView<'a>,
    /// The highest packet counter of the member.
    pub counter: u64,
    /// Whether the member is in a zone that cannot be reached.
    pub is_unreachable: bool,
}

/// Copies the members from the first event loop of a node to a rumor loop, which handles only rumors.
impl Members {
    /// Mirrors one slot of the first event loop's table. `before` is the member that the slot held at the last call.
    /// `member` is its current member, with the upper 32 bits of that member's packet counter.
    pub(crate) fn copy_member(
        &mut self,
        cx: &mut Context,
        before: Option<NodeId>,
        member: Option<(&MemberView<'_>, u32)>,
    ) {
        let gone = before.filter(|id| member.is_none_or(|(member, _)| member.id != *id));
        if let Some(slot) = gone.and_then(|id| self.table.find(id)).filter(|slot| *slot != LOCAL_SLOT) {
            self.free_slot(cx, slot);
        }
        let Some((member, counter_high)) = member.filter(|(member, _)| !member.is_self) else { return };
        let Some(slot) = self.slot_for_copy(cx, member) else { return };
        // Suspects count as alive here: they get rumors, and the first event loop finds out whether they have died.
        let state = if member.state.is_up() { State::Alive } else { member.state };
        let was = self.table.get(slot).state;
        let copy = self.table.get_mut(slot);
        (copy.state, copy.incarnation, copy.has_acked) = (state, member.incarnation, member.verified);
        // Only the upper half of the counter is copied. Go to the middle of the lower half, from where `whole_counter`
        // can expand any value in a header.
        copy.counter = copy.counter.max(u64::from(counter_high) << 32 | 1 << 31);
        match state {
            _ if state == was => {}
            State::Alive | State::Suspect => self.list_up(cx, slot),
            State::Dead | State::Left => self.list_down(cx, slot, cx.now()),
        }
        let contact = self.table.contact_mut(slot);
        if contact.rtt.smoothed() != member.rtt {
            contact.rtt = Rtt::UNKNOWN;
            if let Some(rtt) = member.rtt {
                contact.rtt.add_sample(rtt);
            }
        }
    }

    /// Returns the slot of `member` in this loop's table, and inserts this instance if it is new. Returns `None` if the
    /// table is full, which the first event loop reports.
    fn slot_for_copy(&mut self, cx: &mut Context, member: &MemberView<'_>) -> Option<MemberSlot> {
        if let Some(slot) = self.table.find(member.id) {
            let held = self.table.get(slot);
            let is_same = held.boot == member.boot && held.incarnation.generation() == member.incarnation.generation();
            if is_same {
                return Some(slot);
            }
            self.free_slot(cx, slot);
        }
        let profile = Profile {
            claim: Claim {
                subject: member.id,
                incarnation: member.incarnation,
                state: State::Alive,
                accuser: 0,
                boot: member.boot.short(),
            },
            boot: member.boot,
            addr: member.addr,
            protocol: PROTOCOL,
            name: member.name,
            zone: member.zone,
            tags: member.raw_tags,
        };
        let slot = self.table.insert(&profile).ok()?;
        self.list_up(cx, slot);
        Some(slot)
    }
}
