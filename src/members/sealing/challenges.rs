//! Replay protection: checks that an authentic datagram is fresh, and challenges its sender if the replay windows
//! cannot tell, for example because the sender's window was evicted.
//!
//! A challenge is a hello with a marked nonce. The cookie in the answer repeats
//! the nonce, and is bound to this instance. It therefore cannot have been recorded before the challenge was sent.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender};
use crate::members::table::{Table, to_stranger};
use crate::seal::{Arrival, Dropped, KeyId, SealDrop, Verdict, Windows};
use crate::types::{BootId, DropReason, Phase};
use crate::wire::{
    Cookie, Datagram, OVERHEAD_INTRO, OVERHEAD_SEALED, RawHello, SECTION_HEADER, Section, Sections, SeedStatus,
};

/// The length in bytes of an encrypted challenge: a hello whose answer proves that its receiver is running.
const CHALLENGE_LEN: usize = OVERHEAD_INTRO + OVERHEAD_SEALED + SECTION_HEADER + size_of::<RawHello>();
/// The highest 22 bits of a nonce that mark a hello as a challenge (a check for replays or for a key).
const MARK: u64 = 0x2d_c4a1;
/// The number of bits that the epoch has in the nonce.
const EPOCH_BITS: u32 = 35;
/// A datagram that names this node's current boot id proves for this many times `hello_interval` that its sender is
/// running. That covers several hellos at the longest backoff.
const RUNNING_FOR: u32 = 200;

const _: () = assert!(crate::types::LOOPS_MAX <= 32, "the index of an event loop has 5 bits in the nonce");

/// The question that a challenge asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Is the receiver running, and which packet counter has it reached?
    Freshness,
    /// Does the receiver accept the datagrams of this node as they are sealed now?
    PresentKey,
    /// Does the receiver accept another key of this node?
    OtherKey,
}

/// The content of the nonce of a challenge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Challenge {
    pub purpose: Purpose,
    /// The event loop that has sent the challenge. Each has replay windows of its own.
    event_loop: u8,
    /// A counter that rises when a sender's replay window is discarded, as it stood when the challenge was sent.
    epoch: u64,
}

impl Challenge {
    const fn nonce(self) -> u64 {
        let head = (MARK << 2 | self.purpose as u64) << 5 | self.event_loop as u64;
        head << EPOCH_BITS | (self.epoch % (1 << EPOCH_BITS))
    }

    /// Decodes a nonce. Returns `None` for the nonce of an ordinary hello.
    fn read(nonce: u64) -> Option<Self> {
        let head = nonce >> EPOCH_BITS;
        let purpose = *[Purpose::Freshness, Purpose::PresentKey, Purpose::OtherKey].get((head >> 5) as usize % 4)?;
        (head >> 7 == MARK).then_some(Self { purpose, event_loop: head as u8 % 32, epoch: nonce % (1 << EPOCH_BITS) })
    }

    /// Answers with a cookie, or with a whois if the question is about a key that this node refuses. Returns whether
    /// the challenge may have taken the place of the answer to a hello.
    pub(super) fn answer(
        self,
        cx: &mut Context,
        sender: &Sender,
        counter: u32,
        is_key_refused: bool,
    ) -> Result<bool, DropReason> {
        if !cx.admit_ping_of_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        if self.purpose == Purpose::PresentKey && is_key_refused {
            cx.push_answer(to_stranger(sender.addr, Message::Whois { counter }));
            return Ok(false);
        }
        let status = if cx.phase() == Phase::Joining { SeedStatus::Joining } else { SeedStatus::Joined };
        cx.answer(*sender, Message::Cookie { nonce: self.nonce(), asker: sender.id, status })?;
        Ok(self.purpose != Purpose::OtherKey)
    }
}

/// The kind of an authentic datagram that is no replay.
#[derive(Clone, Copy, Debug)]
pub(super) enum Checked {
    /// An ordinary datagram. `cookie` is its first section, if that answers a hello of this instance.
    Fresh { cookie: Option<Cookie> },
    /// A challenge. It must be answered even if it may be a replay. Otherwise two nodes could challenge each other for
    /// ever.
    Challenge { challenge: Challenge, may_be_replay: bool },
    /// The answer to a challenge of this event loop.
    Answer { purpose: Purpose, cookie: Cookie },
}

/// The replay windows of all senders, and the challenges that renew them.
#[derive(Debug)]
pub(super) struct ReplayGuard {
    windows: Windows,
}

impl ReplayGuard {
    pub(super) fn new(members: usize) -> Self {
        Self { windows: Windows::new(members) }
    }

    /// Notes that the instance `boot` was removed from `slot`, or replaced there by a newer instance.
    pub(super) fn note_departure(&mut self, slot: MemberSlot, boot: BootId) {
        self.windows.on_departure(slot, boot);
    }

    /// Sends a challenge. It is sealed with `key`, or like all other datagrams if that is `None`.
    pub(super) fn challenge(&self, cx: &mut Context, to: SocketAddr, purpose: Purpose, key: Option<KeyId>) {
        let challenge = Challenge { purpose, event_loop: cx.division.part.index(), epoch: self.windows.epoch() };
        cx.push_answer(to_stranger(to, Message::Challenge { nonce: challenge.nonce(), key }));
    }

