//! Records the conditions under which a node may drop a write: an accident, and a store that was short of room.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::ParamsFields;
use bruit::{Instant, Node, NodeId, Phase, Span};
use bruit_sim::{FolderEvent, HostId};

use crate::check::Excuse;
use crate::check::disturbance::Disturbance;

/// The time that a clock which is 10 % fast needs for a second, in thousandths.
const FAST_SECOND_PERMILLE: u64 = 900;

/// The past of a world, as far as it permits notices of dropped writes.
#[derive(Debug, Default)]
pub(super) struct Accidents {
    /// The number of members that each process holds as up; 0 unless it is a member.
    up_at: BTreeMap<HostId, u32>,
    /// The sum of the boot ids of these members. It is kept up to date only while it decides whether all are together.
    boots_at: BTreeMap<HostId, u64>,
    /// The time since which some process lacks another one among its members.
    apart_since: Option<Instant>,
    /// For each host, the last time at which its process was together with all others.
    away_since: BTreeMap<HostId, Instant>,
    /// The shortest `down_retention`, by the fastest clock.
    retention: Option<Span>,
    /// The hosts whose folders hold a snapshot. Their processes continue a cluster, even if they start alone.
    restored: BTreeSet<HostId>,
    /// The hosts whose last snapshot has failed. Their folders are like old backups.
    outdated: BTreeSet<HostId>,
    has_cluster: bool,
    /// The first accident.
    first: Option<Excuse>,
    /// The hosts that have founded a second cluster without a data folder.
    founders: BTreeSet<HostId>,
    /// The name of each host's process.
    names: BTreeMap<HostId, NodeId>,
    /// The names that a member has had to leave to another host.
    replaced: BTreeSet<NodeId>,
    pub disturbance: Disturbance,
    was_short_of_room: bool,
}

impl Accidents {
    pub fn started(&mut self, at: Instant, host: HostId, node: &Node) {
        let retention = node.params().down_retention().permille(FAST_SECOND_PERMILLE);
        self.retention = Some(self.retention.map_or(retention, |other| other.min(retention)));
        self.up_at.insert(host, 0);
        self.names.insert(host, node.me().id);
        self.compare_members(at);
    }

    pub fn ended(&mut self, at: Instant, host: HostId) {
        if self.up_at.remove(&host).is_some() {
            self.away_since.insert(host, self.apart_since.unwrap_or(at));
            self.compare_members(at);
        }
    }

    pub fn stepped(&mut self, at: Instant, host: HostId, node: &Node) {
        let up = match node.phase() {
            Phase::Left => return self.ended(at, host),
            Phase::Joined | Phase::Leaving => node.members_up(),
            Phase::Idle | Phase::Joining => 0,
        };
        let may_be_together = self.are_apart() && up as usize == self.up_at.len();
        let Some(before) = self.up_at.get_mut(&host).filter(|before| **before != up || may_be_together) else { return };
        let is_founder = core::mem::replace(before, up) == 0 && up == 1;
        if is_founder && self.has_cluster && !self.restored.contains(&host) {
            self.founders.insert(host);
        }
        if up == 0 && self.has_namesake(host) {
            self.replaced.insert(node.me().id);
        }
        self.has_cluster |= up > 0;
        let boots = node.members().filter(|member| member.state.is_up()).map(|member| member.boot.as_u64());
        self.boots_at.insert(host, boots.fold(0, u64::wrapping_add));
        self.compare_members(at);
    }

    pub fn folder(&mut self, at: Instant, host: HostId, event: FolderEvent) {
        match event {
            // The process continues its predecessor, which has been away since its end.
            FolderEvent::Opened => {
                self.note(Excuse::OLD_FOLDER, self.outdated.contains(&host));
                self.apart_since = self.apart_since.into_iter().chain(self.away_since.get(&host).copied()).min();
                self.compare_members(at);
            }
            FolderEvent::Damaged | FolderEvent::Restored | FolderEvent::Cloned(_) => {
                self.note(Excuse::OLD_FOLDER, true)
            }
            FolderEvent::SnapshotFailed => _ = self.outdated.insert(host),
            FolderEvent::SnapshotStored | FolderEvent::AdditionStored => {
                self.outdated.remove(&host);
                self.restored.extend(self.up_at.get(&host).filter(|up| **up > 0).map(|_| host));
            }
            FolderEvent::OpenedLate
            | FolderEvent::SnapshotBegun
            | FolderEvent::BackedUp
            | FolderEvent::FileTorn
            | FolderEvent::AdditionTorn
            | FolderEvent::ChangeDropped => {}
        }
    }

