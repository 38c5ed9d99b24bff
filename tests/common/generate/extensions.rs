//! Generates the sections of votes, of questions, of the starts and ends of rumors, and of flow control.

use arbitrary::{Result, Unstructured};
use bruit::internals::Rng;
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::extensions::polls::{Poll, RawAck, RawEnds, RawProgress, RawStamp, RawTarget, Report};
use bruit::internals::extensions::rumor_ends::{RawEndsRequest, RawRumorEnd};
use bruit::internals::extensions::rumor_start::RawRumorStartRequest;
use bruit::internals::extensions::seating::{Lineage, Seat, Seating, SeatingSection, Seats, VoterId};
use bruit::internals::extensions::vote::RawVote;
use bruit::internals::extensions::vote_request::RawVoteRequest;
use bruit::internals::wire::{self, Claim, RawSequence, State, Writer};
use bruit::{Incarnation, Instant, RumorId, Span, Topic};

use crate::common::cast::Actor;

/// The topics of questions.
pub const QUESTION_TOPICS: [&str; 3] = ["a", "bruit.b", "without handler"];

/// Returns the bytes of a section with `count` records.
pub fn section(kind: ExtensionKind, count: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&[kind.code(), count][..], &(body.len() as u16).to_le_bytes(), &body].concat()
}

