//! Seals (encrypts and authenticates) this node's datagrams. Opens those of others, and rejects forgeries and replays.
//!
//! This belongs to the members, because each member has a replay window, and a node follows the others when they change
//! their key. The format is in `src/wire/header.rs`, and the ciphers are in `src/seal`.

mod challenges;
mod key_choice;
pub(crate) mod older_versions;
pub(crate) mod unopened;

use core::net::SocketAddr;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::Params;
use crate::context::{Context, Message, Sender};
use crate::events::Notice;
use crate::members::Members;
use crate::members::introductions::{refuse_hello, send_whois};
use crate::members::table::Table;
use crate::members::zones::Topology;
use crate::seal::{Dropped, Key, KeyId, Salt, SealDrop, Sealing, Windows};
use crate::types::{BootId, DropReason, Instant, NodeId, Phase};
use crate::wire::{
    Binding, CheckExtension, Cookie, Datagram, MAX_MAX_DATAGRAM, OVERHEAD_INTRO, OVERHEAD_SEALED, Section, Sections,
};
use challenges::{Checked, Purpose, ReplayGuard};
use key_choice::{KeyAnswer, KeyChoice, Peer, Trial};
use unopened::LockedOut;

/// The keys of this node, and what it needs to open datagrams.
#[derive(Debug)]
pub(crate) struct Sealer {
    pub settings: Sealing,
    choice: KeyChoice,
    guard: ReplayGuard,
    /// The random bits that the driver has last drawn for the nonces.
    pub salt: Salt,
    /// The buffer for decrypted sections. The node borrows it while a datagram is handled.
    room: Box<[u8]>,
}

impl Sealer {
    /// Returns the component, or `None` if the parameters have no keys.
    pub(crate) fn new(params: &Params) -> Option<Box<Self>> {
        let settings = params.sealing.clone()?;
        let guard = ReplayGuard::new(params.limits.members as usize);
        Some(Box::new(Self {
            settings,
            choice: KeyChoice::default(),
            guard,
            salt: Salt::default(),
            room: boxed_slice(MAX_MAX_DATAGRAM, 0),
        }))
    }

    /// Returns the number of bytes that [`Sealer::new`] allocates.
    pub(crate) fn memory_bytes(params: &Params) -> usize {
        let members = params.limits.members as usize;
        let bytes = size_of::<Self>() + Windows::memory_bytes(members) + MAX_MAX_DATAGRAM;
        if params.sealing.is_some() { bytes } else { 0 }
    }

    /// Returns the salt of a datagram that is written now. It includes the time, so that copies of a program that sets
    /// no salt differ at least by the jitter of their clocks.
    pub(crate) const fn salt_at(&self, now: Instant) -> Salt {
        Salt(self.salt.0 ^ now.as_nanos())
    }

    /// Exchanges the buffer for decrypted sections.
    const fn swap_room(&mut self, room: Box<[u8]>) -> Box<[u8]> {
        core::mem::replace(&mut self.room, room)
    }

    /// Returns the key with which this node seals, or `None` if it sends its datagrams unsealed.
    fn sender_key(&self) -> Option<&Key> {
        let adopted = self.choice.adopted().and_then(|id| self.settings.keys().get(id));
        adopted.or_else(|| self.settings.sender_key())
    }

    /// Returns the key with which a message is sealed, or `None` if it is sent unsealed.
    fn key_for(&self, message: Message) -> Option<&Key> {
        if let Message::Challenge { key: Some(id), .. } = message {
            return self.settings.keys().get(id).or_else(|| self.sender_key());
        }
        self.sender_key()
    }

    const fn choice(&self) -> &KeyChoice {
        &self.choice
    }

    /// Seals with the key that the first event loop has adopted.
    #[cfg(feature = "net")]
    const fn follow_key(&mut self, adopted: Option<KeyId>) {
        self.choice.follow(adopted);
    }

    /// Seals with the key from before a restart, if this node still has that key.
    fn resume_key(&mut self, key: Option<KeyId>) {
        let is_other = key != self.sender_key().map(Key::id);
        self.choice.follow(key.filter(|id| is_other && self.settings.keys().get(*id).is_some()));
    }

    /// Replaces the keys.
    fn set_settings(&mut self, settings: Sealing, is_member: bool) {
        self.choice.on_settings(&self.settings, &settings, is_member);
        self.settings = settings;
    }

