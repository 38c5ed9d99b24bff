//! A context and a member table for the unit tests of the mechanisms, which need no node.

use core::net::SocketAddr;
use std::sync::Arc;

use crate::bounded::MemberSlot;
use crate::config::{Config, Identity, Limits, Params};
use crate::context::{Context, Me, NodeAccess, Outgoing, Sender};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Roster, Table};
use crate::members::updates::apply::UpdateSource;
use crate::members::zones::{Topology, Zones};
use crate::types::{BootId, ClusterKey, HashKey, Incarnation, Instant, Name, NodeId, Phase, Rng, Span};
use crate::wire::{Claim, Cookie, Profile, SeedStatus, State};

/// Returns the time `ms` milliseconds after the start.
pub fn at(ms: u64) -> Instant {
    Instant::ZERO + Span::millis(ms)
}

/// Returns the address of the node with the number `n`.
pub fn addr(n: u32) -> SocketAddr {
    ([127, 0, 0, 1], 1_000 + n as u16).into()
}

/// Returns the id of the node with the number `n`.
pub fn id(n: u32) -> NodeId {
    NodeId::from_u64(u64::from(n) + 1)
}

/// Returns the boot id of the node with the number `n`.
pub fn boot(n: u32) -> BootId {
    BootId::from_u64(u64::from(n) + 1)
}

/// Returns the answer of a node that is alone and does not know this node.
pub fn cookie(nonce: u64, status: SeedStatus) -> Cookie {
    Cookie {
        nonce,
        cookie: 0,
        uptime_ms: 0,
        is_ready: true,
        is_founder: false,
        status,
        held: None,
        members: 1,
        end: 0,
        observed: addr(0),
    }
}

/// Returns the profile of the live node with the number `n`.
fn profile(n: u32, subject: NodeId) -> Profile<'static> {
    let (incarnation, state) = (Incarnation::new(1, 0), State::Alive);
    let claim = Claim { subject, incarnation, state, accuser: 0, boot: boot(n).short() };
    Profile { claim, boot: boot(n), addr: addr(n), protocol: crate::wire::PROTOCOL, name: "n", zone: "", tags: &[] }
}

/// Returns a table of live members whose ids are spread like real ones.
pub fn table_of(limits: &Limits, members: u32) -> Table {
    let mut table = Table::new(limits);
    for n in 0..members {
        table.insert(&profile(n, NodeId::from_name(&format!("n{n}")))).expect("the table has room");
    }
    table
}

/// Returns the context and the members of a node that knows no other.
pub fn lone_node(limits: &Limits, now: Instant) -> (Context, Members) {
    alone_with(Params::new(&Config::default(), limits).expect("valid"), now)
}

fn alone_with(params: Params, now: Instant) -> (Context, Members) {
    let me = Me { id: NodeId::from_name("n"), ..*Fixture::new(Phase::Joined, 0).cx.me };
    let identity = Identity { name: me.name, cluster: "", addr: addr(0), boot: me.boot, zone: "", tags: &[] };
    let (mut cx, access, phase) = Context::new(Arc::new(params), me, Rng::from_seed(1), HashKey(1 << 64 | 2));
    cx.set_now(&access, now);
    let mut members = Members::new(&cx, phase, 0, HashKey(1 << 64 | 2));
    members.add_self(&mut cx, &identity).expect("valid");
    members.set_phase(&mut cx, Phase::Joined);
    (cx, members)
}

/// The whole component of a node without a zone, for the tests that count the members that a search reads.
pub struct Crowd {
    pub cx: Context,
    pub members: Members,
}

impl Crowd {
    /// The number of the other members. Each is in the slot with its number.
    pub const LEN: u32 = 3_000;

    /// Creates a node with fast suspicion. `change` gets the number and the profile of each other member.
    pub fn new(change: impl Fn(u32, &mut Profile<'static>)) -> Self {
        let limits = Limits { suspects: Self::LEN, ..Limits::for_members(Self::LEN + 1) };
        let params = Params::new(&Config::default(), &limits).and_then(|it| it.with_fast_suspicion(Default::default()));
        let (mut cx, mut members) = alone_with(params.expect("valid"), Instant::ZERO);
        for n in 1..=Self::LEN {
            let name = format!("n{n}");
            let mut profile = profile(n, NodeId::from_name(&name));
            change(n, &mut profile);
            members.apply_profile(
                &mut cx,
                &Profile { name: &name, ..profile },
                UpdateSource::Gossip { from: None },
                id(1),
            );
            members.changes.clear();
        }
        assert_eq!(members.table.len(), Self::LEN + 1);
        Self { cx, members }
    }

    /// Makes a call, and checks that it reads far fewer members than there are.
    pub fn briefly<T>(&mut self, call: impl FnOnce(&mut Members, &mut Context) -> T) -> T {
        #[cfg(debug_assertions)]
        core::mem::take(self.members.table.reads.get_mut());
        let result = call(&mut self.members, &mut self.cx);
        #[cfg(debug_assertions)]
        assert!(*self.members.table.reads.get_mut() < 2_000, "{:?} reads", self.members.table.reads);
        result
    }
}

/// The inputs of a mechanism. This node has the number 0, and each member is in the slot with its number.
pub struct Fixture {
    pub cx: Context,
    pub table: Table,
    pub roster: Roster,
    pub zones: Zones,
    access: NodeAccess,
}

impl Fixture {
    /// Creates a node with the default parameters that knows `others` live members.
    pub fn new(phase: Phase, others: u32) -> Self {
        let params = Arc::new(Params::try_from(Config::default()).expect("the defaults agree"));
        let slots = params.limits.members as usize;
        let (mut table, mut roster) = (Table::new(&params.limits), Roster::new(slots));
        for n in 0..=others {
            let slot = table.insert(&profile(n, id(n))).expect("the table has room");
            if slot != LOCAL_SLOT {
                roster.set_up(slot, |_| Instant::ZERO);
            }
        }
        let (name, cluster) = (Name::new("n").expect("a name"), ClusterKey::from_label(""));
        let me = Me { name, started_at: at(0), id: id(0), boot: boot(0), cluster, counter: 0, also_accepted: None };
        let (mut cx, access, mut phase_access) = Context::new(params, me, Rng::from_seed(1), HashKey(1 << 64 | 2));
        cx.set_phase(&mut phase_access, phase);
        Self { cx, table, roster, zones: Zones::new(slots), access }
    }

    pub fn set_now(&mut self, now: Instant) {
        self.cx.set_now(&self.access, now);
    }

    /// Marks the member with the number `n` as dead since now.
    pub fn kill(&mut self, n: u32) {
        let member = self.table.get_mut(MemberSlot::new(n));
        (member.state, member.settles_or_down_at) = (State::Dead, self.cx.now());
        self.roster.set_down(MemberSlot::new(n), |slot| self.table.get(slot).settles_or_down_at);
        self.roster.describe(MemberSlot::new(n), self.table.get(MemberSlot::new(n)));
    }

    /// Returns the node with the number `n` as the sender of a datagram.
    pub fn sender(&self, n: u32) -> Sender {
        Sender { addr: addr(n), id: id(n), boot: boot(n), slot: self.table.find(id(n)) }
    }

    /// Empties the outbox, and returns its messages.
    pub fn sent(&mut self) -> Vec<Outgoing> {
        core::iter::from_fn(|| self.cx.next_outgoing()).collect()
    }

    pub fn topology(&self) -> Topology<'_> {
        Topology { table: &self.table, roster: &self.roster, zones: &self.zones }
    }
}
