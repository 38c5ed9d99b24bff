//! Limits the memory of answers that clients have not read yet.
//!
//! Each connection may always hold [`EACH_MAX`] bytes, so small requests are answered whatever other clients do. The
//! bytes of an answer beyond `EACH_MAX` count against [`SHARED_MAX`], a limit for all connections together. While no
//! other long answer is unread, an answer may have any length.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};

/// The bytes of unread answers that each connection may hold, however much the other connections hold.
pub const EACH_MAX: usize = 1 << 20;
/// The bytes that all answers together may take beyond the [`EACH_MAX`] of each connection.
pub const SHARED_MAX: usize = 64 << 20;
/// How long a request waits for memory for its answer. The client waits longer than this, so it still receives the
/// error if no memory becomes free.
const WAIT: Duration = Duration::from_secs(3);

/// The memory of all answers that are being built or read.
#[derive(Debug, Default)]
pub struct Unread {
    held: Mutex<Held>,
    freed: Condvar,
}

#[derive(Debug, Default)]
struct Held {
    bytes: usize,
    /// The part of `bytes` beyond what each connection may always hold. [`SHARED_MAX`] limits this part.
    shared: usize,
    /// The number of requests that wait for memory.
    waiting: usize,
}

/// Memory reserved for one answer. Dropping this value releases it.
#[derive(Debug)]
pub struct Reservation<'a> {
    unread: &'a Unread,
    bytes: usize,
}

const fn shared(bytes: usize) -> usize {
    bytes.saturating_sub(EACH_MAX)
}

impl Unread {
    /// Reserves memory for an answer of `bytes` bytes. If there is no room, waits up to [`WAIT`].
    ///
    /// # Errors
    /// If other clients take too long to read their answers.
    pub fn reserve(&self, bytes: usize) -> Result<Reservation<'_>, Failure> {
        self.reserve_within(bytes, WAIT)
    }

    fn reserve_within(&self, bytes: usize, patience: Duration) -> Result<Reservation<'_>, Failure> {
        let wanted = shared(bytes);
        let is_full = |held: &mut Held| wanted > 0 && held.shared > 0 && held.shared + wanted > SHARED_MAX;
        let mut held = self.held();
        held.waiting += 1;
        let (mut held, waited) =
            self.freed.wait_timeout_while(held, patience, is_full).unwrap_or_else(PoisonError::into_inner);
        held.waiting -= 1;
        if waited.timed_out() {
            let unread = held.shared >> 20;
            drop(held);
            return Err(Failure::new(
                Code::Failed,
                format_args!("other clients have not read {unread} MiB of their answers, and there is no room for another long one"),
            )
            .advise("try again in a few seconds, or ask for less, such as only the keys with a prefix"));
        }
        held.bytes += bytes;
        held.shared += wanted;
        Ok(Reservation { unread: self, bytes })
    }

    /// Whether a request waits for memory.
    pub fn is_needed(&self) -> bool {
        self.held().waiting > 0
    }

    /// Returns the bytes that are reserved for all clients.
    pub fn bytes(&self) -> usize {
        self.held().bytes
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        locked(&self.held)
    }
}

impl Reservation<'_> {
    /// Changes the reservation to the actual length of the answer.
    pub fn resize(&mut self, bytes: usize) {
        let mut held = self.unread.held();
        held.bytes = held.bytes + bytes - self.bytes;
        held.shared = held.shared + shared(bytes) - shared(self.bytes);
        self.bytes = bytes;
        self.unread.freed.notify_all();
    }

    /// Whether this answer is longer than [`EACH_MAX`]. If so, other long answers may have to wait until it has been
    /// read.
    pub const fn is_shared(&self) -> bool {
        shared(self.bytes) > 0
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_answers_share_a_limit() {
        let unread = Unread::default();
        let reservation = |bytes| unread.reserve_within(bytes, Duration::ZERO);
        let mut huge = reservation(2 * SHARED_MAX).expect("alone it may be of any length");
        assert!(reservation(EACH_MAX + 1).expect_err("no room").cause.contains("have not read 127 MiB"));
        let short: Vec<Reservation<'_>> = (0..32).map(|_| reservation(EACH_MAX).expect("always possible")).collect();
        assert!(!short[0].is_shared() && huge.is_shared());
        huge.resize(EACH_MAX + SHARED_MAX / 2);
        let other = reservation(EACH_MAX + SHARED_MAX / 2).expect("the other half");
        assert!(reservation(EACH_MAX + 1).is_err());
        drop(huge);
        assert!(reservation(EACH_MAX + 1).is_ok(), "what was read makes room");
        drop((short, other));
        assert_eq!((unread.bytes(), unread.held().shared), (0, 0));
    }
}
