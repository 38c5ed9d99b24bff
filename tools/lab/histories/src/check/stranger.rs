//! Checks that a node cannot be misused to multiply traffic. An attacker could send small requests with a forged
//! address, so that large answers flood that address. So a *stranger* must not receive an answer that is larger than
//! its request.
//!
//! A sender is no stranger if it knows the receiver's boot id, which is random for each process. It proves this with
//! the checksum of its datagram, which depends on the boot id. A sender at the address of a member is no stranger
//! either, because nodes send to that address in any case.
//!
//! The checksum does not prove that the sender's address is genuine, and a short request for pages of the member list
//! causes long answers. So there is a second rule: a node may send such pages only to an address that has returned a
//! cookie. The node must have issued the cookie for this address since its start.

use core::net::SocketAddr;
use std::collections::BTreeSet;

use bruit::Node;
use bruit::internals::wire::{Binding, Kind, Section, Sections};
use bruit::internals::{LOOPS_MAX, parse_datagram};
use bruit_sim::passing::has_code;
use bruit_sim::{HostId, Passing};

use super::opener::Opener;

/// The datagram that is being handled, and everything by which a sender can prove that it is no stranger.
#[derive(Debug, Default)]
pub(super) struct Stranger {
    request: Option<Request>,
    /// The buffer of the previous request, for reuse.
    buffer: Vec<u8>,
    /// The cookies that each node has issued, with the address for which each is valid. A node issues a new cookie for
    /// an address after some time.
    issued_cookies: BTreeSet<(HostId, SocketAddr, u64)>,
    /// The addresses that have returned a cookie, each with the host whose node had issued the cookie.
    proven_addresses: BTreeSet<(HostId, SocketAddr)>,
}

/// A datagram that a node is handling.
#[derive(Debug)]
struct Request {
    host: HostId,
    from: SocketAddr,
    bytes: Vec<u8>,
    /// The number of bytes that the node has sent to the sender while it handled the datagram.
    answer_bytes: usize,
}

impl Stranger {
    /// Forgets the cookies of the earlier node on a host.
    pub fn started(&mut self, host: HostId) {
        self.issued_cookies.retain(|(of, ..)| *of != host);
        self.proven_addresses.retain(|(of, _)| *of != host);
    }

    /// Notes that a node begins to handle a datagram, whose sections are in `body`.
    pub fn received(&mut self, host: HostId, from: SocketAddr, bytes: &[u8], body: &[u8]) {
        let mut copy = core::mem::take(&mut self.buffer);
        copy.clear();
        copy.extend_from_slice(bytes);
        self.request = Some(Request { host, from, bytes: copy, answer_bytes: 0 });
        if has(body, Kind::PageRequest) && self.returns_cookie(host, from, body) {
            self.proven_addresses.insert((host, from));
        }
    }

    /// Returns whether a datagram contains a cookie that the node of `host` has issued for the sender's address.
    fn returns_cookie(&self, host: HostId, from: SocketAddr, body: &[u8]) -> bool {
        let is_valid = |cookie: u64| self.issued_cookies.contains(&(host, from, cookie));
        let mut sections = Sections::check(body).into_iter().flatten();
        sections.any(|section| matches!(section, Section::PageRequest(raw) if is_valid(raw.cookie.get())))
    }

    /// Notes a datagram that a node has sent. Returns an error message if it contains a page of the member list,
    /// although the receiver's address has returned no cookie.
    pub fn sent(&mut self, passing: &Passing<'_>, body: &[u8]) -> Option<String> {
        let key = (passing.from, passing.to_addr);
        if let Some(request) = self.request.as_mut().filter(|request| (request.host, request.from) == key) {
            request.answer_bytes += passing.bytes.len();
        }
        if has(body, Kind::Cookie) {
            for section in Sections::check(body).into_iter().flatten() {
                if let Section::Cookie(raw) = section {
                    self.issued_cookies.extend(raw.get().map(|cookie| (key.0, key.1, cookie.cookie)));
                }
            }
        }
        let is_unproven = has(body, Kind::Page) && !self.proven_addresses.contains(&key);
        is_unproven.then(|| format!("sent a page to {}, which has returned no cookie", passing.to_addr))
    }

    /// Notes that a node has handled the datagram that it had received. Returns an error message if the sender is a
    /// stranger and the node has answered with more bytes than the datagram had.
    pub fn stepped(&mut self, host: HostId, node: &Node, opener: &Opener) -> Option<String> {
        let request = self.request.take().filter(|request| request.host == host)?;
        let (request_bytes, answer_bytes) = (request.bytes.len(), request.answer_bytes);
        let is_too_long = answer_bytes > request_bytes && Self::is_stranger(node, &request, opener);
        let what = || format!("answered {request_bytes} bytes of a stranger at {} with {answer_bytes}", request.from);
        let wrong = is_too_long.then(what);
        self.buffer = request.bytes;
        wrong
    }

    /// Returns whether the sender of a datagram is a stranger: its address belongs to no member, and the datagram does
    /// not prove that it knows the node's boot id.
    fn is_stranger(node: &Node, request: &Request, opener: &Opener) -> bool {
        if node.members().any(|member| member.addr == request.from) {
            return false;
        }
        let Ok(datagram) = parse_datagram(&request.bytes, LOOPS_MAX) else { return true };
        let header = datagram.header;
        let Some(sender) = opener.sender(&header).filter(|_| header.receiver.is_some()) else {
            return true;
        };
        if datagram.sealed_by().is_some() {
            let is_for_node = header.receiver == Some(node.me().boot.short());
            return !is_for_node || opener.body(&request.bytes, &mut Vec::new()).is_none();
        }
        opener.counter_highs(&header, sender).all(|counter_high| {
            let binding = Binding { cluster: node.cluster(), sender, receiver: Some(node.me().boot), counter_high };
            datagram.open(&binding).is_err()
        })
    }
}

/// Returns whether the body of a datagram has a section of this kind.
fn has(body: &[u8], kind: Kind) -> bool {
    has_code(body, |code| code == kind.code())
}
