//! Divides a captured packet into datagrams. A node passes several datagrams for one peer to the kernel as one message,
//! and the kernel or the network device divides it later (segmentation offload). A capture on the host of the sender
//! may still show the whole message as one packet.

use bruit::internals::wire::OVERHEAD;

/// The part of the header that all datagrams of one sender have in common: cluster, boot id and node id.
const SENDER: core::ops::Range<usize> = 8..24;
/// The part of the header with the packet counter, which grows by one with each datagram of a sender.
const COUNTER: core::ops::Range<usize> = 24..28;

/// Divides the payload of a packet into datagrams. All have the same length, except the last one, which may be shorter.
/// Returns the whole payload as one datagram if it cannot be divided in this way.
pub fn datagrams(payload: &[u8]) -> std::slice::Chunks<'_, u8> {
    let mut lens = OVERHEAD..payload.len();
    let len = lens.find(|len| all_follow(payload, *len)).unwrap_or(payload.len());
    payload.chunks(len.max(1))
}

/// Whether the payload consists of datagrams of this length, which one sender has sent in succession.
fn all_follow(payload: &[u8], len: usize) -> bool {
    let mut pairs = payload.chunks(len).zip(payload.chunks(len).skip(1));
    pairs.all(|(one, next)| follows(one, next) == Some(true))
}

/// Whether `next` is the datagram that the sender of `one` sent right after it. `None` if one of them is too short for
/// a header.
fn follows(one: &[u8], next: &[u8]) -> Option<bool> {
    let counter = |bytes: &[u8]| Some(u32::from_le_bytes(bytes.get(COUNTER)?.try_into().ok()?));
    let same = one.get(..2)? == next.get(..2)? && one.get(SENDER)? == next.get(SENDER)?;
    Some(same && counter(next)? == counter(one)?.wrapping_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a datagram of this length with a sender and a packet counter.
    fn datagram(len: usize, sender: u8, counter: u32) -> Vec<u8> {
        let mut bytes = vec![0xb7, 1];
        bytes.resize(len, 0);
        bytes[SENDER].fill(sender);
        bytes[COUNTER].copy_from_slice(&counter.to_le_bytes());
        bytes
    }

    #[test]
    fn messages_are_divided_where_datagrams_begin() {
        let cases = [
            (vec![datagram(60, 1, 7)], vec![60], "one datagram"),
            (vec![datagram(60, 1, 7), datagram(60, 1, 8), datagram(44, 1, 9)], vec![60, 60, 44], "a shorter last one"),
            (vec![datagram(60, 1, u32::MAX), datagram(60, 1, 0)], vec![60, 60], "the counter begins again"),
            (vec![datagram(60, 1, 7), datagram(60, 2, 8)], vec![120], "another sender"),
            (vec![datagram(60, 1, 7), datagram(60, 1, 9)], vec![120], "not in succession"),
        ];
        for (parts, expected, why) in cases {
            let payload = parts.concat();
            let lens: Vec<usize> = datagrams(&payload).map(<[u8]>::len).collect();
            assert_eq!(lens, expected, "{why}");
        }
        assert_eq!(datagrams(&[]).count(), 0);
    }
}
