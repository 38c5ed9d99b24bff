//! AES-256-GCM, for clusters that must use approved ciphers, by the crate `aes-gcm`.
//!
//! GCM has room for only 96 bits in its nonce, and it fails completely if a nonce repeats. So the key
//! of a datagram is derived from the cluster key, the sender's boot id and the salt, as in XAES-256-GCM
//! (C2SP). This is done again for each datagram. It takes 170 ns, and so a node needs no memory for the keys of others.
//! The crate `ring` is no faster at this, takes twice as long to build, and does not wipe its keys from memory.

use aes_gcm::aes::cipher::BlockCipherEncrypt;
use aes_gcm::aes::cipher::consts::U12;
use aes_gcm::aes::{Aes256Enc, Block};
use aes_gcm::{AeadInOut, AesGcm, KeyInit};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use super::{KEY_LEN, Nonce, TAG_LEN};

/// A cluster key for AES-256-GCM. All of it is wiped from memory when it is dropped.
pub struct Aes {
    key: [u8; KEY_LEN],
    /// The expanded cluster key.
    cipher: Aes256Enc,
    /// The first subkey of CMAC (NIST SP 800-38B), which is XORed to messages of one block.
    subkey: [u8; 16],
}

const _: fn() = || {
    const fn wiped<T: ZeroizeOnDrop>() {}
    wiped::<AesGcm<Aes256Enc, U12>>();
};

impl Drop for Aes {
    fn drop(&mut self) {
        // The expanded key wipes itself.
        self.key.zeroize();
        self.subkey.zeroize();
    }
}

impl Aes {
    pub fn new(key: &[u8; KEY_LEN]) -> Self {
        let cipher = Aes256Enc::new(key.into());
        let mut block = Block::default();
        cipher.encrypt_block(&mut block);
        // Double the block in the field of 2^128 elements.
        let number = u128::from_be_bytes(block.into());
        let subkey = ((number << 1) ^ ((number >> 127) * 0x87)).to_be_bytes();
        block.zeroize();
        Self { key: *key, cipher, subkey }
    }

    /// Returns the cluster key.
    pub const fn key(&self) -> &[u8; KEY_LEN] {
        &self.key
    }

    /// Derives 32 bytes from the cluster key, a label and a context (NIST SP 800-108, counter mode with AES-CMAC).
    fn derive(&self, label: u8, context: &[u8; 12]) -> Zeroizing<[u8; KEY_LEN]> {
        let mut blocks = [1, 2].map(|number| {
            let mut block = Block::from([0, number, label, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
            block[4..].copy_from_slice(context);
            block.iter_mut().zip(&self.subkey).for_each(|(byte, key)| *byte ^= key);
            block
        });
        self.cipher.encrypt_blocks(&mut blocks);
        let mut derived = Zeroizing::new([0; KEY_LEN]);
        for (half, block) in derived.as_chunks_mut::<16>().0.iter_mut().zip(&mut blocks) {
            half.copy_from_slice(block);
            block.zeroize();
        }
        derived
    }

    /// Returns a byte that is derived from the cluster key, and serves as the id of the key unless it is 0.
    pub fn id_byte(&self) -> u8 {
        self.derive(b'I', &[0; 12])[0]
    }

    pub fn secret_of(&self, boot: u64) -> [u8; 16] {
        let mut context = [0; 12];
        context[..8].copy_from_slice(&boot.to_le_bytes());
        let derived = self.derive(b'S', &context);
        core::array::from_fn(|at| derived[at])
    }

    /// Returns the cipher for the datagram with this nonce, and the part of the nonce that is left for GCM.
    fn of_sender(&self, nonce: &Nonce) -> (AesGcm<Aes256Enc, U12>, [u8; 12]) {
        let [boot, counter] = nonce.words().map(u64::to_le_bytes);
        let sender = nonce.sender.to_le_bytes();
        let (mut context, mut rest) = ([0; 12], [0; 12]);
        context[..8].copy_from_slice(&boot);
        context[8..].copy_from_slice(&counter[4..]);
        rest[..8].copy_from_slice(&sender);
        rest[8..].copy_from_slice(&counter[..4]);
        (AesGcm::new((&*self.derive(b'X', &context)).into()), rest)
    }

    pub fn seal(&self, nonce: &Nonce, context: &[u8], text: &mut [u8]) -> [u8; TAG_LEN] {
        let (cipher, nonce) = self.of_sender(nonce);
        let tag = cipher.encrypt_inout_detached((&nonce).into(), context, text.into());
        tag.expect("a datagram is shorter than 64 GB").into()
    }

    pub fn open(&self, nonce: &Nonce, context: &[u8], text: &mut [u8], tag: &[u8; TAG_LEN]) -> bool {
        let (cipher, nonce) = self.of_sender(nonce);
        let is_authentic = cipher.decrypt_inout_detached((&nonce).into(), context, text.into(), tag.into()).is_ok();
        if !is_authentic {
            text.fill(0);
        }
        is_authentic
    }
}
