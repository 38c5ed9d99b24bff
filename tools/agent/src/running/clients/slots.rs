//! Limits the connections of a server in such a way that a new client can always connect.
//!
//! Each connection takes a slot. If all slots are taken, a new connection displaces the one that has been idle longest.
//! Refusing the new one could lock out the operator, because the server cannot know who connects before the request has
//! come. Connections that serve a long request cannot be displaced. They belong to [`Pool`]s, which together have fewer
//! slots than the server.

use std::net::Shutdown;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::running::threads::locked;

/// The most connections that have been displaced, and whose threads have not ended yet.
pub const CLOSING_MAX: usize = 16;
/// How long a new client waits for the threads of connections that have been cut off.
const CLOSED_WITHIN: Duration = Duration::from_secs(2);

/// A number of slots for one kind of long request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pool {
    /// The clients in this pool, in words for people.
    pub name: &'static str,
    /// The number of slots.
    pub max: usize,
}

/// The open connections of a server.
pub struct Slots {
    max: usize,
    /// A new connection has this time to send its request, before it can be displaced.
    grace: Duration,
    table: Mutex<Table>,
    freed: Condvar,
}

#[derive(Default)]
struct Table {
    list: Vec<Entry>,
    /// The number of the latest connection.
    numbered: u64,
}

struct Entry {
    number: u64,
    opened: Instant,
    state: State,
    /// The pool in which the connection has a slot until it ends.
    home: Option<Pool>,
    /// Shuts the socket down, which wakes the thread of the connection.
    shut: Box<dyn Fn(Shutdown) + Send>,
    /// Tells whether the client has closed the connection.
    has_gone: Box<dyn Fn() -> bool + Send>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The connection can be displaced. It was opened at this time, or last began or finished a request then.
    Open(Instant),
    /// The connection serves a long request.
    Kept(Pool),
    /// The connection has been displaced. Its thread finishes the present answer, tells the client, and ends.
    Closing,
}

/// The slot of one connection. Dropping this value frees it.
pub struct Slot {
    slots: Arc<Slots>,
    number: u64,
    /// Whether another connection was displaced for this one.
    pub has_displaced: bool,
}

impl Entry {
    fn is_in(&self, pool: Pool) -> bool {
        self.state == State::Kept(pool) || self.home == Some(pool)
    }
}

impl Table {
    fn count(&self, state: State) -> usize {
        self.list.iter().filter(|entry| entry.state == state).count()
    }

    fn open(&self) -> usize {
        self.list.len() - self.count(State::Closing)
    }

    /// Displaces the connection that has gone longest without a request, among those that are older than `grace`.
    /// Returns whether there is one.
    fn displace(&mut self, grace: Duration) -> bool {
        let candidates = self.list.iter_mut().filter_map(|entry| match entry.state {
            State::Open(since) => (entry.home.is_none() && entry.opened.elapsed() >= grace).then_some((since, entry)),
            State::Kept(_) | State::Closing => None,
        });
        let Some((_, entry)) = candidates.min_by_key(|(since, _)| *since) else { return false };
        entry.state = State::Closing;
        (entry.shut)(Shutdown::Read);
        true
    }

    fn state(&mut self, number: u64) -> Option<&mut State> {
        self.list.iter_mut().find(|entry| entry.number == number).map(|entry| &mut entry.state)
    }
}

impl Slots {
    /// Creates `max` slots. A connection cannot be displaced during its first `grace`.
    pub fn new(max: usize, grace: Duration) -> Arc<Self> {
        Arc::new(Self { max, grace, table: Mutex::default(), freed: Condvar::new() })
    }

    /// Returns how many connections are open.
    pub fn count(&self) -> usize {
        self.table().open()
    }

    /// Allocates a slot for a new connection. `shut` is called to shut its socket down if it is displaced. Only one
    /// thread may call this.
    ///
    /// Returns `None` only if the threads of displaced connections do not end, for lack of processor time.
    pub fn take(self: &Arc<Self>, shut: impl Fn(Shutdown) + Send + 'static) -> Option<Slot> {
        let is_jammed = |table: &mut Table| table.count(State::Closing) >= CLOSING_MAX;
        let mut table = self.wait_while(self.table(), self.grace, is_jammed);
        if is_jammed(&mut table) {
            // These clients do not read their last answer.
            table.list.iter().filter(|entry| entry.state == State::Closing).for_each(|one| (one.shut)(Shutdown::Both));
            table = self.wait_while(table, CLOSED_WITHIN, is_jammed);
        }
        if is_jammed(&mut table) {
            return None;
        }
        let mut has_displaced = false;
        while table.open() >= self.max {
            has_displaced = table.displace(self.grace);
            if !has_displaced {
                let oldest =
                    table.list.iter().find(|entry| entry.home.is_none() && matches!(entry.state, State::Open(_)))?;
                let patience = self.grace.saturating_sub(oldest.opened.elapsed());
                table = self.wait_while(table, patience, |table| table.open() >= self.max);
            }
        }
        table.numbered += 1;
        let (number, now) = (table.numbered, Instant::now());
        let (shut, has_gone) = (Box::new(shut), Box::new(|| false));
        table.list.push(Entry { number, opened: now, state: State::Open(now), home: None, shut, has_gone });
        Some(Slot { slots: Arc::clone(self), number, has_displaced })
    }

    /// Closes all connections, and waits briefly until their threads have freed the slots.
    pub fn close_all(&self) {
        let mut table = self.table();
        for entry in &mut table.list {
            entry.state = State::Closing;
            (entry.shut)(Shutdown::Both);
        }
        drop(self.wait_while(table, CLOSED_WITHIN, |table| !table.list.is_empty()));
    }

