//! Encodes the answers to calls that read replicated state. The event loop writes them into the buffer that came with
//! the call, and the handle reads them from it.

use core::time::Duration;

use crate::averaging::{Aggregate, Estimate};
use crate::members::ZoneTraffic;
use crate::net::values::keys::{Contributed, Merged, SharedKey, Surveyed, Value};
use crate::net::values::stats::{Suspicion, Zone};
use crate::node::Node;
use crate::state::{Coverage, Folding, Inability, SharedValue, Stamp, StateView};
use crate::types::{Class, Instant, MergeRule, Name, NodeId, Span};
use crate::wire::{Progress, State};

/// Appends one record of an answer to a buffer, part by part. A record that exceeds the buffer's capacity is removed
/// again.
pub(super) struct Encoder<'b> {
    buf: &'b mut Vec<u8>,
    begin: usize,
    fits: bool,
}

impl<'b> Encoder<'b> {
    pub(super) fn new(buf: &'b mut Vec<u8>) -> Self {
        let begin = buf.len();
        Self { buf, begin, fits: true }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.fits &= self.buf.capacity() - self.buf.len() >= bytes.len();
        if self.fits {
            self.buf.extend_from_slice(bytes);
        }
    }

    fn byte(&mut self, byte: u8) {
        self.bytes(&[byte]);
    }

    fn word(&mut self, word: u64) {
        self.bytes(&word.to_le_bytes());
    }

    fn text(&mut self, text: &[u8]) {
        self.bytes(&(text.len() as u32).to_le_bytes());
        self.bytes(text);
    }

    /// Ends the record. If it did not fit into the buffer, removes the part that was written and returns `false`.
    pub(super) fn end(self) -> bool {
        if !self.fits {
            self.buf.truncate(self.begin);
        }
        self.fits
    }
}

pub(super) fn put_value(buf: &mut Vec<u8>, view: &StateView<'_>) -> bool {
    let mut out = Encoder::new(buf);
    out.word(view.owner.as_u64());
    out.word(u64::from(view.life));
    out.word(view.version);
    out.word(view.age.as_nanos());
    out.word(view.ttl.map_or(0, |ttl| ttl.as_nanos()));
    out.byte(view.class as u8);
    out.byte(u8::from(view.durable) | u8::from(view.shared) << 1);
    out.text(view.key);
    out.text(view.value);
    out.end()
}

/// Writes the value of a shared key, and the value that each writer has contributed to it. Returns `false` when they do
/// not fit into the buffer.
pub(super) fn put_shared(buf: &mut Vec<u8>, node: &Node, key: &[u8]) -> bool {
    let Some((rule, value)) = node.shared(key) else { return true };
    let mut out = Encoder::new(buf);
    out.byte(rule as u8);
    match value {
        SharedValue::Absent => out.byte(0),
        SharedValue::Bytes(value) => {
            out.byte(1);
            out.text(value);
        }
        SharedValue::Number(number) => {
            out.byte(2);
            out.word(number as u64);
        }
        SharedValue::Set => {
            out.byte(3);
            out.word(node.shared_elements(key).count() as u64);
            node.shared_elements(key).for_each(|element| out.text(element));
        }
        SharedValue::Conflict => out.byte(4),
    }
    for held in node.shared_contributions(key) {
        out.bytes(&held.stamp.to_bytes());
        out.byte(u8::from(held.absent) | u8::from(held.dominated) << 1);
        out.word(held.wall_ms);
        out.text(held.said);
    }
    out.end()
}

/// The reasons why a member cannot store a write, in the order of their codes.
const INABILITIES: [Inability; 3] = [Inability::NoFolder, Inability::OlderVersion, Inability::DiskFails];

/// Encodes the members that have said that they cannot keep a write on disk. Returns `false` when they do not fit into the buffer.
pub(super) fn put_unable(buf: &mut Vec<u8>, node: &Node) -> bool {
    let mut out = Encoder::new(buf);
    for (id, inability) in node.unable_to_store() {
        out.word(id.as_u64());
        out.byte(inability as u8);
    }
    out.end()
}

/// Writes the answers so far to a survey, which asks the members whether they hold a write. Returns `false` when the
/// answers do not fit into the buffer.
pub(super) fn put_surveyed(buf: &mut Vec<u8>, node: &Node) -> bool {
    let Some(coverage) = node.coverage() else { return true };
    let mut out = Encoder::new(buf);
    out.word(coverage.owner.as_u64());
    out.word(u64::from(coverage.life));
    out.word(coverage.version);
    out.word(u64::from(coverage.held));
    out.word(u64::from(coverage.of));
    out.word(coverage.asked);
    out.byte(u8::from(coverage.running));
    out.word(coverage.settle.as_nanos());
    for (id, progress) in node.surveyed() {
        out.word(id.as_u64());
        out.byte(u8::from(progress.is_some()));
        let Progress { complete, membership, rumors, state } = progress.unwrap_or_default();
        [complete, membership, rumors, state].into_iter().for_each(|word| out.word(word));
    }
    out.end()
}

