//! The frame of a datagram: the header, its extension for introductions, and the checksum or the seal.
//!
//! ```text
//!  0  magic u8 = 0xb7        12  sender's boot id, low half u32      36  [INTRO] sender's boot id, high half u32
//!  1  version u8 = 1         16  sender's node id u64                40  [INTRO] packet counter, high half u32
//!  2  suite u8               24  packet counter, low half u32        ..  sections
//!  3  key id u8              28  membership fingerprint u32          -8  XXH3-64 of all before, seeded
//!  4  flags u8               32  rumors' fingerprint u16
//!  5  event loop u8          34  state fingerprint u16
//!  6  receiver's boot id, low 16 bits (0 if any instance may accept the datagram)
//!  8  cluster key, low half u32
//! ```
//! The event loop is 0 unless the receiver has several, and another one than the first shall get the datagram.
//! Fields marked INTRO are present only if bit 0 of the flags is set. The suite says how datagrams are protected. In
//! suite 0, there is a checksum and no encryption, and the key id is 0. In suite 1, the sections are encrypted, and a
//! salt and a tag are in the place of the checksum (see below).
//!
//! The checksum's seed covers values that both sides know and that are not sent in full: the cluster key, both boot ids
//! and the high half of the packet counter. Each instance of a node (one run of a process under its name) has its own
//! boot id. So a datagram for another instance of the receiver, from another instance of the sender or from another
//! cluster fails the checksum, even if the short tags in the header happen to match.
//!
//! A sealed datagram (suite 1) has its sections encrypted, and a salt and a tag in place of the checksum:
//!
//! ```text
//!  0                36          44                              len-24  len-16     len
//!  +----------------+-----------+---------+---------+- - - - - -+-------+----------+
//!  | header         | extension | section | section |           | salt  | tag      |
//!  +----------------+-----------+---------+---------+- - - - - -+-------+----------+
//!    authenticated                encrypted and authenticated
//! ```
//! The key says which cipher is used. The nonce is made of the sender's boot id, its whole packet counter and the salt.
//! The boot id is random and the counter never repeats, so one key serves all senders. The tag also covers the cluster
//! key and both boot ids, which both sides know and nobody sends in full.

use core::mem::{offset_of, size_of};

use xxhash_rust::xxh3::xxh3_64_with_seed;
use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::seal::{Key, KeyId, Nonce, Salt, TAG_LEN};
use crate::types::{BootId, ClusterKey, DropReason, NodeId};

/// The first byte of every datagram.
pub const MAGIC: u8 = 0xb7;
/// The version of the layout of headers. A [profile](crate::wire::Profile) has the version of the protocol.
pub const VERSION: u8 = 1;
/// Protection suite 0: datagrams are not encrypted, and a checksum (XXH3-64) shows damage. It detects accidents, not
/// attacks: anybody who can send into the network can forge these datagrams.
pub const SUITE_PLAIN: u8 = 0;
/// Protection suite 1: datagrams are encrypted and authenticated (*sealed*). The key decides which cipher is used.
pub const SUITE_SEALED: u8 = 1;
/// Flag: the header has an extension with the high halves of the sender's boot id and packet counter.
pub const FLAG_INTRO: u8 = 1;
/// Flag: the datagram is bound to one run of the receiver's process, whose boot id is part of the checksum's seed.
pub const FLAG_BOUND: u8 = 2;

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy)]
#[repr(C)]
struct RawHeader {
    magic: u8,
    version: u8,
    suite: u8,
    key_id: u8,
    flags: u8,
    event_loop: u8,
    receiver: U16,
    cluster: U32,
    boot: U32,
    sender: U64,
    counter: U32,
    membership: U32,
    rumors: U16,
    state: U16,
}

