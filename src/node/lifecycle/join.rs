//! The steps of joining, from the first hello until the node is a member.

use core::net::SocketAddr;

use crate::context::{Outgoing, Sender, Timer};
use crate::events::{Event, JoinRefusal, Notice};
use crate::members::LOCAL_SLOT;
use crate::members::admission::{UNASKED, is_refusal};
use crate::members::join::JoinStep;
use crate::members::join::pages::{RequestedPages, write_page};
use crate::members::join::walk::{MemberListWalk, PAGES_AT_ONCE, Supplier};
use crate::node::Node;
use crate::node::extensions::write_record;
use crate::state::join::bootstrap::Copied;
use crate::state::messages::fold_notes::{self, RawFoldNotes};
use crate::types::{DropReason, Incarnation, Phase, Refusal};
use crate::wire::{Cookie, RawCookie, RawHello, RawPageRequest, SeedStatus, Writer};

/// A node whose table had no room for any member tries to join again after this many hello intervals.
const NO_ROOM_WAIT: u32 = 600;

impl Node {
    /// Adds seeds. An idle node begins to join, and a member looks for other parts of the cluster at the new seeds.
    pub(crate) fn on_join(&mut self, seeds: &[SocketAddr]) -> Result<(), Refusal> {
        self.members.join.add_seeds(&mut self.cx, &self.members.table, seeds)?;
        // The operator may be asking to unite two clusters.
        self.members.join.targets.trust_again(seeds, &self.members.table, &self.members.roster);
        if self.cx.phase() == Phase::Idle {
            self.members.set_phase(&mut self.cx, Phase::Joining);
            self.start_joining();
        }
        Ok(())
    }

    /// Founds a cluster if this is permitted at once, and otherwise sends the first hellos.
    fn start_joining(&mut self) {
        self.members.begin_joining(&mut self.cx);
        if self.members.join.may_found(&self.cx) {
            self.found_cluster();
        } else {
            self.send_hellos();
        }
    }

    /// Takes the next step of joining. If this node is a member already, sends hellos to the seeds at which it knows no
    /// member yet. They may belong to another part of the cluster.
    pub(crate) fn on_join_timer(&mut self) {
        let now = self.cx.now();
        if let Some(walk) = self.members.join.take_walk() {
            self.members.join.retry_walk(&mut self.cx, &self.members.table, &self.members.roster, walk);
            return;
        }
        if self.cx.phase() == Phase::Joined {
            self.members.join.send_hellos_to_wanted(&mut self.cx);
            return;
        }
        if self.cx.phase() != Phase::Joining || self.states.first_copy.is_walking() {
            return;
        }
        match *self.members.join.step() {
            JoinStep::CheckNamesake { until } if now >= until => self.become_member(),
            JoinStep::CheckNamesake { until } => self.members.join.check_namesake(&mut self.cx, until),
            JoinStep::Hellos { .. } | JoinStep::Walk(_) => self.send_hellos(),
        }
    }

    /// Founds a cluster if this is permitted, and otherwise sends hellos to the join targets.
    fn send_hellos(&mut self) {
        self.members.join.review_join_targets(&self.cx);
        if self.members.join.may_found(&self.cx) {
            self.found_cluster();
            return;
        }
        self.members.send_hello_round(&mut self.cx);
    }

    /// Answers a hello (the first message of a join) with a cookie, whose status says whether the sender can join here.
    pub(crate) fn on_hello(&mut self, sender: Sender, raw: &RawHello) -> Result<(), DropReason> {
        let hello = raw.get();
        if let Some(answered) = self.answer_doubtful_hello(sender, hello, raw.has_import()) {
            return answered;
        }
        self.note_greeting(sender, &hello);
        let is_stranger = sender.slot.is_none() && sender.id != self.cx.me.id;
        if is_stranger
            && hello.is_search()
            && !self.members.join.answers_search(&self.cx, &self.members.table, &self.members.former, &sender)
        {
            return self.members.join.question_searcher(&mut self.cx, &self.members.table, &sender);
        }
        let missing = self.members.missing_capacity_for(sender);
        let status = match self.cx.phase() {
            _ if sender.id == self.cx.me.id => match self.on_hello_of_namesake(sender, &hello) {
                Some(status) => status,
                None => return Ok(()),
            },
            Phase::Joining => SeedStatus::Joining,
            Phase::Joined
                if self.members.refusals.is_refused(&self.cx, &self.members.table, sender.id, sender.boot) =>
            {
                SeedStatus::Full
            }
            Phase::Joined if missing.is_none() => SeedStatus::Joined,
            Phase::Joined => SeedStatus::Full,
            Phase::Idle | Phase::Leaving | Phase::Left => return Err(DropReason::NotRunning),
        };
        self.members.answer_hello(&mut self.cx, sender, hello, status, missing)
    }

