//! The receive path of all datagrams, sealed or not. [`Node::take_steps`] has the steps in their order:
//!
//! 1. parse the header;
//! 2. accept it, if the datagram is for this node;
//! 3. identify the sender;
//! 4. open the datagram: verify the checksum or decrypt, and check all sections;
//! 5. admit the sender;
//! 6. dispatch each section to its component;
//! 7. compare the fingerprints in the header with this node's.

use core::net::SocketAddr;

use super::Node;
use super::extensions::check_one;
use crate::context::Sender;
use crate::members::sealing::older_versions;
use crate::members::updates::apply::UpdateSource;
use crate::seal::{Dropped, SealDrop};
use crate::state::messages::state_piece::StatePiece;
use crate::state::{PageAllowance, PageResult, PageSource};
use crate::types::{BootId, ClusterKey, DropReason, Phase, Span};
use crate::wire::{
    Binding, Datagram, Header, Kind, Listing, MAX_MAX_DATAGRAM, PROTOCOL, Profile, RawClaim, Section, Sections, State,
};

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
        let opened = self.members.open(&mut self.cx, &datagram, &sender, &binding, room, check_one);
        if matches!(opened, Err(Dropped::For(DropReason::Corrupt) | Dropped::Seal(SealDrop::Forged)))
            && let Some(slot) = sender.slot
            && self.members.table.get(slot).may_have_outrun_counter(self.cx.now(), self.cx.params.probe_interval)
        {
            // The member has heard as little of this node, so it may be unable to verify the whois.
            self.members.introduce_to(&mut self.cx, slot);
        }
        let Some(sections) = opened? else { return Ok(()) };
        self.members.admit_sender(&mut self.cx, &datagram, &sender, counter, sections)?;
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
        older_versions::refuse(&mut self.cx, &mut self.members.join.targets, from, datagram)?;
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

/// The findings from the earlier sections of a datagram.
struct Seen {
    /// How the updates in the datagram have reached this node. A page of the member list changes it, because the profiles
    /// after it are copied from the sender's table.
    via: UpdateSource,
    /// Whether the datagram is a page of the member list, even one that this node no longer waits for.
    is_page: bool,
    /// Whether a ping or an ack belongs to fast suspicion.
    is_fast: bool,
}

/// Passes each section of a datagram to its component.
impl Node {
    /// Passes the sections of a datagram to the components. Returns whether it belongs to fast suspicion.
    fn dispatch(&mut self, datagram: &Datagram<'_>, sender: &mut Sender, sections: Sections<'_>) -> bool {
        // Each event loop counts the sections that are addressed to it. The first one also counts those that it passes
        // on.
        let counts = !self.cx.division.only_rumors || datagram.event_loop() == self.cx.division.part.index();
        let is_fast = self.on_sections(*sender, sections, counts);
        // A section may have removed the sender from the table, and a later one may have added it again.
        sender.slot = self.members.table.present_slot(sender);
        is_fast
    }

    /// Passes each section to the function for its kind. A section that cannot be processed is counted as dropped, and
    /// the others are still processed. Returns whether a section belongs to fast suspicion.
    fn on_sections(&mut self, mut sender: Sender, sections: Sections<'_>, counts: bool) -> bool {
        let mut seen = Seen { via: UpdateSource::Gossip { from: sender.slot }, is_page: false, is_fast: false };
        let mut has_extensions = false;
        self.states.page_allowance = PageAllowance::FULL;
        for section in sections {
            if counts && let Some(kind) = section.kind() {
                self.cx.counters.received_one(kind);
            }
            let processed = self.on_section(&sender, &section, &mut seen);
            self.report_changes();
            sender.slot = self.members.table.present_slot(&sender);
            match processed {
                Ok(()) => has_extensions |= matches!(section, Section::Unknown(_)),
                Err(reason) => self.cx.counters.count_drop(reason),
            }
            if self.cx.phase() == Phase::Left {
                // This datagram contained the last ack that the node needed to leave. The sections after it must not
                // start anything.
                return seen.is_fast;
            }
        }
        if has_extensions {
            self.on_extensions(sender, sections);
        }
        if !self.cx.division.only_rumors && !self.is_copy {
            self.members.exchange.ask_for_unknown(&mut self.cx, &self.members.table, sender);
            self.finish_walk();
            self.states.finish_state_walk(&mut self.cx);
            self.serve_state_requests();
            self.states.continue_fetching(&mut self.cx, &self.members);
            self.tell_loops(&sender);
        }
        seen.is_fast
    }

