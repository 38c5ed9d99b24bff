//! Runs the rumor benchmarks with foca's custom broadcasts, in the fastest way that we found. Each broadcast has a
//! fixed layout and a number of eight bytes, and never replaces another one. A hash table finds duplicates with one
//! look-up.
//!
//! In foca's favour, its broadcasts have no origin, topic, age or number of hops, which bruit's rumors have. The
//! maximum size of a datagram is that of a header and a whole number of broadcasts. If some bytes stayed free, foca
//! would search its whole queue for a smaller broadcast that fits.

use std::hint::black_box;
use std::num::{NonZeroU8, NonZeroU64, NonZeroUsize};

use bruit::internals::Rng;
use foca::{BroadcastHandler, Codec, Config, Foca, Header, Invalidates, Member, Message};
use rand_core::SeedableRng;
use rand_pcg::Pcg64;

use crate::codec::{Fixed, HEADER, Id, Misfit};
use crate::foca_side::{Datagrams, Sink, id_of, node};
use crate::heard::Heard;
use crate::rumors::{Publishers, Teller};
use crate::side::{Engine, Sent, sends};
use crate::support::cluster::{DATAGRAM, RUMOR_BYTES};

const NUMBER: usize = size_of::<u64>();
/// The length of a broadcast in bytes: its number and its payload.
const BROADCAST: usize = NUMBER + RUMOR_BYTES;
/// The length of a broadcast with the length field that foca puts before it.
const PREFIXED: usize = 2 + BROADCAST;
/// The number of broadcasts in a full datagram.
const IN_FULL: usize = (DATAGRAM - HEADER) / PREFIXED;
/// The length of a full datagram in bytes.
const FULL: usize = HEADER + IN_FULL * PREFIXED;

/// A key for broadcasts that never replace each other.
struct Unrelated;

impl Invalidates for Unrelated {
    fn invalidates(&self, _other: &Self) -> bool {
        false
    }
}

/// Receives broadcasts.
struct Listener(Heard);

impl BroadcastHandler<Id> for Listener {
    type Key = Unrelated;
    type Error = Misfit;

    fn receive_item(&mut self, data: &[u8], _sender: Option<&Id>) -> Result<Option<Unrelated>, Misfit> {
        let broadcast: &[u8; BROADCAST] = data.try_into().map_err(|_| Misfit)?;
        let (number, payload) = broadcast.split_first_chunk::<NUMBER>().ok_or(Misfit)?;
        let number = NonZeroU64::new(u64::from_le_bytes(*number)).ok_or(Misfit)?;
        let new = self.0.note(number);
        if new {
            // An application would read the payload here.
            black_box(payload);
        }
        Ok(new.then_some(Unrelated))
    }
}

/// A foca node and its simulated peers.
pub struct FocaRumors {
    foca: Foca<Id, Fixed, Pcg64, Listener>,
    dice: Rng,
    members: usize,
    new: u64,
    copies: u64,
}

impl FocaRumors {
    fn take(&mut self, datagram: &[u8], sent: &mut Sent) {
        let waited = self.foca.custom_broadcast_backlog();
        self.foca.handle_data(black_box(datagram), Sink::new(sent)).expect("a datagram that makes sense");
        self.new += (self.foca.custom_broadcast_backlog() - waited) as u64;
    }

    /// Lets foca send until each queued broadcast was sent as many times as configured.
    fn send(&mut self, sent: &mut Sent) {
        let before = *sent;
        while self.foca.custom_broadcast_backlog() > 0 {
            self.foca.broadcast(Sink::new(sent)).expect("a datagram has room");
        }
        let headers = (sent.datagrams - before.datagrams) * HEADER as u64;
        self.copies += (sent.bytes - before.bytes - headers) / PREFIXED as u64;
    }
}

impl Engine for FocaRumors {
    type Batch = Datagrams;

    fn hear(&mut self, batch: &Datagrams) {
        batch.each(|datagram| self.take(datagram, &mut Sent::default()));
    }

    fn serve(&mut self, batch: &Datagrams, sent: &mut Sent) {
        batch.each(|datagram| {
            self.take(datagram, sent);
            self.send(sent);
        });
    }

    fn tidy(&mut self) {
        self.send(&mut Sent::default());
    }

    fn extent(batch: &Datagrams) -> Sent {
        batch.extent()
    }
}

impl Teller for FocaRumors {
    const IN_FULL: usize = IN_FULL;

    fn quiet(members: usize, _publishers: Publishers) -> Self {
        let sends = sends(members);
        let config = Config {
            max_transmissions: NonZeroU8::new(u8::try_from(sends).expect("a few dozen")).expect("at least one"),
            max_packet_size: NonZeroUsize::new(FULL).expect("not zero"),
            // `Foca::broadcast` also uses this setting, as the number of members to send to. It draws all of them at
            // once, which takes one pass over the member list.
            num_indirect_probes: NonZeroUsize::new(sends).expect("not zero"),
            ..Config::simple()
        };
        let listener = Listener(Heard::new());
        let mut foca = Foca::with_custom_broadcast(node(), config, Pcg64::seed_from_u64(5), Fixed, listener);
        let others = (0..members - 1).map(|peer| Member::alive(id_of(peer)));
        foca.apply_many(others, false, Sink::new(&mut Sent::default())).expect("members are taken");
        Self { foca, dice: Rng::from_seed(5), members, new: 0, copies: 0 }
    }

    fn rumors(&mut self, count: usize) -> Datagrams {
        let mut batch = Datagrams::default();
        for _ in 0..count {
            let from = self.dice.below(u32::try_from(self.members - 1).expect("fits")) as usize;
            let header = Header { src: id_of(from), src_incarnation: 0, dst: node(), message: Message::Broadcast };
            batch.push(|bytes| {
                Fixed.encode_header(&header, &mut *bytes).expect("a vector grows");
                for _ in 0..IN_FULL {
                    bytes.extend_from_slice(&(BROADCAST as u16).to_be_bytes());
                    bytes.extend_from_slice(&self.dice.next_u64().max(1).to_le_bytes());
                    bytes.extend_from_slice(&[0x5a; RUMOR_BYTES]);
                }
            });
        }
        batch
    }

    /// Does nothing: foca has no digests, and has sent all broadcasts already.
    fn follow(&mut self, _sent: &mut Sent) {}

    fn new_ones(&self) -> u64 {
        self.new
    }

    fn copies(&self) -> u64 {
        self.copies
    }
}
