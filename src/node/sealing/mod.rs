//! Encrypts and authenticates (seals) the datagrams of this node, opens those of other nodes, and refuses forged and
//! repeated ones.
//!
//! The format is in `src/wire/sealed.rs`, and the cipher in `src/seal`. A node has this component only if its parameters
//! have keys.

mod challenges;
mod key_choice;

use core::net::SocketAddr;
use std::sync::Arc;

use crate::bounded::boxed_slice;
use crate::config::Params;
use crate::error::DropReason;
use crate::id::BootId;
use crate::node::context::Context;
use crate::node::extensions;
use crate::node::messages::Message;
use crate::node::receive::Sender;
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::seal::{Key, KeyId, SealDrop, SealDrops, Sealing, Windows};
use crate::time::Instant;
use crate::wire::{Binding, Datagram, MAX_MAX_DATAGRAM, OVERHEAD_INTRO, OVERHEAD_SEALED, Sections};
use key_choice::KeyChoice;

/// The reason why a datagram was dropped: a general one, or one that concerns the seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dropped {
    For(DropReason),
    Seal(SealDrop),
}

impl From<DropReason> for Dropped {
    fn from(reason: DropReason) -> Self {
        Self::For(reason)
    }
}

impl From<SealDrop> for Dropped {
    fn from(reason: SealDrop) -> Self {
        Self::Seal(reason)
    }
}

/// The keys of this node, and what it needs to open datagrams.
#[derive(Debug)]
pub(super) struct Sealer {
    settings: Sealing,
    choice: KeyChoice,
    windows: Windows,
    /// The buffer into which datagrams are decrypted. While the node handles a sealed datagram, the buffer is taken
    /// out, and an empty one is here instead.
    room: Box<[u8]>,
}

impl Sealer {
    /// Returns the component, or `None` if the parameters have no keys.
    pub(super) fn new(params: &Params) -> Option<Box<Self>> {
        let settings = params.sealing.clone()?;
        let windows = Windows::new(params.limits.members as usize);
        Some(Box::new(Self { settings, choice: KeyChoice::default(), windows, room: boxed_slice(MAX_MAX_DATAGRAM, 0) }))
    }