    /// Passes a section of a datagram to its component.
    fn on_section(&mut self, sender: &Sender, section: &Section<'_>, seen: &mut Seen) -> Result<(), DropReason> {
        let Seen { via, is_page, is_fast } = seen;
        let only_rumors = self.cx.division.only_rumors;
        let is_data = matches!(section, Section::Rumors(_) | Section::RumorDigests(_) | Section::StatePage(_));
        if sender.slot.is_none() {
            if is_data || only_rumors {
                self.admit_data(sender)?;
            }
            self.shut_out_refused(sender, section, *via)?;
        }
        match *section {
            Section::Rumors(new) => self.rumors.on_rumors(&mut self.cx, &self.members, sender, new),
            Section::RumorDigests(all) => self.rumors.on_rumor_digests(&mut self.cx, &self.members, *sender, all),
            Section::RumorFeedback(known) => self.rumors.on_rumor_feedback(&mut self.cx, *sender, known),
            Section::RumorWants(wants) => self.rumors.on_rumor_wants(&mut self.cx, &self.members, *sender, wants),
            Section::RumorSync(raw) => self.rumors.on_rumor_sync(&mut self.cx, &self.members, *sender, raw)?,
            Section::RumorPage(page) => self.rumors.on_rumor_page(&mut self.cx, &self.members, *sender, &page),
            // An event loop that handles only rumors ignores all other kinds of sections.
            _ if only_rumors => {}
            Section::Ping(raw) => return self.on_ping(sender, raw.nonce.get(), is_fast),
            Section::PingRequest(raw) => return self.members.on_ping_request(&mut self.cx, *sender, raw),
            Section::Leave(raw) => return self.members.on_leave(&mut self.cx, *sender, raw),
            Section::Hello(raw) if let Some(version) = raw.protocol().filter(|version| *version != PROTOCOL) => {
                self.cx.report_other_protocol(sender.addr, version);
                return Err(DropReason::UnknownVersion);
            }
            Section::Hello(raw) => return self.on_hello(*sender, raw),
            Section::PageRequest(raw) => return self.on_page_request(*sender, raw),
            Section::StateWalk(raw) => {
                return self.states.on_state_walk(&mut self.cx, &self.members, *sender, raw);
            }
            Section::Ack(acks) => {
                self.cut_off.note_ack(sender.slot);
                acks.iter().for_each(|ack| *is_fast |= self.members.take_ack(&mut self.cx, *sender, ack.nonce.get()))
            }
            Section::Nack(raw) => self.members.on_nack(&mut self.cx, *sender, raw),
            Section::Claims(claims) => self.apply_claims(claims, *via),
            Section::Profiles(profiles) => {
                for profile in profiles {
                    self.on_profile(sender, &profile, *via, *is_page);
                }
            }
            Section::Cookie(raw) => self.on_cookie(*sender, raw),
            Section::Page(raw) => {
                *is_page = true;
                *via = self
                    .members
                    .join
                    .on_page(&mut self.cx, &self.members.table, &self.members.roster, *sender, raw)
                    .unwrap_or(*via)
            }
            Section::Whois(raw) => {
                self.members.on_whois(&mut self.cx, *sender, raw.counter.get());
                self.members.admission.recheck(&mut self.cx, self.members.settle_time());
            }
            Section::Sums(raw) => self.members.on_sums(&mut self.cx, *sender, raw),
            Section::Listing(listing) => self.on_listing(*sender, &listing),
            Section::Want(wants) => self.members.exchange.on_want(&mut self.cx, &self.members.table, *sender, wants),
            Section::StateSums(raw) => self.states.on_state_sums(&mut self.cx, &self.members, *sender, raw),
            Section::StateListing(listing) => {
                self.states.on_state_listing(&mut self.cx, &self.members, *sender, &listing)
            }
            Section::StateWants(wants) => self.states.on_state_wants(&mut self.cx, *sender, wants),
            Section::StatePage(page) => {
                let source = PageSource::new(&self.members, *sender, Span::ZERO);
                let result = self.states.on_state_page(&mut self.cx, &self.members, source, &page);
                self.after_page(sender, result);
            }
            Section::StateSpan(span) => {
                self.states.on_state_span(&mut self.cx, *sender, span);
                self.serve_state_requests();
            }
            Section::Survey(raw) => self.states.on_survey_request(&mut self.cx, &self.members, *sender, raw),
            Section::Surveyed(raw) => self.states.on_surveyed(&mut self.cx, &self.members, *sender, raw),
            Section::Averages(flows) => self.averaging.on_averages(&mut self.cx, &self.members, *sender, &flows),
            // A section of an unknown kind may be an extension. Extensions are processed later, after all other
            // sections.
            Section::Unknown(_) => {}
        }
        self.cx.report_implausible(sender.addr, || self.members.table.named(sender.id));
        Ok(())
    }

    /// Answers a ping. Sets `is_fast` if it belongs to fast suspicion.
    fn on_ping(&mut self, sender: &Sender, nonce: u32, is_fast: &mut bool) -> Result<(), DropReason> {
        self.members.reachability.note_ping(self.cx.now());
        let (is_fast_ping, answered) = self.members.take_ping(&mut self.cx, *sender, nonce);
        *is_fast |= is_fast_ping;
        answered?;
        if sender.slot.is_none() {
            self.members.refusals.tell_if_refused(&mut self.cx, &self.members.table, *sender);
        }
        Ok(())
    }