/// Writes the aggregate (count, mean, quantiles) of the values that members hold under a key. It takes at most 29 KiB.
/// Returns `false` when it does not fit into the buffer.
pub(super) fn put_aggregate(buf: &mut Vec<u8>, fold: &Aggregate) -> bool {
    let mut out = Encoder::new(buf);
    out.word(u64::from(fold.owners()));
    out.word(u64::from(fold.not_numbers()));
    if !out.end() || fold.count() == 0 {
        return fold.count() == 0;
    }
    let len = buf.len();
    buf.resize(buf.capacity(), 0);
    let written = fold.sketch().encode(&mut buf[len..]);
    buf.truncate(len + written.unwrap_or(0));
    written.is_some()
}

/// Writes this node's estimate of a number that gossip averages over all members; returns `false` when it does not fit.
pub(super) fn put_estimate(buf: &mut Vec<u8>, estimate: &Estimate) -> bool {
    let mut out = Encoder::new(buf);
    [estimate.mean, estimate.sum, estimate.count].into_iter().for_each(|number| out.word(number.to_bits()));
    out.word(u64::from(estimate.rounds));
    out.end()
}

/// Writes the packet counter of each member in `ids`. Returns `false` when they do not fit into the buffer.
pub(super) fn put_packet_counters(buf: &mut Vec<u8>, node: &Node, ids: &[u8]) -> bool {
    let (mut out, mut ids) = (Encoder::new(buf), Decoder(ids));
    while let Some(id) = ids.word() {
        out.word(node.packet_counter_of(NodeId::from_u64(id)));
    }
    out.end()
}

pub(super) fn put_folding(buf: &mut Vec<u8>, folding: Folding) -> bool {
    let mut out = Encoder::new(buf);
    out.word(folding.checkpoints);
    out.word(folding.waits_for.map_or(0, NodeId::as_u64));
    out.end()
}

/// Writes what the node knows about each zone; returns `false` when it does not fit.
pub(super) fn put_zones(buf: &mut Vec<u8>, now: Instant, node: &Node) -> bool {
    let mut out = Encoder::new(buf);
    for zone in node.zones() {
        out.text(zone.name.as_bytes());
        [zone.alive, zone.suspect, zone.dead, zone.unreachable].into_iter().for_each(|n| out.word(u64::from(n)));
        out.byte(u8::from(zone.unreachable_since.is_some()));
        out.word(zone.unreachable_since.map_or(0, |since| now.since(since).as_nanos()));
        let names = zone
            .bridges
            .into_iter()
            .chain([zone.through])
            .map(|id| id.and_then(|id| node.member(id)).map_or("", |member| member.name));
        names.for_each(|name| out.text(name.as_bytes()));
        let ZoneTraffic { sent_datagrams, sent_bytes, received_datagrams, received_bytes } = zone.traffic;
        [sent_datagrams, sent_bytes, received_datagrams, received_bytes].into_iter().for_each(|n| out.word(n));
    }
    out.end()
}

/// Writes the suspected members and their accusers, as many as fit.
pub(super) fn put_suspicions(buf: &mut Vec<u8>, node: &Node) {
    for suspect in node.members().filter(|member| member.state == State::Suspect) {
        let mut out = Encoder::new(buf);
        out.text(suspect.name.as_bytes());
        out.byte(node.accusers(suspect.id).count() as u8);
        node.accusers(suspect.id).for_each(|accuser| out.text(accuser.name.as_bytes()));
        if !out.end() {
            return;
        }
    }
}

/// Reads the parts of a record from a buffer, in the order in which [`Encoder`] has written them.
pub(crate) struct Decoder<'b>(pub &'b [u8]);