    /// Tells the replay windows that the instance `boot` was removed from `slot`, or replaced there by a newer one.
    pub(super) fn note_departure(&mut self, slot: MemberSlot, boot: BootId) {
        self.guard.note_departure(slot, boot);
    }

    /// Whether a whois of the peer `id` refuses this node's key.
    pub(super) fn is_asking_about_key(&self, id: NodeId) -> bool {
        self.choice.is_asking(id)
    }

    /// Asks a silent member whether it accepts this node's key. It may have restarted with another key, and would then
    /// never send first.
    pub(super) fn ask_about_key(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        if self.settings.keys().ids().count() > 1 && self.choice.try_ask(cx.now(), Peer { id, addr }, true) {
            self.guard.challenge(cx, addr, Purpose::PresentKey, None);
        }
    }

    /// Notes the key of a whois. See [`KeyChoice::on_refusal`].
    fn on_refusal(&mut self, cx: &mut Context, table: &Table, from: Peer, key: KeyId, is_awaited: bool) {
        // A member that has restarted also sends a whois for other datagrams. Its answer then cancels the trial. A stranger
        // is not asked, since the question is longer than its whois.
        let is_member = table.find(from.id).is_some_and(|slot| table.addr(slot) == from.addr);
        let has_other_key = is_member && Some(key) != self.sender_key().map(Key::id);
        if is_awaited && has_other_key && cx.is_member() {
            self.ask_about_key(cx, from.id, from.addr);
        }
        if self.choice.on_refusal(cx, table, from, key, is_awaited) {
            self.try_other_key(cx);
        }
    }

    /// Tests the key named by the peer that last refused this node's key.
    pub(super) fn try_other_key(&mut self, cx: &mut Context) {
        if let Some(Trial { key, to }) = self.choice.begin_trial(cx.now()) {
            self.guard.challenge(cx, to, Purpose::OtherKey, Some(key));
        }
    }

    /// Checks that an authentic datagram has not arrived before, and notes whether its sender accepts this node's key.
    fn check(
        &mut self,
        cx: &mut Context,
        table: &Table,
        datagram: &Datagram<'_>,
        sender: &Sender,
        counter: u64,
        sections: Sections<'_>,
    ) -> Result<Checked, Dropped> {
        let checked = self.guard.check(cx, table, datagram, sender, counter, sections)?;
        match checked {
            Checked::Fresh { cookie: Some(_) } => self.choice.note_accepted(sender),
            Checked::Answer { purpose: Purpose::PresentKey, .. } => {
                self.choice.on_present_key_accepted(cx.now(), sender)
            }
            Checked::Fresh { cookie: None } | Checked::Challenge { .. } | Checked::Answer { .. } => {}
        }
        Ok(checked)
    }

    /// Notes the key of a fresh datagram. If this node seals with another one, asks whether the sender accepts that.
    /// Returns an error if the datagram must get no other answer.
    fn note_key(
        &mut self,
        cx: &mut Context,
        topology: Topology<'_>,
        sender: &Sender,
        key: KeyId,
        sections: Sections<'_>,
    ) -> Result<(), DropReason> {
        self.choice.note_key(sender, Some(key));
        if Some(key) == self.sender_key().map(Key::id) {
            return Ok(());
        }
        let hello = if let Some(Section::Hello(raw)) = sections.into_iter().next() { Some(raw.get()) } else { None };
        let Some(question) = self.choice.on_other_key(cx, topology, sender, key, hello) else { return Ok(()) };
        self.guard.challenge(cx, question.to, Purpose::PresentKey, None);
        if question.is_only_answer { Err(DropReason::UnknownSender) } else { Ok(()) }
    }

    /// Adopts the key that was tried, if the answer justifies that. Returns whether it does.
    fn adopt_key(&mut self, cx: &mut Context, topology: Topology<'_>, answer: &KeyAnswer<'_>) -> bool {
        let present = self.sender_key().map(Key::id);
        let adopts = self.choice.may_adopt(cx, topology, answer, present);
        if adopts {
            self.choice.adopt(answer, present, self.settings.sender_key().map(Key::id));
            cx.notify(Notice::KeyAdopted { at: answer.sender.addr, key: answer.key });
        }
        adopts
    }
}

