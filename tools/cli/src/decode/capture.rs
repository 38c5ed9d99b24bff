//! Reads packet captures while they are being written: pcap (as `tcpdump -w` writes it) and pcapng (Wireshark's
//! format).

use std::collections::VecDeque;
use std::io::{Cursor, Read};
use std::time::Duration;

use bruit_agent::terminal::failure::{Code, Failure};
use pcap_parser::traits::{PcapNGPacketBlock, PcapReaderIterator};
use pcap_parser::{Block, PcapBlockOwned, PcapError};

use super::Found;
use super::layers::{self, Link};
use super::segments;

/// The four possible beginnings of a pcap file. They tell the byte order of the file, and whether its timestamps are in
/// microseconds or nanoseconds.
const PCAP: [[u8; 4]; 4] =
    [[0xd4, 0xc3, 0xb2, 0xa1], [0xa1, 0xb2, 0xc3, 0xd4], [0x4d, 0x3c, 0xb2, 0xa1], [0xa1, 0xb2, 0x3c, 0x4d]];
/// The first four bytes of a pcapng file.
const PCAPNG: [u8; 4] = [0x0a, 0x0d, 0x0d, 0x0a];
/// The length of a pcap file's header.
const PCAP_HEADER: usize = 24;
/// The longest section header that is accepted. Wireshark's has about 200 bytes.
const SECTION_HEADER_MAX: usize = 64 << 10;
/// The last second of the year 9999, since the Unix epoch. Later times have no usual spelling.
const LAST_SECOND: u64 = 253_402_300_799;
/// The type of the blocks with a packet in early pcapng files.
const OBSOLETE_PACKET: u32 = 2;
/// The length of a pcapng block without a body: its type, and its length at both ends.
const BLOCK_MIN: u32 = 12;
/// The most interfaces in one section of a capture.
const INTERFACES_MAX: usize = 4_096;
/// The size of the read buffer. It holds the longest packet that tcpdump and Wireshark capture, and a section header.
const BUFFER: usize = 512 << 10;

/// A packet capture that is being read.
pub struct Capture {
    reader: Box<dyn PcapReaderIterator>,
    section: Section,
    port: Option<u16>,
    /// The datagrams of the last packet that have not been returned yet.
    ready: VecDeque<Found>,
    /// How many packets contained no datagram of bruit.
    pub skipped: usize,
}

/// The section of the capture that is being read. A pcap file has one section, and a pcapng file may have several.
#[derive(Default)]
struct Section {
    /// The interfaces that the section has described so far.
    interfaces: Vec<Interface>,
    /// The byte order of a pcapng section. `None` in a pcap file, and before the first section header.
    order: Option<ByteOrder>,
}

#[derive(Clone, Copy)]
enum ByteOrder {
    Little,
    Big,
}

/// An interface on which packets were captured.
#[derive(Clone, Copy)]
struct Interface {
    link_type: u16,
    /// The clock of the timestamps: the number of ticks in a second, and the seconds to add to each timestamp.
    clock: (u64, i64),
}

struct Packet<'a> {
    /// The interface, if the capture describes it.
    interface: Option<Interface>,
    /// The timestamp, in ticks of the interface's clock.
    ticks: Option<u64>,
    frame: &'a [u8],
}

/// Whether a file that begins with these bytes is a packet capture.
pub fn is_capture(magic: [u8; 4]) -> bool {
    magic == PCAPNG || PCAP.contains(&magic)
}

impl Capture {
    /// Reads the header of a capture. Its first four bytes have been read already and are passed as `magic`. With
    /// `port`, only packets from or to that port are returned.
    ///
    /// # Errors
    /// [`Code::Failed`] if the header is cut off or not valid.
    pub fn open(magic: [u8; 4], mut input: Box<dyn Read + Send>, port: Option<u16>) -> Result<Self, Failure> {
        // The parser expects the whole header from its first read, but a pipe may deliver it in pieces. So read the
        // header first.
        let mut header = magic.to_vec();
        fill(&mut header, &mut input, if magic == PCAPNG { 12 } else { PCAP_HEADER })?;
        if let (PCAPNG, &[_, _, _, _, a, b, c, d, order, ..]) = (magic, &header[..]) {
            let len = if order == 0x4d { u32::from_le_bytes([a, b, c, d]) } else { u32::from_be_bytes([a, b, c, d]) };
            let len = usize::try_from(len).ok().filter(|len| *len <= SECTION_HEADER_MAX);
            fill(&mut header, &mut input, len.ok_or_else(|| damaged(0))?)?;
        }
        let reader = pcap_parser::create_reader(BUFFER, Cursor::new(header).chain(input)).map_err(|_| damaged(0))?;
        Ok(Self { reader, section: Section::default(), port, ready: VecDeque::new(), skipped: 0 })
    }

