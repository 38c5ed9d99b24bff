//! Creates a large cluster at once, without simulating each join.
//!
//! If ten thousand nodes join one after the other, an update about each join spreads to all nodes. This takes long to
//! simulate, and many tests need only the finished cluster. So here each node writes its join requests as usual, and
//! the simulator answers them in the name of another node. The answers are real datagrams with the profiles of all
//! nodes.
//!
//! The result differs in three ways from a cluster whose nodes have joined one after the other:
//!
//! - Each node still has to announce itself. No other updates are under way.
//! - No node knows the round-trip time to another.
//! - All nodes have the same age.

use core::net::SocketAddr;

use bruit::internals::MEMBER_LIST_END;
use bruit::internals::wire::{
    Binding, Claim, Cookie, Header, Kind, MIN_MAX_DATAGRAM, PROTOCOL, Profile, RawCookie, RawPage, RawPageRequest,
    SECTION_HEADER, Section, SeedStatus, State, Writer,
};
use bruit::{BootId, ClusterKey, ConfigError, Incarnation, Input, Instant, Node, NodeId, Phase};

use super::World;
use super::storage::Storage;
use crate::observe::AnyObserver;
use crate::passing::sections_of;
use crate::{Build, HostId, Observer, Spec};

/// A node of the new cluster, with everything that its profile contains.
#[derive(Debug)]
struct Member {
    boot: BootId,
    addr: SocketAddr,
    name: String,
    zone: String,
    /// The node's tags, encoded as in the profile that it sends to others.
    tags: Vec<u8>,
}

impl Member {
    fn of(node: &Node) -> Self {
        let me = node.me();
        Self {
            boot: me.boot,
            addr: me.addr,
            name: me.name.to_owned(),
            zone: me.zone.to_owned(),
            tags: me.raw_tags.to_vec(),
        }
    }

    fn id(&self) -> NodeId {
        NodeId::from_name(&self.name)
    }

    /// Returns the node's position in the id space: the upper 32 bits of its id. A joining node fetches the member list
    /// in pages. Each page covers the members between two such positions.
    fn position(&self) -> u32 {
        (self.id().as_u64() >> 32) as u32
    }

    /// Returns the profile with which the other nodes learn of this one. It has the first incarnation, which each node
    /// takes when it joins.
    fn profile(&self) -> Profile<'_> {
        Profile {
            claim: Claim {
                subject: self.id(),
                incarnation: Incarnation::FIRST,
                state: State::Alive,
                accuser: 0,
                boot: self.boot.short(),
            },
            boot: self.boot,
            addr: self.addr,
            protocol: PROTOCOL,
            name: &self.name,
            zone: &self.zone,
            tags: &self.tags,
        }
    }
}

impl<O: Observer> World<O> {
    /// Starts one node for each of `specs`. When this returns, all of these nodes are members and know each other, as
    /// if they had just joined.
    ///
    /// Each node reads the profiles of all others, so the cost is quadratic. The member tables are filled without
    /// datagrams on the network. After that, each node announces itself over the network as usual. If you need a quiet
    /// cluster, first run the world until these announcements have reached all nodes.
    ///
    /// # Errors
    /// If a node cannot be created, for example because of a bad name or a profile that is too long.
    ///
    /// # Panics
    /// If there are more hosts than [`Bounds::hosts`](super::Bounds::hosts), if another process already listens at an
    /// address, or if the member table of a node has no room for all the others.
    pub fn form(&mut self, specs: &[Spec]) -> Result<Vec<HostId>, ConfigError> {
        self.erased().form_cluster(specs)
    }
}

impl World<dyn AnyObserver + '_> {
    /// Does what [`World::form`] says.
    fn form_cluster(&mut self, specs: &[Spec]) -> Result<Vec<HostId>, ConfigError> {
        let hosts = specs
            .iter()
            .map(|spec| self.add_host(spec, Build::default(), Storage::default()))
            .collect::<Result<Vec<_>, _>>()?;
        let mut members = Vec::with_capacity(hosts.len());
        for host in &hosts {
            members.extend(self.node(*host).map(|node| (Member::of(node), *host)));
        }
        members.sort_by_key(|(member, _)| member.id());
        let (members, order): (Vec<Member>, Vec<HostId>) = members.into_iter().unzip();
        for (joiner, host) in order.iter().enumerate() {
            let cluster = ClusterKey::from_label(&self.hosts[host.index()].spec.cluster);
            let now = self.hosts[host.index()].clock_time(self.now);
            let admitted = match &mut self.hosts[host.index()].node {
                Some(node) => SimulatedSeed { cluster, members: &members, joiner, counter: 0 }.admit(node, now),
                None => false,
            };
            assert!(admitted, "seed {}: {} has room for {} others", self.seed(), self.name(*host), hosts.len() - 1);
            self.drive(*host, Input::Tick).expect("a tick is never refused");
        }
        Ok(hosts)
    }
}

/// Answers the join requests of one node in the name of another one, which is the next in `members`. From the answers,
/// the joining node learns of all others.
struct SimulatedSeed<'a> {
    cluster: ClusterKey,
    /// All nodes of the new cluster, ordered by id.
    members: &'a [Member],
    /// The index of the joining node in `members`.
    joiner: usize,
    /// The number of datagrams sent so far. The header of each datagram contains this number.
    counter: u32,
}

