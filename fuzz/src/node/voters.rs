//! Feeds a node with a fence arbitrary seatings and votes, while its voters come and go. The node must not panic, and
//! must stop sending after each input.

use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::internals::extensions::seating::{Lineage, Seat, Seating, SeatingSection, Seats, VoterId};
use bruit::internals::extensions::vote::RawVote;
use bruit::internals::extensions::vote_request::RawVoteRequest;
use bruit::internals::wire::{self, Claim, MIN_MAX_DATAGRAM, State, Writer};
use bruit::{Config, Identity, Incarnation, Input, Instant, Limits, Name, Node, Params, Profile, Span, Voters};

use super::{DRAIN_MAX, STEPS_MAX};
use crate::cast::{Actor, CAST, LABEL};
use crate::envelope::Envelope;

const TTL: Duration = Duration::from_secs(1);

/// Runs the script in `u`.
pub fn script(u: &mut Unstructured<'_>) -> Result<()> {
    let voters = |u: &mut Unstructured<'_>| Ok(Voters::new(u.int_in_range(1..=5)?).expect("not 0"));
    let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(5)).expect("good limits").unsealed();
    let params = params.with_fence(voters(u)?, TTL).expect("longer than a probe interval");
    let (name, Actor { addr, boot, .. }) = (Name::new(CAST[0].name).expect("a good name"), CAST[0]);
    let identity = Identity { name, cluster: LABEL, addr, boot, zone: "", tags: &[] };
    let mut now = Instant::ZERO;
    let mut node = Node::new(params, &identity, 1, now).expect("a good identity");
    node.handle_input(now, Input::Join(&[])).expect("a fresh node may join");
    let mut buf = [0; MIN_MAX_DATAGRAM];
    for counter in 1..STEPS_MAX as u64 {
        if u.is_empty() {
            break;
        }
        match u.int_in_range(0..=7)? {
            0 => node.set_voters(now, &voters(u)?).expect("the same tag, and room for all"),
            1 => {
                // Only dead members can be removed, and only lost seats forced, so a refusal is no failure.
                let _ = u.ratio(1, 4)?.then(|| node.force_voters_gone(now));
                let _ = node.handle_input(now, Input::Remove(u.choose(&CAST)?.id()));
            }
            2 | 3 => now += Span::millis(u.int_in_range(0..=1_500)?),
            _ => {
                let from = *u.choose(&CAST[1..])?;
                let envelope = Envelope { from, to: Some(boot), introduces: true, counter, membership: 0, state: 0 };
                let mut writer = Writer::new(&mut buf, MIN_MAX_DATAGRAM, &envelope.header()).expect("room");
                assert!(profile(u, from)?.write(&mut writer) && section(u, from, now, &mut writer)?, "there is room");
                let len = writer.finish(&envelope.binding());
                node.handle_input(now, Input::Datagram { from: from.addr, bytes: &buf[..len] }).expect("no command");
            }
        }
        node.handle_input(now, Input::Tick).expect("no command");
        assert!((0..DRAIN_MAX).any(|_| node.poll_transmit(now, &mut buf).is_none()), "the node never stops sending");
        assert!(node.fence_deadline() <= now + TTL.into(), "no vote counts for longer");
    }
    Ok(())
}

/// Returns the profile of an actor in some generation. Some have left, and some speak another protocol version.
pub fn profile(u: &mut Unstructured<'_>, actor: Actor) -> Result<wire::Profile<'static>> {
    let state = if u.ratio(1, 8)? { State::Left } else { State::Alive };
    let incarnation = Incarnation::new(u.int_in_range(1..=3)?, 0);
    let claim = Claim { subject: actor.id(), incarnation, state, accuser: 0, boot: actor.boot.short() };
    let (Actor { name, boot, addr }, protocol) = (actor, if u.ratio(1, 8)? { 2 } else { wire::PROTOCOL });
    Ok(wire::Profile { claim, boot, addr, protocol, name, zone: "", tags: &[] })
}

fn section(u: &mut Unstructured<'_>, from: Actor, now: Instant, writer: &mut Writer<'_>) -> Result<bool> {
    let number = |u: &mut Unstructured<'_>| u.choose(&[0, 1, 2, 1 << 32, u64::MAX]).copied();
    // The node derives its voter id in this way.
    let voter_of = |actor: &Actor| VoterId(actor.boot.as_u64() << 2 | 2);
    let seats = |bits: u8| {
        let actors = (0..CAST.len()).filter(|n| bits & (1 << n) != 0).map(|n| &CAST[n]);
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
    let request = RawVoteRequest::new(u.choose(&CAST)?.id(), now);
    let vote = RawVote::new(request, Span::millis(u.arbitrary::<u32>()?.into()), voter, seating.digest());
    Ok(match u.int_in_range(0..=3)? {
        0 => request.write(writer),
        1 => vote.write(writer),
        _ => SeatingSection::write(writer, &seating, voter, u.int_in_range(0..=15)?) && vote.write(writer),
    })
}