impl<'b> Decoder<'b> {
    fn chunk<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (chunk, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*chunk)
    }

    fn byte(&mut self) -> Option<u8> {
        self.chunk().map(|[byte]| byte)
    }

    pub(crate) fn word(&mut self) -> Option<u64> {
        self.chunk().map(u64::from_le_bytes)
    }

    fn text(&mut self) -> Option<&'b [u8]> {
        let len = u32::from_le_bytes(self.chunk()?);
        let (text, rest) = self.0.split_at_checked(len as usize)?;
        self.0 = rest;
        Some(text)
    }

    pub(crate) fn value(&mut self) -> Option<Value> {
        let owner = NodeId::from_u64(self.word()?);
        let (generation, version) = (self.word()? as u32, self.word()?);
        let (age, ttl) = (self.word()?, self.word()?);
        let (class, flags) = (Class::from_code(self.byte()?)?, self.byte()?);
        Some(Value {
            owner,
            life: generation,
            version,
            key: self.text()?.to_vec(),
            value: self.text()?.to_vec(),
            class,
            durable: flags & 1 != 0,
            shared: flags & 2 != 0,
            age: Duration::from_nanos(age),
            ttl: (ttl > 0).then(|| Duration::from_nanos(ttl)),
        })
    }

    pub(crate) fn aggregate(&mut self) -> Option<Aggregate> {
        let (owners, not_numbers) = (self.word()? as u32, self.word()? as u32);
        Some(Aggregate::from_parts(owners, not_numbers, self.0))
    }

    pub(crate) fn estimate(&mut self) -> Option<Estimate> {
        let [mean, sum, count] = [self.word()?, self.word()?, self.word()?].map(f64::from_bits);
        Some(Estimate { mean, sum, count, rounds: self.word()? as u32 })
    }

    pub(crate) fn folding(&mut self) -> Option<Folding> {
        let (checkpoints, waits_for) = (self.word()?, self.word()?);
        Some(Folding { checkpoints, waits_for: (waits_for != 0).then(|| NodeId::from_u64(waits_for)) })
    }

    pub(crate) fn zone(&mut self) -> Option<Zone> {
        let name = String::from_utf8_lossy(self.text()?).into_owned();
        let [alive, suspect, dead, unreachable] =
            [self.word()?, self.word()?, self.word()?, self.word()?].map(|n| n as u32);
        let (is_unreachable, nanos) = (self.byte()? != 0, self.word()?);
        let bridges = [self.text()?, self.text()?];
        let bridges = bridges.iter().filter_map(|name| Name::new(core::str::from_utf8(name).ok()?)).collect();
        let through = core::str::from_utf8(self.text()?).ok().and_then(Name::new);
        let traffic = ZoneTraffic {
            sent_datagrams: self.word()?,
            sent_bytes: self.word()?,
            received_datagrams: self.word()?,
            received_bytes: self.word()?,
        };
        let unreachable_for = is_unreachable.then(|| Duration::from_nanos(nanos));
        Some(Zone { name, alive, suspect, dead, unreachable, unreachable_for, through, bridges, traffic })
    }

    fn name(&mut self) -> Option<Name> {
        Name::new(core::str::from_utf8(self.text()?).ok()?)
    }

    pub(crate) fn suspicion(&mut self) -> Option<Suspicion> {
        let (suspect, count) = (self.name()?, self.byte()?);
        let accusers = (0..count).map(|_| self.name()).collect::<Option<_>>()?;
        Some(Suspicion { suspect, accusers })
    }

    pub(crate) fn unable(&mut self) -> Option<(NodeId, Inability)> {
        Some((NodeId::from_u64(self.word()?), *INABILITIES.get(usize::from(self.byte()?))?))
    }

    pub(crate) fn surveyed(&mut self) -> Option<Surveyed> {
        let coverage = Coverage {
            owner: NodeId::from_u64(self.word()?),
            life: self.word()? as u32,
            version: self.word()?,
            held: self.word()? as u32,
            of: self.word()? as u32,
            asked: self.word()?,
            running: self.byte()? != 0,
            settle: Span::nanos(self.word()?),
        };
        let mut members = Vec::new();
        while !self.0.is_empty() {
            let (id, answered) = (NodeId::from_u64(self.word()?), self.byte()? != 0);
            let (complete, membership) = (self.word()?, self.word()?);
            let progress = Progress { complete, membership, rumors: self.word()?, state: self.word()? };
            members.push((id, answered.then_some(progress)));
        }
        Some(Surveyed { coverage, members })
    }

    pub(crate) fn shared(&mut self) -> Option<SharedKey> {
        let rule = MergeRule::from_code(self.byte()?)?;
        let value = match self.byte()? {
            0 => Merged::Absent,
            1 => Merged::Bytes(self.text()?.to_vec()),
            2 => Merged::Number(self.word()? as i64),
            3 => {
                let count = self.word()?;
                let mut elements = (0..count).map(|_| Some(self.text()?.to_vec())).collect::<Option<Vec<_>>>()?;
                elements.sort_unstable();
                elements.dedup();
                Merged::Set(elements)
            }
            _ => Merged::Conflict,
        };
        let mut contributions = Vec::new();
        while !self.0.is_empty() {
            let stamp = Stamp::from_bytes(&self.chunk()?);
            let flags = self.byte()?;
            let (wall_ms, said) = (self.word()?, self.text()?.to_vec());
            let (absent, dominated) = (flags & 1 != 0, flags & 2 != 0);
            contributions.push(Contributed { stamp, absent, dominated, wall_ms, said });
        }
        contributions.sort_unstable_by_key(|held| held.stamp);
        Some(SharedKey { rule, value, contributions })
    }
}