impl RawHeader {
    /// Returns the fields. `is_bound` is the flag [`FLAG_BOUND`], and `intro` is the extension of the header.
    fn get(&self, is_bound: bool, intro: Option<(u32, u32)>) -> Header {
        Header {
            cluster: self.cluster.get(),
            sender: NodeId::from_u64(self.sender.get()),
            boot_tag: self.boot.get(),
            intro,
            receiver: is_bound.then(|| self.receiver.get()),
            counter: self.counter.get(),
            membership: self.membership.get(),
            rumors: self.rumors.get(),
            state: self.state.get(),
        }
    }
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy)]
#[repr(C)]
struct RawIntro {
    boot_high: U32,
    counter_high: U32,
}

const HEADER: usize = size_of::<RawHeader>();
const INTRO: usize = size_of::<RawIntro>();
const CHECK: usize = 8;
const SEAL: usize = Salt::LEN + TAG_LEN;

/// The offset of the header byte that says which event loop of the receiver shall get the datagram.
pub(crate) const EVENT_LOOP_AT: usize = offset_of!(RawHeader, event_loop);

/// The number of bytes that a datagram needs in addition to its sections.
pub const OVERHEAD: usize = HEADER + CHECK;
/// The number of bytes that a datagram with the sender's full boot id needs in addition to its sections.
pub const OVERHEAD_INTRO: usize = HEADER + INTRO + CHECK;
/// The number of bytes by which a datagram is longer if it is sealed: salt and tag are longer than the checksum.
pub const OVERHEAD_SEALED: usize = SEAL - CHECK;

const _: () = {
    assert!(HEADER == 36 && INTRO == 8 && align_of::<RawHeader>() == 1);
    assert!(offset_of!(RawHeader, suite) == 2 && offset_of!(RawHeader, flags) == 4);
    assert!(offset_of!(RawHeader, receiver) == 6 && offset_of!(RawHeader, cluster) == 8);
    assert!(offset_of!(RawHeader, boot) == 12 && offset_of!(RawHeader, sender) == 16);
    assert!(offset_of!(RawHeader, counter) == 24 && offset_of!(RawHeader, membership) == 28);
    assert!(offset_of!(RawHeader, rumors) == 32 && offset_of!(RawHeader, state) == 34);
    assert!(offset_of!(RawIntro, counter_high) == 4 && CHECK == size_of::<u64>());
    assert!(FLAG_INTRO & FLAG_BOUND == 0);
};

/// The header fields, which come before the sections of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The low half of the cluster key, which all nodes of a cluster share.
    pub cluster: u32,
    /// The node id of the sender.
    pub sender: NodeId,
    /// The low half of the sender's boot id, the random id of one run of a process.
    pub boot_tag: u32,
    /// The high halves of the sender's boot id and packet counter, if the datagram introduces its sender.
    pub intro: Option<(u32, u32)>,
    /// The low 16 bits of the receiver's boot id, if only this run of the receiver's process may accept the datagram.
    pub receiver: Option<u16>,
    /// The low half of the sender's packet counter, which counts all datagrams since the sender's process started.
    pub counter: u32,
    /// The low half of the sender's membership fingerprint, a hash of all members that are up. Changes that may not
    /// have reached all members yet are left out.
    pub membership: u32,
    /// 16 bits of the sender's rumor fingerprint, a hash of the rumors that it has received: the lowest ones, or the
    /// next ones if `counter` is odd.
    pub rumors: u16,
    /// 16 bits of the sender's state fingerprint, a hash of the replicated state that it holds: the lowest ones, or the
    /// next ones if `counter` is odd.
    pub state: u16,
}

impl Header {
    /// Whether the sender introduces itself to a node whose boot id it does not know, as it does with a hello.
    pub(crate) const fn is_first_contact(&self) -> bool {
        self.intro.is_some() && self.receiver.is_none()
    }

    /// Returns the 16 bits of a fingerprint that are sent in a datagram: bits 16 to 31 if the packet counter is odd,
    /// bits 0 to 15 if it is even. Two different fingerprints look equal in one of 65,536 datagrams, and hardly ever in
    /// two successive ones.
    #[must_use]
    pub const fn part(root: u64, counter: u32) -> u16 {
        (if counter % 2 == 1 { root >> 16 } else { root }) as u16
    }

