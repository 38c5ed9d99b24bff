//! Replay protection: checks that an authentic datagram is fresh, and challenges its sender if the replay windows
//! cannot tell, for example because the sender's window was evicted.
//!
//! A challenge is a hello with a marked nonce, so members of every version answer it. The cookie in the answer repeats
//! the nonce, and is bound to this instance. It therefore cannot have been recorded before the challenge was sent.

use core::net::SocketAddr;

use crate::context::{Context, Message, Sender};
use crate::events::Notice;
use crate::members::Members;
use crate::members::table::to_stranger;
use crate::seal::{Arrival, Dropped, KeyId, SealDrop, Verdict};
use crate::types::{DropReason, Phase};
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
struct Challenge {
    purpose: Purpose,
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
}

impl Members {
    /// Sends a challenge. It is sealed with `key`, or like all other datagrams if that is `None`.
    pub(super) fn challenge(&mut self, cx: &mut Context, to: SocketAddr, purpose: Purpose, key: Option<KeyId>) {
        let Some(sealer) = &self.sealer else { return };
        let challenge = Challenge { purpose, event_loop: cx.division.part.index(), epoch: sealer.windows.epoch() };
        let message = Message::Challenge { nonce: challenge.nonce(), key };
        cx.push_answer(to_stranger(to, message));
    }

    /// Checks that an authentic datagram has not arrived before. Returns `false` if it is a challenge or the answer to
    /// one, which this function handles itself.
    pub(super) fn check_freshness(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        (sender, counter): (&Sender, u64),
        sections: Sections<'_>,
    ) -> Result<bool, Dropped> {
        let arrival = Arrival {
            slot: sender.slot.or_else(|| self.table.find(sender.id)),
            is_present: sender.slot.is_some(),
            boot: sender.boot,
            counter,
            bound_at: datagram.header.receiver.map(|_| cx.now()),
        };
        // Hellos, cookies and all datagrams of strangers introduce their sender.
        if datagram.header.intro.is_some() {
            return self.check_introduced(cx, datagram, (sender, &arrival), sections);
        }
        let verdict = self.consult_windows(cx, datagram, &arrival);
        self.heed(cx, verdict, datagram, sender).map(|()| true)
    }

    /// Checks a datagram against the replay windows, unless it was addressed to another event loop, which has checked
    /// it. A forwarded datagram may be queued behind many later ones, and would seem too old here.
    fn consult_windows(&mut self, cx: &Context, datagram: &Datagram<'_>, arrival: &Arrival) -> Verdict {
        match &mut self.sealer {
            Some(sealer) if datagram.event_loop() == cx.division.part.index() => sealer.windows.accept(arrival),
            Some(_) | None => Verdict::New,
        }
    }

    fn heed(
        &mut self,
        cx: &mut Context,
        verdict: Verdict,
        datagram: &Datagram<'_>,
        sender: &Sender,
    ) -> Result<(), Dropped> {
        match verdict {
            Verdict::New => return Ok(()),
            Verdict::Repeated => {}
            Verdict::Unknown => self.challenge_sender(cx, datagram, sender),
        }
        Err(SealDrop::Replayed.into())
    }

