//! Asks the program whether a node may join, and remembers the nodes that it has refused.
//!
//! A hello has no name and no tags, so the program is asked when the profile arrives. It is not asked about a profile
//! that a member passes on: that node has been admitted elsewhere. So all tables end up with the same members, also if
//! only some members have a rule.
//!
//! A refused node is treated like one for which the table is full. Its pings are answered, so that it accuses nobody.
//! Each answer comes with a refusal, which makes it leave.

use crate::bounded::boxed_slice;
use crate::config::{Applicant, Params};
use crate::context::{Context, Message, Sender};
use crate::members::table::{Table, Tags};
use crate::types::{BootId, Instant, NodeId};
use crate::wire::{Cookie, Profile, SeedStatus};

/// The number of refused instances that a node remembers. The program is asked again about one that was displaced.
const REMEMBERED: usize = 64;

/// The number of members in a cookie with the status "full" that means: the program has refused the receiver. No table
/// is larger, so the admission check of every version counts this answer.
pub(crate) const NOT_ADMITTED: u32 = u32::MAX;

/// The nonce of a refusal that answers a ping, not a hello.
pub(crate) const UNASKED: u64 = u64::MAX;

/// Whether a cookie says that the program of its sender has refused this node.
pub(crate) fn is_refusal(cookie: &Cookie) -> bool {
    cookie.status == SeedStatus::Full && cookie.members == NOT_ADMITTED
}

impl<'a> Applicant<'a> {
    /// Returns the tags as pairs of key and value.
    pub fn tags(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        Tags::new(self.raw_tags)
    }

    /// Returns the value of the first tag with this key.
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<&'a str> {
        self.tags().find(|(known, _)| *known == key).map(|(_, value)| value)
    }
}

/// An instance that the program has refused.
#[derive(Clone, Copy, Debug)]
struct Refusal {
    id: NodeId,
    boot: BootId,
    /// The time from which the instance may apply again.
    until: Instant,
}

/// The refusals that this node has given.
#[derive(Debug)]
pub(crate) struct Refusals {
    /// The instances that the program has refused lately.
    given: Box<[Refusal]>,
}

impl Refusals {
    pub(crate) fn new(params: &Params) -> Self {
        let expired = Refusal { id: NodeId::from_u64(0), boot: BootId::from_u64(0), until: Instant::ZERO };
        Self { given: boxed_slice(Self::capacity(params), expired) }
    }

    pub(crate) const fn memory_bytes(params: &Params) -> usize {
        Self::capacity(params) * size_of::<Refusal>()
    }

    const fn capacity(params: &Params) -> usize {
        if params.admit.is_some() { REMEMBERED } else { 0 }
    }

    fn add(&mut self, refusal: Refusal) {
        if let Some(oldest) = self.given.iter_mut().min_by_key(|refusal| refusal.until) {
            *oldest = refusal;
        }
    }

    /// Whether the program has refused this instance lately, and no member has passed on its profile since.
    pub(crate) fn is_refused(&self, cx: &Context, table: &Table, id: NodeId, boot: BootId) -> bool {
        let is_about_it = |refusal: &Refusal| (refusal.id, refusal.boot) == (id, boot) && cx.now() < refusal.until;
        self.given.iter().any(is_about_it) && !table.holds_instance(id, boot)
    }

    /// Decides whether a profile may be applied. Asks the program if it would bring a new instance into the table.
    pub(crate) fn admits(&mut self, cx: &mut Context, table: &Table, sender: &Sender, profile: &Profile<'_>) -> bool {
        let Some(rule) = &cx.params.admit else { return true };
        let (id, boot) = (profile.claim.subject, profile.boot);
        let known_sender = table.find(sender.id).map(|slot| table.get(slot));
        let is_passed_on =
            sender.id != id && known_sender.is_some_and(|member| member.boot == sender.boot && member.state.is_up());
        if id == cx.me.id || is_passed_on || table.holds_instance(id, boot) {
            return true;
        }
        if self.is_refused(cx, table, id, boot) {
            return false;
        }
        let Profile { name, addr, zone, tags, .. } = *profile;
        let is_admitted = rule.admits(&Applicant { name, addr, zone, raw_tags: tags });
        if !is_admitted {
            cx.counters.members_refused += 1;
            self.add(Refusal { id, boot, until: cx.now() + cx.params.down_retention });
        }
        is_admitted
    }

    /// Tells the sender of a ping that the program has refused it, if that is so.
    pub(crate) fn tell_if_refused(&self, cx: &mut Context, table: &Table, sender: Sender) {
        if self.is_refused(cx, table, sender.id, sender.boot) && cx.admit_stranger(sender.addr) {
            let refusal = Message::Cookie { nonce: UNASKED, asker: sender.id, status: SeedStatus::Full };
            cx.counters.budget_held += u64::from(cx.answer(sender, refusal).is_err());
        }
    }
}