    /// Returns the sender's whole boot id, if the datagram contains it.
    #[must_use]
    pub fn introduced_boot(&self) -> Option<BootId> {
        self.intro.map(|(high, _)| BootId::from_u64((u64::from(high) << 32) | u64::from(self.boot_tag)))
    }
}

/// The values that seed the checksum. Both sides know them, so they are not sent in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The key of the cluster.
    pub cluster: ClusterKey,
    /// The sender's boot id.
    pub sender: BootId,
    /// The receiver's boot id (the random id of a run of its process). It is `None` if the sender does not know this
    /// id, so that any run may accept the datagram.
    pub receiver: Option<BootId>,
    /// The high half of the sender's packet counter.
    pub counter_high: u32,
}

impl Binding {
    /// Returns the seed of the checksum: the sum of the four fields modulo 2^64. Each field except the cluster key is
    /// first multiplied by a constant of its own, a 64-bit prime of xxHash.
    #[must_use]
    pub fn seed(&self) -> u64 {
        const P1: u64 = 0x9e37_79b1_85eb_ca87;
        const P2: u64 = 0xc2b2_ae3d_27d4_eb4f;
        const P3: u64 = 0x1656_67b1_9e37_79f9;
        let receiver = self.receiver.map_or(0, BootId::as_u64);
        (self.cluster.as_u64())
            .wrapping_add(self.sender.as_u64().wrapping_mul(P1))
            .wrapping_add(receiver.wrapping_mul(P2))
            .wrapping_add(u64::from(self.counter_high).wrapping_mul(P3))
    }
}

/// A datagram with a valid header and an unverified checksum.
#[derive(Clone, Copy, Debug)]
pub struct Datagram<'a> {
    /// The header.
    pub header: Header,
    pub(super) bytes: &'a [u8],
    body_at: usize,
    /// The id of the key that has sealed the datagram; `None` if it is not sealed.
    sealed_by: Option<KeyId>,
    /// The index of the receiver's event loop that shall get the datagram.
    event_loop: u8,
}

impl<'a> Datagram<'a> {
    /// Reads the header, and checks the length, the magic byte, the version, the suite and the reserved bits.
    ///
    /// # Errors
    /// Returns the reason to drop the datagram.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, DropReason> {
        Self::parse_for(bytes, 1)
    }

    /// Does the same as [`Datagram::parse`] at a node with `loops` event loops. The datagram may be for any of them.
    pub(crate) fn parse_for(bytes: &'a [u8], loops: u8) -> Result<Self, DropReason> {
        let (raw, rest) = RawHeader::ref_from_prefix(bytes).map_err(|_| DropReason::Short)?;
        let (sealed_by, check) = match [raw.magic, raw.version, raw.suite] {
            [MAGIC, VERSION, SUITE_PLAIN] if raw.key_id == 0 => (None, CHECK),
            [MAGIC, VERSION, SUITE_SEALED] => (Some(KeyId::new(raw.key_id).ok_or(DropReason::UnknownSuite)?), SEAL),
            [magic, version, _] => return Err(reason_to_refuse(magic, version)),
        };
        if raw.flags & !(FLAG_INTRO | FLAG_BOUND) != 0 || raw.event_loop >= loops {
            return Err(DropReason::ReservedBits);
        }
        let bound = raw.flags & FLAG_BOUND != 0;
        if !bound && raw.receiver.get() != 0 {
            return Err(DropReason::ReservedBits);
        }
        let intro = if raw.flags & FLAG_INTRO == 0 {
            None
        } else {
            let (intro, _) = RawIntro::ref_from_prefix(rest).map_err(|_| DropReason::Short)?;
            Some((intro.boot_high.get(), intro.counter_high.get()))
        };
        let body_at = if intro.is_some() { HEADER + INTRO } else { HEADER };
        if bytes.len() < body_at + check {
            return Err(DropReason::Short);
        }
        Ok(Self { header: raw.get(bound, intro), bytes, body_at, sealed_by, event_loop: raw.event_loop })
    }

    /// Returns the bytes of the sections, if the datagram is not sealed and has the right checksum.
    pub(crate) fn verify(&self, binding: &Binding) -> Result<&'a [u8], DropReason> {
        if self.sealed_by.is_none()
            && let Some((covered, check)) = self.bytes.split_last_chunk::<CHECK>()
            && xxh3_64_with_seed(covered, binding.seed()) == u64::from_le_bytes(*check)
        {
            Ok(self.body())
        } else {
            Err(DropReason::Corrupt)
        }
    }

    /// Returns the length of the whole datagram in bytes.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "a datagram has a header")]
    pub const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the length in bytes that the datagram would have if it were not sealed.
    #[must_use]
    pub(crate) const fn unsealed_len(&self) -> usize {
        self.bytes.len() - if self.sealed_by.is_some() { OVERHEAD_SEALED } else { 0 }
    }

    /// Returns the id of the key that has sealed the datagram, or `None` if the datagram is not sealed.
    #[must_use]
    pub const fn sealed_by(&self) -> Option<KeyId> {
        self.sealed_by
    }

    /// Returns the index of the receiver's event loop that shall get the datagram.
    #[must_use]
    pub(crate) const fn event_loop(&self) -> u8 {
        self.event_loop
    }

    /// Returns the bytes between header and checksum, **unverified**. They are for packet analyzers, which cannot
    /// verify the checksum because they do not know the boot ids. Everything but an analyzer should use
    /// [`Datagram::open`]. If the datagram is sealed, the bytes are encrypted.
    #[must_use]
    pub fn body(&self) -> &'a [u8] {
        &self.bytes[self.body_at..self.bytes.len() - check_len(self.sealed_by)]
    }
}

