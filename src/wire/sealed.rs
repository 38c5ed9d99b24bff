//! Seals datagrams, and opens sealed ones (suite 1).
//!
//! ```text
//!  0                36          44                              len-16     len
//!  +----------------+-----------+---------+---------+- - - - - -+----------+
//!  | header         | extension | section | section |           | tag      |
//!  +----------------+-----------+---------+---------+- - - - - -+----------+
//!    authenticated                encrypted and authenticated
//! ```
//! The key says which cipher is used. The nonce is the sender's boot id and its whole packet counter. The boot id is
//! random and the counter never repeats, so one key serves all senders. The tag also covers the cluster key and the
//! receiver's boot id, which both sides know and nobody sends in full.

use zerocopy::little_endian::U64;
use zerocopy::{Immutable, IntoBytes, Unaligned};

use super::header::{Binding, Datagram, check_len, sender_and_counter};
use crate::seal::{Key, Nonce, TAG_LEN};
use crate::types::BootId;

/// The length of the header without its extension.
const HEADER: usize = super::header::OVERHEAD - check_len(None);
/// The length of the header's extension.
const INTRO: usize = super::header::OVERHEAD_INTRO - super::header::OVERHEAD;

/// The bytes that the tag covers although they are not encrypted. The datagram contains the cluster key and the
/// receiver's boot id only in part.
// The zeros at the end save time: AEGIS-128L works on blocks of 32 bytes, and first copies a block that is not full.
#[derive(IntoBytes, Immutable, Unaligned)]
#[repr(C)]
struct Context {
    cluster: U64,
    /// The receiver's boot id, or 0 if any instance may accept the datagram.
    receiver: U64,
    header: [u8; HEADER],
    /// The extension of the header, or zeros if it has none.
    intro: [u8; INTRO],
    zeros: [u8; 4],
}

const _: () = assert!(size_of::<Context>() == 64);

/// Returns the inputs of the cipher besides the key and the sections. `header` must be whole.
fn inputs(header: &[u8], binding: &Binding) -> (Nonce, Context) {
    let (sender, counter) = sender_and_counter(header);
    let nonce = Nonce {
        boot: binding.sender.as_u64(),
        counter: u64::from(binding.counter_high) << 32 | u64::from(counter),
        sender: sender.as_u64(),
    };
    let (header, intro) = header.split_first_chunk().unwrap_or((&[0; HEADER], &[]));
    let context = Context {
        cluster: binding.cluster.as_u64().into(),
        receiver: binding.receiver.map_or(0, BootId::as_u64).into(),
        header: *header,
        intro: intro.first_chunk().copied().unwrap_or_default(),
        zeros: [0; 4],
    };
    (nonce, context)
}

/// Encrypts the sections of the datagram `buf[..len]`, which begin after `header` bytes, and appends the tag. Returns
/// the total length.
pub(super) fn seal(buf: &mut [u8], (header, len): (usize, usize), binding: &Binding, key: &Key) -> usize {
    let (header, rest) = buf.split_at_mut(header);
    let (sections, rest) = rest.split_at_mut(len - header.len());
    let (nonce, context) = inputs(header, binding);
    let tag = key.seal(&nonce, context.as_bytes(), sections);
    rest[..TAG_LEN].copy_from_slice(&tag);
    len + TAG_LEN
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
        let (header, encrypted) = covered.split_at_checked(self.body_at)?;
        let (nonce, context) = inputs(header, binding);
        let sections = &mut room[..encrypted.len()];
        sections.copy_from_slice(encrypted);
        key.open(&nonce, context.as_bytes(), sections, tag).then_some(sections)
    }
}