    /// Notes that an operator has ended the wait for a member. That is an accident if the member can come back with its
    /// keys: it runs apart from the others, or has a data folder.
    pub fn removed(&mut self) {
        let may_return = self.are_apart() || self.restored.iter().any(|host| !self.up_at.contains_key(host));
        self.note(Excuse::REMOVED_MEMBER, may_return);
    }

    /// Forgets a host that belongs to another cluster.
    pub fn ignore(&mut self, at: Instant, host: HostId) {
        self.founders.remove(&host);
        self.up_at.remove(&host);
        self.compare_members(at);
    }

    /// Returns whether the folder of a host may hold a snapshot.
    pub fn has_snapshot(&self, host: HostId) -> bool {
        self.restored.contains(&host)
    }

    /// Returns whether some process lacks another one among its members.
    pub const fn are_apart(&self) -> bool {
        self.apart_since.is_some()
    }

    /// Notes how full the store of a node is.
    pub fn note_room(&mut self, node: &Node) {
        let ((keys, logs, bytes), limits) = (node.state_used(), node.params().limits());
        let used = [(keys, limits.state_keys), (logs, limits.state_owners), (bytes as u32, limits.state_bytes)];
        self.was_short_of_room |= used.iter().any(|(used, limit)| u64::from(*used) * 4 >= u64::from(*limit) * 3);
    }

    /// Returns the accident because of which a host may drop a write of `writer` now, or the reason why it may not. Only
    /// the removals in a set can be forgotten without a fold.
    pub fn excuse_for_drop(
        &mut self,
        at: Instant,
        host: HostId,
        writer: Option<NodeId>,
        is_set: bool,
    ) -> Result<Excuse, &'static str> {
        self.compare_members(at);
        if !self.was_short_of_room {
            return self.first.filter(|_| is_set).ok_or("no store was short of room");
        }
        let replaced = writer.filter(|id| self.replaced.contains(id)).map(|_| Excuse::REPLACED_MEMBER);
        let is_refused = self.up_at.get(&host) == Some(&0) && self.has_namesake(host);
        let refused = is_refused.then_some(Excuse::COPY_OF_REFUSED_JOINER);
        self.accident()
            .or(replaced)
            .or(refused)
            .ok_or("no member was away for down_retention, and there was no other accident")
    }

    /// Returns whether a second cluster was founded.
    pub fn has_second_founder(&self) -> bool {
        !self.founders.is_empty()
    }

    pub fn accident(&self) -> Option<Excuse> {
        self.first.or(self.has_second_founder().then_some(Excuse::FOUNDED_APART))
    }

    fn has_namesake(&self, host: HostId) -> bool {
        let own = self.names.get(&host);
        self.names.iter().any(|(other, name)| *other != host && Some(name) == own)
    }

    fn note(&mut self, accident: Excuse, has_happened: bool) {
        if has_happened {
            self.first.get_or_insert(accident);
        }
    }

    fn compare_members(&mut self, at: Instant) {
        let since = self.apart_since.unwrap_or(at);
        let is_long = self.retention.is_some_and(|retention| at.since(since) >= retention);
        self.note(Excuse::LONG_ABSENCE, is_long && self.disturbance.lasts_at(at));
        // While a crashed member is still held as up, the counts cannot show that another one has returned.
        let most = if self.are_apart() { self.up_at.len() } else { usize::MAX };
        let are_together = self.up_at.values().all(|up| (self.up_at.len()..=most).contains(&(*up as usize)));
        // Nor can equal counts show that all have the same members, or hold the same one of two namesakes.
        let mut boots = self.up_at.keys().map(|host| self.boots_at.get(host));
        let still_differ = self.are_apart() && boots.next().is_some_and(|first| boots.any(|other| other != first));
        self.apart_since = (!are_together || still_differ).then_some(since);
    }
}
