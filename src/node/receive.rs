//! Receives datagrams: checks the header, identifies the sender, checks the checksum and the sections, and passes each
//! section to the component for its kind.

use core::net::SocketAddr;

use crate::error::DropReason;
use crate::id::{BootId, NodeId};
use crate::membership::LOCAL_SLOT;
use crate::node::context::Context;
use crate::node::context::MemberRequests;
use crate::node::extensions;
use crate::node::members::Members;
use crate::node::members::UpdateSource;
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::node::sealing::Dropped;
use crate::node::{Node, Phase};
use crate::seal::SealDrop;
use crate::wire::{Binding, Datagram, Header, Kind, MAX_MAX_DATAGRAM, Section, Sections, State};

/// The sender of the present datagram.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    pub addr: SocketAddr,
    pub id: NodeId,
    pub boot: BootId,
    /// The slot of the sender, if the member table holds this instance of the sender.
    pub slot: Option<u32>,
}

impl Sender {
    /// Returns the sender as the receiver of an answer.
    pub(super) fn receiver(&self) -> Receiver {
        self.slot.map_or(Receiver::Stranger(Some(self.boot)), |slot| Receiver::Member(slot, self.boot))
    }
}

impl Context {
    fn count_section(&mut self, section: &Section<'_>) {
        if let Some(kind) = section.kind() {
            self.counters.received_one(kind);
        }
    }
}

impl Members {
    /// Returns the slot of the member with this id. Many datagrams are answers of the member that was probed last, so
    /// the slot of that member is tried before the search.
    fn slot_of(&self, id: NodeId) -> Option<u32> {
        let (probed, slot) = self.last_probed;
        let is_there = probed == id && self.table.at(slot).is_some_and(|member| member.id == id);
        if is_there { Some(slot) } else { self.table.find(id) }
    }

    /// Returns the slot of a sender, or `None` if the member table does not hold it any more. A section of a datagram
    /// may remove the sender itself, to make room for another member.
    fn present_slot(&self, sender: &Sender) -> Option<u32> {
        let is_sender = |slot: &u32| {
            self.table.at(*slot).is_some_and(|member| member.id == sender.id && member.boot == sender.boot)
        };
        sender.slot.filter(is_sender)
    }

    /// Whether the sender of a datagram is a member now. It may have introduced itself in the same datagram, and then
    /// has no `slot` yet.
    pub(super) fn is_member(&self, sender: &Sender) -> bool {
        let is_new = || self.table.find(sender.id).is_some_and(|slot| self.table.get(slot).boot == sender.boot);
        sender.slot.is_some() || is_new()
    }

    /// Notes an authentic datagram of a member. This is the strongest proof that the member is alive.
    fn note_datagram(&mut self, cx: &mut Context, slot: u32, counter: u64) {
        debug_assert_ne!(slot, LOCAL_SLOT, "this node's own datagrams are dropped");
        let now = cx.now;
        let silent_for = now.since(self.table.get(slot).heard_at);
        let member = self.table.get_mut(slot);
        member.heard_at = now;
        self.heard_anybody_at = now;
        member.counter = member.counter.max(counter);
        if member.state == State::Dead && silent_for > cx.params.ack_prior {
            // The member is alive although it was declared dead. The ping contains this claim, so that the member can
            // refute it.
            self.probe(cx, slot);
        }
    }

    /// Sends the sender the profile that the member table holds under the sender's name. This profile belongs to
    /// another instance with the same name. If its generation is not lower than the sender's, the sender must begin a
    /// higher one.
    fn send_held_profile(&mut self, cx: &mut Context, sender: Sender, slot: u32) {
        if cx.phase == Phase::Joined && cx.admit_stranger(sender.addr) {
            let message = Message::HeldProfile { slot };
            cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        }
    }
}

impl Node {
    /// Counts and processes a datagram that the driver has received.
    pub(super) fn on_received(&mut self, from: SocketAddr, bytes: &[u8]) {
        self.cx.counters.datagrams_received += 1;
        self.cx.counters.bytes_received += bytes.len() as u64;
        if let Err(reason) = self.on_datagram(from, bytes, false) {
            self.cx.count_drop(reason);
        }
    }

