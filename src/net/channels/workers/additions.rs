//! Adds up a worker's additions to counters until the event loop takes them, so that many become one write.
//!
//! The sums are atomics in a hash table, whose keys only the worker knows. When a slot gets a sum, the worker queues its key.
//! The event loop takes the key from the queue, and then swaps the sum out. So each amount is in exactly one sum that it takes.

use core::sync::atomic::AtomicI64;
use core::sync::atomic::Ordering::SeqCst;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::lane::{Receiver, Sender, lane};
use crate::config::Limits;
use crate::net::error::CommandError;
use crate::net::wakeups::loop_waker::WakeHandle;
use crate::types::Refusal;
use crate::wire::KEY_MAX;

/// The sum of a free slot.
const FREE: i64 = i64::MIN;
/// The number of slots that a key can have.
const PROBES: usize = 32;
/// The most counters with sums that wait.
const COUNTERS_MAX: usize = 16 << 10;

/// A counter, and the time to live of an addition in milliseconds, or 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Account<'a> {
    pub key: &'a [u8],
    pub ttl_ms: u32,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    ttl_ms: u32,
    len: u8,
    key: [u8; KEY_MAX],
}

/// The worker's side.
#[derive(Debug)]
pub(super) struct Adder {
    slots: Box<[Slot]>,
    sums: Arc<[AtomicI64]>,
    seed: u64,
    keys: Sender,
}

/// The event loop's side.
#[derive(Debug)]
pub(super) struct Sums {
    sums: Arc<[AtomicI64]>,
    pub keys: Receiver,
}

/// Makes a table for as many counters as the store can hold. Without the `seed`, nobody can choose keys that collide.
pub(super) fn table(limits: &Limits, seed: u64, waker: WakeHandle) -> (Adder, Sums) {
    let counters = (limits.state_keys as usize).clamp(PROBES, COUNTERS_MAX);
    let len = (4 * counters).next_power_of_two();
    let sums: Arc<[AtomicI64]> = (0..len).map(|_| AtomicI64::new(FREE)).collect();
    let (sender, keys) = lane(counters, 2 * size_of::<u32>() + KEY_MAX, waker);
    let slots = vec![Slot { ttl_ms: 0, len: 0, key: [0; KEY_MAX] }; len].into();
    (Adder { slots, sums: Arc::clone(&sums), seed, keys: sender }, Sums { sums, keys })
}

impl Adder {
    /// Adds an amount to the sum of an account, whose key has a valid length.
    pub(super) fn add(&mut self, account: Account<'_>, amount: i64) -> Result<(), CommandError> {
        if self.keys.is_closed() {
            return Err(CommandError::Stopped);
        }
        let first = xxh3_64_with_seed(account.key, self.seed) as usize;
        let mask = self.slots.len() - 1;
        for at in (0..PROBES).map(|nth| first.wrapping_add(nth) & mask) {
            let (slot, sum) = (&self.slots[at], &self.sums[at]);
            let is_own = Account { key: &slot.key[..slot.len.into()], ttl_ms: slot.ttl_ms } == account;
            let held = sum.load(SeqCst);
            // Only the event loop can interfere, and it frees the slot.
            if held == FREE {
                return self.begin_sum(at, account, amount);
            }
            if is_own && let Some(new) = held.checked_add(amount).filter(|new| *new != FREE) {
                return sum
                    .compare_exchange(held, new, SeqCst, SeqCst)
                    .map(drop)
                    .or_else(|_| self.begin_sum(at, account, amount));
            }
        }
        Err(CommandError::QueueFull)
    }

    fn begin_sum(&mut self, at: usize, Account { key, ttl_ms }: Account<'_>, amount: i64) -> Result<(), CommandError> {
        if amount == FREE {
            return Err(CommandError::Refused(Refusal::CounterOverflow));
        }
        let slot = &mut self.slots[at];
        slot.key[..key.len()].copy_from_slice(key);
        slot.len = key.len() as u8;
        slot.ttl_ms = ttl_ms;
        self.sums[at].store(amount, SeqCst);
        self.keys.push([&(at as u32).to_le_bytes(), &ttl_ms.to_le_bytes(), key]).map_err(|rejected| {
            self.sums[at].store(FREE, SeqCst);
            rejected.into()
        })
    }
}

impl Sums {
    /// Passes the next account and its sum to `write`.
    pub(super) fn take(&mut self, write: impl FnOnce(Account<'_>, i64)) {
        let Some((&[a, b, c, d, ttl @ ..], key)) = self.keys.first().and_then(<[u8]>::split_first_chunk::<8>) else {
            return;
        };
        let sum = self.sums[u32::from_le_bytes([a, b, c, d]) as usize].swap(FREE, SeqCst);
        debug_assert_ne!(sum, FREE, "a key is queued once for each sum");
        write(Account { key, ttl_ms: u32::from_le_bytes(ttl) }, sum);
        self.keys.remove_first();
    }
}
