//! Holds payloads on their way from one thread to another, in slots of a slab that is allocated at start.
//!
//! The writer of a payload gets a ticket for it, and sends the ticket through a queue. With the ticket, the reader
//! copies the payload out, which frees the slot. The slots consist of atomic words, as in a seqlock, so no lock is
//! held while a payload is copied. Sending a ticket or a free slot through a queue orders the accesses of the two
//! threads.

use core::sync::atomic::AtomicU64;

use crossbeam_channel::{Receiver, Sender};

use super::atomic::zeroed_words;
use super::words::{WORD, load_bytes, store_bytes};

/// Slots for payloads of limited length.
#[derive(Debug)]
pub(crate) struct Payloads {
    words: Box<[AtomicU64]>,
    /// The length of a slot in words.
    stride: usize,
    free: Receiver<u32>,
    freed: Sender<u32>,
}

/// The ticket for one payload, with which the payload can be read once.
#[derive(Debug)]
pub(crate) struct Ticket {
    slot: u32,
    len: usize,
}

impl Ticket {
    /// The length of the payload in bytes.
    pub(crate) const fn len(&self) -> usize {
        self.len
    }
}

impl Payloads {
    /// Makes `slots` slots for payloads of at most `len_max` bytes.
    pub(crate) fn new(slots: usize, len_max: usize) -> Self {
        let (freed, free) = crossbeam_channel::bounded(slots);
        for slot in 0..slots as u32 {
            let queued = freed.try_send(slot);
            debug_assert!(queued.is_ok(), "there is room for all slots");
        }
        let stride = len_max.div_ceil(WORD);
        Self { words: zeroed_words(slots * stride), stride, free, freed }
    }

    pub(crate) const fn memory_bytes(slots: usize, len_max: usize) -> usize {
        slots * (len_max.div_ceil(WORD) * WORD + size_of::<u32>() + size_of::<usize>())
    }

    /// Copies a payload into a free slot; returns `None` when every slot is taken.
    pub(crate) fn put(&self, payload: &[u8]) -> Option<Ticket> {
        debug_assert!(payload.len() <= self.stride * WORD, "longer ones are refused before");
        let slot = self.free.try_recv().ok()?;
        store_bytes(self.slot(slot), payload);
        Some(Ticket { slot, len: payload.len() })
    }

    /// Copies a payload into a buffer of the same length, and frees the slot of the payload.
    pub(crate) fn take(&self, ticket: Ticket, into: &mut [u8]) {
        debug_assert_eq!(ticket.len, into.len());
        load_bytes(self.slot(ticket.slot), into);
        self.discard(ticket);
    }

    /// Frees the slot of a payload that will not be read.
    pub(crate) fn discard(&self, ticket: Ticket) {
        let returned = self.freed.try_send(ticket.slot);
        debug_assert!(returned.is_ok(), "there is room for all slots");
    }

    fn slot(&self, slot: u32) -> &[AtomicU64] {
        &self.words[slot as usize * self.stride..][..self.stride]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(payloads: &Payloads, ticket: Ticket) -> Vec<u8> {
        let mut bytes = vec![0xff; ticket.len()];
        payloads.take(ticket, &mut bytes);
        bytes
    }

    #[test]
    fn payloads_are_read_unchanged() {
        for len_max in [0, 1, 7, 8, 9, 1_024] {
            let payloads = Payloads::new(2, len_max);
            for round in 0..3 {
                for len in (0..=len_max.min(20)).chain([len_max]) {
                    let payload: Vec<u8> = (0..len).map(|i| (i + len + round) as u8).collect();
                    let first = payloads.put(&payload).expect("a free slot");
                    let second = payloads.put(&[]).expect("a second");
                    assert!(payloads.put(&payload).is_none(), "a third of two");
                    payloads.discard(second);
                    assert_eq!(taken(&payloads, first), payload);
                }
            }
        }
    }

    #[test]
    fn threads_never_see_torn_payloads() {
        let payloads = Payloads::new(3, 64);
        let (sender, tickets) = crossbeam_channel::bounded(3);
        let n: u64 = if cfg!(miri) { 200 } else { 50_000 };
        std::thread::scope(|scope| {
            let payloads = &payloads;
            scope.spawn(move || {
                let mut sent = 0;
                while sent < n {
                    match payloads.put(&[sent as u8; 61]) {
                        Some(ticket) => {
                            sender.send(ticket).expect("the reader is there");
                            sent += 1;
                        }
                        None => std::thread::yield_now(),
                    }
                }
            });
            for (i, ticket) in tickets.iter().enumerate() {
                assert_eq!(taken(payloads, ticket), [i as u8; 61]);
            }
        });
    }
}
