//! Keeps the join targets: the addresses to which this node sends hellos, with the last answer from each. A hello asks
//! the node at an address who it is, and whether this node can join through it. Join targets are seeds, other joining
//! nodes, live nodes with this node's name, and members that are dead or forgotten.

use core::net::SocketAddr;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::context::{Context, Message};
use crate::members::table::{Roster, Table, to_stranger};
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::SeedStatus;

/// After a hello to a seed has reached this node itself, [`JoinTargets::next_seed`] skips the seed for this time. The
/// address may belong to a load balancer, which chooses a node for each flow, and forgets a silent flow after 30 s
/// (`nf_conntrack_udp_timeout`). If this node tried again sooner, it would always reach itself.
const LED_BACK_PAUSE: Span = Span::secs(60);

/// The number of entries that seeds cannot take. Without them, a node whose list of seeds is full could neither settle a
/// conflict of names, nor greet a lost member.
const SPARE: usize = 4;

/// The longest interval between two rounds of hellos, as a multiple of the first one.
pub(super) const BACKOFF_MAX: u32 = 50;
/// After an answer with an unknown key, this node founds no cluster for this many times `hello_interval`. That covers
/// several more hellos at the longest backoff.
const UNOPENED_COUNTS: u32 = 4 * BACKOFF_MAX;

/// The reason why this node sends hellos to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetKind {
    /// The operator has configured the address as a seed. It is only replaced if it is silent and a new seed needs
    /// room.
    Seed,
    /// Another joining node has sent a hello from the address, while this node was not a member yet either.
    Joiner,
    /// A member has sent this node an unsolicited hello from the address, while no seed has let it join.
    Greeter,
    /// A live node with this node's own name was seen at the address.
    Namesake,
    /// A member that is dead or was removed from the member table had the address. It may have come back.
    Lost,
    /// The snapshot from which this node was restored has a member at the address.
    Recalled,
}

impl TargetKind {
    /// Whether a new target of this kind may replace one of the kind `other` in a full list.
    fn displaces(self, other: Self) -> bool {
        match self {
            Self::Seed | Self::Namesake => other != Self::Seed,
            Self::Joiner | Self::Greeter => matches!(other, Self::Lost | Self::Recalled),
            Self::Lost | Self::Recalled => other == Self::Lost,
        }
    }
}

/// Whether hellos to an address reach this node itself, as far as is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeadsBack {
    /// Hellos to the address reach another node, or none.
    No,
    /// At the given time, a hello to the address reached this node itself, and its source was the same address. So the
    /// address is one of this node's own, or that of a proxy, which may lead to other nodes later.
    Directly(Instant),
    /// At the given time, a hello to the address reached this node itself, but its source was another address. So the
    /// address is translated, and may lead to other nodes too. For instance, it may belong to a load balancer.
    Translated(Instant),
}

/// An answer to a hello.
#[derive(Clone, Copy, Debug)]
pub struct Answer {
    /// The node that has sent it.
    pub id: NodeId,
    /// The time of its arrival.
    pub at: Instant,
    /// Whether this node can join through the sender.
    pub status: SeedStatus,
}

impl Answer {
    /// Whether the sender is no member, but joining too.
    pub(super) fn is_joining(self) -> bool {
        self.status == SeedStatus::Joining
    }
}

/// An address to which this node sends hellos in order to join or to find lost members, and the last answer from there.
#[derive(Clone, Copy, Debug)]
pub struct JoinTarget {
    /// The address.
    pub addr: SocketAddr,
    /// The reason why this node sends hellos to the address.
    pub kind: TargetKind,
    /// For a [`TargetKind::Joiner`], the boot id in its last hello. Answers of other instances are rejected.
    pub joiner: Option<BootId>,
    /// Whether the address is a seed only because the node there has won a name conflict against this one. Answers
    /// under another name are rejected.
    pub is_name_holder: bool,
    /// Whether this seed may be of another cluster, because this node has [returned](super::other_clusters) to that of
    /// its snapshot without any of its seeds.
    pub is_in_doubt: bool,
    /// Whether this seed has led into this node's cluster since the operator last named it. If a stranger answers there
    /// later, the address [may have gone to another cluster](super::other_clusters).
    pub has_led_home: bool,
    /// The nonce of the unanswered hellos to the address; 0 if there are none.
    pub nonce: u64,
    /// The last answer to a hello; `None` before the first one.
    pub answer: Option<Answer>,
    /// Whether hellos to the address come back to this node itself, for instance through a load balancer.
    pub leads_back: LeadsBack,
    /// The time at which the address was last named as a seed; zero for other addresses.
    pub named_at: Instant,
    /// Whether this node, already a member, sends hellos to the address at the shortest interval. This is set for new
    /// seeds, which may be in another partition. It ends when a known up member answers, or after a number of rounds.
    pub wanted: bool,
    /// The last time at which a datagram with this cluster's label came from the address, but had an unknown key or
    /// lacked a required seal. Such a datagram proves that the cluster exists.
    pub unopened_at: Option<Instant>,
    /// Whether the operator was told that a datagram with the label of another cluster has come from the address.
    pub other_cluster: bool,
}