    /// Handles the answer to a hello. Its nonce shows why this node has sent the hello.
    pub(crate) fn on_cookie(&mut self, sender: Sender, raw: &RawCookie) {
        let Some(cookie) = raw.get() else { return };
        let id = sender.id;
        if is_refusal(&cookie) && cookie.nonce == UNASKED {
            self.members.admission.on_refusal(&mut self.cx, self.members.settle_time(), sender);
            return;
        }
        if !self.members.note_cookie(&mut self.cx, sender, cookie) {
            return;
        }
        self.hurry_handover();
        if self.cx.phase() == Phase::Joining {
            self.members.reachability.note_observed_addr(self.members.table.addr(LOCAL_SLOT), cookie.observed);
        }
        if id == self.cx.me.id {
            self.on_answer_of_namesake(sender, &cookie);
            return;
        }
        self.members.join.names.note_held_by(&mut self.cx, &self.members.table, &cookie);
        if is_refusal(&cookie) {
            self.cx.notify(Notice::NotAdmitted { by: sender.addr });
        }
        self.note_memory_of(&sender, cookie.held);
        match cookie.status {
            SeedStatus::Joined if !self.accept_cookie(&sender, cookie.held, raw.has_import()) => {}
            SeedStatus::Joined => {
                self.members.send_introduction(&mut self.cx, id, sender.addr);
                self.begin_walk(sender, &cookie);
            }
            SeedStatus::Full if self.cx.phase() == Phase::Joining => {
                self.cx.emit(Event::JoinRefused { reason: JoinRefusal::Full, by: sender.addr });
                self.members.join.send_hellos_rarely(&mut self.cx);
            }
            SeedStatus::Joining => self.members.join.note_other_joiner(&mut self.cx),
            SeedStatus::Full | SeedStatus::Taken => {}
        }
    }

    /// Makes this node the first member of a cluster.
    fn found_cluster(&mut self) {
        self.life().change_source(|source| source.witness = None);
        self.become_member();
        self.members.join.follow_joining_seeds(&mut self.cx);
    }

    /// Makes this node a member, and announces it to the others.
    fn become_member(&mut self) {
        debug_assert_eq!(self.cx.phase(), Phase::Joining, "only a joining node becomes a member");
        // The two steps that can fail come before all others.
        let Some(incarnation) = self.incarnation_as_member() else { return };
        if !self.accept_member_list() {
            return;
        }
        // The later steps judge the seeds by the members of the snapshot, and send hellos to these. So a node that has
        // been moved to another cluster forgets them first.
        self.members.join.forget_cluster_if_moved(&self.members.table, &mut self.members.former);

        // From here on, the components read the phase to decide what they send and which timers they start.
        self.members.set_phase(&mut self.cx, Phase::Joined);
        self.begin_replicating();
        // The announcement and the fingerprint are made from this node's entry in its table.
        self.enter_own_table(incarnation);
        self.announce_membership();
        self.begin_getting_ready();
        self.cx.emit(Event::Joined { members: self.members.roster.up_count() });
    }

    /// Returns the incarnation with which this node becomes a member, or `None` if its name has no generation left. The
    /// generation is one above the highest one that is known, from the member tables of others or from the replicated
    /// state.
    fn incarnation_as_member(&self) -> Option<Incarnation> {
        let own = self.members.table.get(LOCAL_SLOT).incarnation;
        let held = self.members.join.names.highest_held().map_or(own, |held| held.max(own));
        let in_state = self.states.generations.highest(self.states.reader(), self.cx.me.id, held);
        held.max(in_state).next_life()
    }

