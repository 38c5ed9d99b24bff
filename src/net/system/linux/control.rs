//! Reads the control messages that the kernel delivers together with a datagram, and writes the control message that
//! makes the kernel divide a message into datagrams.
//!
//! ```text
//!  0  length of header and data, usize    8  level i32   12  kind i32   16  data, padded to 8 bytes
//!  On 32-bit systems the offsets are 0, 4, 8 and 12, and the data is padded to 4 bytes.
//! ```

use core::mem::offset_of;
use libc::{c_int, cmsghdr, sock_extended_err, sockaddr_in6};

use super::Failure;
use super::name::RawName;

/// The option `SO_RXQ_OVFL`, which `libc` does not name for Linux: with it, each received datagram reports how many the
/// kernel dropped before it.
pub(super) const SO_RXQ_OVFL: c_int = if cfg!(any(target_arch = "sparc", target_arch = "sparc64")) { 0x24 } else { 40 };

/// The room for the ancillary data of a received message, in words of 64 bits: two words for a header and one for a
/// value. There are two values: the number of dropped datagrams, and the length of the datagrams that the kernel has
/// joined. Two words are spare.
pub(super) type Control = [u64; 8];
/// The room for the ancillary data of an error, in words of 64 bits. It holds a header, the description of the error
/// and the address of the host that reported it. Some words are spare.
pub(super) type ErrorControl = [u64; 32];

const WORD: usize = size_of::<usize>();
const HEADER: usize = WORD + 8;

const _: () = {
    assert!(HEADER == size_of::<cmsghdr>() && WORD == offset_of!(cmsghdr, cmsg_level));
    assert!(2 * (HEADER + size_of::<u64>()) <= size_of::<Control>(), "there is room for two numbers");
    let error = size_of::<sock_extended_err>() + size_of::<sockaddr_in6>();
    assert!(HEADER + error <= size_of::<ErrorControl>(), "there is room for an error and the host that reports it");
    assert!(offset_of!(sock_extended_err, ee_origin) == 4 && offset_of!(sock_extended_err, ee_info) == 8);
};

/// Returns the control messages in the first `len` bytes of `words`, as level, kind and data. Ends before the first
/// malformed message.
fn messages<const N: usize>(words: &[u64; N], len: usize) -> Messages<'_> {
    use zerocopy::IntoBytes;
    let bytes = words.as_bytes();
    Messages { rest: bytes.get(..len).unwrap_or(bytes) }
}

struct Messages<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Messages<'a> {
    type Item = (i32, i32, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        let (header, _) = self.rest.split_first_chunk::<HEADER>()?;
        let (len, kinds) = header.split_first_chunk::<WORD>()?;
        let len = usize::from_ne_bytes(*len);
        let data = self.rest.get(HEADER..len)?;
        self.rest = self.rest.get(len.next_multiple_of(WORD)..).unwrap_or_default();
        Some((int(kinds, 0)?, int(kinds, 4)?, data))
    }
}

fn int(bytes: &[u8], at: usize) -> Option<i32> {
    bytes.get(at..)?.first_chunk::<4>().map(|b| i32::from_ne_bytes(*b))
}

/// Returns how many datagrams the kernel has dropped since the socket was made, because its buffer was full
/// (`SO_RXQ_OVFL`).
pub(super) fn drops<const N: usize>(control: &[u64; N], len: usize) -> Option<u32> {
    messages(control, len).find_map(|(level, kind, data)| {
        let ours = level == libc::SOL_SOCKET && kind == SO_RXQ_OVFL;
        ours.then(|| int(data, 0)).flatten().map(|n| n as u32)
    })
}

/// Returns the length of the datagrams in a received message, if the kernel has joined several (`UDP_GRO`). The last
/// one may be shorter.
pub(super) fn segment_length<const N: usize>(control: &[u64; N], len: usize) -> Option<usize> {
    messages(control, len).find_map(|(level, kind, data)| {
        let ours = (level, kind) == (libc::SOL_UDP, libc::UDP_GRO);
        ours.then(|| int(data, 0)).flatten().and_then(|len| usize::try_from(len).ok()).filter(|len| *len > 0)
    })
}

/// A control message with the length of the segments into which the kernel divides a message (`UDP_SEGMENT`). Each
/// segment becomes a datagram.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(super) struct SegmentLength {
    /// The length of this header and of the segment length after it, in bytes.
    len: usize,
    level: i32,
    kind: i32,
    /// The length of a segment in bytes, and padding.
    segment: [u16; WORD / 2],
}

const _: () = assert!(size_of::<SegmentLength>() == HEADER + WORD, "the padding is explicit");

impl SegmentLength {
    pub(super) const fn of(segment: usize) -> Self {
        let mut data = [0; WORD / 2];
        data[0] = segment as u16;
        Self { len: HEADER + size_of::<u16>(), level: libc::SOL_UDP, kind: libc::UDP_SEGMENT, segment: data }
    }
}

/// The length of the headers of IP and UDP together, in bytes.
const HEADERS_V4: usize = 20 + 8;
const HEADERS_V6: usize = 40 + 8;

