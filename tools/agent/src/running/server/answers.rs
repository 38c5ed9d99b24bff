//! Builds the answers to requests that clients send to the agent's control socket.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::Links;
use bruit::seal::{KeyId, Sealing};
use bruit::wire::State;
use serde_json::Value;

use crate::config::Seed;
use crate::protocol::view::{
    Asked, Clients, Counts, FenceOfMember, Fingerprints, Info, Member, Members, Pairs, Seal, Socket, Usage, Zones,
};
use crate::protocol::{Request, Subscribe, event};
use crate::running::clients::rumor_subscriptions::RumorSubscription;
use crate::running::clients::{farewells, lines, quotas, unread};
use crate::running::convert::{fence, millis, phase, refused, route, zone};
use crate::running::membership::departures;
use crate::running::monitor;
use crate::running::network::seeds;
use crate::running::shared::Shared;
use crate::running::state::{folds, storage};
use crate::terminal::failure::{Code, Failure};

/// Returns the maximum length in bytes of the answer to a request. Returns 0 if the answer is always short, or if its
/// memory is reserved elsewhere.
pub fn size_at_most(request: &Request, shared: &Shared) -> usize {
    /// The maximum number of bytes that one member takes in an answer.
    const MEMBER: usize = 2 << 10;
    if !quotas::needs(request).lists_members {
        return 0;
    }
    let limits = shared.cx.handle.info().limits;
    limits.iter().find(|limit| limit.name == "members").map_or(0, |limit| limit.used as usize * MEMBER)
}

/// The maximum time for which a request to join waits for DNS. It is shorter than the time for which the client waits
/// for its answer.
const RESOLVED_WITHIN: Duration = Duration::from_secs(2);

/// Returns the list of members: first this node, then the others in the order of their names.
pub fn members(shared: &Shared) -> Members {
    let mut found = shared.cx.handle.members();
    found.sort_by(|a, b| b.is_self.cmp(&a.is_self).then_with(|| a.name.cmp(&b.name)));
    let heard: HashMap<NodeId, Duration> = shared.cx.handle.last_heard().into_iter().collect();
    let unreachable: HashSet<NodeId> = shared.cx.handle.unreachable_members().into_iter().collect();
    let (view, info) = (shared.cx.handle.own_view(), shared.cx.handle.info());
    let answers = info.since_last_round < monitor::SLOW_AFTER;
    let links = answers.then(|| shared.cx.handle.links().ok()).flatten().unwrap_or_default();
    Members {
        schema: 1,
        own: shared.cx.handle.name().to_string(),
        members: found
            .into_iter()
            .map(|mut m| {
                // The document has a key of its own for members that are not up only because of their zone.
                let unreachable = unreachable.contains(&m.id);
                if unreachable {
                    m.state = State::Alive;
                }
                Member { unreachable, leaving: departures::is_leaving(&view, &m), ..member(m, &heard, &links) }
            })
            .collect(),
        membership_fingerprint: fingerprint(info.membership_fingerprint),
    }
}

/// Returns the zones, in the order of their names.
pub fn zones(shared: &Shared) -> Result<Zones, Failure> {
    let mut found = shared.cx.handle.zones().map_err(refused)?;
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Zones { schema: 1, own: shared.cx.handle.info().zone, zones: found.into_iter().map(zone).collect() })
}

fn fingerprint(n: u64) -> String {
    format!("{n:016x}")
}

fn member(m: bruit::net::Member, heard: &HashMap<NodeId, Duration>, links: &Links) -> Member {
    Member {
        name: m.name.to_string(),
        id: m.id.to_string(),
        addr: m.addr.to_string(),
        state: m.state.name().to_owned(),
        incarnation: m.incarnation.as_u64(),
        life: m.incarnation.generation(),
        zone: m.zone,
        tags: m.tags.into_iter().collect(),
        rtt_us: m.rtt.map(|rtt| u64::try_from(rtt.as_micros()).unwrap_or(u64::MAX)),
        last_heard_ms: heard.get(&m.id).copied().map(millis),
        boot_id: m.boot.to_string(),
        unreachable: false,
        leaving: false,
        route: route(links, m.id),
    }
}