    /// Processes a datagram, or returns the reason why it was dropped. `was_passed` is set if another event loop of
    /// this node has received the datagram, and has passed it on.
    pub(super) fn on_datagram(&mut self, from: SocketAddr, bytes: &[u8], was_passed: bool) -> Result<(), Dropped> {
        match self.cx.phase {
            Phase::Joining | Phase::Joined | Phase::Leaving => {}
            Phase::Idle | Phase::Left => return Err(DropReason::NotRunning.into()),
        }
        if bytes.len() > MAX_MAX_DATAGRAM {
            return Err(DropReason::Long.into());
        }
        let datagram = Datagram::parse_for(bytes, self.cx.division.part.count())?;
        if !was_passed && self.cx.is_for_another_loop(&datagram) {
            return Ok(());
        }
        let header = &datagram.header;
        if self.cx.me.accepted(header.cluster).is_none() {
            self.members.on_other_cluster(&mut self.cx, from, &datagram);
            return Err(DropReason::WrongCluster.into());
        }
        if header.sender == self.cx.me.id && header.boot_tag == self.cx.me.boot.tag() {
            // Anybody can send a datagram back, without the key. So it does not prove that a seed leads to this node.
            if !self.cx.demands_seals() {
                self.members.on_own_datagram(&mut self.cx, from, &datagram);
            }
            return Err(DropReason::FromSelf.into());
        }
        let is_sealed = datagram.sealed_by().is_some();
        if is_sealed || self.cx.sealer.is_some() {
            if let Some(reason) = self.cx.refuses_seal(&datagram) {
                self.members.on_unopened(&mut self.cx, from, &datagram, reason);
                return Err(reason.into());
            }
        }
        if is_sealed { self.on_sealed(from, &datagram) } else { self.on_readable(from, &datagram, None) }
    }

    /// Processes a datagram of this cluster. If it is sealed, its sections are decrypted into `room`.
    pub(super) fn on_readable(
        &mut self,
        from: SocketAddr,
        datagram: &Datagram<'_>,
        room: Option<&mut [u8]>,
    ) -> Result<(), Dropped> {
        let header = &datagram.header;
        let receiver = match header.receiver {
            Some(short) if short != self.cx.me.boot.short() => {
                self.note_being_sought();
                self.members.answer_for_other_instance(&mut self.cx, from, datagram);
                return Err(DropReason::OtherLife.into());
            }
            Some(_) => Some(self.cx.me.boot),
            None => None,
        };
        let (mut sender, counter) = self.identify(from, datagram)?;
        let binding = Binding {
            cluster: self.cx.me.accepted(header.cluster).ok_or(DropReason::WrongCluster)?,
            sender: sender.boot,
            receiver,
            counter_high: (counter >> 32) as u32,
        };
        let opened = match room {
            Some(room) => self.unseal(datagram, (&sender, counter), &binding, room),
            None => datagram.open_all(&binding, extensions::check_one).map(Some).map_err(Dropped::from),
        };
        let sections = match opened {
            // The checksum covers the sender's whole packet counter, but the header contains only the lower half. No
            // datagram of this sender has arrived before, so the upper half was assumed to be 0. If it is not, the
            // checksum fails, and the sender has to introduce itself.
            Err(Dropped::For(DropReason::Corrupt) | Dropped::Seal(SealDrop::Forged))
                if sender.slot.is_some_and(|s| self.members.table.get(s).counter == 0)
                    && (header.intro.is_none() || datagram.sealed_by().is_none()) =>
            {
                self.members.send_whois(&mut self.cx, from, datagram);
                return Err(DropReason::UnknownSender.into());
            }
            opened => opened?,
        };
        let Some(sections) = sections else { return Ok(()) };
        if receiver.is_none() && sections.into_iter().any(|s| !s.introduces(header.sender)) {
            return Err(DropReason::Unbound.into());
        }
        if let Some(slot) = sender.slot {
            self.note_verified(slot, &sender, counter, datagram.len());
        } else if self.members.may_be_of_other_cluster(&mut self.cx, &sender, receiver.is_some(), sections) {
            return Err(DropReason::UnknownSender.into());
        }
        if self.cx.division.only_rumors && datagram.event_loop() == self.cx.division.part.index() {
            // Each event loop counts the datagrams that are addressed to it. The first one has counted those that it passes on.
            sections.into_iter().for_each(|section| self.cx.count_section(&section));
        }
        self.members.join.cluster_has_state |= header.state != 0;
        let begins_with_ack = sections.begin_with(Kind::Ack);
        let refused_before = self.cx.counters.state_refused;
        let slot = sender.slot;
        self.dispatch(&mut sender, sections);
        if self.cx.counters.state_refused > refused_before {
            self.report_full_state(sender.id);
        }
        if self.cx.phase != Phase::Left {
            // `dispatch` clears `sender.slot` when a section removes the sender from the table, and a later section may
            // have added the sender again. So look at the original slot once more.
            sender.slot = slot;
            sender.slot = self.members.present_slot(&sender);
            self.after_sections(&sender, counter, begins_with_ack, header);
        }
        Ok(())
    }

