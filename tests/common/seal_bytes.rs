//! Seals datagrams for tests, also those that no node would write. It follows section 9 of `docs/wire.md`, and uses the
//! cipher directly: `Writer::seal` would refuse damaged sections.

use aegis::aegis128l::{Aegis128L, Aegis128LMac};
use aegis::aegis256::Aegis256;
use bruit::internals::TAG_LEN;
use bruit::internals::wire::{FLAG_INTRO, OVERHEAD, OVERHEAD_INTRO, SUITE_SEALED};
use bruit::seal::Key;
use bruit_sim::Envelope;
use bruit_sim::passing::CHECKSUM_BYTES;

/// Returns the length of the header of a datagram.
fn header_len(bytes: &[u8]) -> usize {
    let introduces = bytes.get(4).is_some_and(|flags| flags & FLAG_INTRO != 0);
    let overhead = if introduces { OVERHEAD_INTRO } else { OVERHEAD };
    overhead - CHECKSUM_BYTES
}

/// Returns the sections that the sealed form of an unsealed datagram has.
pub fn sections(unsealed: &[u8]) -> &[u8] {
    unsealed.get(header_len(unsealed)..unsealed.len().saturating_sub(CHECKSUM_BYTES)).unwrap_or_default()
}

/// Returns the sealed form of an unsealed datagram, with the same header and sections. If the datagram is too short for
/// a header, returns it as it is.
pub fn seal(unsealed: &[u8], envelope: &Envelope, secret: &[u8; 32]) -> Vec<u8> {
    let mut bytes = unsealed[..unsealed.len().saturating_sub(CHECKSUM_BYTES)].to_vec();
    let Some((header, sections)) = bytes.split_at_mut_checked(header_len(unsealed)) else { return unsealed.to_vec() };
    header[2..4].copy_from_slice(&[SUITE_SEALED, Key::from_bytes(secret).id().get()]);

    let binding = envelope.binding();
    let mut nonce = [0; 16];
    nonce[..8].copy_from_slice(&binding.sender.as_u64().to_le_bytes());
    nonce[8..12].copy_from_slice(&header[24..28]);
    nonce[12..].copy_from_slice(&binding.counter_high.to_le_bytes());
    let receiver = binding.receiver.map_or(0, |boot| boot.as_u64());
    let mut context = [&binding.cluster.as_u64().to_le_bytes(), &receiver.to_le_bytes(), &header[..]].concat();
    context.resize(64, 0);
    let mut keys = [[0; 16]; 2];
    Aegis256::<16>::new(secret, b"bruit suite 1: AEGIS-128L key   ").stream(keys.as_flattened_mut());
    let mut mac = Aegis128LMac::<TAG_LEN>::new_with_nonce(&keys[0], &nonce);
    mac.update(&[&context[..], sections].concat());
    let tag = mac.finalize();
    Aegis128L::<TAG_LEN>::new(&keys[1], &tag).stream_xor_in_place(sections);
    bytes.extend(tag);
    bytes
}