impl SimulatedSeed<'_> {
    /// Lets the node join. Returns whether it is now a member and knows all others. It announces itself to them only
    /// later.
    fn admit(&mut self, node: &mut Node, now: Instant) -> bool {
        let alone = self.members.len() == 1;
        let seed = &self.members[(self.joiner + 1) % self.members.len()];
        let seeds: &[SocketAddr] = if alone { &[] } else { &[seed.addr] };
        let mut accepted = node.handle_input(now, Input::Join(seeds)).is_ok();
        let mut buf = [0; bruit::wire::MAX_MAX_DATAGRAM];
        // Each pass answers one request of the node. Each answer except the first covers at least one more member, so
        // this many passes are enough to tell the node of all members.
        for _ in 0..self.members.len() + 8 {
            if node.phase() != Phase::Joining {
                break;
            }
            let Some(request) = node.poll_transmit(now, &mut buf) else { break };
            let Some(request) = JoinRequest::read(&buf[..request.len]) else { continue };
            for answer in self.answers(&request, node.me().addr) {
                accepted &= node.handle_input(now, Input::Datagram { from: seed.addr, bytes: &answer }).is_ok();
                while node.poll_event().is_some() {}
            }
        }
        accepted && node.phase() == Phase::Joined && node.members_up() as usize == self.members.len()
    }

    /// Returns the datagrams that answer a request. `observed` is the address from which the request seems to come.
    fn answers(&mut self, request: &JoinRequest, observed: SocketAddr) -> Vec<Vec<u8>> {
        match *request {
            JoinRequest::Hello { nonce } => vec![self.cookie(nonce, observed)],
            JoinRequest::Pages { nonce, mut cursor, pages } => {
                let mut answers = Vec::new();
                while answers.len() < usize::from(pages) && cursor < MEMBER_LIST_END {
                    answers.push(self.page(nonce, &mut cursor));
                }
                answers
            }
        }
    }

    /// Returns the answer to a hello, the first request of a joining node. It has a cookie, which the node must return
    /// in its later requests.
    fn cookie(&mut self, nonce: u64, observed: SocketAddr) -> Vec<u8> {
        let cookie = Cookie {
            nonce,
            cookie: 0,
            uptime_ms: u32::MAX.into(),
            is_ready: true,
            is_founder: false,
            status: SeedStatus::Joined,
            held: None,
            members: self.members.len() as u32,
            end: MEMBER_LIST_END,
            observed,
        };
        self.datagram(|writer| assert!(writer.push(Kind::Cookie, &RawCookie::new(&cookie)), "a cookie fits"))
    }

    /// Returns a datagram with the profiles of as many nodes as fit, in the order of their ids, without that of the
    /// joining node. Begins at the position `cursor` in the id space, and moves `cursor` behind these nodes.
    fn page(&mut self, nonce: u64, cursor: &mut u32) -> Vec<u8> {
        let (members, joiner) = (self.members, self.joiner);
        self.datagram(|writer| {
            let first = members.partition_point(|member| member.position() < *cursor);
            let mut room = writer.room(Kind::Page).saturating_sub(size_of::<RawPage>() + SECTION_HEADER);
            let fits = |(i, member): &(usize, &Member)| {
                let len = if first + i == joiner { 0 } else { member.profile().wire_len() };
                let rest = room.checked_sub(len);
                room = rest.unwrap_or(0);
                rest.is_some()
            };
            let end = first + members[first..].iter().enumerate().take_while(fits).count();
            let next = members.get(end).map_or(MEMBER_LIST_END, Member::position);
            assert!(next > *cursor, "a page covers at least one position");
            assert!(
                writer.push(Kind::Page, &RawPage::new(nonce, *cursor, next, MEMBER_LIST_END)),
                "the head of a page fits"
            );
            for (_, member) in members[first..end].iter().enumerate().filter(|(i, _)| first + i != joiner) {
                assert!(member.profile().write(writer), "the room was computed before");
            }
            *cursor = next;
        })
    }

    /// Returns a datagram to the joining node from the node in whose name the simulator answers, with the sections that
    /// `fill` writes.
    fn datagram(&mut self, fill: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
        let (seed, joiner) = (&self.members[(self.joiner + 1) % self.members.len()], &self.members[self.joiner]);
        self.counter += 1;
        let header = Header {
            cluster: self.cluster.tag(),
            sender: seed.id(),
            boot_tag: seed.boot.tag(),
            intro: Some((seed.boot.high(), 0)),
            receiver: Some(joiner.boot.short()),
            counter: self.counter,
            membership: 0,
            rumors: 0,
            state: 0,
        };
        let mut buf = vec![0; MIN_MAX_DATAGRAM];
        let mut writer = Writer::new(&mut buf, MIN_MAX_DATAGRAM, &header).expect("the buffer has room for a header");
        fill(&mut writer);
        let binding =
            Binding { cluster: self.cluster, sender: seed.boot, receiver: Some(joiner.boot), counter_high: 0 };
        let len = writer.finish(&binding);
        buf.truncate(len);
        buf
    }
}

/// A request of a joining node.
enum JoinRequest {
    /// A hello, the first request. Its answer has a cookie, which the node must return in its later requests.
    Hello { nonce: u64 },
    /// A request for up to `pages` pages of the member list, beginning at the position `cursor` in the id space.
    Pages { nonce: u64, cursor: u32, pages: u8 },
}

impl JoinRequest {
    /// Returns the request in a datagram, if it has one.
    fn read(bytes: &[u8]) -> Option<Self> {
        sections_of(bytes)?.into_iter().find_map(|section| {
            if let Section::Hello(hello) = section {
                Some(Self::Hello { nonce: hello.get().nonce })
            } else if let Section::PageRequest(RawPageRequest { nonce, cursor, pages, .. }) = section {
                Some(Self::Pages { nonce: nonce.get(), cursor: cursor.get(), pages: *pages })
            } else {
                None
            }
        })
    }
}