/// Returns the length of the checksum, or that of salt and tag if the datagram is sealed.
pub(super) const fn check_len(sealed_by: Option<KeyId>) -> usize {
    if sealed_by.is_some() { SEAL } else { CHECK }
}

/// Returns the node id of the sender, and the low half of its packet counter, from bytes that begin with a whole header.
fn sender_and_counter(bytes: &[u8]) -> (NodeId, u32) {
    let header = RawHeader::ref_from_prefix(bytes);
    header.map_or((NodeId::from_u64(0), 0), |(raw, _)| (NodeId::from_u64(raw.sender.get()), raw.counter.get()))
}

/// Returns why a datagram is dropped that begins with these bytes, and with a suite that this build does not know.
const fn reason_to_refuse(magic: u8, version: u8) -> DropReason {
    match (magic, version) {
        (MAGIC, VERSION) => DropReason::UnknownSuite,
        (MAGIC, _) => DropReason::UnknownVersion,
        _ => DropReason::NotBruit,
    }
}

/// Changes a header that [`write()`] has written: the datagram will be sealed with the key that has this id.
pub(super) fn name_key(key: KeyId, buf: &mut [u8]) {
    buf[offset_of!(RawHeader, suite)] = SUITE_SEALED;
    buf[offset_of!(RawHeader, key_id)] = key.get();
}

/// Changes a header that [`write()`] has written: the event loop of the receiver with this index shall get the datagram.
pub(super) fn name_event_loop(index: u8, buf: &mut [u8]) {
    buf[EVENT_LOOP_AT] = index;
}

/// Writes the header of an unsealed datagram into `buf`, and returns the offset of the first section. `buf` must have
/// room for a whole datagram.
pub(super) fn write(header: &Header, buf: &mut [u8]) -> usize {
    let raw = RawHeader {
        magic: MAGIC,
        version: VERSION,
        suite: SUITE_PLAIN,
        key_id: 0,
        flags: if header.intro.is_some() { FLAG_INTRO } else { 0 }
            | if header.receiver.is_some() { FLAG_BOUND } else { 0 },
        event_loop: 0,
        receiver: header.receiver.unwrap_or(0).into(),
        cluster: header.cluster.into(),
        boot: header.boot_tag.into(),
        sender: header.sender.as_u64().into(),
        counter: header.counter.into(),
        membership: header.membership.into(),
        rumors: header.rumors.into(),
        state: header.state.into(),
    };
    buf[..HEADER].copy_from_slice(raw.as_bytes());
    let Some((boot_high, counter_high)) = header.intro else {
        return HEADER;
    };
    let intro = RawIntro { boot_high: boot_high.into(), counter_high: counter_high.into() };
    buf[HEADER..HEADER + INTRO].copy_from_slice(intro.as_bytes());
    HEADER + INTRO
}