    fn wait_while<'a>(
        &self,
        table: MutexGuard<'a, Table>,
        patience: Duration,
        condition: impl FnMut(&mut Table) -> bool,
    ) -> MutexGuard<'a, Table> {
        self.freed.wait_timeout_while(table, patience, condition).unwrap_or_else(PoisonError::into_inner).0
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        locked(&self.table)
    }
}

impl Slot {
    /// Says how other threads can tell that the client has closed the connection.
    pub fn set_has_gone(&self, has_gone: impl Fn() -> bool + Send + 'static) {
        if let Some(entry) = self.slots.table().list.iter_mut().find(|entry| entry.number == self.number) {
            entry.has_gone = Box::new(has_gone);
        }
    }

    /// Waits briefly for the threads of a pool whose clients have gone, so that all of their room is free.
    pub fn wait_for_the_gone(&self, pool: Pool) {
        let table = self.slots.table();
        let others = table.list.iter().filter(|entry| entry.is_in(pool) && entry.number != self.number);
        let gone: Vec<u64> = others.filter(|entry| (entry.has_gone)()).map(|entry| entry.number).collect();
        let lingers = |table: &mut Table| table.list.iter().any(|entry| gone.contains(&entry.number));
        drop(self.slots.wait_while(table, CLOSED_WITHIN, lingers));
    }

    /// Resets the idle time, when a request begins or has been answered. The connection leaves its pool.
    pub fn touch(&self) {
        self.change(&mut self.slots.table(), State::Open(Instant::now()));
    }

    /// Protects the connection from being displaced, until the next [`Slot::touch`]. Returns `false` if the pool is
    /// full, or if the connection has been displaced already.
    pub fn keep(&self, pool: Pool) -> bool {
        let mut table = self.slots.table();
        let others = table.list.iter().filter(|entry| entry.is_in(pool) && entry.number != self.number).count();
        others < pool.max && self.change(&mut table, State::Kept(pool))
    }

    /// Like [`Slot::keep`], but protects the connection until it ends. It can still enter another pool for a request.
    pub fn keep_until_closed(&self, pool: Pool) -> bool {
        let is_kept = self.keep(pool);
        if let Some(entry) = self.slots.table().list.iter_mut().find(|entry| is_kept && entry.number == self.number) {
            entry.home = Some(pool);
        }
        is_kept
    }

    /// Whether the connection has to end, to make room for another one.
    pub fn is_displaced(&self) -> bool {
        self.slots.table().state(self.number).is_none_or(|state| *state == State::Closing)
    }

    fn change(&self, table: &mut Table, new: State) -> bool {
        let Some(state) = table.state(self.number).filter(|state| **state != State::Closing) else { return false };
        *state = new;
        true
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.table().list.retain(|entry| entry.number != self.number);
        self.slots.freed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    const POOL: Pool = Pool { name: "readers", max: 1 };

    fn take(slots: &Arc<Slots>) -> Slot {
        slots.take(|_| {}).expect("a place")
    }

    #[test]
    fn a_connection_can_keep_its_slot_between_requests() {
        let slots = Slots::new(2, Duration::ZERO);
        let [holder, other] = [(); 2].map(|()| take(&slots));
        assert!(holder.keep_until_closed(POOL));
        holder.touch();
        other.touch();
        assert!(!other.keep(POOL) && holder.keep(POOL), "it counts once");
        holder.touch();
        other.touch();
        let newcomer = take(&slots);
        assert!(other.is_displaced() && !holder.is_displaced());
        drop(holder);
        assert!(newcomer.keep(POOL));
    }

    #[test]
    fn the_longest_idle_connection_is_displaced() {
        let slots = Slots::new(3, Duration::ZERO);
        let [kept, active, idle] = [(); 3].map(|()| take(&slots));
        assert!(kept.keep(POOL) && !active.keep(POOL) && !idle.has_displaced);
        active.touch();
        let new = take(&slots);
        assert!(new.has_displaced);
        assert_eq!([&kept, &active, &idle, &new].map(Slot::is_displaced), [false, false, true, false]);
        assert_eq!(slots.count(), 3);
        kept.touch();
        assert!(!idle.keep(POOL) && active.keep(POOL), "only an open connection gets the free place of the pool");
    }

    #[test]
    fn a_new_connection_has_time_for_its_request() {
        let (grace, began) = (Duration::from_millis(30), Instant::now());
        let slots = Slots::new(1, grace);
        let (first, _second) = (take(&slots), take(&slots));
        assert!(first.is_displaced() && began.elapsed() >= grace);
    }

    #[test]
    fn displaced_clients_that_do_not_read_are_cut_off() {
        let slots = Slots::new(1, Duration::ZERO);
        let threads = (0..3 * CLOSING_MAX).map(|_| {
            let (shut, how) = channel();
            let slot = slots.take(move |how| shut.send(how).unwrap_or_default()).expect("a place");
            assert!(slots.table().list.len() <= 1 + CLOSING_MAX);
            std::thread::spawn(move || {
                how.iter().find(|how| *how == Shutdown::Both);
                drop(slot);
            })
        });
        let threads: Vec<_> = threads.collect();
        slots.table().list.iter().for_each(|entry| (entry.shut)(Shutdown::Both));
        threads.into_iter().for_each(|thread| thread.join().expect("no panic"));
        assert_eq!(slots.count(), 0);
    }
}
