//! Passes each section of a datagram to its component.

use crate::context::Sender;
use crate::members::updates::apply::UpdateSource;
use crate::node::Node;
use crate::state::PageResult;
use crate::state::messages::state_piece::StatePiece;
use crate::types::{DropReason, Phase};
use crate::wire::{Datagram, Listing, PROTOCOL, RawClaim, Section, Sections, State};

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

impl Node {
    /// Passes the sections of a datagram to the components. Returns whether it belongs to fast suspicion.
    pub(super) fn dispatch(&mut self, datagram: &Datagram<'_>, sender: &mut Sender, sections: Sections<'_>) -> bool {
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
        for section in sections {
            if let (true, Some(kind)) = (counts, section.kind()) {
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
        if !self.cx.division.only_rumors {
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
            Section::Ping(raw) => {
                self.members.reachability.note_ping(self.cx.now());
                let (is_fast_ping, answered) = self.members.take_ping(&mut self.cx, *sender, raw.nonce.get());
                *is_fast |= is_fast_ping;
                answered?;
                if sender.slot.is_none() {
                    self.members.refusals.tell_if_refused(&mut self.cx, &self.members.table, *sender);
                }
                return Ok(());
            }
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
                    if self.members.refusals.admits(&mut self.cx, &self.members.table, sender, &profile) {
                        if *is_page && profile.claim.state == State::Dead {
                            self.members.copy_death(&mut self.cx, &profile, *via);
                        } else {
                            self.members.apply_profile(&mut self.cx, &profile, *via, sender.id);
                        }
                        self.report_changes();
                    }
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
                let result = self.states.on_state_page(&mut self.cx, &self.members, *sender, &page);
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
        let (Some(slot), Phase::Joined) = (sender.slot, self.cx.phase()) else { return };
        self.members.exchange.begin_listing(&mut self.cx);
        let source = UpdateSource::TableCopy { holder: sender.id, spread: true };
        for claim in listing.claims.iter().filter_map(crate::wire::RawClaim::get) {
            self.members.apply_listed_claim(&mut self.cx, claim, source);
            self.report_changes();
        }
        self.members.answer_listing(&mut self.cx, slot, listing, source);
    }

    /// Passes on a fragment of replicated state that was too long for one datagram.
    pub(in crate::node) fn on_state_piece(&mut self, sender: Sender, piece: &StatePiece<'_>) {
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
        if core::mem::take(&mut self.states.has_given_way) || result == PageResult::NoRoom {
            self.life().change_source(|source| source.has_refused_entry = true);
            self.life().refused_at = Some(self.cx.now());
            self.states.reader().report_no_room(&mut self.cx, &self.members, sender.id);
        }
        self.serve_state_requests();
    }
}