    /// Applies a profile, unless the program refuses its member.
    fn on_profile(&mut self, sender: &Sender, profile: &Profile<'_>, via: UpdateSource, is_page: bool) {
        if !self.members.refusals.admits(&mut self.cx, &self.members.table, sender, profile) {
            return;
        }
        if is_page && profile.claim.state == State::Dead {
            self.members.copy_death(&mut self.cx, profile, via);
        } else {
            self.members.apply_profile(&mut self.cx, profile, via, sender.id);
        }
        self.report_changes();
    }

    /// Drops the updates of a node that the program has refused, and its requests for the members and the keys.
    fn shut_out_refused(&self, sender: &Sender, section: &Section<'_>, via: UpdateSource) -> Result<(), DropReason> {
        let is_update = matches!(section, Section::Claims(_) | Section::Profiles(_));
        let is_barred = (is_update && matches!(via, UpdateSource::Gossip { .. }))
            || matches!(section, Section::PageRequest(_) | Section::StateWalk(_));
        if is_barred && self.members.refusals.is_refused(&self.cx, &self.members.table, sender.id, sender.boot) {
            return Err(DropReason::UnknownSender);
        }
        Ok(())
    }

    /// Rate-limits rumors and state from non-members. Some are accepted, because rumors of a new member may overtake
    /// the update about its join. If the program may refuse members, none are, and anti-entropy fetches them later. A
    /// joining node knows no members yet, and accepts all.
    fn admit_data(&mut self, sender: &Sender) -> Result<(), DropReason> {
        if self.cx.phase() != Phase::Joined || self.members.table.is_member(sender) {
            return Ok(());
        }
        if self.cx.params.admit.is_some() {
            return Err(DropReason::UnknownSender);
        }
        if self.cx.admit_data_of_stranger(sender.addr) { Ok(()) } else { Err(DropReason::OverBudget) }
    }

    /// Applies the claims in one section of a datagram.
    ///
    /// Most claims equal the table's entries. A separate tight loop filters them out, so that the cache misses of the
    /// lookups overlap. With 10,000 members, these misses take most of the time.
    ///
    /// Skipping these claims before the others are applied is safe. An entry is only ever replaced by a claim that
    /// supersedes it, so an outdated claim stays outdated.
    fn apply_claims(&mut self, claims: &[RawClaim], source: UpdateSource) {
        for part in claims.chunks(u64::BITS as usize) {
            let mut new_claims = 0_u64;
            for (at, raw) in part.iter().enumerate() {
                new_claims |= u64::from(!self.members.table.equals_entry(raw)) << at;
            }
            self.cx.counters.claims_known += part.len() as u64 - u64::from(new_claims.count_ones());
            if self.members.gossip.has_round_updates() {
                self.members.note_redundant_claims(&mut self.cx, part, new_claims);
            }
            while new_claims != 0 {
                if let Some(claim) = part[new_claims.trailing_zeros() as usize].get() {
                    self.members.apply_claim(&mut self.cx, &claim, source);
                    self.report_changes();
                }
                new_claims &= new_claims - 1;
            }
        }
    }

    /// Applies a peer's anti-entropy listing: one claim for each member in a range of ids. Requests the full records
    /// (profiles) that this node lacks, and sends those that the peer lacks.
    fn on_listing(&mut self, sender: Sender, listing: &Listing<'_>) {
        if self.cx.phase() != Phase::Joined {
            return;
        }
        let Some(slot) = sender.slot else { return };
        self.members.exchange.begin_listing(&mut self.cx);
        let source = UpdateSource::TableCopy { holder: sender.id, spread: true };
        for claim in listing.claims.iter().filter_map(crate::wire::RawClaim::get) {
            self.members.apply_listed_claim(&mut self.cx, claim, source);
            self.report_changes();
        }
        self.members.answer_listing(&mut self.cx, slot, listing, source);
    }

    /// Passes on a fragment of replicated state that was too long for one datagram.
    pub(super) fn on_state_piece(&mut self, sender: Sender, piece: &StatePiece<'_>) {
        if let Err(reason) = self.admit_data(&sender) {
            return self.cx.counters.count_drop(reason);
        }
        let result = self.states.on_state_piece(&mut self.cx, &self.members, sender, piece);
        self.after_page(&sender, result);
        self.states.continue_fetching(&mut self.cx, &self.members);
    }

    /// Reports if the state had no room for a page, and carries out the requests that the page has caused.
    fn after_page(&mut self, sender: &Sender, result: PageResult) {
        self.states.work_ahead(&mut self.cx, &self.members);
        if core::mem::take(&mut self.states.lacks_entries) || result == PageResult::NoRoom {
            self.life().change_source(|source| source.has_refused_entry = true);
            self.life().refused_at = Some(self.cx.now());
            self.states.reader().report_no_room(&mut self.cx, &self.members, sender.id);
        }
        self.serve_state_requests();
    }
}
