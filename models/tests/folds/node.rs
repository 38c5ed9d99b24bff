//! One process: the engine's votes, with a member table and a store that have only what the votes read.

use bruit::{Instant, NodeId, Span};

use crate::bounded::MemberSlot;
use crate::state::store::LogId;
use crate::votes::{Disk, Input, Output, Pledge, Process, View, Votes};

pub const HOSTS: usize = 3;

/// A time. The clock moves only when an absence begins, since the votes compare nothing else with their cutoffs.
pub type Tick = u8;

pub fn instant(tick: Tick) -> Instant {
    Instant::from_nanos(tick.into())
}

/// A set of writes. Each era has four bits, the first era the lowest.
pub type Writes = u8;

pub fn up_to(era: u32) -> Writes {
    ((1_u32 << (4 * era.min(2))) - 1) as Writes
}

/// A process's knowledge of another host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The process in the member table, counted from 1, or 0 if there is none.
    pub boot: u8,
    pub is_up: bool,
    pub absent_since: Option<Tick>,
    /// The time at which a joiner has asked for the members while its predecessor was up. No notes pass this on.
    pub succeeded_at: Option<Tick>,
}

impl Peer {
    fn awaited_since(self) -> Option<Tick> {
        self.absent_since.into_iter().chain(self.succeeded_at).min()
    }
}

/// The part of a process that a snapshot stores, besides the pledges.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Store {
    pub writes: Writes,
    pub installed: Option<LogId>,
    pub ended_era: u32,
}

#[derive(Clone, Debug, Hash)]
pub struct Node {
    pub host: usize,
    pub boot: u8,
    pub is_member: bool,
    pub votes: Votes,
    pub peers: [Peer; HOSTS],
    pub store: Store,
    pub has_disk: bool,
    /// Whether the votes wait for a snapshot.
    pub is_writing: bool,
}

pub fn process(host: usize, boot: u8) -> Process {
    Process { id: NodeId::from_u64(host as u64 + 1), boot: u32::from(boot) << 8 | host as u32 }
}

impl Node {
    /// Returns a process that has not joined yet.
    pub fn new(host: usize, boot: u8, has_disk: bool) -> Self {
        let (votes, peers, store) = (Votes::new(HOSTS, Instant::ZERO), Default::default(), Store::default());
        Self { host, boot, is_member: false, votes, peers, store, has_disk, is_writing: false }
    }

    pub const fn slot_of(&self, host: usize) -> MemberSlot {
        MemberSlot((host + HOSTS - self.host) % HOSTS)
    }

    pub fn has_majority(&self) -> bool {
        self.peers.iter().any(|peer| peer.is_up)
    }

    /// Returns the input of the votes. The settle time is zero, so that each of their waits may be over at any step.
    pub fn input(&self, now: Tick) -> Input<Facts> {
        let up = (0..HOSTS).filter(|host| self.peers[*host].is_up).map(|host| 1 << self.slot_of(host).index()).sum();
        let boot_at = |host: usize| match self.peers[host] {
            _ if host == self.host => self.boot,
            peer => peer.boot * u8::from(peer.is_up),
        };
        let members = (0..HOSTS).fold(0, |digest, host| digest << 4 | u64::from(boot_at(host)));
        let disk = match (self.has_disk, self.is_writing) {
            (false, _) => Disk::None,
            (true, true) => Disk::Writing,
            (true, false) => Disk::Stored,
        };
        let view = Facts { host: self.host, up, members, peers: self.peers, writes: self.store.writes };
        let (me, installed) = (process(self.host, self.boot), self.store.installed);
        Input { now: instant(now), settle_time: Span::ZERO, me, installed, disk, view }
    }

    /// Carries out the part of an output that stays in this process.
    pub fn apply(&mut self, output: &Output) {
        if let Some(proposal) = output.end_era {
            self.end_era(proposal.era());
        }
        self.is_writing |= output.store && self.has_disk;
    }

    pub fn end_era(&mut self, era: u32) {
        self.store.ended_era = self.store.ended_era.max(era);
    }

    /// Takes over the notes of a seed or a snapshot.
    pub fn inherit(&mut self, ended_era: u32, pledges: &[Pledge]) {
        self.end_era(ended_era);
        for pledge in pledges {
            if self.votes.inherit(Pledge { is_checked: false, ..*pledge }, self.store.installed) {
                self.end_era(pledge.proposal.era());
            }
        }
    }

    /// Lists a process as up. This ends the absence of its host.
    pub fn meet(&mut self, host: usize, boot: u8) {
        let former = std::mem::replace(&mut self.peers[host], Peer { boot, is_up: true, ..Peer::default() });
        self.votes.on_member_change(Some(self.slot_of(host)));
        if let Some(since) = former.awaited_since() {
            self.votes.on_member_return(instant(since));
        }
    }

    pub fn install(&mut self, checkpoint: LogId, writes: Writes) {
        (self.store.installed, self.store.writes) = (Some(checkpoint), self.store.writes | writes);
        self.votes.on_installed(checkpoint);
        self.end_era(checkpoint.era());
    }
}

/// The view of the votes. A digest is the set itself, so there are no collisions.
pub struct Facts {
    host: usize,
    up: u64,
    pub members: u64,
    pub peers: [Peer; HOSTS],
    pub writes: Writes,
}

impl View for Facts {
    fn up(&self) -> &[u64] {
        std::slice::from_ref(&self.up)
    }

    fn ids_below(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        let up = (0..HOSTS).filter(|slot| self.up >> slot & 1 == 1);
        up.map(|slot| self.id_at(MemberSlot(slot))).filter(move |other| *other < id)
    }

    fn id_at(&self, slot: MemberSlot) -> NodeId {
        process((self.host + slot.index()) % HOSTS, 0).id
    }

    /// Names the same member for all absences, since the name goes only into reports.
    fn absent_before(&self, cutoff: Instant) -> Option<NodeId> {
        let mut absences = self.peers.iter().filter_map(|peer| peer.awaited_since());
        absences.any(|since| instant(since) <= cutoff).then_some(NodeId::from_u64(u64::MAX))
    }

    fn members_digest(&self) -> u64 {
        self.members
    }

    fn versions_digest(&self, era: u32) -> Option<u64> {
        self.logs_digest(era)
    }

    fn logs_digest(&self, era: u32) -> Option<u64> {
        Some((self.writes & up_to(era)).into())
    }

    /// There are no unsets, so the logs say it all.
    fn totals_digest(&self, _: LogId) -> u64 {
        0
    }
}