    /// Begins to receive rumors, and ends the first copy of the replicated state: gossip and repair keep it up to date.
    fn begin_replicating(&mut self) {
        let seed = self.witness_slot();
        self.rumors.begin_receiving_rumors(&mut self.cx, &self.members, seed);
        self.states.end_first_transfer(&mut self.cx);
    }

    /// Makes this node alive in its own table, and drops all join targets but the seeds.
    fn enter_own_table(&mut self, incarnation: Incarnation) {
        self.members.take_incarnation(&mut self.cx, incarnation);
        // This reads the new generation from the table, and drops the ephemeral keys of the earlier ones.
        self.states.on_owner_up(&mut self.cx, &self.members, LOCAL_SLOT);
    }

    /// Tells the cluster, the seeds and the members of the snapshot about this node, and starts the timers of a member.
    /// The members of the snapshot become join targets again, so this must follow [`Node::enter_own_table`].
    fn announce_membership(&mut self) {
        let known_at = self.members.begin_membership(&mut self.cx);
        // The first request for votes waits until the voters should know this node.
        if let Some(fences) = &mut self.fences {
            fences.begin(&mut self.cx, known_at);
        }
        self.members.introduce_to_seeds(&mut self.cx);
        self.members.restart_recall(&mut self.cx);
    }

    /// Begins to fetch the member list from a member: to join the cluster, or to merge after a partition.
    fn begin_walk(&mut self, sender: Sender, cookie: &Cookie) {
        // A member needs the list only from the other side of a partition. A sender that is up in this node's table is
        // on this side. If the sender is down there and few others are, it has returned alone, and announces that
        // itself.
        let is_known = sender.slot.is_some_and(|slot| {
            self.members.table.get(slot).state.is_up() || !self.members.roster.may_be_half_of_a_cluster()
        });
        let is_wanted = match self.cx.phase() {
            Phase::Joining => {
                matches!(self.members.join.step(), JoinStep::Hellos { .. }) && !self.states.first_copy.is_walking()
            }
            // The member list is useless if the table has no room for its sender. A restarted member has a slot.
            Phase::Joined => !is_known && self.members.missing_capacity_for(sender).is_none(),
            Phase::Idle | Phase::Leaving | Phase::Left => false,
        };
        if !is_wanted || self.members.join.walk().is_some() {
            return;
        }
        let peer = Supplier { id: sender.id, boot: sender.boot, addr: sender.addr };
        let mut walk = MemberListWalk::new(peer, cookie.nonce, cookie.cookie);
        if self.cx.phase() == Phase::Joined {
            walk.pages = PAGES_AT_ONCE;
        } else {
            self.life().change_source(|source| {
                let other = source.ready_member.filter(|(id, _)| *id != sender.id);
                source.ready_member = cookie.is_ready.then_some((sender.id, sender.boot)).or(other);
            });
        }
        walk.note_request();
        self.members.join.request_pages(&mut self.cx, walk);
    }

    /// Takes the last step of joining, after the member list and the replicated state are copied. If the list shows
    /// another instance with this node's name as up, first sends it a hello. Otherwise becomes a member at once.
    pub(crate) fn finish_joining(&mut self, copied: Copied) {
        debug_assert_eq!(self.cx.phase(), Phase::Joining);
        self.life().change_source(|source| source.is_copy_complete = copied == Copied::All);
        let now = self.cx.now();
        if self.members.roster.up_len() == 0 {
            // No member fitted into the table, usually because this node's limits are too low. Back off for long,
            // because fetching the member list again is expensive.
            self.members.join.send_hellos_rarely(&mut self.cx);
            self.cx.arm(Timer::Join, now + self.cx.params.hello_interval * NO_ROOM_WAIT);
            return;
        }
        if !self.members.join.begin_checking_namesake(&mut self.cx) {
            self.become_member();
        }
    }