    /// Returns the next datagram as soon as its packet has arrived, or `None` at the end of the capture.
    ///
    /// # Errors
    /// [`Code::Failed`] if the capture is cut off or damaged, with the offset in the message, or if the link types of
    /// all its interfaces are unknown.
    pub fn next(&mut self) -> Result<Option<Found>, Failure> {
        loop {
            if let Some(found) = self.ready.pop_front() {
                return Ok(Some(found));
            }
            let at = self.reader.consumed();
            if self.section.has_impossible_length(self.reader.data()) {
                return Err(damaged(at));
            }
            let (len, found) = match self.reader.next() {
                Ok((len, block)) => match packet(&block, &mut self.section) {
                    Some(packet) => (len, Some(packet.datagrams(&self.section.interfaces, self.port)?)),
                    None => (len, None),
                },
                Err(PcapError::Eof) => return Ok(None),
                Err(PcapError::Incomplete(_)) => {
                    self.reader.refill().map_err(|_| damaged(at))?;
                    continue;
                }
                Err(PcapError::UnexpectedEof) => return Err(cut_off(at)),
                Err(_) => return Err(damaged(at)),
            };
            self.reader.consume(len);
            if self.section.interfaces.len() > INTERFACES_MAX {
                let cause = format!("the capture describes more than {INTERFACES_MAX} interfaces at byte {at}");
                return Err(Failure::new(Code::Failed, cause).advise("capture on fewer interfaces, or with `-i any`"));
            }
            match found {
                Some(found) if found.is_empty() => self.skipped += 1,
                Some(found) => self.ready = found,
                None => {}
            }
        }
    }
}

impl Section {
    /// Reads a number of a pcapng block. Returns `None` in a pcap file.
    fn number(&self, bytes: [u8; 4]) -> Option<u32> {
        Some(match self.order? {
            ByteOrder::Little => u32::from_le_bytes(bytes),
            ByteOrder::Big => u32::from_be_bytes(bytes),
        })
    }

    /// Whether `bytes` begin with a pcapng block that claims to be shorter than any block can be. The parser omits this
    /// check for one type of block, and then panics in a build with overflow checks.
    fn has_impossible_length(&self, bytes: &[u8]) -> bool {
        // A section header has a byte order of its own, and the parser checks its length.
        let len = bytes.get(4..).and_then(<[u8]>::first_chunk).filter(|_| !bytes.starts_with(&PCAPNG));
        len.and_then(|len| self.number(*len)).is_some_and(|len| len < BLOCK_MIN)
    }
}

/// Reads until `header` has `len` bytes.
fn fill(header: &mut Vec<u8>, input: &mut impl Read, len: usize) -> Result<(), Failure> {
    let missing = len.saturating_sub(header.len()) as u64;
    input.take(missing).read_to_end(header).map_err(|error| super::unreadable(&error))?;
    if header.len() < len { Err(cut_off(header.len())) } else { Ok(()) }
}

fn cut_off(at: usize) -> Failure {
    Failure::new(Code::Failed, format_args!("the capture is cut off at byte {at}"))
}

fn damaged(at: usize) -> Failure {
    Failure::new(Code::Failed, format_args!("the capture is damaged at byte {at}"))
        .advise("`tcpdump -r IN -w OUT` saves the readable part")
}

