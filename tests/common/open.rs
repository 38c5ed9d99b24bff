//! Reads datagrams in tests as a receiver does, with all checks in the right order.

use bruit::internals::wire::{Binding, Datagram, Header};
use bruit::{BootId, ClusterKey, DropReason};
use bruit_sim::Envelope;

use super::cast::{CAST, LABEL};
use super::record::Record;

/// Reads a datagram as the node `CAST[0]` would. This node knows all other nodes of `CAST`, and none of them has sent
/// so many datagrams that its counter needs more than 32 bits.
pub fn open(bytes: &[u8]) -> Result<(Header, Vec<Record>), DropReason> {
    let datagram = Datagram::parse(bytes)?;
    let binding = binding_at_receiver(&datagram.header)?;
    let sections = datagram.open(&binding)?;
    Ok((datagram.header, Record::all(sections)))
}

/// Returns the records of an unsealed datagram of the node `CAST[0]`, as the process `receiver` reads them.
pub fn open_at(receiver: BootId, bytes: &[u8]) -> Result<Vec<Record>, DropReason> {
    let datagram = Datagram::parse(bytes)?;
    let binding = Envelope { to: datagram.header.receiver.map(|_| receiver), ..CAST[0].envelope(0) }.binding();
    datagram.open(&binding).map(Record::all)
}

/// Returns the values from which the node `CAST[0]` computes the checksum's seed for a datagram with this header.
pub fn binding_at_receiver(header: &Header) -> Result<Binding, DropReason> {
    let [me, others @ ..] = &CAST;
    let cluster = ClusterKey::from_label(LABEL);
    if header.cluster != cluster.tag() {
        return Err(DropReason::WrongCluster);
    }
    if header.sender == me.id() {
        return Err(DropReason::FromSelf);
    }
    let receiver = match header.receiver {
        Some(tag) if tag != me.boot.short() => return Err(DropReason::OtherLife),
        Some(_) => Some(me.boot),
        None => None,
    };
    let (sender, counter_high) = match (header.introduced_boot(), header.intro) {
        (Some(boot), Some((_, counter_high))) => (boot, counter_high),
        (Some(_) | None, Some(_) | None) => {
            let actor = others.iter().find(|a| a.id() == header.sender).ok_or(DropReason::UnknownSender)?;
            if actor.boot.tag() != header.boot_tag {
                return Err(DropReason::SenderOtherLife);
            }
            (actor.boot, 0)
        }
    };
    Ok(Binding { cluster, sender, receiver, counter_high })
}
