//! Holds the keys of this node, and connects the replay check with the choice of the key.

use core::net::SocketAddr;

use super::challenges::{Checked, Purpose, ReplayGuard};
use super::key_choice::{KeyAnswer, KeyChoice, Peer, Trial};
use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::Params;
use crate::context::{Context, Message, Sender};
use crate::events::Notice;
use crate::members::table::Table;
use crate::members::zones::topology::Topology;
use crate::seal::{Dropped, Key, KeyId, SealDrop, Sealing, Windows};
use crate::types::{BootId, DropReason, NodeId};
use crate::wire::{Binding, Datagram, MAX_MAX_DATAGRAM, Section, Sections};

/// The keys of this node, and what it needs to open datagrams.
#[derive(Debug)]
pub(crate) struct Sealer {
    pub settings: Sealing,
    choice: KeyChoice,
    guard: ReplayGuard,
    /// The buffer for decrypted sections. The node borrows it while a datagram is handled.
    room: Box<[u8]>,
}

impl Sealer {
    /// Returns the component, or `None` if the parameters have no keys.
    pub(crate) fn new(params: &Params) -> Option<Box<Self>> {
        let settings = params.sealing.clone()?;
        let guard = ReplayGuard::new(params.limits.members as usize);
        Some(Box::new(Self { settings, choice: KeyChoice::default(), guard, room: boxed_slice(MAX_MAX_DATAGRAM, 0) }))
    }

    /// Returns the number of bytes that [`Sealer::new`] allocates.
    pub(crate) fn memory_bytes(params: &Params) -> usize {
        let members = params.limits.members as usize;
        let bytes = size_of::<Self>() + Windows::memory_bytes(members) + MAX_MAX_DATAGRAM;
        if params.sealing.is_some() { bytes } else { 0 }
    }

    /// Exchanges the buffer for decrypted sections.
    pub(super) const fn swap_room(&mut self, room: Box<[u8]>) -> Box<[u8]> {
        core::mem::replace(&mut self.room, room)
    }

    /// Returns the key with which this node seals, or `None` if it sends its datagrams unsealed.
    pub(super) fn sender_key(&self) -> Option<&Key> {
        let adopted = self.choice.adopted().and_then(|id| self.settings.keys().get(id));
        adopted.or_else(|| self.settings.sender_key())
    }

    /// Returns the key with which a message is sealed, or `None` if it is sent unsealed.
    pub(super) fn key_for(&self, message: Message) -> Option<&Key> {
        if let Message::Challenge { key: Some(id), .. } = message {
            return self.settings.keys().get(id).or_else(|| self.sender_key());
        }
        self.sender_key()
    }

    pub(super) const fn choice(&self) -> &KeyChoice {
        &self.choice
    }

    /// Seals with the key that the first event loop has adopted.
    #[cfg(feature = "net")]
    pub(super) const fn follow_key(&mut self, adopted: Option<KeyId>) {
        self.choice.follow(adopted);
    }

    /// Seals with the key from before a restart, if this node still has that key.
    pub(super) fn resume_key(&mut self, key: Option<KeyId>) {
        let is_other = key != self.sender_key().map(Key::id);
        self.choice.follow(key.filter(|id| is_other && self.settings.keys().get(*id).is_some()));
    }

    /// Replaces the keys.
    pub(super) fn set_settings(&mut self, settings: Sealing, is_member: bool) {
        self.choice.on_settings(&self.settings, &settings, is_member);
        self.settings = settings;
    }

    /// Tells the replay windows that the instance `boot` was removed from `slot`, or replaced there by a newer one.
    pub(in crate::members) fn note_departure(&mut self, slot: MemberSlot, boot: BootId) {
        self.guard.note_departure(slot, boot);
    }

    /// Whether a whois of the peer `id` refuses this node's key.
    pub(in crate::members) fn is_asking_about_key(&self, id: NodeId) -> bool {
        self.choice.is_asking(id)
    }

    /// Asks a silent member whether it accepts this node's key. It may have restarted with another key, and would then
    /// never send first.
    pub(in crate::members) fn ask_about_key(&mut self, cx: &mut Context, id: NodeId, addr: SocketAddr) {
        if self.settings.keys().ids().count() > 1 && self.choice.try_ask(cx.now(), Peer { id, addr }, true) {
            self.guard.challenge(cx, addr, Purpose::PresentKey, None);
        }
    }

    /// Notes the key of a whois. See [`KeyChoice::on_refusal`].
    pub(super) fn on_refusal(&mut self, cx: &mut Context, table: &Table, from: Peer, key: KeyId, is_awaited: bool) {
        // A member that has restarted also sends a whois for other datagrams. Its answer then cancels the trial. A stranger
        // is not asked, since the question is longer than its whois.
        let is_member = table.find(from.id).is_some_and(|slot| table.addr(slot) == from.addr);
        if is_awaited && is_member && cx.is_member() && Some(key) != self.sender_key().map(Key::id) {
            self.ask_about_key(cx, from.id, from.addr);
        }
        if self.choice.on_refusal(cx, table, from, key, is_awaited) {
            self.try_other_key(cx);
        }
    }

    /// Tests the key named by the peer that last refused this node's key.
    pub(in crate::members) fn try_other_key(&mut self, cx: &mut Context) {
        if let Some(Trial { key, to }) = self.choice.begin_trial(cx.now()) {
            self.guard.challenge(cx, to, Purpose::OtherKey, Some(key));
        }
    }

    /// Checks that an authentic datagram has not arrived before, and notes whether its sender accepts this node's key.
    pub(super) fn check(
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
    pub(super) fn note_key(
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
    pub(super) fn adopt_key(&mut self, cx: &mut Context, topology: Topology<'_>, answer: &KeyAnswer<'_>) -> bool {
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
pub(super) fn authenticate<'a>(
    sealer: Option<&Sealer>,
    datagram: &Datagram<'a>,
    binding: &Binding,
    room: &'a mut [u8],
) -> Result<&'a [u8], Dropped> {
    let Some(id) = datagram.sealed_by() else { return Ok(datagram.verify(binding)?) };
    let key = sealer.and_then(|sealer| sealer.settings.keys().get(id)).ok_or(SealDrop::UnknownKey)?;
    Ok(datagram.unseal(binding, key, room).ok_or(SealDrop::Forged)?)
}