/// Returns the packet in a block of the capture, or `None` if the block has no packet. If the block begins a
/// section or describes an interface, updates `section`.
fn packet<'a>(block: &'a PcapBlockOwned<'_>, section: &mut Section) -> Option<Packet<'a>> {
    let interfaces = &mut section.interfaces;
    match block {
        PcapBlockOwned::LegacyHeader(header) => {
            let per_second = if header.is_nanosecond_precision() { 1_000_000_000 } else { 1_000_000 };
            // Only the lower half of the field is the link type. The upper half gives the length of a checksum after
            // each frame, which can be ignored.
            let link_type = (header.network.0 & 0xffff) as u16;
            interfaces.push(Interface { link_type, clock: (per_second, 0) });
            None
        }
        PcapBlockOwned::Legacy(packet) => {
            let interface = *interfaces.first()?;
            let ticks = u64::from(packet.ts_sec) * interface.clock.0 + u64::from(packet.ts_usec);
            Some(Packet { interface: Some(interface), ticks: Some(ticks), frame: packet.data })
        }
        PcapBlockOwned::NG(Block::SectionHeader(header)) => {
            interfaces.clear();
            section.order = Some(if header.big_endian() { ByteOrder::Big } else { ByteOrder::Little });
            None
        }
        PcapBlockOwned::NG(Block::InterfaceDescription(description)) => {
            let link_type = description.linktype.0 as u16;
            let clock = (description.ts_resolution().unwrap_or_default(), description.ts_offset());
            interfaces.push(Interface { link_type, clock });
            None
        }
        PcapBlockOwned::NG(Block::EnhancedPacket(packet)) => {
            let ticks = u64::from(packet.ts_high) << 32 | u64::from(packet.ts_low);
            let interface = interfaces.get(packet.if_id as usize).copied();
            Some(Packet { interface, ticks: Some(ticks), frame: packet.packet_data() })
        }
        PcapBlockOwned::NG(Block::SimplePacket(packet)) => {
            Some(Packet { interface: interfaces.first().copied(), ticks: None, frame: packet.packet_data() })
        }
        PcapBlockOwned::NG(Block::Unknown(block)) => {
            // The parser reads the type of an unknown block as little-endian in every section.
            let block_type = section.number(block.block_type.to_le_bytes())?;
            // The parser does not decode obsolete packet blocks, so their packets are counted as skipped.
            (block_type == OBSOLETE_PACKET).then_some(Packet { interface: None, ticks: None, frame: &[] })
        }
        PcapBlockOwned::NG(_) => None,
    }
}

impl Packet<'_> {
    /// Returns the datagrams in this packet that belong to bruit. A packet that was captured on the host of its sender
    /// may contain several, because a node can leave it to the network device to divide a message into datagrams. Skips
    /// a packet whose link type is unknown. If the link types of all interfaces in the capture are unknown, returns an
    /// error instead.
    fn datagrams(&self, interfaces: &[Interface], port: Option<u16>) -> Result<VecDeque<Found>, Failure> {
        let Some(interface) = self.interface else { return Ok(VecDeque::new()) };
        let Some(link) = Link::from_code(interface.link_type) else {
            if interfaces.iter().any(|other| Link::from_code(other.link_type).is_some()) {
                return Ok(VecDeque::new());
            }
            let code = interface.link_type;
            let cause = format!("the capture's link type, {code}, is not known");
            return Err(Failure::new(Code::Failed, cause)
                .advise("capture on Ethernet, Linux cooked (`-i any`), BSD loopback or raw IP"));
        };
        let Some(payload) = layers::bruit_payload(link, self.frame, port) else { return Ok(VecDeque::new()) };
        let time = self.ticks.and_then(|ticks| interface.time(ticks));
        let found = |bytes: &[u8]| Found { bytes: bytes.to_vec(), route: Some(payload.route), time, missing: 0 };
        let mut all: VecDeque<Found> = segments::datagrams(payload.bytes).map(found).collect();
        if let Some(last) = all.back_mut() {
            last.missing = payload.missing;
        }
        Ok(all)
    }
}

