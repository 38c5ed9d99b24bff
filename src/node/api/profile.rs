//! Changes the tags, the address and the seeds of a running node.

use core::net::SocketAddr;

use crate::events::Notice;
use crate::members::join::targets::TargetKind;
use crate::members::table::encode_tags;
use crate::members::{LOCAL_SLOT, TagsError};
use crate::node::Node;
use crate::types::{ConfigError, Instant, Phase};
use crate::wire::State;

impl Node {
    /// Removes the seeds that have not answered for `cold_start_wait`. If no other seed is left, a node that is still
    /// joining then founds a cluster.
    ///
    /// Call this when the host names of the seeds resolve only to this node. The addresses to which they resolved
    /// earlier will never answer.
    #[doc(hidden)]
    pub fn forget_silent_seeds(&mut self, now: Instant) {
        self.set_now(now);
        self.members.join.forget_silent_seeds(&mut self.cx);
    }

    /// Stops treating these addresses as seeds, for example because a host name no longer resolves to them. A node
    /// merges with any cluster of its label that answers at a seed, so a stale seed can merge two clusters.
    ///
    /// Returns `false` and changes nothing unless this node is a member: a joining node without seeds would found a
    /// cluster.
    #[cfg_attr(not(feature = "net"), expect(dead_code))]
    pub(crate) fn forget_seeds(&mut self, seeds: &[SocketAddr]) -> bool {
        let is_member = self.cx.is_member();
        if is_member {
            self.members.join.targets.retain(|target| target.kind != TargetKind::Seed || !seeds.contains(&target.addr));
        }
        is_member
    }

    /// Gives a member the addresses to which its seeds have been resolved again. Unlike [`Node::join`], this is no request
    /// to unite with another cluster. `have_moved` says that their names have led to members before, and now lead to none.
    #[cfg(feature = "net")]
    pub(crate) fn renew_seeds(
        &mut self,
        now: Instant,
        seeds: &[SocketAddr],
        have_moved: bool,
    ) -> Result<(), crate::types::Refusal> {
        self.set_now(now);
        let added = self.members.join.add_seeds(&mut self.cx, &self.members.table, seeds);
        if have_moved {
            self.members.join.targets.note_led_home(seeds);
        }
        added
    }

    /// Replaces all tags of this node, without a restart. If they are the same as before, nothing happens.
    ///
    /// If this node is a member, it begins its next generation, because the others accept new tags only with a new
    /// generation. They report it as [`Event::Up`](crate::Event::Up), never as a failure. Each member then receives a
    /// new profile of this node, and all of its replicated state again. So use tags for values that change a few times
    /// a day at most. For other values, [`Node::write`] costs less. A node that has left keeps its old tags.
    /// After a million generations, a node needs a new name: members that do not know it refuse it.
    ///
    /// # Errors
    /// If a tag is too long or contains a control character, or if there is no room for all tags.
    pub fn set_tags<'a>(
        &mut self,
        now: Instant,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), TagsError> {
        self.set_now(now);
        let (name, zone, former) = self.members.table.texts(LOCAL_SLOT);
        let others = name.len() + zone.len();
        let tags = encode_tags(tags, others, self.cx.params.limits.profile_bytes as usize)?;
        let ends = match self.cx.phase() {
            Phase::Left => true,
            Phase::Leaving => !self.members.admission.rejoins_after_leaving(),
            Phase::Idle | Phase::Joining | Phase::Joined => false,
        };
        if *former == *tags || ends {
            return Ok(());
        }
        let (text_len, taken) = (others + tags.len(), self.members.table.room_taken(&self.members.roster));
        let has_room = self.members.make_room_for_next_profile(&mut self.cx, LOCAL_SLOT, text_len);
        self.report_changes();
        if !has_room {
            let left = self.members.table.room_for_next_profile(LOCAL_SLOT);
            return Err(TagsError::TableFull { got: text_len, left });
        }
        self.members.table.set_own_tags(&tags);
        self.members.table.warn_when_filling(&mut self.cx, &self.members.roster, taken);
        self.members.note_changed(LOCAL_SLOT);
        if self.cx.phase() == Phase::Joined {
            self.announce_next_generation();
        }
        self.count_voters();
        self.cx.notify(Notice::TagsChanged);
        Ok(())
    }

    /// Changes the address at which other members reach this node, without a restart. This is for a host that has got
    /// another address, or for an advertised address that was wrong.
    ///
    /// If this node is a member, it begins its next generation, because the others accept a new address only with a new
    /// generation. They report it as [`Event::Up`](crate::Event::Up), never as a failure. Each member then receives a
    /// new profile of this node, and all of its replicated state again. A node that has left keeps its old address.
    ///
    /// # Errors
    /// [`ConfigError::UnusableAddress`] if no node could send to this address.
    #[doc(hidden)]
    pub fn set_addr(&mut self, now: Instant, addr: SocketAddr) -> Result<(), ConfigError> {
        self.set_now(now);
        let addr = crate::wire::usable(addr).ok_or(ConfigError::UnusableAddress(addr))?;
        let from = self.members.table.addr(LOCAL_SLOT);
        if addr == from || matches!(self.cx.phase(), Phase::Leaving | Phase::Left) {
            return Ok(());
        }
        self.members.table.set_own_addr(addr);
        self.members.note_changed(LOCAL_SLOT);
        let known_at = now + self.members.settle_time();
        self.members.reachability.begin(now, known_at);
        self.members.reachability.is_doubtful = false;
        match self.cx.phase() {
            Phase::Joined => self.announce_next_generation(),
            // The network may have become available just now, so try to join soon.
            Phase::Joining => self.members.join.send_hellos_soon(&mut self.cx),
            Phase::Idle | Phase::Leaving | Phase::Left => {}
        }
        self.cx.notify(Notice::AddressChanged { from, to: addr });
        Ok(())
    }

    /// Begins this node's next generation, because its profile has changed: members take a profile only with a new
    /// generation.
    fn announce_next_generation(&mut self) {
        if let Some(next) = self.members.table.get(LOCAL_SLOT).incarnation.next_life() {
            self.members.raise_incarnation(&mut self.cx, next, State::Left);
            self.report_changes();
        }
    }
}