    /// Notes that a verified datagram of `len` bytes has arrived from the member at `slot`.
    fn note_verified(&mut self, slot: u32, sender: &Sender, counter: u64, len: usize) {
        self.members.note_datagram(&mut self.cx, slot, counter);
        if self.members.zones.is_any_known() {
            self.members.note_received_from(&mut self.cx, slot, len);
        }
        self.members.paths.note_received(slot, sender.boot.tag(), len);
    }

    /// Returns the sender of a datagram and the sender's whole packet counter, of which the header may contain only a
    /// part. If this node does not know the sender, asks it to introduce itself.
    fn identify(&mut self, from: SocketAddr, datagram: &Datagram<'_>) -> Result<(Sender, u64), DropReason> {
        let header = &datagram.header;
        let slot = self.members.slot_of(header.sender).filter(|_| header.sender != self.cx.me.id);
        if let (Some(boot), Some((_, high))) = (header.introduced_boot(), header.intro) {
            let slot = slot.filter(|slot| self.members.table.get(*slot).boot == boot);
            let counter = (u64::from(high) << 32) | u64::from(header.counter);
            return Ok((Sender { addr: from, id: header.sender, boot, slot }, counter));
        }
        let Some(member) = slot.map(|slot| self.members.table.get(slot)) else {
            if self.cx.phase == Phase::Joining && self.cx.sealer.is_some() && header.receiver.is_none() {
                // A member asks who this node is, because it has no key for this node's hellos.
                self.members.note_unopened(&self.cx, from);
            }
            self.members.send_whois(&mut self.cx, from, datagram);
            return Err(DropReason::UnknownSender);
        };
        if member.boot.tag() != header.boot_tag {
            // The member table holds another instance of the sender. The datagram is from an earlier instance, or from
            // a new one that wrongly assumes that this node knows it.
            self.members.send_whois(&mut self.cx, from, datagram);
            if let Some(slot) = slot.filter(|_| header.receiver.is_none()) {
                // Another instance asks who this node is, so the member may have restarted and know nobody.
                self.members.greet_successor(&mut self.cx, slot);
            }
            return Err(DropReason::SenderOtherLife);
        }
        let counter = member.whole_counter(header.counter);
        Ok((Sender { addr: from, id: header.sender, boot: member.boot, slot }, counter))
    }

