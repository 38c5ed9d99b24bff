//! The receive path of all datagrams, sealed or not. [`Node::take_steps`] has the steps in their order:
//!
//! 1. parse the header;
//! 2. accept it, if the datagram is for this node;
//! 3. identify the sender;
//! 4. open the datagram: verify the checksum or decrypt, and check all sections;
//! 5. admit the sender;
//! 6. dispatch each section to its component;
//! 7. compare the fingerprints in the header with this node's.

mod dispatch;

use core::net::SocketAddr;

use super::Node;
use super::extensions::check_one;
use crate::context::Sender;
use crate::seal::{Dropped, SealDrop};
use crate::types::{BootId, ClusterKey, DropReason, Phase};
use crate::wire::{Binding, Datagram, Header, Kind, MAX_MAX_DATAGRAM};

impl Node {
    /// Counts and processes a datagram that the driver has received.
    pub(super) fn on_received(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.cx.counters.datagrams_received += 1;
        self.cx.counters.bytes_received += bytes.len() as u64;
        self.on_datagram(from, bytes, false);
    }

    /// Processes a datagram, or counts why it was dropped. `was_passed` is set if another event loop of this node has
    /// received the datagram, and has passed it on.
    pub(super) fn on_datagram(&mut self, from: SocketAddr, bytes: &[u8], was_passed: bool) {
        let mut room = self.members.take_plaintext_buffer();
        match self.take_steps(from, bytes, was_passed, &mut room) {
            Ok(()) => {}
            Err(Dropped::For(reason)) => self.cx.counters.count_drop(reason),
            Err(Dropped::Seal(reason)) => self.seal_drops.count(reason),
        }
        self.members.return_plaintext_buffer(room);
    }

    /// Runs the receive path for one datagram. If it is sealed, its sections are decrypted into `room`.
    fn take_steps(&mut self, from: SocketAddr, bytes: &[u8], was_passed: bool, room: &mut [u8]) -> Result<(), Dropped> {
        let datagram = self.parse(bytes)?;
        if !was_passed && self.cx.is_for_another_loop(&datagram) {
            return Ok(());
        }
        let (cluster, receiver) = self.accept_header(from, &datagram, room)?;
        let (mut sender, counter) = self.members.identify(&mut self.cx, from, &datagram)?;
        let binding = Binding { cluster, sender: sender.boot, receiver, counter_high: (counter >> 32) as u32 };
        let opened = self.members.open(&mut self.cx, &datagram, (&sender, counter, &binding), room, check_one);
        if let (Err(Dropped::For(DropReason::Corrupt) | Dropped::Seal(SealDrop::Forged)), Some(slot)) =
            (&opened, sender.slot)
            && self.members.table.get(slot).may_have_outrun_counter(self.cx.now(), self.cx.params.probe_interval)
        {
            // The member has heard as little of this node, so it may be unable to verify the whois.
            self.members.introduce_to(&mut self.cx, slot);
        }
        let Some(sections) = opened? else { return Ok(()) };
        self.members.admit_sender(&mut self.cx, &datagram, (&sender, counter), sections)?;
        let is_fast = self.dispatch(&datagram, &mut sender, sections);
        // Repairs and probes are paced for a few datagrams a second from a neighbour, so fast pings take no part in them.
        if !is_fast {
            self.compare(&sender, counter, sections.begin_with(Kind::Ack), &datagram.header);
        }
        Ok(())
    }

    /// Reads the header of a datagram.
    fn parse<'a>(&self, bytes: &'a [u8]) -> Result<Datagram<'a>, DropReason> {
        match self.cx.phase() {
            Phase::Idle | Phase::Left => Err(DropReason::NotRunning),
            Phase::Joining if self.emptying.is_some() => Err(DropReason::NotRunning),
            _ if bytes.len() > MAX_MAX_DATAGRAM => Err(DropReason::Long),
            Phase::Joining | Phase::Joined | Phase::Leaving => {
                Datagram::parse_for(bytes, self.cx.division.part.count())
            }
        }
    }

    /// Checks the header: the cluster, the sender, the key id and the receiver's boot id. Returns the cluster, and this
    /// node's boot id if the header names a receiver.
    fn accept_header(
        &mut self,
        from: SocketAddr,
        datagram: &Datagram<'_>,
        room: &mut [u8],
    ) -> Result<(ClusterKey, Option<BootId>), Dropped> {
        let (header, boot) = (&datagram.header, self.cx.me.boot);
        let Some(cluster) = self.cx.me.accepted(header.cluster) else {
            self.members.on_other_cluster(&mut self.cx, from, datagram);
            return Err(DropReason::WrongCluster.into());
        };
        if header.sender == self.cx.me.id && header.boot_tag == boot.tag() {
            // This node's own datagram has come back. If datagrams must be encrypted, that does not prove that a seed
            // is this node: an attacker can reflect them without the key.
            if !self.members.demands_seals() {
                self.members.on_own_datagram(&mut self.cx, from, datagram, room);
            }
            return Err(DropReason::FromSelf.into());
        }
        if let Some(reason) = self.members.refuses_seal(datagram) {
            self.members.on_unopened(&mut self.cx, from, datagram);
            return Err(reason.into());
        }
        let is_whois = header.receiver.is_none() && header.intro.is_none();
        if is_whois {
            self.members.on_hello_refused(&mut self.cx, from, datagram);
        }
        if header.receiver.is_some_and(|short| short != boot.short()) {
            self.note_being_sought();
            self.members.answer_for_other_instance(&mut self.cx, from, datagram);
            return Err(DropReason::OtherLife.into());
        }
        Ok((cluster, header.receiver.map(|_| boot)))
    }

    /// Compares the fingerprints in the header with this node's, and ends a probe of the sender. Must be called after
    /// all sections were processed.
    fn compare(&mut self, sender: &Sender, counter: u64, begins_with_ack: bool, header: &Header) {
        let Some(slot) = sender.slot.or_else(|| self.members.table.find(sender.id)) else { return };
        let member = self.members.table.get(slot);
        if sender.id == self.cx.me.id || self.cx.division.only_rumors || self.cx.phase() == Phase::Left {
            return;
        }
        if member.boot != sender.boot {
            // Prevent amplification: answer only if the sender knows this node's boot id, which a stranger does not.
            if header.receiver.is_some() {
                self.members.send_held_profile(&mut self.cx, *sender, slot);
            }
            return;
        }
        if sender.slot.is_none() {
            // The sender has introduced itself in this datagram.
            self.members.note_datagram(&mut self.cx, slot, counter);
            if header.receiver.is_none() {
                // The datagram names no receiver, so the sender does not know the boot id of this node.
                self.members.introduce_to(&mut self.cx, slot);
            }
        }
        self.members.note_proof_of_life(&mut self.cx, slot);
        self.members.compare_members(&mut self.cx, slot, header.membership);
        self.rumors.compare_rumors(&mut self.cx, &self.members, slot, header);
        self.states.compare_state(&mut self.cx, &self.members, slot, header, begins_with_ack);
    }
}
