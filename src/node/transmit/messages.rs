//! The table from each queued message to the function that writes it.

use crate::context::{Message, Outgoing};
use crate::members::LOCAL_SLOT;
use crate::members::join::pages::RequestedPages;
use crate::members::messages::HelloAnswer;
use crate::members::probes::nonce;
use crate::node::Node;
use crate::rumors::Peer;
use crate::state::messages::survey_of_logs::Question;
use crate::wire::{Kind, RawAck, RawAverages, RawHello, RawLeave, RawNack, RawPageRequest, RawPing, RawWhois, Writer};

impl Node {
    /// Writes the main content of a datagram. `unknown` is set if the receiver may not know this node.
    pub(super) fn write_message(&mut self, outgoing: &Outgoing, unknown: bool, writer: &mut Writer<'_>) {
        match outgoing.message {
            Message::Ping { nonce } | Message::FastPing { nonce } => {
                self.members.write_ping(&mut self.cx, outgoing, nonce, unknown, writer)
            }
            Message::PingForUpdates => self.cx.put(writer, Kind::Ping, &RawPing { nonce: nonce::FOR_UPDATES.into() }),
            Message::PaddedPing { ping } => self.members.write_padded_ping(&mut self.cx, ping, writer),
            Message::Ack { nonce } | Message::FastAck { nonce } => {
                self.cx.put(writer, Kind::Ack, &RawAck { nonce: nonce.into() })
            }
            Message::PingRequest { target, nonce, budget } => {
                self.members.table.write_ping_request(&mut self.cx, target, nonce, budget, writer)
            }
            Message::Nack { nonce, reason } => self.cx.put(writer, Kind::Nack, &RawNack::new(nonce, reason)),
            Message::FastClaims => self.members.write_fast_claims(&mut self.cx, writer),
            Message::Gossip { .. } => {}
            Message::Leave { nonce } => {
                let leave = RawLeave::new(self.members.table.get(LOCAL_SLOT).incarnation, nonce);
                self.cx.put(writer, Kind::Leave, &leave);
                if self.rumors.confirmed.is_in_farewell {
                    self.rumors.write_own_digest(&mut self.cx, writer);
                }
                self.write_keys_kept(writer);
            }
            Message::Hello { nonce } => {
                let hello =
                    RawHello::new(&self.members.join.own_hello(&self.cx, &self.members.table, nonce, outgoing.to));
                let hello = hello.with_import(self.has_import());
                self.cx.put(writer, Kind::Hello, &hello);
            }
            Message::Challenge { nonce, .. } => {
                let hello =
                    RawHello::new(&self.members.join.own_hello(&self.cx, &self.members.table, nonce, outgoing.to));
                self.cx.put(writer, Kind::Hello, &hello);
            }
            Message::Cookie { nonce, asker, status } => {
                let answer = HelloAnswer { nonce, asker, status, has_import: self.has_import() };
                let logged = || self.states.store.last_generation_of(asker);
                self.members.write_cookie(&mut self.cx, logged, outgoing, answer, writer);
            }
            Message::PageRequest { nonce, cookie, cursor, pages } => {
                self.cx.put(writer, Kind::PageRequest, &RawPageRequest::new(nonce, cookie, cursor, pages))
            }
            Message::Pages { nonce, cursor, left } => {
                self.write_page_with_notes(outgoing, RequestedPages { nonce, cursor, left }, writer)
            }
            Message::Whois { counter } => self.cx.put(writer, Kind::Whois, &RawWhois { counter: counter.into() }),
            Message::Introduction => self.members.write_own_profile(&mut self.cx, writer),
            Message::HeldProfile { slot } => self.members.write_held_profile(&mut self.cx, slot, writer),
            Message::DeathNotice { subject, at } => {
                self.members.table.write_death_notice(&mut self.cx, outgoing, subject, at, writer)
            }
            Message::Sums => self.cx.put(writer, Kind::Sums, &self.members.sums()),
            Message::Listing { first, last } => self.members.write_listing(&mut self.cx, outgoing, first, last, writer),
            Message::Want => self.members.exchange.write_wants(&mut self.cx, writer),
            Message::ProfileReply => self.members.exchange.write_profile_reply(
                &mut self.cx,
                &self.members.table,
                &self.members.suspicions,
                outgoing,
                writer,
            ),
            Message::Rumors { .. } => self.rumors.write_push(&mut self.cx, &self.members, writer),
            Message::Poll { event_loop } => {
                if let Some(slot) = self.members.table.slot_of(outgoing.receiver) {
                    self.rumors.flow.write_poll(
                        &self.rumors.origins,
                        &mut self.cx,
                        &self.members,
                        Peer { slot, event_loop },
                        writer,
                    );
                }
            }
            Message::Report { event_loop } => {
                if let Some(slot) = self.members.table.slot_of(outgoing.receiver) {
                    self.rumors.flow.write_report(
                        &self.rumors.origins,
                        &mut self.cx,
                        &self.members,
                        Peer { slot, event_loop },
                        writer,
                    );
                }
            }
            Message::OwnDigest => self.rumors.write_own_digest(&mut self.cx, writer),
            Message::RumorWants { .. } => self.rumors.write_rumor_wants(&mut self.cx, outgoing, writer),
            Message::StreamWants { .. } => {
                self.rumors.write_rumor_ids(&mut self.cx, Kind::RumorWants, outgoing, writer)
            }
            Message::RumorFeedback { .. } => {
                self.rumors.write_rumor_ids(&mut self.cx, Kind::RumorFeedback, outgoing, writer)
            }
            Message::StreamTails { event_loop } => {
                if let Some(slot) = self.members.table.slot_of(outgoing.receiver) {
                    self.rumors.write_tails(&mut self.cx, &self.members, Peer { slot, event_loop }, writer);
                }
            }
            Message::RumorSync => {
                // Only members get an answer, and the receiver may not have heard of this one yet.
                if unknown && self.rumors.starting && !self.cx.division.only_rumors {
                    self.members.write_own_profile(&mut self.cx, writer);
                }
                self.rumors.write_rumor_sync(&mut self.cx, writer);
            }
            Message::RumorPage { nonce, from } => {
                self.rumors.write_rumor_page(&mut self.cx, &self.members, nonce, from, writer)
            }
            Message::UrgentState => {
                if let Some(slot) = self.members.table.slot_of(outgoing.receiver) {
                    self.states.write_urgent_state(&mut self.cx, &self.members, slot, writer);
                }
            }
            Message::StateSums => {
                let sums = self.states.state_sums(&mut self.cx);
                self.cx.put(writer, Kind::StateSums, &sums);
            }
            Message::StateListing { first, back } => {
                self.states.write_state_listing(&mut self.cx, outgoing, first, back, writer)
            }
            Message::StateWant { .. } => self.states.write_state_wants(&mut self.cx, outgoing, writer),
            Message::StateReply { .. } | Message::OwnWrites { .. } => {
                self.states.write_state_reply(&mut self.cx, outgoing, writer);
            }
            Message::StatePart { index } => self.states.write_state_part(&mut self.cx, index, writer),
            Message::StateWalk { from, datagrams } => {
                self.states.write_state_walk(&mut self.cx, from, datagrams, writer)
            }
            Message::StateSpan { nonce, from, part, parts } => {
                self.states.write_state_span(&mut self.cx, outgoing, (nonce, from, part, parts), writer)
            }
            Message::Survey { nonce } => self.states.write_survey(&mut self.cx, nonce, writer),
            Message::Surveyed { nonce, complete } => {
                let answer = (nonce, complete);
                self.states.write_surveyed(&mut self.cx, &self.members, answer, self.rumors.root(), writer);
            }
            Message::Averages { answer } => {
                self.averaging.write_averages(&mut self.cx, &self.members, outgoing, answer, writer)
            }
            Message::AveragesNotice => self.averaging.write_averages_notice(&mut self.cx, writer),
            Message::AveragesEnd => self.cx.put(writer, Kind::Averages, &RawAverages::end()),
            Message::Extension(extension) => {
                if extension.content().and_then(|question| self.write_overwrites(outgoing, question, writer)).is_none()
                {
                    self.write_extension(&extension, writer);
                }
            }
        }
    }

    /// Writes the next page that must precede the question of a survey, if there is one, and queues the question again.
    fn write_overwrites(&mut self, outgoing: &Outgoing, mut question: Question, writer: &mut Writer<'_>) -> Option<()> {
        if !self.states.survey.has_nonce(question.nonce.get()) {
            return None;
        }
        let range = self.states.survey.overwrites.next_before(&mut question)?;
        let log = self.states.store.find_log(range.owner, range.life)?;
        let upto = range.upto.min(self.states.store.log(log).complete);
        let page = self.states.write_state_page(&mut self.cx, writer, log, range.after, upto, None)?;
        self.cx.push(Outgoing { message: Question { sent_upto: page.upto.into(), ..question }.into(), ..*outgoing });
        Some(())
    }
}