impl JoinTarget {
    /// Returns a member that is up at this address.
    fn member(&self, table: &Table, roster: &Roster) -> Option<MemberSlot> {
        table.others_at(self.addr).find(|slot| roster.is_up(*slot))
    }

    /// Whether the operator has named the address as a seed.
    fn is_named_seed(&self) -> bool {
        self.kind == TargetKind::Seed && !self.is_name_holder
    }

    /// Whether a hello to the address has come back to this node, and its source was that address too.
    #[must_use]
    pub const fn leads_back_directly(&self) -> bool {
        matches!(self.leads_back, LeadsBack::Directly(_))
    }

    /// Whether the address was neither added as a seed nor has answered a hello within the last `patience`.
    #[must_use]
    pub fn is_silent(&self, now: Instant, patience: Span) -> bool {
        now.since(self.named_at) > patience && !self.has_answered_within(now, patience)
    }

    /// Whether no node of any cluster has answered at the address within the last `patience`.
    pub(crate) fn is_unanswered(&self, now: Instant, patience: Span) -> bool {
        let has_sent_unopened = self.unopened_at.is_some_and(|at| now.since(at) <= patience);
        !self.other_cluster && !has_sent_unopened && !self.has_answered_within(now, patience)
    }

    fn has_answered_within(&self, now: Instant, span: Span) -> bool {
        self.answer_within(now, span).is_some()
    }

    /// Returns the last answer, unless it is older than `span`.
    pub(super) fn answer_within(&self, now: Instant, span: Span) -> Option<Answer> {
        self.answer.filter(|answer| now.since(answer.at) <= span)
    }

    /// Whether the last answer came from a node that was joining too.
    pub(super) fn was_joining(&self) -> bool {
        self.answer.is_some_and(Answer::is_joining)
    }

    /// Whether this is a seed that has not led back to this node lately.
    fn is_promising_seed(&self, now: Instant) -> bool {
        let may_lead_elsewhere = match self.leads_back {
            LeadsBack::No => true,
            LeadsBack::Directly(at) | LeadsBack::Translated(at) => now.since(at) >= LED_BACK_PAUSE,
        };
        self.kind == TargetKind::Seed && may_lead_elsewhere
    }

    /// Whether the address has recently sent an answer that this node could not open.
    pub(super) fn answers_unreadably(&self, cx: &Context) -> bool {
        self.unopened_at.is_some_and(|at| cx.now().since(at) <= cx.params.hello_interval * UNOPENED_COUNTS)
    }

    /// Sends a hello to the address. All hellos have the same nonce until one is answered, because an answer may take
    /// longer than the interval between two hellos.
    pub(super) fn send_hello(&mut self, cx: &mut Context) {
        let drawn = cx.rng.next_u64().max(1);
        if self.nonce == 0 {
            self.nonce = drawn;
        }
        cx.push(to_stranger(self.addr, Message::Hello { nonce: self.nonce }));
    }
}

/// The addresses to which this node sends hellos, in order to join or to find lost members.
#[derive(Debug)]
pub struct JoinTargets {
    targets: Box<[Option<JoinTarget>]>,
    /// All entries have a lower index than this. Searches stop here, because usually there are only one or two entries.
    end: usize,
    /// The index of the seed that `next_seed` has returned last.
    last_seed: usize,
}

impl JoinTargets {
    /// Creates an empty list with room for this many seeds, and a few other addresses.
    #[must_use]
    pub fn new(seeds: usize) -> Self {
        Self { targets: boxed_slice(seeds + SPARE, None), end: 0, last_seed: 0 }
    }

