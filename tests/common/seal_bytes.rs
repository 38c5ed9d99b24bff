//! Seals datagrams for tests, also those that no node would write. It follows section 9 of `docs/spec/wire.md`, and uses the
//! cipher directly: `Writer::seal` would refuse damaged sections.

use aegis::aegis128l::Aegis128L;
use aegis::aegis256::Aegis256;
use bruit::internals::TAG_LEN;
use bruit::internals::wire::{FLAG_INTRO, OVERHEAD, OVERHEAD_INTRO, SUITE_SEALED};
use bruit::seal::Key;
use bruit_sim::Envelope;
use bruit_sim::passing::CHECKSUM_BYTES;

const SALT: u64 = 0x5a17_5a17_5a17_5a17;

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
    let counter_low = u32::from_le_bytes([header[24], header[25], header[26], header[27]]);
    let (boot, counter) = (binding.sender.as_u64(), u64::from(binding.counter_high) << 32 | u64::from(counter_low));
    let nonce = u128::from(boot.wrapping_add(counter)) << 64 | u128::from(boot ^ SALT);
    let receiver = binding.receiver.map_or(0, |boot| boot.as_u64());
    let mut context = [&binding.cluster.as_u64().to_le_bytes(), &receiver.to_le_bytes(), &header[..]].concat();
    if header.len() < OVERHEAD_INTRO - CHECKSUM_BYTES {
        context.extend(&boot.to_le_bytes()[4..]);
        context.extend(binding.counter_high.to_le_bytes());
    }
    context.resize(64, 0);
    let mut key = [0; 16];
    Aegis256::<16>::new(secret, b"bruit datagrams                 ").stream(&mut key);
    let tag = Aegis128L::<TAG_LEN>::new(&key, &nonce.to_le_bytes()).encrypt_in_place(sections, &context);
    bytes.extend(SALT.to_le_bytes());
    bytes.extend(tag);
    bytes
}