/// Reads one entry of the error queue (`IP_RECVERR`): the destination of the datagram that failed, and the description
/// of the error.
///
/// The description is `errno u32, origin u8, type u8, code u8, 0 u8, info u32, ...`. `ECONNREFUSED` says something
/// about the peer only if the origin is ICMP. For a datagram that was too long, `info` is the MTU of the path or of
/// this host's own interface.
pub(super) fn failure<const N: usize>(name: &RawName, name_len: usize, control: &[u64; N], len: usize) -> Failure {
    let description = messages(control, len).find_map(|(level, kind, data)| {
        let ours =
            (level, kind) == (libc::SOL_IP, libc::IP_RECVERR) || (level, kind) == (libc::SOL_IPV6, libc::IPV6_RECVERR);
        ours.then_some(data)
    });
    let (Some(to), Some(data)) = (name.get(name_len), description) else { return Failure::Other };
    let icmp = matches!(data.get(4), Some(&(libc::SO_EE_ORIGIN_ICMP | libc::SO_EE_ORIGIN_ICMP6)));
    match (int(data, 0), int(data, 8)) {
        (Some(libc::ECONNREFUSED), _) if icmp => Failure::NobodyListens(to),
        (Some(libc::EMSGSIZE), Some(mtu @ 1..)) => {
            let headers = if to.is_ipv4() { HEADERS_V4 } else { HEADERS_V6 };
            Failure::TooLong(to.ip(), (mtu as usize).saturating_sub(headers))
        }
        _ => Failure::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::SocketAddr;
    use zerocopy::IntoBytes;

    /// Returns control messages as the kernel would write them, and their length.
    fn control(parts: &[(i32, i32, &[u8])]) -> ([u64; 32], usize) {
        let mut words = [0_u64; 32];
        let mut at = 0;
        for (level, kind, data) in parts {
            let bytes = &mut words.as_mut_bytes()[at..];
            bytes[..WORD].copy_from_slice(&(HEADER + data.len()).to_ne_bytes());
            bytes[WORD..WORD + 4].copy_from_slice(&level.to_ne_bytes());
            bytes[WORD + 4..HEADER].copy_from_slice(&kind.to_ne_bytes());
            bytes[HEADER..HEADER + data.len()].copy_from_slice(data);
            at += (HEADER + data.len()).next_multiple_of(WORD);
        }
        (words, at)
    }

    fn description(errno: i32, origin: u8) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..4].copy_from_slice(&errno.to_ne_bytes());
        bytes[4] = origin;
        bytes
    }

    #[test]
    fn the_drop_count_may_come_last() {
        let (words, len) = control(&[(1, 2, &[7; 5]), (libc::SOL_SOCKET, SO_RXQ_OVFL, &9_u32.to_ne_bytes())]);
        assert_eq!(drops(&words, len), Some(9));
        assert_eq!(drops(&words, 0), None);
    }

    #[test]
    fn the_segment_length_may_come_with_the_drop_count() {
        let segments = 1_200_i32.to_ne_bytes();
        let (words, len) = control(&[
            (libc::SOL_SOCKET, SO_RXQ_OVFL, &9_u32.to_ne_bytes()),
            (libc::SOL_UDP, libc::UDP_GRO, &segments),
        ]);
        assert_eq!((drops(&words, len), segment_length(&words, len)), (Some(9), Some(1_200)));
        let (words, len) = control(&[(libc::SOL_UDP, libc::UDP_GRO, &0_i32.to_ne_bytes())]);
        assert_eq!(segment_length(&words, len), None, "a length of 0 would never end");
    }

    #[test]
    fn malformed_messages_are_ignored() {
        let (mut words, len) = control(&[(libc::SOL_SOCKET, SO_RXQ_OVFL, &9_u32.to_ne_bytes())]);
        for cut in 0..HEADER + 4 {
            assert_eq!(drops(&words, cut), None, "{cut}");
        }
        for senseless in [0, 1, HEADER as u64 - 1, u64::MAX] {
            words[0] = senseless;
            assert_eq!(drops(&words, len), None, "{senseless}");
        }
    }

    #[test]
    fn the_path_mtu_excludes_headers() {
        for (to, origin, level, kind, payload) in [
            ("10.0.0.1:9", 2, libc::SOL_IP, libc::IP_RECVERR, 1_472),
            ("[fd00::1]:9", 3, libc::SOL_IPV6, libc::IPV6_RECVERR, 1_452),
            // An error that this host's own interface raises has no port.
            ("10.0.0.1:0", 1, libc::SOL_IP, libc::IP_RECVERR, 1_472),
        ] {
            let to: SocketAddr = to.parse().expect("an address");
            let (name, name_len) = RawName::new(to);
            let mut said = description(libc::EMSGSIZE, origin);
            said[8..12].copy_from_slice(&1_500_u32.to_ne_bytes());
            let (words, len) = control(&[(level, kind, &said)]);
            assert_eq!(failure(&name, name_len, &words, len), Failure::TooLong(to.ip(), payload), "{to}");
        }
    }

    #[test]
    fn only_icmp_reports_closed_ports() {
        let to: SocketAddr = "127.0.0.1:9".parse().expect("an address");
        let (name, name_len) = RawName::new(to);
        let refused = libc::ECONNREFUSED;
        let cases = [
            (libc::SOL_IP, libc::IP_RECVERR, refused, 2, Failure::NobodyListens(to), "ICMP"),
            (libc::SOL_IPV6, libc::IPV6_RECVERR, refused, 3, Failure::NobodyListens(to), "ICMPv6"),
            (libc::SOL_IP, libc::IP_RECVERR, refused, 1, Failure::Other, "raised by this host"),
            (libc::SOL_IP, libc::IP_RECVERR, libc::EHOSTUNREACH, 2, Failure::Other, "host unreachable"),
            (libc::SOL_IP, libc::IP_RECVERR, libc::EMSGSIZE, 2, Failure::Other, "too long, but without the MTU"),
            (libc::SOL_SOCKET, libc::IP_RECVERR, refused, 2, Failure::Other, "another level"),
        ];
        for (level, kind, errno, origin, expected, because) in cases {
            let (words, len) = control(&[(level, kind, &description(errno, origin))]);
            assert_eq!(failure(&name, name_len, &words, len), expected, "{because}");
            assert_eq!(failure(&name, 0, &words, len), Failure::Other, "{because}, without an address");
        }
    }
}