    /// Checks that an authentic datagram has not arrived before. Challenges its sender if the windows cannot tell.
    pub(super) fn check(
        &mut self,
        cx: &mut Context,
        table: &Table,
        datagram: &Datagram<'_>,
        sender: &Sender,
        counter: u64,
        sections: Sections<'_>,
    ) -> Result<Checked, Dropped> {
        let arrival = Arrival {
            slot: sender.slot.or_else(|| table.find(sender.id)),
            is_present: sender.slot.is_some(),
            boot: sender.boot,
            counter,
            bound_at: datagram.header.receiver.map(|_| cx.now()),
        };
        // Hellos, cookies and all datagrams of strangers introduce their sender.
        let is_introduced = datagram.header.intro.is_some();
        let first = if is_introduced { sections.into_iter().next() } else { None };
        let cookie = match first {
            Some(Section::Cookie(raw)) if arrival.bound_at.is_some() => raw.get(),
            _ => None,
        };
        if let Some((challenge, cookie)) = cookie.and_then(|cookie| Some((Challenge::read(cookie.nonce)?, cookie))) {
            if challenge.event_loop != cx.division.part.index() {
                cx.pass_to_all();
            } else if challenge.epoch <= self.windows.epoch() {
                let is_new = self.windows.accept_answer(&arrival, challenge.epoch);
                return if is_new {
                    Ok(Checked::Answer { purpose: challenge.purpose, cookie })
                } else {
                    Err(SealDrop::Replayed.into())
                };
            }
        }
        // A datagram for another event loop was checked there. It may be queued behind many later ones, and would seem
        // too old here.
        let is_for_this_loop = datagram.event_loop() == cx.division.part.index();
        let verdict = if is_for_this_loop { self.windows.accept(&arrival) } else { Verdict::New };
        if verdict != Verdict::Repeated
            && let Some(Section::Hello(raw)) = first
            && let Some(challenge) = Challenge::read(raw.get().nonce)
        {
            return Ok(Checked::Challenge { challenge, may_be_replay: verdict != Verdict::New });
        }
        let reason = match verdict {
            Verdict::New if is_introduced && self.may_be_stale(cx, sender, &arrival, sections) => {
                DropReason::UnknownSender.into()
            }
            Verdict::New => return Ok(Checked::Fresh { cookie }),
            Verdict::Repeated => return Err(SealDrop::Replayed.into()),
            Verdict::Unknown => SealDrop::Replayed.into(),
        };
        self.challenge_sender(cx, table, datagram, sender);
        Err(reason)
    }

    /// Whether a datagram may be a harmful replay of one sent to another node, or to an earlier instance of this one. A
    /// replayed profile would add a member that has gone. A replayed hello could take this node's name, or make it
    /// found a cluster with a node that no longer runs.
    fn may_be_stale(&self, cx: &Context, sender: &Sender, arrival: &Arrival, sections: Sections<'_>) -> bool {
        let has_effect = || {
            let has_profile = sections.into_iter().any(|section| matches!(section, Section::Profiles(_)));
            has_profile || cx.phase() == Phase::Joining || sender.id == cx.me.id
        };
        let is_running = || {
            let bound_at = self.windows.bound_at(arrival);
            bound_at.is_some_and(|at| cx.now().since(at) <= cx.params.hello_interval * RUNNING_FOR)
        };
        arrival.bound_at.is_none() && !arrival.is_present && has_effect() && !is_running()
    }

    /// Challenges the sender of a datagram. The source address may be spoofed, so it is used only if the challenge is
    /// not longer than the datagram. Otherwise the address in the member table is used.
    fn challenge_sender(&self, cx: &mut Context, table: &Table, datagram: &Datagram<'_>, sender: &Sender) {
        let listed = || table.find_other(sender.id).map(|slot| table.addr(slot));
        let Some(to) = (datagram.len() >= CHALLENGE_LEN).then_some(sender.addr).or_else(listed) else { return };
        // Replay checks (challenges) of members use the budget for acks, so that a flood of hellos does not delay them.
        let is_admitted = if sender.slot.is_some() { cx.admit_ping_of_stranger(to) } else { cx.admit_stranger(to) };
        if is_admitted {
            self.challenge(cx, to, Purpose::Freshness, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::Fixture;

    #[test]
    fn only_the_question_about_the_present_key_is_refused() {
        let cases = [
            (Purpose::Freshness, true, false, true),
            (Purpose::PresentKey, false, false, true),
            (Purpose::PresentKey, true, true, false),
            (Purpose::OtherKey, true, false, false),
        ];
        for (purpose, is_key_refused, is_whois, repeats_hello) in cases {
            let (mut fx, challenge) = (Fixture::new(Phase::Joined, 1), Challenge { purpose, event_loop: 31, epoch: 7 });
            assert_eq!((Challenge::read(challenge.nonce()), Challenge::read(7)), (Some(challenge), None));
            let sender = fx.sender(1);
            assert_eq!(challenge.answer(&mut fx.cx, &sender, 0, is_key_refused), Ok(repeats_hello), "{purpose:?}");
            assert_eq!(matches!(fx.sent()[0].message, Message::Whois { .. }), is_whois, "{purpose:?}");
        }
    }
}