/// Returns the answer to the command `bruit info`, which describes this agent.
pub fn info(shared: &Shared) -> Info {
    let info = shared.cx.handle.info();
    let (standing, voters) = shared.standings.described(shared.standings.seen(&shared.cx.handle));
    let answers = info.since_last_round < monitor::SLOW_AFTER;
    Info {
        schema: 1,
        name: info.name.to_string(),
        id: info.id.to_string(),
        boot_id: info.boot.to_string(),
        cluster: info.cluster,
        accept_cluster: shared.accept_cluster(),
        ready: shared.cx.handle.is_ready(),
        addr: info.addr.to_string(),
        bind: info.local_addr.to_string(),
        zone: info.zone,
        profile: shared.profile.name().to_owned(),
        phase: phase(info.phase).to_owned(),
        uptime_s: info.uptime.as_millis() as f64 / 1e3,
        health: info.health,
        limits: info.limits.iter().map(|u| (u.name, Usage { used: u.used, max: u.max })).collect(),
        memory_bytes: info.memory_bytes as u64,
        allocations_after_start: crate::allocations::counted(),
        fingerprints: Fingerprints {
            membership: fingerprint(info.membership_fingerprint),
            state: fingerprint(info.state_fingerprint),
        },
        io: info.io.name().to_owned(),
        loops: shared.loops as u32,
        socket: Socket {
            receive_buffer_bytes: info.recv_buffer as u64,
            send_buffer_bytes: info.send_buffer as u64,
            receive_buffer_wanted_bytes: shared.recv_buffer as u64,
        },
        since_last_round_ms: millis(info.since_last_round),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        pid: std::process::id(),
        control: shared.control.display().to_string(),
        http: shared.http.map(|addr| addr.to_string()),
        members: Counts::of(shared.cx.handle.members().iter().map(|member| member.state.name())),
        clients: clients(shared),
        standing,
        voters,
        fence: shared.has_fence.then(|| fence(shared.cx.handle.fence())),
        seal: shared.following.sealing().map(|sealing| seal(&sealing, shared.cx.handle.adopted_key())),
        missing_key: shared.cx.handle.missing_key().map(|key| key.to_string()),

        state_value_max: shared.value_max,
        storage: storage::described(&shared.cx.handle),
        folding: if answers { folds::described(&shared.cx.handle) } else { None },
        stranded: shared.cx.handle.stranded().map(Into::into),
    }
}

/// Returns the JSON document that says how the agent encrypts its datagrams. An `adopted` key takes precedence.
fn seal(sealing: &Sealing, adopted: Option<KeyId>) -> Seal {
    let mut ids: Vec<KeyId> = sealing.keys().ids().collect();
    ids.sort_by_key(|id| Some(*id) != adopted);
    let in_use = adopted.and_then(|id| sealing.keys().get(id)).unwrap_or(sealing.keys().first());
    Seal {
        suite: in_use.cipher().name().to_uppercase(),
        keys: ids.iter().map(ToString::to_string).collect(),
        accepts_unsealed: sealing.accepts_unsealed(),
        sends_unsealed: sealing.sends_unsealed(),
        processor_lacks: in_use.cipher().missing_instructions().map(str::to_owned),
    }
}

/// Returns how many connections and how much memory the clients of the control socket use, with the limits.
fn clients(shared: &Shared) -> Clients {
    let bytes = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX);
    let (all, connections) = (quotas::CONNECTIONS_MAX, &shared.connections);
    Clients {
        connections: Usage { used: connections.slots.count() as u32, max: all as u32 },
        answer_bytes: Usage {
            used: bytes(shared.replica.unread.bytes() + connections.answers.bytes()),
            max: bytes(2 * unread::SHARED_MAX + all * unread::EACH_MAX),
        },
        line_bytes: Usage {
            used: bytes(shared.cx.subscribers.unread_bytes() + shared.subscriptions.unread_bytes()),
            max: bytes(
                (quotas::READERS.max + quotas::RESERVE.max)
                    .saturating_mul(lines::BYTES_MAX.max(shared.subscriptions.bytes_max)),
            ),
        },
    }
}