    /// Ends the transfer of the member list if its last page was applied. A joining node then copies the replicated
    /// state, or becomes a member. For a member, this completes the merge after a partition.
    pub(crate) fn finish_walk(&mut self) {
        if let Some(walk) = self.members.join.walk().filter(|walk| walk.is_done()) {
            self.end_walk(*walk);
        }
    }

    pub(crate) fn end_walk(&mut self, walk: MemberListWalk) {
        let now = self.cx.now();
        self.members.join.take_walk();
        if self.cx.phase() == Phase::Joining {
            self.life().change_source(|source| source.witness = Some(walk.peer.id));
        }
        match self.cx.phase() {
            Phase::Joining if self.states.first_copy.is_restored() => self.finish_joining(Copied::Part),
            Phase::Joining if self.members.join.cluster_has_state && self.members.roster.up_len() > 0 => {
                self.cx.disarm(Timer::Join);
                self.states.begin_state_walk(&mut self.cx, (walk.peer.boot, walk.peer.addr), walk.cookie);
            }
            Phase::Joining => {
                let has_supplier = self.members.table.find(walk.peer.id).is_some();
                self.finish_joining(if has_supplier { Copied::All } else { Copied::Part });
            }
            Phase::Joined => {
                self.note_witness(walk.peer.id);
                // The member that sent the member list may not know this node. A ping introduces this node to it.
                let slot = self.members.table.find(walk.peer.id);
                if let Some(slot) = slot {
                    self.members.introduce_unless_acked(&mut self.cx, slot);
                }
                if slot.is_none_or(|slot| self.members.table.get(slot).boot != walk.peer.boot) {
                    self.members.join.want_again(walk.peer.addr);
                }
                // Schedule the next hellos to the seeds at which no member is known yet.
                self.cx.arm(Timer::Join, now + self.cx.params.hello_interval);
            }
            Phase::Idle | Phase::Leaving | Phase::Left => {}
        }
    }
}

/// Notes the processes that may hold writes of shared keys although they are not up, and tells a joiner of the last
/// fold.
impl Node {
    /// Handles a request for pages of the member list. Records the joiner, so that the [compaction of shared
    /// keys](Node::folding) waits for it: it may be partitioned before any member hears of it, and then write.
    pub(crate) fn on_page_request(&mut self, sender: Sender, raw: &RawPageRequest) -> Result<(), DropReason> {
        self.members.join.on_page_request(&mut self.cx, sender, raw)?;
        // A node whose name is taken may retry for ever, so do not record it. If it gets the name, the compaction of
        // shared keys waits for the name's former holder. Of two processes at one address, the later one has the name.
        let table = &self.members.table;
        let is_taken =
            table.find(sender.id).is_some_and(|slot| table.get(slot).state.is_up() && table.addr(slot) != sender.addr);
        let begins_to_join = raw.cursor.get() == 0 && sender.slot.is_none();
        if begins_to_join && !is_taken && self.states.store.has_shared_keys() {
            self.members.absences.note_joiner(&self.cx, sender.id, sender.boot, sender.addr);
        }
        Ok(())
    }

    /// Writes a page of the member list. If there are [notes](fold_notes), the first page has these instead of members.
    pub(crate) fn write_page_with_notes(
        &mut self,
        outgoing: &Outgoing,
        requested: RequestedPages,
        writer: &mut Writer<'_>,
    ) {
        let notes = if requested.cursor == 0 { self.states.fold_notes() } else { None };
        write_page(&mut self.cx, &self.members, outgoing, requested, notes.is_some(), writer);
        if let Some(notes) = notes {
            write_record(writer, fold_notes::CODE, notes);
        }
    }

    /// Takes the notes of the member whose list this node is fetching.
    pub(crate) fn on_fold_notes(&mut self, sender: Sender, notes: &RawFoldNotes) {
        if self.cx.phase() != Phase::Joining
            && self.members.join.walk().is_none_or(|walk| walk.peer.boot != sender.boot)
        {
            self.cx.counters.late_answers += 1;
            return;
        }
        self.states.on_fold_notes(&self.cx, notes);
    }
}
