//! Opens a datagram: verifies its checksum or its tag, and checks its sections.

use crate::context::{Context, Sender};
use crate::members::Members;
use crate::seal::{Dropped, SealDrop};
use crate::types::DropReason;
use crate::wire::{Binding, CheckExtension, Datagram, Sections};

impl Members {
    /// Takes the buffer into which datagrams are decrypted. It is empty if this node has no keys.
    pub(crate) fn take_plaintext_buffer(&mut self) -> Box<[u8]> {
        self.sealer.as_mut().map(|sealer| core::mem::take(&mut sealer.room)).unwrap_or_default()
    }

    /// Puts the buffer of [`Self::take_plaintext_buffer`] back.
    pub(crate) fn return_plaintext_buffer(&mut self, room: Box<[u8]>) {
        if let Some(sealer) = &mut self.sealer {
            sealer.room = room;
        }
    }

    /// Returns the checked sections of an authentic datagram. A sealed one is decrypted into `room`, and must not have
    /// arrived before. Returns `None` for a challenge or its answer, which need no further work.
    pub(crate) fn open<'a>(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'a>,
        (sender, counter, binding): (&Sender, u64, &Binding),
        room: &'a mut [u8],
        check_extension: impl CheckExtension,
    ) -> Result<Option<Sections<'a>>, Dropped> {
        let key = datagram.sealed_by();
        let body = match (key, &self.sealer) {
            (None, _) => datagram.verify(binding).map_err(Dropped::from),
            (Some(_), Some(sealer)) => sealer.unseal(datagram, binding, room).map_err(Dropped::from),
            (Some(_), None) => Err(SealDrop::UnknownKey.into()),
        };
        // Checksum and tag cover all 64 bits of the packet counter, but the header has only the lower half. For a
        // sender's first datagram, the upper half is assumed to be 0. If that is wrong, the sender must introduce
        // itself.
        if matches!(body, Err(Dropped::For(DropReason::Corrupt) | Dropped::Seal(SealDrop::Forged)))
            && sender.slot.is_some_and(|slot| self.table.get(slot).counter == 0)
            && (datagram.header.intro.is_none() || key.is_none())
        {
            self.send_whois(cx, sender.addr, datagram);
            return Err(DropReason::UnknownSender.into());
        }
        let sections = Sections::check_all(body?, check_extension)?;
        if key.is_some() {
            if !self.check_freshness(cx, datagram, (sender, counter), sections)? {
                return Ok(None);
            }
            if let Some(sealer) = &mut self.sealer {
                sealer.choice.note_key(sender, key);
            }
            if key != self.sender_key_id() {
                self.on_other_key(cx, sender, key, sections)?;
            }
        }
        Ok(Some(sections))
    }

    /// Verifies a datagram and returns its sections, without the replay check and without updating any state.
    pub(in crate::members) fn read_sections<'a>(
        &self,
        datagram: &Datagram<'a>,
        binding: &Binding,
        room: &'a mut [u8],
    ) -> Option<Sections<'a>> {
        let body = match datagram.sealed_by() {
            None => datagram.verify(binding).ok()?,
            Some(_) => self.sealer.as_ref()?.unseal(datagram, binding, room).ok()?,
        };
        Sections::check(body).ok()
    }
}
