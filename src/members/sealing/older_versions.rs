//! Recognizes the sealed datagrams of protocol version 5 and older ones, which have no salt.
//!
//! Neither side can decrypt the version that the other names. But a hello and a whois have fixed lengths, and every
//! contact with an older node leads to one of them.

use core::net::SocketAddr;

use crate::context::Context;
use crate::members::join::targets::JoinTargets;
use crate::seal::Salt;
use crate::types::{DropReason, Phase};
use crate::wire::{Datagram, RawHello, RawWhois, SECTION_HEADER};

/// Reports and refuses a hello or a whois of an older version.
pub(crate) fn refuse(
    cx: &mut Context,
    targets: &mut JoinTargets,
    from: SocketAddr,
    datagram: &Datagram<'_>,
) -> Result<(), DropReason> {
    if datagram.header.receiver.is_some() || datagram.sealed_by().is_none() {
        return Ok(());
    }
    let is_hello = datagram.header.is_first_contact();
    let section = SECTION_HEADER + if is_hello { size_of::<RawHello>() } else { size_of::<RawWhois>() };
    if datagram.body().len() + Salt::LEN != section {
        return Ok(());
    }
    // A joining node founds no second cluster beside a seed that answers.
    if cx.phase() == Phase::Joining && !is_hello {
        targets.note_unopened(cx, from);
    }
    cx.report_other_protocol(from, 0);
    Err(DropReason::UnknownVersion)
}