/// Returns the first line that a client receives after it has subscribed. The fields in `to` say what the client has
/// subscribed to, and are added at the end of the line.
pub fn subscribed(shared: &Shared, to: Vec<(&str, Value)>) -> Pairs<Value> {
    let up = shared.cx.handle.members().iter().filter(|m| m.state.is_up()).count();
    let fields = [("self", shared.cx.handle.name().to_string().into()), ("members", up.into())];
    event::headed("subscribed", fields.into_iter().chain(to))
}

/// Tells the clients of subscriptions that the node has left, if it has, and waits briefly until that is written.
pub fn end_subscriptions(shared: &Shared) {
    if farewells::has_left(&shared.cx.handle) {
        shared.cx.subscribers.close();
        // The subscriptions of rumors have ended with the node. Their clients get up to five seconds while they go on reading.
        for _ in 0..10 {
            let since = Instant::now();
            shared.connections.farewells.wait(Duration::from_millis(500));
            if !shared.subscriptions.is_read_since(since) {
                break;
            }
        }
        if shared.subscriptions.cut() {
            shared.connections.farewells.wait(Duration::from_secs(2));
        }
    }
}

/// Joins the cluster through more seeds, which a client has named. If DNS is slow to resolve one of them, the agent
/// joins through that seed later, when its address is known.
pub fn join(shared: &Shared, names: &[String]) -> Result<Asked, Failure> {
    let seeds = names.iter().map(|name| name.parse()).collect::<Result<Vec<Seed>, String>>();
    let seeds = seeds.map_err(|why| Failure::new(Code::Usage, why))?;
    let found = shared.seeds.resolver.resolve(&seeds, RESOLVED_WITHIN);
    if let Some((seed, why)) = found.failed.first() {
        return Err(Failure::new(Code::Unreachable, format_args!("cannot resolve `{seed}`: {why}")));
    }
    let others = seeds::join(&shared.cx.handle, &found.addrs).map_err(refused)?;
    if others.is_empty() && found.waiting.is_empty() {
        return Err(Failure::new(Code::Usage, "none of these addresses belongs to another node"));
    }
    shared.seeds.add(seeds);
    let text = |seeds: &[Seed]| seeds.iter().map(ToString::to_string).collect();
    Ok(Asked { schema: 1, asked: others.iter().map(ToString::to_string).collect(), waiting: text(&found.waiting) })
}

/// Lets a client receive the rumors that it asks for.
pub fn subscribe<'a>(shared: &'a Shared, asked: &Subscribe) -> Result<RumorSubscription<'a>, Failure> {
    let topic = asked.topic.as_deref().map(named).transpose()?.map(|name| shared.names.topic(name));
    shared.subscriptions.add(&shared.cx.handle, topic, asked).map_err(|error| quotas::over_limit(&shared.cx.log, error))
}

/// Returns the name of a topic, or an error if the name is empty.
pub fn named(topic: &str) -> Result<&str, Failure> {
    if topic.is_empty() { Err(Failure::new(Code::Usage, "the topic is empty; give it a name")) } else { Ok(topic) }
}

/// Returns whether a member may still hold a fence.
pub fn fence_of(shared: &Shared, name: &str) -> Result<FenceOfMember, Failure> {
    if !shared.has_fence {
        let cause = format!("{} has no fence, so it cannot ask the voters", shared.cx.handle.name());
        return Err(Failure::new(Code::Failed, cause).advise("start it with --voters and --fence-ttl"));
    }
    // Any name that nobody has holds no fence, so a slip must not pass for another name.
    let members = shared.cx.handle.members();
    let is_meant = |member: &&bruit::net::Member| {
        member.name.as_str().eq_ignore_ascii_case(name.trim()) || member.id.to_string() == name.trim()
    };
    if !members.iter().any(|member| member.name == name) {
        if let Some(member) = members.iter().find(is_meant) {
            let cause = format!("no member has the name {name:?}, but there is {:?}", member.name.as_str());
            return Err(Failure::new(Code::Usage, cause).advise("give the exact name, and not the id"));
        } else if bruit::Name::new(name).is_none() {
            let cause = "the name is empty or too long, or has a control character";
            return Err(Failure::new(Code::Usage, cause).advise("give the exact name of the member"));
        }
    }
    let may_hold_fence = shared.cx.handle.may_hold_fence(name).map_err(refused)?;
    Ok(FenceOfMember { schema: 1, may_hold_fence })
}