    /// Returns the number of bytes that [`Sealer::new`] allocates.
    pub(super) fn memory_bytes(params: &Params) -> usize {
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

impl Context {
    /// Returns the key with which this node seals, or `None` if it sends its datagrams unsealed.
    pub(super) fn sender_key(&self) -> Option<&Key> {
        let sealer = self.sealer.as_ref()?;
        let adopted = sealer.choice.adopted.and_then(|id| sealer.settings.keys().get(id));
        adopted.or_else(|| sealer.settings.sender_key())
    }

    /// Returns the key with which a message is sealed, or `None` if it is sent unsealed.
    pub(super) fn key_for(&self, message: Message) -> Option<&Key> {
        if let (Message::Challenge { key: Some(id), .. }, Some(sealer)) = (message, &self.sealer) {
            return sealer.settings.keys().get(id).or_else(|| self.sender_key());
        }
        self.sender_key()
    }

    /// Makes a restored node seal with the key with which it sealed before its restart, if it still has that key.
    pub(super) fn resume_key(&mut self, key: Option<KeyId>) {
        let configured = self.sender_key_id();
        if let Some(sealer) = &mut self.sealer {
            sealer.choice.adopted = key.filter(|id| key != configured && sealer.settings.keys().get(*id).is_some());
        }
    }

    /// Whether this node accepts only sealed datagrams.
    pub(super) fn demands_seals(&self) -> bool {
        self.sealer.as_ref().is_some_and(|sealer| !sealer.settings.accepts_unsealed())
    }

    /// Whether this node has stopped sealing with a key of this id, or has removed it.
    pub(super) fn has_retired(&self, key: KeyId) -> bool {
        self.sealer.as_ref().is_some_and(|sealer| sealer.choice.is_retired(key))
    }

    /// Notes that the instance `boot` has lost its slot in the member table, or was replaced there by the next one.
    pub(super) fn note_departure(&mut self, slot: u32, boot: BootId) {
        if let Some(sealer) = &mut self.sealer {
            sealer.windows.on_departure(slot, boot);
        }
    }

    /// Reports a boot id that must not be the nonce of a cipher, if this node has keys.
    pub(super) fn check_boot_id(&mut self) {
        if self.sealer.is_some() && !self.me.boot.looks_random() {
            self.notify(Notice::UnsafeBootId { boot: self.me.boot, reused: false });
        }
    }

    /// Returns the id of the key with which this node seals.
    pub(super) fn sender_key_id(&self) -> Option<KeyId> {
        self.sender_key().map(Key::id)
    }

    /// Returns the number of bytes by which the seal reduces the room for sections in a datagram.
    pub(super) fn seal_len(&self) -> usize {
        if self.sender_key().is_some() { OVERHEAD_SEALED } else { 0 }
    }

    /// Returns the number of bytes that a datagram of this node needs in addition to its sections, if it introduces its
    /// sender.
    pub(super) fn overhead(&self) -> usize {
        OVERHEAD_INTRO + self.seal_len()
    }

    /// Returns the reason to drop a datagram if this node lacks the key with which it is sealed, or if it is not sealed
    /// although this node demands that. Otherwise returns `None`.
    pub(super) fn refuses_seal(&self, datagram: &Datagram<'_>) -> Option<SealDrop> {
        match (datagram.sealed_by(), &self.sealer) {
            (None, None) => None,
            (None, Some(sealer)) => (!sealer.settings.accepts_unsealed()).then_some(SealDrop::Unsealed),
            (Some(id), Some(sealer)) if sealer.settings.keys().get(id).is_some() => None,
            (Some(_), _) => Some(SealDrop::UnknownKey),
        }
    }

    /// Calls `read` with the sections of a datagram, if the datagram is authentic.
    pub(super) fn read_sections(
        &mut self,
        datagram: &Datagram<'_>,
        binding: &Binding,
        mut read: impl FnMut(Sections<'_>),
    ) {
        let opened = match (datagram.sealed_by(), &mut self.sealer) {
            (None, _) => datagram.open(binding),
            (Some(_), None) => return,
            (Some(_), Some(sealer)) => {
                let mut room = core::mem::take(&mut sealer.room);
                if let Ok(sections) = sealer.unseal(datagram, binding, &mut room) {
                    Sections::check(sections).into_iter().for_each(&mut read);
                }
                sealer.room = room;
                return;
            }
        };
        opened.into_iter().for_each(read);
    }
}

impl Node {
    /// Handles a sealed datagram that this node has the key for.
    pub(super) fn on_sealed(&mut self, from: SocketAddr, datagram: &Datagram<'_>) -> Result<(), Dropped> {
        let is_whois = datagram.header.receiver.is_none() && datagram.header.intro.is_none();
        if is_whois && datagram.sealed_by() != self.cx.sender_key_id() {
            self.on_hello_refused(from, datagram);
        }
        let Some(sealer) = &mut self.cx.sealer else { return Err(SealDrop::UnknownKey.into()) };
        let mut room = core::mem::take(&mut sealer.room);
        let done = self.on_readable(from, datagram, Some(&mut room));
        if let Some(sealer) = &mut self.cx.sealer {
            sealer.room = room;
        }
        done
    }

    /// Opens a sealed datagram, and checks that it has not arrived before. Returns `None` if nothing is left to do.
    pub(super) fn unseal<'r>(
        &mut self,
        datagram: &Datagram<'_>,
        (sender, counter): (&Sender, u64),
        binding: &Binding,
        room: &'r mut [u8],
    ) -> Result<Option<Sections<'r>>, Dropped> {
        let Some(sealer) = &self.cx.sealer else { return Err(SealDrop::UnknownKey.into()) };
        let sections = Sections::check_all(sealer.unseal(datagram, binding, room)?, extensions::check_one)?;
        if !self.check_freshness(datagram, (sender, counter), sections)? {
            return Ok(None);
        }
        if let Some(sealer) = &mut self.cx.sealer {
            sealer.choice.note_key(sender, datagram.sealed_by());
        }
        if datagram.sealed_by() != self.cx.sender_key_id() {
            self.on_other_key(sender, datagram.sealed_by(), sections)?;
        }
        Ok(Some(sections))
    }

    /// Replaces the keys of this node. `sealing` also says whether this node seals its datagrams, and whether it
    /// demands seals from others. A node that could not join, because it did not have the key of its cluster, tries
    /// again soon. The node keeps no copy of the keys that `sealing` lacks, not even in [`Node::params`].
    ///
    /// Returns `false`, and changes nothing, if the node was created without keys, because it has no memory for sealing
    /// then. See [`Params::with_sealing`].
    #[must_use]
    pub fn set_sealing(&mut self, now: Instant, sealing: Sealing) -> bool {
        self.cx.now = now;
        let Some(sealer) = &mut self.cx.sealer else { return false };
        sealer.choice.on_settings(&sealer.settings, &sealing, self.cx.phase == Phase::Joined);
        self.members.unopened.on_settings(&sealing);
        // A node with keys shares its parameters with no other, so this allocates nothing.
        Arc::make_mut(&mut self.cx.params).sealing = Some(sealing.clone());
        sealer.settings = sealing;
        if self.cx.phase == Phase::Joining {
            self.members.send_hellos_soon(&mut self.cx);
        }
        true
    }

    /// Returns how this node seals, or `None` if it was created without keys.
    #[must_use]
    pub fn sealing(&self) -> Option<&Sealing> {
        self.cx.sealer.as_ref().map(|sealer| &sealer.settings)
    }

    /// Returns how many datagrams were dropped because of their seals.
    /// [`Counters::dropped`](crate::Counters::dropped) has all others.
    #[must_use]
    pub const fn seal_drops(&self) -> SealDrops {
        self.cx.seal_drops
    }
}