impl Interface {
    /// Converts a timestamp to the time since the Unix epoch. Returns `None` if it cannot be printed.
    fn time(self, ticks: u64) -> Option<Duration> {
        let (per_second, offset) = self.clock;
        let seconds =
            ticks.checked_div(per_second)?.checked_add_signed(offset).filter(|second| *second <= LAST_SECOND)?;
        let nanos = u128::from(ticks % per_second) * 1_000_000_000 / u128::from(per_second);
        Some(Duration::new(seconds, u32::try_from(nanos).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A raw IPv4 packet from 127.0.0.1:4100 to 127.0.0.2:4101 with the payload b7 07.
    const PACKET: [u8; 30] = [
        0x45, 0, 0, 30, 0, 0, 0, 0, 64, 17, 0, 0, 127, 0, 0, 1, 127, 0, 0, 2, 0x10, 0x04, 0x10, 0x05, 0, 10, 0, 0,
        0xb7, 7,
    ];
    /// The link type of raw IP.
    const RAW: u32 = 101;

    type Number = fn(u32) -> [u8; 4];

    /// Returns a pcap file with one packet. `number` writes integers in the byte order of the file, and `link` is the
    /// link type in the file's header.
    fn pcap(number: Number, link: u32, packet: &[u8]) -> Vec<u8> {
        let len = packet.len() as u32;
        let version = 2;
        let fields = [0xa1b2_c3d4, version, 0, 0, 65_535, link, 7, 250, len, PACKET.len() as u32];
        [fields.map(number).concat(), packet.to_vec()].concat()
    }

    /// Returns a pcapng file with one packet from each of two interfaces. One interface has an unknown link type. The
    /// other one has raw IP and timestamps in nanoseconds.
    fn pcapng(number: Number) -> Vec<u8> {
        let block = |kind: u32, body: &[u8]| {
            let len = number(12 + body.len() as u32);
            [&number(kind)[..], &len, body, &len].concat()
        };
        let shorts = |a: u32, b: u32| if number(1)[0] == 1 { number(a | b << 16) } else { number(a << 16 | b) };
        let header = [number(0x1a2b_3c4d), shorts(1, 0), [0xff; 4], [0xff; 4]].concat();
        let interface = |link: u32, options: &[u8]| [&shorts(link, 0)[..], &number(0), options].concat();
        let nanoseconds = [shorts(9, 1), [9, 0, 0, 0], [0; 4]].concat();
        let packet = |interface: u32| {
            let ticks: u64 = 7_000_250_000;
            let fields = [interface, (ticks >> 32) as u32, ticks as u32, 30, 30].map(number).concat();
            [&fields[..], &PACKET, &[0, 0]].concat()
        };
        [
            block(0x0a0d_0d0a, &header),
            block(1, &interface(147, &[])),
            block(1, &interface(RAW, &nanoseconds)),
            block(6, &packet(0)),
            block(6, &packet(1)),
        ]
        .concat()
    }

    /// Reads a file a few bytes at a time, as a pipe may deliver it.
    fn read(file: &[u8], port: Option<u16>) -> Result<(Vec<Found>, usize), String> {
        struct Pieces(Cursor<Vec<u8>>);
        impl Read for Pieces {
            fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
                let len = into.len().min(7);
                self.0.read(&mut into[..len])
            }
        }
        let magic = *file.first_chunk().expect("a magic number");
        let rest = Box::new(Pieces(Cursor::new(file[4..].to_vec())));
        let mut capture = Capture::open(magic, rest, port).map_err(|failure| failure.cause)?;
        let found = std::iter::from_fn(|| capture.next().map_err(|failure| failure.cause).transpose());
        let found = found.collect::<Result<_, _>>()?;
        Ok((found, capture.skipped))
    }

    #[test]
    fn both_formats_and_byte_orders_are_read() {
        for number in [u32::to_le_bytes as Number, u32::to_be_bytes] {
            for (file, others) in [(pcap(number, RAW, &PACKET), 0), (pcapng(number), 1)] {
                let (found, skipped) = read(&file, None).expect("a capture");
                assert_eq!((found.len(), skipped), (1, others));
                assert_eq!((&found[0].bytes[..], found[0].missing), (&[0xb7, 7][..], 0));
                assert_eq!(found[0].time, Some(Duration::new(7, 250_000)));
                let route = found[0].route.map(|(from, to)| (from.to_string(), to.to_string()));
                assert_eq!(route, Some(("127.0.0.1:4100".to_owned(), "127.0.0.2:4101".to_owned())));
            }
        }
    }

    #[test]
    fn frame_check_sequences_are_dropped() {
        let stated = 0x4400_0000 | RAW;
        let with_sequence = [&PACKET[..], &[1, 2, 3, 4]].concat();
        let (found, _) = read(&pcap(u32::to_le_bytes, stated, &with_sequence), None).expect("a capture");
        assert_eq!((&found[0].bytes[..], found[0].missing), (&[0xb7, 7][..], 0));
    }

    #[test]
    fn skipped_packets_and_missing_bytes_are_counted() {
        let (found, skipped) = read(&pcap(u32::to_le_bytes, RAW, &PACKET), Some(9)).expect("a capture");
        assert_eq!((found.len(), skipped), (0, 1));
        let (found, _) = read(&pcap(u32::to_le_bytes, RAW, &PACKET[..29]), None).expect("a capture");
        assert_eq!((&found[0].bytes[..], found[0].missing), (&[0xb7][..], 1));
    }

    #[test]
    fn packets_without_interface_are_counted() {
        let mut file = pcapng(u32::to_le_bytes);
        // The last block is the packet that can be read. Its interface becomes the third one, which does not exist.
        let interface = file.len() - 64 + 8;
        file[interface] = 2;
        let (found, skipped) = read(&file, None).expect("a capture");
        assert_eq!((found.len(), skipped), (0, 2));
    }

    #[test]
    fn obsolete_packets_are_counted() {
        for number in [u32::to_le_bytes as Number, u32::to_be_bytes] {
            let file = [pcapng(number), [2, 12, 12].map(number).concat()].concat();
            let (found, skipped) = read(&file, None).expect("a capture");
            assert_eq!((found.len(), skipped), (1, 2));
        }
    }

    #[test]
    fn block_types_follow_the_byte_order_of_their_section() {
        let (little, big) = (u32::to_le_bytes as Number, u32::to_be_bytes as Number);
        // In the other byte order, this type would be that of an obsolete packet.
        let section =
            |number: Number| [pcapng(number), [OBSOLETE_PACKET.swap_bytes(), 12, 12].map(number).concat()].concat();
        for (first, second) in [(little, big), (big, little)] {
            let (found, skipped) = read(&[section(first), section(second)].concat(), None).expect("a capture");
            assert_eq!((found.len(), skipped), (2, 2));
        }
    }

    #[test]
    fn too_short_blocks_are_refused() {
        // All types of blocks that the parser knows, except the section header, and one that it does not know.
        let types = [1, 3, 4, 5, 6, 9, 10, 0xbad, 0x4000_0bad, 0x8000_0001, 77];
        for number in [u32::to_le_bytes as Number, u32::to_be_bytes] {
            let whole = pcapng(number);
            for (block_type, len) in types.into_iter().flat_map(|t| (0..BLOCK_MIN).map(move |len| (t, len))) {
                let file = [&whole[..], &number(block_type), &number(len), &[0; 32]].concat();
                let said = read(&file, None).expect_err("damaged");
                assert_eq!(said, format!("the capture is damaged at byte {}", whole.len()), "{block_type}, {len}");
            }
        }
    }

    #[test]
    fn times_without_spelling_are_left_out() {
        let interface = |offset| Interface { link_type: 1, clock: (1, offset) };
        assert_eq!(interface(-1).time(LAST_SECOND + 1), Some(Duration::from_secs(LAST_SECOND)));
        for (offset, ticks) in [(0, LAST_SECOND + 1), (0, u64::MAX), (i64::MAX, u64::MAX), (-1, 0)] {
            assert_eq!(interface(offset).time(ticks), None);
        }
    }

    #[test]
    fn unreadable_captures_are_refused() {
        for whole in [pcap(u32::to_le_bytes, RAW, &PACKET), pcapng(u32::to_le_bytes)] {
            for len in [5, 23, 30, whole.len() - 1] {
                let said = read(&whole[..len], None).expect_err("cut off");
                assert!(said.starts_with("the capture is cut off at byte"), "{len}: {said}");
            }
        }
        let said = read(&pcap(u32::to_le_bytes, 147, &PACKET), None).expect_err("no link that is known");
        assert_eq!(said, "the capture's link type, 147, is not known");
    }
}
