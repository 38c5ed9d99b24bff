//! Forges datagrams that seem to come from members of a running cluster. Their sections come from the generator of the fuzz
//! targets. Most are then made to fit the cluster, so that they get past the first checks. Some are damaged.

use arbitrary::{Result, Unstructured};
use bruit::internals::Rng;
use bruit::internals::wire::{Claim, Kind, MIN_MAX_DATAGRAM, State, Writer};
use bruit::{BootId, Incarnation, Instant, Node, NodeId};
use bruit_sim::{Envelope, Sender, Writable};

use crate::common::cast::Actor;
use crate::common::generate;
use crate::common::generate::extensions::{RumorBound, question, votes};
use crate::common::generate::pages::Pages;
use crate::common::record::Record;

/// A node that a forged datagram can seem to come from, go to or mention.
#[derive(Clone, Copy, Debug)]
pub struct Party {
    pub actor: Actor,
    pub incarnation: Incarnation,
    /// The packet counter in the last real datagram that this node sent.
    pub counter: u32,
}

/// Returns a datagram with random contents for the node `to`, which seems to come from `from`.
pub fn forge(dice: &mut Rng, from: Party, to: &Node, parties: &[Party], now: Instant) -> Vec<u8> {
    let mut mentioned = Vec::from_iter(parties.iter().copied().filter(|party| party.actor.boot == to.me().boot));
    let others: [Party; 4] = core::array::from_fn(|_| parties[dice.below(parties.len() as u32) as usize]);
    for party in [from].into_iter().chain(others) {
        if mentioned.len() == 1 || mentioned.iter().all(|known| known.actor.name != party.actor.name) {
            mentioned.push(party);
        }
    }
    let random: Vec<u8> = (0..256).flat_map(|_| dice.next_u64().to_le_bytes()).collect();
    let cast = mentioned.iter().map(|party| party.actor).collect();
    let mut forger = Forger { u: Unstructured::new(&random), from, to, now, parties: mentioned, cast };
    forger.datagram().expect("any bytes will do")
}

/// The state while one datagram is forged.
struct Forger<'a> {
    u: Unstructured<'a>,
    from: Party,
    to: &'a Node,
    now: Instant,
    /// The nodes that the datagram can mention, beginning with its receiver, and the same nodes as actors.
    parties: Vec<Party>,
    cast: Vec<Actor>,
}