/// Appends the checksum to the datagram `buf[..len]` and returns the total length. `seed` is [`Binding::seed`].
pub(super) fn add_checksum(buf: &mut [u8], len: usize, seed: u64) -> usize {
    let check = xxh3_64_with_seed(&buf[..len], seed);
    buf[len..len + CHECK].copy_from_slice(&check.to_le_bytes());
    len + CHECK
}

/// The bytes that the tag covers although they are not encrypted. The datagram contains the cluster key, the
/// boot ids and the packet counter only in part.
// The zeros at the end save time: AEGIS-128L works on blocks of 32 bytes, and first copies a block that is not full.
#[derive(IntoBytes, Immutable, Unaligned)]
#[repr(C)]
struct Context {
    cluster: U64,
    /// The receiver's boot id, or 0 if any instance may accept the datagram.
    receiver: U64,
    header: [u8; HEADER],
    /// The extension of the header, or the one that it would have.
    intro: [u8; INTRO],
    zeros: [u8; 4],
}

const _: () = assert!(size_of::<Context>() == 64);

/// Returns the inputs of the cipher besides the key and the sections. `header` must be whole.
fn inputs(header: &[u8], binding: &Binding, salt: Salt) -> (Nonce, Context) {
    let (sender, counter) = sender_and_counter(header);
    let nonce = Nonce {
        boot: binding.sender.as_u64(),
        counter: u64::from(binding.counter_high) << 32 | u64::from(counter),
        sender: sender.as_u64(),
        salt,
    };
    let known = RawIntro { boot_high: binding.sender.high().into(), counter_high: binding.counter_high.into() };
    let (header, intro) = header.split_first_chunk().unwrap_or((&[0; HEADER], &[]));
    let context = Context {
        cluster: binding.cluster.as_u64().into(),
        receiver: binding.receiver.map_or(0, BootId::as_u64).into(),
        header: *header,
        intro: intro.first_chunk().copied().unwrap_or(zerocopy::transmute!(known)),
        zeros: [0; 4],
    };
    (nonce, context)
}

/// Encrypts the sections of the datagram `buf[..len]`, which begin after `header_len` bytes, and appends salt and
/// tag. Returns the total length.
pub(super) fn seal(buf: &mut [u8], header_len: usize, len: usize, binding: &Binding, key: &Key, salt: Salt) -> usize {
    let (header, rest) = buf.split_at_mut(header_len);
    let (sections, rest) = rest.split_at_mut(len - header_len);
    let (nonce, context) = inputs(header, binding, salt);
    let tag = key.seal(&nonce, context.as_bytes(), sections);
    rest[..Salt::LEN].copy_from_slice(&salt.0.to_le_bytes());
    rest[Salt::LEN..SEAL].copy_from_slice(&tag);
    len + SEAL
}

impl Datagram<'_> {
    /// Checks the tag of a sealed datagram, and decrypts its sections into `room`. Returns them, or `None` if the
    /// datagram was not sealed with this key and binding. [`Sections::check`](super::sections::Sections::check) reads them.
    ///
    /// # Panics
    /// If `room` is shorter than the datagram.
    #[must_use]
    pub fn unseal<'r>(&self, binding: &Binding, key: &Key, room: &'r mut [u8]) -> Option<&'r [u8]> {
        let (covered, tag) = self.bytes.split_last_chunk::<TAG_LEN>()?;
        let (covered, salt) = covered.split_last_chunk::<{ Salt::LEN }>()?;
        let (header, encrypted) = covered.split_at_checked(self.body_at)?;
        let (nonce, context) = inputs(header, binding, Salt(u64::from_le_bytes(*salt)));
        let sections = &mut room[..encrypted.len()];
        sections.copy_from_slice(encrypted);
        key.open(&nonce, context.as_bytes(), sections, tag).then_some(sections)
    }
}
