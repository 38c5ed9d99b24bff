//! Sends a whois: a short answer to a datagram that this node cannot verify. It does not introduce this node, so it gets
//! no whois in return, and two nodes never loop.

use core::net::SocketAddr;

use crate::context::{Context, Message};
use crate::members::table::to_stranger;
use crate::types::Phase;
use crate::wire::{Datagram, OVERHEAD, RawWhois, SECTION_HEADER};

/// The length of an unsealed whois in bytes.
const WHOIS_LEN: usize = OVERHEAD + SECTION_HEADER + size_of::<RawWhois>();

/// Asks the sender of a datagram to introduce itself.
///
/// To prevent amplification, the whois is not longer than the datagram, apart from a seal. A datagram that names no
/// receiver gets no whois, because it may be a whois itself.
pub(super) fn send_whois(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
    if cx.phase() == Phase::Joined && datagram.header.receiver.is_some() && datagram.unsealed_len() >= WHOIS_LEN {
        answer(cx, from, datagram);
    }
}

/// Answers a hello with another label or key, so that its sender learns that this cluster exists. The answer, with a
/// seal of `seal_len` bytes, is not longer than the hello.
pub(super) fn refuse_hello(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>, seal_len: usize) {
    if datagram.len() >= WHOIS_LEN + seal_len {
        answer(cx, from, datagram);
    }
}

fn answer(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
    if cx.admit_stranger(from) {
        cx.push_answer(to_stranger(from, Message::Whois { counter: datagram.header.counter }));
    }
}