/// Checks the checksum or the authentication tag of a datagram, and returns its body. Decrypts a sealed one into `room`.
fn authenticate<'a>(
    sealer: Option<&Sealer>,
    datagram: &Datagram<'a>,
    binding: &Binding,
    room: &'a mut [u8],
) -> Result<&'a [u8], Dropped> {
    let Some(id) = datagram.sealed_by() else { return Ok(datagram.verify(binding)?) };
    let key = sealer.and_then(|sealer| sealer.settings.keys().get(id)).ok_or(SealDrop::UnknownKey)?;
    Ok(datagram.unseal(binding, key, room).ok_or(SealDrop::Forged)?)
}

/// Connects sealing to the rest of [`Members`]. Each method also covers a node that has no keys.
impl Members {
    /// Returns the checked sections of an authentic datagram. A sealed one is decrypted into `room`, and must not have
    /// arrived before. Returns `None` for a challenge or its answer, which need no further work.
    pub(crate) fn open<'a>(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'a>,
        sender: &Sender,
        binding: &Binding,
        room: &'a mut [u8],
        check_extension: impl CheckExtension,
    ) -> Result<Option<Sections<'a>>, Dropped> {
        let key = datagram.sealed_by();
        let body = authenticate(self.sealer.as_deref(), datagram, binding, room);
        // Checksum and tag cover all 64 bits of the packet counter, but the header has only the lower half. The upper half
        // is a guess for a sender's first datagram, and after a silence. If that is wrong, the sender must introduce itself.
        let has_failed = matches!(body, Err(Dropped::For(DropReason::Corrupt) | Dropped::Seal(SealDrop::Forged)));
        let may_be_wrong_guess = has_failed && (datagram.header.intro.is_none() || key.is_none());
        if may_be_wrong_guess && let Some(slot) = sender.slot {
            let member = self.table.get(slot);
            if member.counter == 0 {
                send_whois(cx, sender.addr, datagram);
                return Err(DropReason::UnknownSender.into());
            }
            if member.may_have_outrun_counter(cx.now(), cx.params.probe_interval) {
                send_whois(cx, sender.addr, datagram);
            }
        }
        let is_hello = datagram.header.is_first_contact();
        if is_hello && sender.slot.is_none() && matches!(body, Err(Dropped::Seal(SealDrop::Forged))) {
            // One in 255 other keys has the id of ours. Its owner must be told like all others.
            self.on_unopened(cx, sender.addr, datagram);
        }
        let sections = Sections::check_all(body?, check_extension)?;
        let (Some(key), Some(sealer)) = (key, &mut self.sealer) else { return Ok(Some(sections)) };
        let counter = u64::from(binding.counter_high) << 32 | u64::from(datagram.header.counter);
        // A page of a copy would remove the writes that it lacks. If the datagram was only late, repair brings the page again.
        let is_page = |section| matches!(section, Section::StatePage(_));
        if self.counter_watch.check(cx, &self.table, sender, counter) && sections.into_iter().any(is_page) {
            return Err(SealDrop::Replayed.into());
        }
        match sealer.check(cx, &self.table, datagram, sender, counter, sections)? {
            Checked::Fresh { cookie } => {
                if let Some(cookie) = cookie {
                    self.join.look_for_reused_boot_id(cx, &cookie);
                }
                sealer.note_key(
                    cx,
                    Topology { table: &self.table, roster: &self.roster, zones: &self.zones },
                    sender,
                    key,
                    sections,
                )?;
                return Ok(Some(sections));
            }
            Checked::Challenge { challenge, may_be_replay } => {
                // A node that has adopted a key refuses all others. So a whole group that missed a key change follows
                // the first of its members that switches.
                let is_key_refused = sealer.choice().adopted().is_some_and(|adopted| adopted != key);
                if challenge.answer(cx, sender, datagram.header.counter, is_key_refused)? {
                    self.join.repeat_hello(cx, sender.addr);
                }
                if may_be_replay {
                    return Err(SealDrop::Replayed.into());
                }
            }
            Checked::Answer { purpose: Purpose::Freshness, .. } => self.join.repeat_hello(cx, sender.addr),
            Checked::Answer { purpose: Purpose::PresentKey, .. } => {}
            Checked::Answer { purpose: Purpose::OtherKey, cookie } => {
                self.on_other_key_accepted(cx, sender, key, &cookie)
            }
        }
        Ok(None)
    }

    /// Handles the answer to a challenge with another key. If this node adopts the key, it contacts the sender again.
    fn on_other_key_accepted(&mut self, cx: &mut Context, sender: &Sender, key: KeyId, cookie: &Cookie) {
        let answer =
            KeyAnswer { sender, key, cookie, is_unrelated: self.join.is_unrelated(&self.table, &self.former, sender) };
        let topology = Topology { table: &self.table, roster: &self.roster, zones: &self.zones };
        let Some(sealer) = &mut self.sealer else { return };
        if sealer.adopt_key(cx, topology, &answer) {
            self.join.repeat_hello(cx, sender.addr);
            if let Some(slot) = sender.slot {
                self.probe(cx, slot);
            }
        } else if sealer.choice().stays_apart(cx, &answer, sealer.sender_key().map(Key::id)) {
            self.unopened.report(cx, Notice::KeyRefused { at: sender.addr, key });
        }
    }

    /// Verifies a datagram and returns its sections, without the replay check and without updating any state.
    pub(super) fn read_sections<'a>(
        &self,
        datagram: &Datagram<'a>,
        binding: &Binding,
        room: &'a mut [u8],
    ) -> Option<Sections<'a>> {
        Sections::check(authenticate(self.sealer.as_deref(), datagram, binding, room).ok()?).ok()
    }

    /// Handles a datagram of this cluster that has an unknown key, or lacks a required seal. A member answers the hello
    /// of a joining node, so that this node learns that the cluster exists.
    pub(crate) fn on_unopened(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let (header, key) = (&datagram.header, datagram.sealed_by());
        let is_hello = header.is_first_contact();
        // If this node has stopped using the key, it is the sender that has missed the change of keys.
        if cx.phase() == Phase::Joined
            && let Some(key) = key
            && !self.sealer.as_ref().is_some_and(|sealer| sealer.choice().is_retired(key))
        {
            let topology = Topology { table: &self.table, roster: &self.roster, zones: &self.zones };
            self.unopened.look_for_lockout(cx, topology, &self.former, from, header, key);
        }
        let is_member = |slot: MemberSlot| self.table.get(slot).boot.tag() == header.boot_tag;
        let is_reported = match cx.phase() {
            // A hello of another joining node does not prove that the cluster exists, so look at answers only.
            Phase::Joining => !is_hello && self.join.targets.note_unopened(cx, from),
            // The receiver of a hello reports it, and its sender reports the refusal. So both sides of a split do.
            Phase::Joined => {
                is_hello
                    || self.join.targets.awaits_cookie_from(from)
                    || self.table.find(header.sender).is_some_and(is_member)
            }
            Phase::Idle | Phase::Leaving | Phase::Left => false,
        };
        if is_reported {
            self.unopened
                .report(cx, key.map_or(Notice::Unsealed { at: from }, |key| Notice::UnknownKey { at: from, key }));
        }
        if cx.phase() == Phase::Joined && is_hello {
            refuse_hello(cx, from, datagram, self.seal_len());
        }
    }

    /// Returns the lockout, if this node has missed a change of keys.
    pub(crate) fn lockout(&self, cx: &Context) -> Option<LockedOut> {
        self.unopened.lockout(cx, self.topology())
    }

    /// Notes the key in the header of a whois that may refuse a hello of this node.
    pub(crate) fn on_hello_refused(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let (Some(key), Some(sealer)) = (datagram.sealed_by(), &mut self.sealer) else { return };
        let (peer, is_awaited) =
            (Peer { id: datagram.header.sender, addr: from }, self.join.targets.awaits_cookie_from(from));
        if Some(key) != sealer.sender_key().map(Key::id) {
            sealer.on_refusal(cx, &self.table, peer, key, is_awaited);
        } else if is_awaited && cx.phase() == Phase::Joining && self.table.find(peer.id).is_none() {
            // The stranger has another key with the same id.
            self.unopened.report(cx, Notice::UnknownKey { at: from, key });
        }
    }

    /// Tests the key named by the peer that last refused this node's key. Runs once per probe interval and round of
    /// hellos, so forged refusals cause little traffic.
    pub(crate) fn try_other_key(&mut self, cx: &mut Context) {
        if let Some(sealer) = &mut self.sealer {
            sealer.try_other_key(cx);
        }
    }

    /// Replaces the keys of this node.
    pub(crate) fn set_sealing(&mut self, cx: &mut Context, sealing: Sealing) {
        let Some(sealer) = &mut self.sealer else { return };
        self.unopened.on_settings(&sealing);
        sealer.set_settings(sealing, cx.phase() == Phase::Joined);
        if cx.phase() == Phase::Joining {
            self.join.send_hellos_soon(cx);
        }
    }

    /// Makes a restored node seal with the key with which it sealed before its restart, if it still has that key.
    pub(crate) fn resume_key(&mut self, key: Option<KeyId>) {
        if let Some(sealer) = &mut self.sealer {
            sealer.resume_key(key);
        }
    }

    /// Seals with the key that the first event loop has adopted.
    #[cfg(feature = "net")]
    pub(crate) fn follow_key(&mut self, adopted: Option<KeyId>) {
        if let Some(sealer) = &mut self.sealer {
            sealer.follow_key(adopted);
        }
    }

    /// Returns the key that this node has switched to in place of the configured one, because other members use it.
    pub(crate) fn adopted_key(&self) -> Option<KeyId> {
        self.sealer.as_ref()?.choice().adopted()
    }

    /// Returns the key with which a message is sealed, or `None` if it is sent unsealed.
    pub(crate) fn key_for(&self, message: Message) -> Option<&Key> {
        self.sealer.as_ref()?.key_for(message)
    }

    /// Returns the id of the key with which this node seals.
    pub(crate) fn sender_key_id(&self) -> Option<KeyId> {
        self.sealer.as_ref()?.sender_key().map(Key::id)
    }

    /// Returns the number of bytes by which the seal reduces the room for sections in a datagram.
    pub(super) fn seal_len(&self) -> usize {
        if self.sender_key_id().is_some() { OVERHEAD_SEALED } else { 0 }
    }

    /// Takes the buffer into which datagrams are decrypted. It is empty if this node has no keys.
    pub(crate) fn take_plaintext_buffer(&mut self) -> Box<[u8]> {
        self.sealer.as_mut().map(|sealer| sealer.swap_room(Box::default())).unwrap_or_default()
    }

    /// Puts the buffer of [`Self::take_plaintext_buffer`] back.
    pub(crate) fn return_plaintext_buffer(&mut self, room: Box<[u8]>) {
        if let Some(sealer) = &mut self.sealer {
            sealer.swap_room(room);
        }
    }

    /// Whether this node accepts only sealed datagrams.
    pub(crate) fn demands_seals(&self) -> bool {
        self.sealer.as_ref().is_some_and(|sealer| !sealer.settings.accepts_unsealed())
    }

    /// Emits a notice if this node has keys and its boot id does not look random. The boot id is part of the cipher's
    /// nonce.
    pub(crate) fn check_boot_id(&mut self, cx: &mut Context) {
        if self.sealer.is_some() && !cx.me.boot.looks_random() {
            cx.notify(Notice::UnsafeBootId { boot: cx.me.boot, reused: false });
        }
    }

    /// Returns the bytes of a datagram besides its sections, with the long header that introduces the sender.
    pub(crate) fn overhead(&self) -> usize {
        OVERHEAD_INTRO + self.seal_len()
    }

    /// Returns the reason to drop a datagram that has an unknown key or lacks a required seal, or else `None`.
    pub(crate) fn refuses_seal(&self, datagram: &Datagram<'_>) -> Option<SealDrop> {
        match (datagram.sealed_by(), &self.sealer) {
            (None, None) => None,
            (None, Some(sealer)) => (!sealer.settings.accepts_unsealed()).then_some(SealDrop::Unsealed),
            (Some(id), Some(sealer)) if sealer.settings.keys().get(id).is_some() => None,
            (Some(_), _) => Some(SealDrop::UnknownKey),
        }
    }

    /// Notes that the member at `slot` is about to be forgotten.
    pub(super) fn note_forgetting(&mut self, slot: MemberSlot) {
        self.unopened.note_forgetting(Topology { table: &self.table, roster: &self.roster, zones: &self.zones }, slot);
    }
}