    /// Compares the fingerprints in the header with this node's, and ends a probe of the sender. Must be called after
    /// all sections were processed.
    fn after_sections(&mut self, sender: &Sender, counter: u64, begins_with_ack: bool, header: &Header) {
        let Some(slot) = sender.slot.or_else(|| self.members.table.find(sender.id)) else { return };
        let member = self.members.table.get(slot);
        if sender.id == self.cx.me.id || self.cx.division.only_rumors {
            return;
        }
        if member.boot != sender.boot {
            // Answer only if the datagram is addressed to this node's boot id. A stranger does not know this id, so it
            // cannot get an answer that is larger than its request.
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
        self.compare_with(slot, header, begins_with_ack);
    }

    /// Ends a probe of a member from which a datagram has arrived, and compares the fingerprints in the header of the
    /// datagram with this node's.
    fn compare_with(&mut self, slot: u32, header: &Header, begins_with_ack: bool) {
        self.members.note_proof_of_life(&mut self.cx, slot);
        self.members.compare_members(&mut self.cx, slot, header.membership);
        self.rumors.compare_rumors(&mut self.cx, &self.members, slot, header);
        self.states.compare_state(&mut self.cx, &self.members, slot, header, begins_with_ack);
    }

    /// Passes each section to the function for its kind. A section that cannot be processed is counted as dropped, and
    /// the others are still processed.
    fn dispatch(&mut self, sender: &mut Sender, sections: Sections<'_>) {
        if self.cx.division.only_rumors {
            self.dispatch_rumors(sender, sections);
            return;
        }
        let mut via = UpdateSource::Gossip { from: sender.slot };
        let mut has_extensions = false;
        for section in sections {
            self.cx.count_section(&section);
            has_extensions |= matches!(section, Section::Unknown(_));
            let processed = self.on_section(sender, &section, &mut via);
            self.report_changes();
            sender.slot = self.members.present_slot(sender);
            if let Err(reason) = processed {
                self.cx.counters.count_drop(reason);
            }
            if self.cx.phase == Phase::Left {
                // This datagram contained the last ack that the node needed to leave. The sections after it must not
                // start anything.
                return;
            }
        }
        if has_extensions {
            self.on_extensions(*sender, sections);
        }
        self.members.ask_for_unknown(&mut self.cx, *sender);
        self.finish_walk();
        self.states.finish_state_walk(&mut self.cx);
        self.serve_state_requests();
        self.states.continue_fetching(&mut self.cx, &self.members);
        self.tell_loops(sender);
    }

    /// Passes a section of a datagram to its component. `via` says how the updates in the datagram have reached this
    /// node. A page of the member list changes `via`, because the profiles after it are copied from the sender's table.
    fn on_section(&mut self, sender: &Sender, section: &Section<'_>, via: &mut UpdateSource) -> Result<(), DropReason> {
        if sender.slot.is_none()
            && matches!(section, Section::Rumors(_) | Section::RumorDigests(_) | Section::StatePage(_))
        {
            self.admit_data(sender)?;
        }
        match *section {
            Section::Ping(raw) => {
                self.members.reachability.note_ping(self.cx.now);
                return self.members.on_ping(&mut self.cx, *sender, raw.nonce.get());
            }
            Section::PingRequest(raw) => return self.members.on_ping_request(&mut self.cx, *sender, raw),
            Section::Leave(raw) => return self.members.on_leave(&mut self.cx, *sender, raw),
            Section::Hello(raw) => return self.on_hello(*sender, raw.get()),
            Section::PageRequest(raw) => return self.on_page_request(*sender, raw),
            Section::RumorSync(_)
            | Section::Rumors(_)
            | Section::RumorDigests(_)
            | Section::RumorFeedback(_)
            | Section::RumorWants(_)
            | Section::RumorPage(_) => self.on_rumor_section(sender, section)?,
            Section::StateWalk(raw) => {
                return self.states.on_state_walk(&mut self.cx, &self.members, *sender, raw);
            }
            Section::Ack(acks) => {
                acks.iter().for_each(|ack| self.members.on_ack(&mut self.cx, *sender, ack.nonce.get()))
            }
            Section::Nack(raw) => self.members.on_nack(&mut self.cx, *sender, raw),
            Section::Claims(claims) => self.apply_claims(claims, *via),
            Section::Profiles(profiles) => {
                for profile in profiles {
                    self.members.apply_profile(&mut self.cx, &profile, *via, sender.id);
                    self.report_changes();
                }
            }
            Section::Cookie(raw) => self.on_cookie(*sender, raw),
            Section::Page(raw) => *via = self.members.on_page(&mut self.cx, *sender, raw).unwrap_or(*via),
            Section::Whois(raw) => {
                self.members.on_whois(&mut self.cx, *sender, raw.counter.get());
                self.members.recheck_admission(&mut self.cx);
            }
            Section::Sums(raw) => self.members.on_sums(&mut self.cx, *sender, raw),
            Section::Listing(listing) => self.on_listing(*sender, &listing),
            Section::Want(wants) => self.members.on_want(&mut self.cx, *sender, wants),
            Section::StateSums(raw) => self.states.on_state_sums(&mut self.cx, &self.members, *sender, raw),
            Section::StateListing(listing) => {
                self.states.on_state_listing(&mut self.cx, &self.members, *sender, &listing)
            }
            Section::StateWants(wants) => self.states.on_state_wants(&mut self.cx, *sender, wants),
            Section::StatePage(page) => {
                self.states.on_state_page(&mut self.cx, &self.members, *sender, &page);
                self.serve_state_requests();
            }
            Section::StateSpan(span) => {
                self.states.on_state_span(&mut self.cx, *sender, span);
                self.serve_state_requests();
            }
            Section::Survey(raw) => self.states.on_survey_request(&mut self.cx, *sender, raw),
            Section::Surveyed(raw) => self.states.on_surveyed(&mut self.cx, &self.members, *sender, raw),
            Section::Averages(flows) => self.averaging.on_averages(&mut self.cx, &self.members, *sender, &flows),
            // A section of an unknown kind may be an extension. Extensions are processed later, after all other
            // sections.
            Section::Unknown(_) => {}
        }
        if self.cx.implausible.is_found() {
            self.report_implausible(sender);
        }
        Ok(())
    }

    /// Passes a section about rumors to their component.
    fn on_rumor_section(&mut self, sender: &Sender, section: &Section<'_>) -> Result<(), DropReason> {
        let (rumors, cx, members) = (&mut self.rumors, &mut self.cx, &self.members);
        match *section {
            Section::Rumors(new) => rumors.on_rumors(cx, members, sender, new),
            Section::RumorDigests(digests) => rumors.on_rumor_digests(cx, members, *sender, digests),
            Section::RumorFeedback(known) => rumors.on_rumor_feedback(cx, *sender, known),
            Section::RumorWants(wants) => rumors.on_rumor_wants(cx, members, *sender, wants),
            Section::RumorSync(raw) => return rumors.on_rumor_sync(cx, *sender, raw),
            Section::RumorPage(page) => rumors.on_rumor_page(cx, members, *sender, &page),
            _ => {}
        }
        Ok(())
    }

    /// Does the work of [`Self::dispatch`] on a rumor loop, which handles only the sections about rumors.
    fn dispatch_rumors(&mut self, sender: &Sender, sections: Sections<'_>) {
        let mut has_extensions = false;
        for section in sections {
            let admitted = if sender.slot.is_some() { Ok(()) } else { self.admit_data(sender) };
            if let Err(reason) = admitted.and_then(|()| self.on_rumor_section(sender, &section)) {
                self.cx.counters.count_drop(reason);
            } else if matches!(section, Section::Unknown(_)) {
                has_extensions = true;
            }
        }
        if has_extensions {
            self.on_rumor_extensions(*sender, sections);
        }
    }

    /// Returns an error if data of users must not be processed, because too much of it comes from strangers. A few rumors
    /// of a new member may arrive before the update that it has joined. A node that joins itself knows nobody yet.
    pub(super) fn admit_data(&mut self, sender: &Sender) -> Result<(), DropReason> {
        let is_admitted = self.cx.phase != Phase::Joined
            || self.members.is_member(sender)
            || self.cx.admit_data_of_stranger(sender.addr);
        if is_admitted { Ok(()) } else { Err(DropReason::OverBudget) }
    }

    /// Carries out the membership changes that the component for replicated state has requested, such as the end of
    /// joining.
    pub(super) fn serve_state_requests(&mut self) {
        if !self.cx.requests.is_empty() {
            self.carry_out_requests();
        }
    }

    fn carry_out_requests(&mut self) {
        let MemberRequests { raise_above, finish_joining, removed } = core::mem::take(&mut self.cx.requests);
        removed.into_iter().for_each(|id| self.members.give_up_absent(&self.cx, id));
        if let Some(generation) = raise_above {
            self.members.raise_above_generation(&mut self.cx, generation);
        }
        if finish_joining {
            self.finish_joining();
        }
    }
}
