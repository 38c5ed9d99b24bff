//! Seals (encrypts and authenticates) this node's datagrams. Opens those of others, and rejects forgeries and replays.
//!
//! This belongs to the members, because each member has a replay window, and a node follows the others when they change
//! their key. The format is in `src/wire/sealed.rs`, and the ciphers are in `src/seal`.

mod challenges;
mod key_choice;
mod open;

use super::Members;
use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::Params;
use crate::context::{Context, Message};
use crate::events::Notice;
use crate::seal::{Key, KeyId, SealDrop, Sealing, Windows};
use crate::types::{BootId, Phase};
use crate::wire::{Binding, Datagram, MAX_MAX_DATAGRAM, OVERHEAD_INTRO, OVERHEAD_SEALED};
use key_choice::KeyChoice;

/// The keys of this node, and what it needs to open datagrams.
#[derive(Debug)]
pub(crate) struct Sealer {
    pub settings: Sealing,
    choice: KeyChoice,
    windows: Windows,
    /// The buffer for decrypted sections. [`Members::take_plaintext_buffer`] borrows it while a datagram is handled.
    room: Box<[u8]>,
}

impl Sealer {
    /// Returns the component, or `None` if the parameters have no keys.
    pub(crate) fn new(params: &Params) -> Option<Box<Self>> {
        let settings = params.sealing.clone()?;
        let windows = Windows::new(params.limits.members as usize);
        Some(Box::new(Self { settings, choice: KeyChoice::default(), windows, room: boxed_slice(MAX_MAX_DATAGRAM, 0) }))
    }

    /// Returns the number of bytes that [`Sealer::new`] allocates.
    pub(crate) fn memory_bytes(params: &Params) -> usize {
        let members = params.limits.members as usize;
        let bytes = size_of::<Self>() + Windows::memory_bytes(members) + MAX_MAX_DATAGRAM;
        if params.sealing.is_some() { bytes } else { 0 }
    }

    /// Checks the authentication tag of a datagram, and decrypts the sections into `room`.
    fn unseal<'r>(&self, datagram: &Datagram<'_>, binding: &Binding, room: &'r mut [u8]) -> Result<&'r [u8], SealDrop> {
        let key = datagram.sealed_by().and_then(|id| self.settings.keys().get(id)).ok_or(SealDrop::UnknownKey)?;
        datagram.unseal(binding, key, room).ok_or(SealDrop::Forged)
    }
}

impl Members {
    /// Returns the key with which this node seals, or `None` if it sends its datagrams unsealed.
    fn sender_key(&self) -> Option<&Key> {
        let sealer = self.sealer.as_ref()?;
        let adopted = sealer.choice.adopted.and_then(|id| sealer.settings.keys().get(id));
        adopted.or_else(|| sealer.settings.sender_key())
    }

    /// Returns the key with which a message is sealed, or `None` if it is sent unsealed.
    pub(crate) fn key_for(&self, message: Message) -> Option<&Key> {
        if let (Message::Challenge { key: Some(id), .. }, Some(sealer)) = (message, &self.sealer) {
            return sealer.settings.keys().get(id).or_else(|| self.sender_key());
        }
        self.sender_key()
    }

    /// Makes a restored node seal with the key with which it sealed before its restart, if it still has that key.
    pub(crate) fn resume_key(&mut self, key: Option<KeyId>) {
        let configured = self.sender_key_id();
        if let Some(sealer) = &mut self.sealer {
            sealer.choice.adopted = key.filter(|id| key != configured && sealer.settings.keys().get(*id).is_some());
        }
    }

    /// Whether this node accepts only sealed datagrams.
    pub(crate) fn demands_seals(&self) -> bool {
        self.sealer.as_ref().is_some_and(|sealer| !sealer.settings.accepts_unsealed())
    }

    /// Whether this node has stopped sealing with a key of this id, or has removed it.
    pub(super) fn has_retired(&self, key: KeyId) -> bool {
        self.sealer.as_ref().is_some_and(|sealer| sealer.choice.is_retired(key))
    }

    /// Tells the replay windows that the instance `boot` was removed from `slot`, or replaced there by a newer
    /// instance.
    pub(super) fn note_departure(&mut self, slot: MemberSlot, boot: BootId) {
        if let Some(sealer) = &mut self.sealer {
            sealer.windows.on_departure(slot, boot);
        }
    }

    /// Emits a notice if this node has keys and its boot id does not look random. The boot id is part of the cipher's
    /// nonce.
    pub(crate) fn check_boot_id(&mut self, cx: &mut Context) {
        if self.sealer.is_some() && !cx.me.boot.looks_random() {
            cx.notify(Notice::UnsafeBootId { boot: cx.me.boot, reused: false });
        }
    }

    /// Returns the id of the key with which this node seals.
    pub(crate) fn sender_key_id(&self) -> Option<KeyId> {
        self.sender_key().map(Key::id)
    }

    /// Returns the number of bytes by which the seal reduces the room for sections in a datagram.
    pub(super) fn seal_len(&self) -> usize {
        if self.sender_key().is_some() { OVERHEAD_SEALED } else { 0 }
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

    /// Replaces the keys of this node.
    pub(crate) fn set_sealing(&mut self, cx: &mut Context, sealing: Sealing) {
        let Some(sealer) = &mut self.sealer else { return };
        sealer.choice.on_settings(&sealer.settings, &sealing, cx.phase() == Phase::Joined);
        self.unopened.on_settings(&sealing);
        sealer.settings = sealing;
        if cx.phase() == Phase::Joining {
            self.send_hellos_soon(cx);
        }
    }
}