    /// Does the work of [`Self::check_freshness`] for a datagram that introduces its sender.
    fn check_introduced(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        (sender, arrival): (&Sender, &Arrival),
        sections: Sections<'_>,
    ) -> Result<bool, Dropped> {
        let first = sections.into_iter().next();
        let cookie = match first {
            Some(Section::Cookie(raw)) if arrival.bound_at.is_some() => raw.get(),
            _ => None,
        };
        let answered = cookie.and_then(|cookie| Some((Challenge::read(cookie.nonce)?, cookie)));
        if let Some((challenge, cookie)) = answered {
            if challenge.event_loop != cx.division.part.index() {
                cx.pass_to_all();
            } else if self.sealer.as_ref().is_some_and(|sealer| challenge.epoch <= sealer.windows.epoch()) {
                return self.on_answer(cx, datagram, (sender, arrival), challenge, &cookie).map(|()| false);
            }
        }
        let verdict = self.consult_windows(cx, datagram, arrival);
        if let (Some(Section::Hello(raw)), Verdict::New | Verdict::Unknown) = (first, verdict) {
            // Answer even if the challenge may be a replay. Otherwise two nodes could challenge each other for ever.
            if let Some(challenge) = Challenge::read(raw.get().nonce) {
                self.answer_challenge(cx, datagram, sender, challenge)?;
                return if verdict == Verdict::New { Ok(false) } else { Err(SealDrop::Replayed.into()) };
            }
        }
        self.heed(cx, verdict, datagram, sender)?;
        if self.may_be_stale(cx, sender, arrival, sections) {
            self.challenge_sender(cx, datagram, sender);
            return Err(DropReason::UnknownSender.into());
        }
        if let Some(cookie) = cookie {
            self.look_for_reused_boot_id(cx, &cookie);
            self.sealer.iter_mut().for_each(|sealer| sealer.choice.note_accepted(sender));
        }
        Ok(true)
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
            let bound_at = self.sealer.as_ref().and_then(|sealer| sealer.windows.bound_at(arrival));
            bound_at.is_some_and(|at| cx.now().since(at) <= cx.params.hello_interval * RUNNING_FOR)
        };
        arrival.bound_at.is_none() && !arrival.is_present && has_effect() && !is_running()
    }

    /// Returns the address to challenge. The source address may be spoofed, so it is used only if the challenge is not
    /// longer than the datagram. Otherwise the address in the member table is used.
    fn address_to_challenge(&self, datagram: &Datagram<'_>, sender: &Sender) -> Option<SocketAddr> {
        if datagram.len() >= CHALLENGE_LEN {
            return Some(sender.addr);
        }
        let slot = self.table.find_other(sender.id)?;
        Some(self.table.addr(slot))
    }

    fn challenge_sender(&mut self, cx: &mut Context, datagram: &Datagram<'_>, sender: &Sender) {
        let Some(to) = self.address_to_challenge(datagram, sender) else { return };
        // Replay checks (challenges) of members use the budget for acks, so that a flood of hellos does not delay them.
        let is_admitted = if sender.slot.is_some() { cx.admit_ping_of_stranger(to) } else { cx.admit_stranger(to) };
        if is_admitted {
            self.challenge(cx, to, Purpose::Freshness, None);
        }
    }

    /// Answers a challenge with a cookie, or with a whois if this node refuses the key in question.
    fn answer_challenge(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        sender: &Sender,
        challenge: Challenge,
    ) -> Result<(), DropReason> {
        if !cx.admit_ping_of_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        if challenge.purpose == Purpose::PresentKey && self.knows_key_is_refused(datagram) {
            let message = Message::Whois { counter: datagram.header.counter };
            cx.push_answer(to_stranger(sender.addr, message));
            return Ok(());
        }
        let status = if cx.phase() == Phase::Joining { SeedStatus::Joining } else { SeedStatus::Joined };
        cx.answer(*sender, Message::Cookie { nonce: challenge.nonce(), asker: sender.id, status })?;
        if challenge.purpose != Purpose::OtherKey {
            self.repeat_hello(cx, sender.addr);
        }
        Ok(())
    }

    /// Handles the answer to a challenge of this event loop.
    fn on_answer(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        (sender, arrival): (&Sender, &Arrival),
        challenge: Challenge,
        cookie: &Cookie,
    ) -> Result<(), Dropped> {
        if !self.sealer.as_mut().is_some_and(|sealer| sealer.windows.accept_answer(arrival, challenge.epoch)) {
            return Err(SealDrop::Replayed.into());
        }
        match challenge.purpose {
            Purpose::Freshness => self.repeat_hello(cx, sender.addr),
            Purpose::PresentKey => self.on_present_key_accepted(cx, sender),
            Purpose::OtherKey => self.on_other_key_accepted(cx, datagram, sender, cookie),
        }
        Ok(())
    }

    /// Emits a notice if a member already knows this node's boot id before its first join: the boot id was reused.
    fn look_for_reused_boot_id(&mut self, cx: &mut Context, cookie: &Cookie) {
        let (boot, is_new) = (cx.me.boot, self.join.known_from == cx.me.started_at);
        if is_new && cx.phase() == Phase::Joining && cookie.held.is_some_and(|held| held.boot == boot) {
            cx.notify(Notice::UnsafeBootId { boot, reused: true });
        }
    }
}