/// Returns the profile of an actor in some generation. Some have left, and some speak another protocol version.
pub fn profile(u: &mut Unstructured<'_>, actor: Actor) -> Result<wire::Profile<'static>> {
    let state = if u.ratio(1, 8)? { State::Left } else { State::Alive };
    let incarnation = Incarnation::new(u.int_in_range(1..=3)?, 0);
    let claim = Claim { subject: actor.id(), incarnation, state, accuser: 0, boot: actor.boot.short() };
    let (Actor { name, boot, addr }, protocol) = (actor, if u.ratio(1, 8)? { 2 } else { wire::PROTOCOL });
    Ok(wire::Profile { claim, boot, addr, protocol, name, zone: "", tags: &[] })
}

/// Writes a request for a vote, a vote, or a seating with a vote. Returns whether there was room.
pub fn votes(
    u: &mut Unstructured<'_>,
    cast: &[Actor],
    from: Actor,
    now: Instant,
    writer: &mut Writer<'_>,
) -> Result<bool> {
    let number = |u: &mut Unstructured<'_>| u.choose(&[0, 1, 2, 1 << 32, u64::MAX]).copied();
    // The node derives its voter id in this way.
    let voter_of = |actor: &Actor| VoterId(actor.boot.as_u64() << 2 | 2);
    let seats = |bits: u8| {
        let actors = (0..cast.len()).filter(|n| bits & (1 << n) != 0).map(|n| &cast[n]);
        let mut seats: Seats = actors.map(|actor| Seat { member: actor.id(), voter: voter_of(actor) }).collect();
        seats.sort_unstable();
        seats
    };
    let (epoch, promised, proposed) = (number(u)?, number(u)?, number(u)?);
    let proposal = seats(if proposed == 0 { 0 } else { u.arbitrary()? });
    let lineage = Lineage { forced: *u.choose(&[0, 0, 1, u32::MAX])?, origin: u.int_in_range(0..=1)? };
    let (seats, resigned) = (seats(u.arbitrary()?), *u.choose(&[0, 0, 1, 3, 1 << 32])?);
    let seating = Seating { lineage, epoch, seats, promised, proposed, proposal, resigned };
    let voter = if u.ratio(1, 8)? { VoterId(number(u)?) } else { voter_of(&from) };
    let request = RawVoteRequest::new(u.choose(cast)?.id(), now);
    let vote = RawVote::new(request, Span::millis(u.arbitrary::<u32>()?.into()), voter, seating.digest());
    Ok(match u.int_in_range(0..=3)? {
        0 => request.write(writer),
        1 => vote.write(writer),
        _ => SeatingSection::write(writer, &seating, voter, u.int_in_range(0..=15)?) && vote.write(writer),
    })
}

/// The first or the last rumor of an origin.
pub struct RumorBound {
    rumor: RumorId,
    ago: Span,
}

impl RumorBound {
    pub fn generate(u: &mut Unstructured<'_>, cast: &[Actor]) -> Result<Self> {
        let origin = u.choose(cast)?;
        let boot = if u.arbitrary()? { origin.boot.tag() } else { u.int_in_range(0..=3)? };
        let sequence = if u.ratio(7, 8)? { u.int_in_range(0..=200)? } else { u.arbitrary()? };
        let ago_ms = if u.ratio(7, 8)? { u.int_in_range(0..=200_000)? } else { u.arbitrary::<u32>()?.into() };
        Ok(Self { rumor: RumorId { origin: origin.id(), boot, sequence }, ago: Span::millis(ago_ms) })
    }

    /// Asks for the start, tells the start, or tells the end and asks for more ends. Also polls the
    /// receiver about the rumor, or reports to it. Returns whether there was room.
    pub fn write(&self, u: &mut Unstructured<'_>, writer: &mut Writer<'_>) -> Result<bool> {
        let RumorId { origin, boot, sequence } = self.rumor;
        let request = RawRumorStartRequest::new(origin, boot, self.ago);
        let mut rng = Rng::from_seed(sequence ^ self.ago.as_nanos());
        let drawn = [(); 16].map(|()| rng.below(256) as u8);
        self.write_progress(&mut Unstructured::new(&drawn), writer)?;
        Ok(match u.int_in_range(0..=2)? {
            0 => request.write(writer),
            1 => request.answer(sequence).write(writer),
            _ => {
                RawRumorEnd::write(writer, [RawRumorEnd::new(self.rumor, self.ago)].into_iter()) == 1
                    && RawEndsRequest::new((boot > 0).then_some((origin, boot))).write(writer)
            }
        })
    }

    fn write_progress(&self, u: &mut Unstructured<'_>, writer: &mut Writer<'_>) -> Result<bool> {
        let (origin, boot) = (self.rumor.origin.as_u64().into(), self.rumor.boot.into());
        let sequence = RawSequence::new(self.rumor.sequence.min(RawSequence::MAX));
        let ends = RawEnds { from_loop: 0, loops: 1, to_loop: u8::from(u.ratio(1, 16)?) };
        let mut total = || u.choose(&[0, 1, 100, 1_200, 1 << 20, u32::MAX]).map(|total| (*total).into());
        let stamp = RawStamp { batches: total()?, bytes: total()?, micros: total()? };
        let (received, room) = (total()?, [total()?, total()?, total()?]);
        let (flags, hops) = (u.int_in_range(0..=3)?, u.arbitrary()?);
        if u.arbitrary()? {
            let streams = &[RawTarget { origin, boot, sequence, flags }];
            return Ok(Poll { ends, head: stamp, streams }.write(ExtensionKind::Poll.code(), writer));
        }
        let done = if u.arbitrary()? { sequence } else { RawSequence::new(u.int_in_range(0..=200)?) };
        let streams = &[RawProgress { origin, boot, arrived: sequence, done, room, hops, flags }];
        let head = RawAck { stamp, received, is_answer: flags % 2, straggler: origin };
        Ok(Report { ends, head, streams }.write(ExtensionKind::Report.code(), writer))
    }
}

/// Returns a section about an exchange with a payload of `len` bytes. `numbers` are the receiver's number for the exchange and
/// the sender's. An offer begins a new one, with the number `counter`. Some sections have a changed byte.
pub fn question(u: &mut Unstructured<'_>, counter: u64, numbers: [u64; 2], len: usize) -> Result<Vec<u8>> {
    let ([to, from], whole) = (numbers.map(u64::to_le_bytes), (len as u32).to_le_bytes());
    let (kind, mut body) = match u.int_in_range(0..=3)? {
        0 => {
            let topic = Topic::new(u.choose(&QUESTION_TOPICS)?).as_u64().to_le_bytes();
            let rest = [0, u.arbitrary()?, 0, 0, u.int_in_range(1..=255)?, 0, u.int_in_range(0..=1)?, 0];
            (ExtensionKind::QuestionOffer, [&counter.to_le_bytes()[..], &topic, &whole, &rest].concat())
        }
        1 => {
            let status: u8 = u.int_in_range(0..=9_u8)?.saturating_sub(4);
            let wanted: u64 = if status == 0 { u.arbitrary()? } else { 0 };
            (ExtensionKind::QuestionStatus, [&to[..], &from, &wanted.to_le_bytes(), &[status, 0, 0, 0]].concat())
        }
        _ => {
            let index = u.int_in_range(0..=len.saturating_sub(1) / 1_024)?;
            let bytes = &[7; 1_024][..(len - index * 1_024).min(1_024)];
            (ExtensionKind::QuestionPiece, [&to[..], &from, &whole, &[index as u8, 0, 0, 0], bytes].concat())
        }
    };
    if u.int_in_range(0..=15)? == 15 {
        let at = u.choose_index(body.len().min(28))?;
        body[at] ^= u.arbitrary::<u8>()?;
    }
    Ok(section(kind, 1, &[&body]))
}