impl Forger<'_> {
    fn datagram(&mut self) -> Result<Vec<u8>> {
        let (envelope, mut written) = (self.envelope()?, Ok(()));
        let mut bytes = envelope.write(MIN_MAX_DATAGRAM, |writer| written = self.fill(envelope.to.is_some(), writer));
        written?;
        let u = &mut self.u;
        match u.int_in_range(0..=15)? {
            0 | 1 => {
                let request = u.arbitrary()?;
                envelope.append(&mut bytes, &Pages::new(&self.cast, false).fold_section(u, request, [0; 4])?);
            }
            2 => envelope.append(&mut bytes, &question(u, envelope.counter, [1, 1], 9)?),
            // A section of an unknown kind.
            3 => envelope.append(&mut bytes, &[u.int_in_range(200..=249)?, 1, 1, 0, u.arbitrary()?]),
            _ => {}
        }
        if u.ratio(1, 3)? {
            generate::damage(u, &envelope, &mut bytes, MIN_MAX_DATAGRAM)?;
        }
        Ok(bytes)
    }

    fn envelope(&mut self) -> Result<Envelope> {
        let (u, real) = (&mut self.u, self.from.actor.sender());
        let from = if u.ratio(1, 30)? { Sender { boot: BootId::from_u64(u.arbitrary()?), ..real } } else { real };
        // A packet counter far from the real one is rare. It misleads the receiver, which then drops the datagrams of the real
        // sender for a while.
        let near = self.from.counter.wrapping_add(u.int_in_range(0..=39)?);
        Ok(Envelope {
            cluster: self.to.cluster(),
            from,
            to: u.ratio(11, 12)?.then_some(self.to.me().boot),
            introduces: u.ratio(1, 4)?,
            counter: if u.ratio(1, 500)? { u.arbitrary()? } else { near }.into(),
            membership: u.arbitrary()?,
            rumors: u.arbitrary()?,
            state: u.arbitrary()?,
        })
    }

    /// Writes up to three basic sections, and sometimes further ones. Those that find no room are left out.
    fn fill(&mut self, is_bound: bool, writer: &mut Writer<'_>) -> Result<()> {
        for _ in 0..self.u.int_in_range(1..=3)? {
            let kind = if !is_bound && self.u.arbitrary()? { Kind::Hello } else { *self.u.choose(Kind::ALL)? };
            for _ in 0..if kind.holds_many() { self.u.int_in_range(1..=16)? } else { 1 } {
                let mut record = generate::record(&mut self.u, &self.cast, kind)?;
                if self.u.ratio(19, 20)? {
                    self.fit(&mut record)?;
                }
                record.push(writer);
            }
        }
        let u = &mut self.u;
        match u.int_in_range(0..=7)? {
            0 => votes(u, &self.cast, self.from.actor, self.now, writer)?,
            1 => RumorBound::generate(u, &self.cast)?.write(u, writer)?,
            2 if u.ratio(1, 4)? => Pages::new(&self.cast, false).page(u, self.to)?.push(writer),
            _ => false,
        };
        Ok(())
    }

    /// Lets a record concern the present process of the party that it names. The generator draws boot ids and incarnations
    /// without regard to the names.
    fn fit(&mut self, record: &mut Record) -> Result<()> {
        match record {
            Record::Claim(claim) => self.fit_claim(claim)?,
            Record::Listing { claims, .. } => claims.iter_mut().try_for_each(|claim| self.fit_claim(claim))?,
            Record::Profile(member) => {
                self.fit_claim(&mut member.claim)?;
                if self.u.ratio(1, 6)? {
                    // These empty tags take more bytes than any member may have.
                    member.tags = vec![0; 1_010];
                }
                if let Some(Party { actor, .. }) = self.party(member.claim.subject) {
                    (member.boot, member.addr) = (actor.boot, actor.addr);
                }
            }
            Record::Leave { incarnation, .. } if self.u.ratio(1, 8)? => *incarnation = self.from.incarnation,
            Record::Leave { incarnation, .. } => *incarnation = Incarnation::new(0, incarnation.refutation()),
            Record::PingRequest { target, boot_tag, .. } => self.fit_boot(*target, boot_tag),
            Record::Rumor(rumor) => self.fit_boot(rumor.id.origin, &mut rumor.id.boot),
            Record::Digest(digest) => self.fit_boot(digest.origin, &mut digest.boot),
            Record::Feedback(ids) | Record::RumorWant(ids) => self.fit_boot(ids.origin, &mut ids.boot),
            Record::StatePage { head, .. } => {
                let (owner, party) = (head.owner, self.party(head.owner));
                let generation = party.map_or(1, |party| party.incarnation.generation());
                *record = generate::state_page(&mut self.u, owner, generation)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn party(&self, id: NodeId) -> Option<Party> {
        self.parties.iter().copied().find(|party| party.actor.id() == id)
    }

    fn fit_boot(&self, id: NodeId, tag: &mut u32) {
        *tag = self.party(id).map_or(*tag, |party| party.actor.boot.tag());
    }

    /// Gives a claim an incarnation that is mostly close to the real one.
    fn fit_claim(&mut self, claim: &mut Claim) -> Result<()> {
        let Some(Party { actor, incarnation: truth, .. }) = self.party(claim.subject) else { return Ok(()) };
        claim.boot = actor.boot.short();
        claim.incarnation = match self.u.int_in_range(1..=60)? {
            1 => Incarnation::new(truth.generation().saturating_sub(1), truth.refutation()),
            2 => Incarnation::new(truth.generation().saturating_add(1), 0),
            3..10 => Incarnation::new(truth.generation(), truth.refutation().saturating_add(1)),
            10..20 => Incarnation::new(truth.generation(), truth.refutation().saturating_sub(1)),
            _ => truth,
        };
        // Claims that a member has left or is dead are rare. Otherwise no members would remain.
        if !claim.state.is_up() && self.u.ratio(4, 5)? {
            claim.state = State::Alive;
        }
        Ok(())
    }
}
