//! The random part of a nonce.

/// Random bits for the nonces of a node's next datagrams; see [`Node::set_salt`](crate::Node::set_salt). They are not
/// secret: each sealed datagram contains them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Salt(pub(crate) u64);

impl Salt {
    /// The length of a salt in a datagram, in bytes.
    pub(crate) const LEN: usize = size_of::<u64>();

    /// Draws a salt from the operating system, with one system call. Linux reseeds its generator when the hypervisor
    /// reports that the machine was restored.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn random() -> Self {
        Self(crate::types::BootId::random().as_u64())
    }

    /// Returns the salt with these bits. Take them from the operating system: a generator in the memory of the process
    /// repeats itself after a restore.
    #[must_use]
    pub const fn from_u64(bits: u64) -> Self {
        Self(bits)
    }
}