    /// Returns the number of bytes that [`JoinTargets::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(seeds: usize) -> usize {
        (seeds + SPARE) * size_of::<Option<JoinTarget>>()
    }

    /// Returns the number of entries. All indices are below it.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.targets.len()
    }

    /// Returns the number of seeds that the operator has named.
    #[must_use]
    pub fn named_seeds(&self) -> u32 {
        self.iter().filter(|target| target.is_named_seed()).count() as u32
    }

    /// Returns the number of addresses.
    #[must_use]
    pub fn len(&self) -> u32 {
        self.iter().count() as u32
    }

    /// Returns all entries.
    pub fn iter(&self) -> impl Iterator<Item = &JoinTarget> {
        self.targets[..self.end].iter().flatten()
    }

    /// Returns mutable references to all entries.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut JoinTarget> {
        self.targets[..self.end].iter_mut().flatten()
    }

    /// Returns the index of the entry for an address.
    #[must_use]
    pub fn index_of(&self, addr: SocketAddr) -> Option<usize> {
        self.targets[..self.end].iter().position(|target| target.is_some_and(|target| target.addr == addr))
    }

    /// Whether an address is that of a seed.
    #[must_use]
    pub fn is_seed(&self, addr: SocketAddr) -> bool {
        self.iter().any(|target| target.addr == addr && target.kind == TargetKind::Seed)
    }

    /// Returns the entry at an index.
    pub fn get_mut(&mut self, index: usize) -> Option<&mut JoinTarget> {
        self.targets.get_mut(index)?.as_mut()
    }

    /// Adds an address. If the address is in the list already, its entry gets the new kind, but a seed stays a seed.
    /// Returns the index of the entry, or `None` if there is no room.
    ///
    /// If the list is full, a new seed or namesake replaces one that is no seed. A new address of another kind only
    /// replaces that of a dead or forgotten member ([`TargetKind::Lost`]), or one from a snapshot.
    pub fn add(&mut self, addr: SocketAddr, kind: TargetKind) -> Option<usize> {
        let index = match self.index_of(addr) {
            Some(index) => index,
            None => {
                let free = self.targets.iter().position(Option::is_none);
                let replaceable = |target: &Option<JoinTarget>| target.is_some_and(|it| kind.displaces(it.kind));
                let index = free.or_else(|| self.targets.iter().position(replaceable))?;
                self.put(index, addr, kind);
                index
            }
        };
        if let Some(target) = &mut self.targets[index]
            && target.kind != TargetKind::Seed
        {
            target.kind = kind;
        }
        Some(index)
    }

    /// Writes a new entry at an index, in place of any other entry.
    fn put(&mut self, index: usize, addr: SocketAddr, kind: TargetKind) {
        debug_assert_eq!(self.index_of(addr), None, "each address is listed once");
        self.targets[index] = Some(JoinTarget {
            addr,
            kind,
            joiner: None,
            is_name_holder: false,
            is_in_doubt: false,
            has_led_home: false,
            nonce: 0,
            answer: None,
            leads_back: LeadsBack::No,
            named_at: Instant::ZERO,
            wanted: false,
            unopened_at: None,
            other_cluster: false,
        });
        self.end = self.end.max(index + 1);
    }

    /// Adds a seed, or refreshes its `named_at`. Returns whether the address is new, or `None` if there is no room.
    ///
    /// DNS answers change over time. So in a list full of seeds, the new seed replaces the
    /// [silent](JoinTarget::is_silent) seed with the oldest `named_at`.
    pub fn name_seed(&mut self, addr: SocketAddr, now: Instant, patience: Span) -> Option<bool> {
        let known = self.index_of(addr).is_some();
        let is_named = self.iter().any(|target| target.addr == addr && target.is_named_seed());
        if !is_named && self.named_seeds() as usize + SPARE >= self.capacity() {
            let is_silent = |target: &&JoinTarget| target.is_named_seed() && target.is_silent(now, patience);
            let targets = self.targets.iter().enumerate();
            let silent = targets.filter_map(|(at, target)| Some((at, target.as_ref().filter(is_silent)?)));
            let (index, _) = silent.min_by_key(|(_, target)| target.named_at)?;
            self.targets[index] = None;
        }
        self.limit_name_holders();
        let index = self.add(addr, TargetKind::Seed)?;
        if let Some(target) = &mut self.targets[index] {
            (target.named_at, target.is_name_holder) = (now, false);
        }
        Some(!known)
    }

    /// Adds the address of the winner of a name conflict as a seed, unless it is a seed already.
    pub fn add_name_holder(&mut self, addr: SocketAddr) {
        if self.is_seed(addr) {
            return;
        }
        self.limit_name_holders();
        if let Some(target) = self.add(addr, TargetKind::Seed).and_then(|index| self.get_mut(index)) {
            target.is_name_holder = true;
        }
    }

    /// Drops a winner of a name conflict, if one more seed would leave less than half of the spare entries.
    fn limit_name_holders(&mut self) {
        if self.iter().filter(|target| target.kind == TargetKind::Seed).count() + SPARE / 2 >= self.capacity()
            && let Some(holder) =
                self.targets.iter_mut().find(|entry| entry.is_some_and(|target| target.is_name_holder))
        {
            *holder = None;
        }
    }

    /// Notes that these addresses have led into this node's cluster.
    pub(crate) fn note_led_home(&mut self, addrs: &[SocketAddr]) {
        for target in self.iter_mut().filter(|target| addrs.contains(&target.addr)) {
            target.has_led_home = true;
        }
    }

    /// Lets these seeds lead to any cluster again, unless a member is up there.
    pub(crate) fn trust_again(&mut self, seeds: &[SocketAddr], table: &Table, roster: &Roster) {
        for target in self.iter_mut().filter(|target| seeds.contains(&target.addr)) {
            target.has_led_home = target.member(table, roster).is_some();
        }
    }

    /// Returns the entry whose hellos have this nonce and wait for an answer.
    pub fn by_nonce(&mut self, nonce: u64) -> Option<&mut JoinTarget> {
        self.iter_mut().find(|target| target.nonce == nonce && nonce != 0)
    }

    /// Removes every entry for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&JoinTarget) -> bool) {
        for target in &mut self.targets[..self.end] {
            *target = target.filter(&keep);
        }
        self.end = self.targets[..self.end].iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        debug_assert!(self.targets[self.end..].iter().all(Option::is_none), "searches stop at `end`");
    }

    /// Returns the seed that should get the next hello. All seeds take turns. Skips a seed if a hello to it has reached
    /// this node itself within the last minute.
    pub fn next_seed(&mut self, now: Instant) -> Option<&mut JoinTarget> {
        let is_seed = |target: &Option<JoinTarget>| target.is_some_and(|target| target.is_promising_seed(now));
        let targets = &self.targets[..self.end];
        let after = Some(self.last_seed + 1).filter(|index| *index < targets.len()).unwrap_or_default();
        let (before, behind) = targets.split_at(after);
        let next = behind.iter().position(is_seed).map(|at| before.len() + at);
        self.last_seed = next.or_else(|| before.iter().position(is_seed))?;
        self.targets[self.last_seed].as_mut()
    }

    /// Notes that a datagram with an unknown key or no seal came from `from`. Returns `false` if that is no join
    /// target.
    pub(crate) fn note_unopened(&mut self, cx: &Context, from: SocketAddr) -> bool {
        let target = self.iter_mut().find(|target| target.addr == from);
        target.map(|target| target.unopened_at = Some(cx.now())).is_some()
    }

    /// Whether a hello to a join target at this address is unanswered.
    pub(crate) fn awaits_cookie_from(&self, addr: SocketAddr) -> bool {
        self.iter().any(|target| target.addr == addr && target.nonce != 0)
    }

    /// Returns the address of the [next seed](Self::next_seed), unless a member that is up has it.
    pub(crate) fn next_missing_seed(&mut self, now: Instant, table: &Table, roster: &Roster) -> Option<SocketAddr> {
        let target = self.next_seed(now)?;
        target.member(table, roster).is_none().then_some(target.addr)
    }

    /// Returns the members that are up at the addresses of seeds.
    pub(crate) fn seed_members(&self, table: &Table, roster: &Roster) -> impl Iterator<Item = MemberSlot> {
        self.iter().filter(|target| target.kind == TargetKind::Seed).filter_map(|seed| seed.member(table, roster))
    }

    /// Returns the entry for an address.
    pub(super) fn by_addr(&mut self, addr: SocketAddr) -> Option<&mut JoinTarget> {
        self.iter_mut().find(|target| target.addr == addr)
    }

    /// Notes a datagram with the label of another cluster. Returns whether it is the first one from a join target.
    pub(super) fn note_other_cluster(&mut self, from: SocketAddr) -> bool {
        self.by_addr(from).is_some_and(|target| !core::mem::replace(&mut target.other_cluster, true))
    }

    /// Notes that a hello with this nonce has come back to this node. If it comes from another address than the
    /// target's, a NAT or a load balancer translates that address.
    pub(super) fn note_own_hello(&mut self, now: Instant, from: SocketAddr, nonce: u64) {
        if let Some(target) = self.by_nonce(nonce) {
            (target.nonce, target.wanted) = (0, false);
            target.leads_back = if target.addr == from { LeadsBack::Directly(now) } else { LeadsBack::Translated(now) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn seeds_displace_other_targets() {
        let mut targets = JoinTargets { targets: boxed_slice(2, None), ..JoinTargets::new(0) };
        assert_eq!(targets.add(addr(1), TargetKind::Joiner), Some(0));
        assert_eq!(targets.add(addr(2), TargetKind::Lost), Some(1));
        assert_eq!(targets.add(addr(3), TargetKind::Greeter), Some(1), "in place of the lost member");
        assert_eq!(targets.add(addr(4), TargetKind::Lost), None);
        assert_eq!(targets.add(addr(5), TargetKind::Seed), Some(0));
        assert_eq!(targets.add(addr(5), TargetKind::Joiner), Some(0), "a seed stays a seed");
        assert_eq!(targets.iter().filter(|target| target.kind == TargetKind::Seed).count(), 1);
        let mut next = || targets.next_seed(Instant::ZERO).map(|target| target.addr);
        assert_eq!([next(), next()], [Some(addr(5)); 2]);
    }

    #[test]
    fn seeds_and_name_holders_leave_room() {
        let mut targets = JoinTargets::new(1);
        assert_eq!([1, 2].map(|port| targets.name_seed(addr(port), Instant::ZERO, Span::secs(1))), [Some(true), None]);
        (10..20).for_each(|port| targets.add_name_holder(addr(port)));
        assert!(targets.is_seed(addr(1)) && targets.is_seed(addr(19)));
        assert!((20..30).all(|port| targets.add(addr(port), TargetKind::Lost).is_some()));
        assert!((30..40).all(|port| targets.add(addr(port), TargetKind::Namesake).is_some()));
    }

    #[test]
    fn seeds_are_tried_in_turn() {
        let mut targets = JoinTargets::new(8);
        let seeds = [1, 2, 3].map(addr);
        for (seed, guest) in seeds.into_iter().zip([11, 12, 13]) {
            targets.add(seed, TargetKind::Seed);
            targets.add(addr(guest), TargetKind::Lost);
        }
        let turn =
            |targets: &mut JoinTargets| [(); 3].map(|()| targets.next_seed(Instant::ZERO).map(|target| target.addr));
        assert_eq!(turn(&mut targets), [addr(2), addr(3), addr(1)].map(Some), "after the first");
        targets.retain(|target| target.kind == TargetKind::Seed && target.addr != addr(3));
        assert_eq!((targets.len(), targets.index_of(addr(3)), targets.index_of(addr(13))), (2, None, None));
        assert_eq!(turn(&mut targets), [addr(2), addr(1), addr(2)].map(Some));
        assert_eq!(targets.add(addr(14), TargetKind::Joiner), Some(1), "at the first free index");
        targets.retain(|_| false);
        assert_eq!((targets.iter().count(), turn(&mut targets)), (0, [None; 3]));
    }

    #[test]
    fn new_seeds_replace_silent_ones() {
        let at = |s| Instant::ZERO + Span::secs(s);
        let patience = Span::secs(2);
        let mut targets = JoinTargets::new(2);
        assert_eq!([addr(1), addr(2)].map(|seed| targets.name_seed(seed, at(0), patience)), [Some(true); 2]);
        assert_eq!(targets.name_seed(addr(3), at(2), patience), None, "the others have had too little time to answer");
        assert_eq!(targets.name_seed(addr(1), at(3), patience), Some(false), "named again");
        assert_eq!(targets.name_seed(addr(3), at(4), patience), Some(true));
        assert_eq!(
            (targets.index_of(addr(2)), targets.index_of(addr(1))),
            (None, Some(0)),
            "the one that was named first"
        );
        let id = NodeId::from_u64(1);
        targets
            .iter_mut()
            .for_each(|target| target.answer = Some(Answer { id, at: at(9), status: SeedStatus::Joined }));
        assert_eq!(targets.name_seed(addr(4), at(10), patience), None, "both have answered");
    }

    #[test]
    fn own_addresses_pause_for_a_minute() {
        let at = |s| Instant::ZERO + Span::secs(s);
        let mut targets = JoinTargets::new(1);
        targets.add(addr(1), TargetKind::Seed);
        for (leads_back, after_59_s) in
            [(LeadsBack::No, true), (LeadsBack::Translated(at(0)), false), (LeadsBack::Directly(at(0)), false)]
        {
            targets.iter_mut().for_each(|target| target.leads_back = leads_back);
            assert_eq!([59, 60].map(|s| targets.next_seed(at(s)).is_some()), [after_59_s, true], "{leads_back:?}");
        }
    }
}
