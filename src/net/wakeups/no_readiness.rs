//! Replaces `readiness.rs` on systems without file descriptors.

/// A signal that nobody can wait for.
#[derive(Debug, Default)]
pub(crate) struct Signal;

impl Signal {
    pub(crate) const fn raise(&self) {}

    /// Takes an item by calling `take`.
    pub(crate) fn take_or_lower<T>(&self, mut take: impl FnMut() -> Option<T>, _: impl Fn() -> bool) -> Option<T> {
        take()
    }
}
