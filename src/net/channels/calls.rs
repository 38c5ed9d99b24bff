//! Lets a thread run a closure in the event loop, and wait for its result.
//!
//! The caller allocates the call, with all that the closure captures and with room for the result. The event loop only
//! borrows it. A caller always frees it: the same one, or a later one if the loop still had the call. So the closure
//! must own its arguments, and must itself neither allocate nor free. [`Copies`] has room for long results.
//!
//! A call may take several *steps*. The loop goes on with its other work between them, but takes no other call of the queue.

use core::fmt;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use super::deliveries::{Deliveries, Reread};
use super::shared::Shared;
use super::workers::Workers;
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::lock_free::queue::{Outlet, Queue, ready_mutex, to_loop};
use crate::net::wakeups::mailbox::Mailbox;
use crate::node::{Input, Node};
use crate::types::{Instant, Refusal};
use crate::wire::MAX_MAX_DATAGRAM;

/// The parts of the event loop that a call may use.
pub(crate) struct Turn<'a> {
    pub now: Instant,
    pub node: &'a mut Node,
    pub shared: &'a Shared,
    pub rereading: &'a mut Reread,
    pub deliveries: &'a mut Deliveries,
    pub workers: &'a mut Workers,
}

impl Turn<'_> {
    /// Hands an input to the node.
    pub(crate) fn input(&mut self, input: Input<'_>) -> Result<(), Refusal> {
        self.node.handle_input(self.now, input)
    }
}

/// A closure that the event loop can run. It is not `FnOnce`, which would free its captures there.
pub(crate) trait Work<R>: FnMut(&mut Turn<'_>) -> R + Send + 'static {}

impl<R, F: FnMut(&mut Turn<'_>) -> R + Send + 'static> Work<R> for F {}

/// A closure and its result.
struct Job<F, R> {
    work: Option<F>,
    result: Option<R>,
}

/// A [`Job`] of any type.
pub(crate) trait AnyJob: Send {
    /// Takes a step, and returns whether it was the last.
    fn run(&mut self, turn: &mut Turn<'_>) -> bool;
}

impl<F: Work<Option<R>>, R: Send> AnyJob for Job<F, R> {
    fn run(&mut self, turn: &mut Turn<'_>) -> bool {
        debug_assert!(self.result.is_none(), "a call ends only once");
        self.result = self.work.as_mut().and_then(|work| work(turn));
        self.result.is_some()
    }
}

/// A job on its way through the event loop.
pub(crate) struct Call<J: ?Sized = dyn AnyJob> {
    answered: Mailbox<()>,
    /// The caller locks this only after the answer, so the event loop never waits for it.
    job: Mutex<J>,
}

impl<J> Call<J> {
    /// Takes the answer, if it has come. Returns whether it has.
    pub(crate) fn take_answer(&self) -> bool {
        self.answered.try_take().is_ok()
    }
}

impl Call {
    /// Takes a step, and returns whether it was the last. The caller learns of that only by [`Call::answer`].
    pub(crate) fn run(&self, turn: &mut Turn<'_>) -> bool {
        self.job.locked().run(turn)
    }

    /// Lets the caller take the result.
    pub(crate) fn answer(&self) {
        self.answered.put(());
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call").finish_non_exhaustive()
    }
}

/// Calls of one kind that have returned. Their memory serves the next ones.
pub(crate) struct Spares<J>(Mutex<Vec<Arc<Call<J>>>>);

impl<J> Spares<J> {
    /// Lets `take` read the result of a call that has been answered, and keeps the call as a spare.
    pub(crate) fn take_back<R>(&self, call: Arc<Call<J>>, take: impl FnOnce(&J) -> R) -> R {
        let result = take(&call.job.locked());
        self.0.locked().push(call);
        result
    }
}

impl<J> fmt::Debug for Spares<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spares").finish_non_exhaustive()
    }
}

impl<J> Default for Spares<J> {
    fn default() -> Self {
        Self(ready_mutex(Vec::new()))
    }
}

/// The callers' end of a queue of calls.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    shared: Arc<Shared>,
    calls: Arc<Queue<Arc<Call>>>,
    steps: Arc<AtomicU64>,
    lent: Lent<Call>,
}

/// The event loop's end of a queue of calls.
#[derive(Debug)]
pub(crate) struct CallQueue {
    waiting: Outlet<Arc<Call>>,
    /// The call that needs further steps.
    unfinished: Option<Arc<Call>>,
    /// Counts the steps that have not ended their calls. They show the waiting callers that the loop does not hang.
    steps: Arc<AtomicU64>,
    /// Keeps the calls alive after the last caller is gone.
    _lent: Lent<Call>,
}

impl CallQueue {
    /// Returns the call that takes the next step.
    pub(crate) fn pop(&mut self) -> Option<Arc<Call>> {
        self.unfinished.take().or_else(|| self.waiting.pop())
    }

    /// Takes back a call that needs further steps.
    pub(crate) fn continue_with(&mut self, call: Arc<Call>) {
        self.unfinished = Some(call);
        self.note_step();
    }

    /// Notes a step of work for which the calls wait.
    pub(crate) fn note_step(&self) {
        self.steps.fetch_add(1, Relaxed);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.unfinished.is_none() && self.waiting.is_empty()
    }
}

/// Allocates a queue in which `capacity` calls can wait.
pub(crate) fn queue(shared: &Arc<Shared>, capacity: usize) -> (Caller, CallQueue) {
    let (calls, waiting) = to_loop(capacity);
    let (lent, steps) = (Lent::default(), Arc::default());
    let caller = Caller { shared: Arc::clone(shared), calls, steps: Arc::clone(&steps), lent: lent.clone() };
    (caller, CallQueue { waiting, unfinished: None, steps, _lent: lent })
}

impl Caller {
    /// Runs `work` in the event loop, and returns its result. After [`CommandError::NoAnswer`] it may still run.
    pub(crate) fn call<R: Send + 'static>(&self, mut work: impl Work<R>) -> Result<R, CommandError> {
        self.call_in_steps(move |turn| Some(work(turn)))
    }

    /// Like [`Caller::call`], but runs `work` until it has a result.
    pub(crate) fn call_in_steps<R: Send + 'static>(&self, work: impl Work<Option<R>>) -> Result<R, CommandError> {
        let job = ready_mutex(Job { work: Some(work), result: None });
        let call = Arc::new(Call { answered: Mailbox::new(1), job });
        let result = self.send_and_wait(&(Arc::clone(&call) as _)).map(|()| {
            let mut job = call.job.locked();
            // Drop the captures at once, since they may be encryption keys.
            job.work = None;
            job.result.take().expect("a call runs before it is answered")
        });
        self.lent.free_when_returned(call);
        result
    }

    /// Runs a job in the event loop, without allocating if there is a spare one. `fill` gives it its arguments, and `take` reads
    /// its result.
    pub(crate) fn call_reusing<J: AnyJob + Default + 'static, R>(
        &self,
        spares: &Spares<J>,
        fill: impl FnOnce(&mut J),
        take: impl FnOnce(&J) -> R,
    ) -> Result<R, CommandError> {
        let call = self.prepare(spares, fill);
        // After an error the loop may still run the call, so it does not become a spare.
        self.send_and_wait(&(Arc::clone(&call) as _))?;
        Ok(spares.take_back(call, take))
    }

    /// Returns a spare call or a new one, after `fill` has given it its arguments.
    pub(crate) fn prepare<J: AnyJob + Default + 'static>(
        &self,
        spares: &Spares<J>,
        fill: impl FnOnce(&mut J),
    ) -> Arc<Call<J>> {
        let spare = spares.0.locked().pop();
        let call = spare.unwrap_or_else(|| {
            let call = Arc::new(Call { answered: Mailbox::new(1), job: ready_mutex(J::default()) });
            self.lent.free_when_returned(Arc::clone(&call) as _);
            call
        });
        fill(&mut call.job.locked());
        call
    }

    /// Queues a call if there is room. Returns whether it has.
    pub(crate) fn try_send(&self, call: Arc<Call>) -> bool {
        self.calls.push(|_| call).inspect(|_| self.shared.wake()).is_ok()
    }

    /// Like [`Caller::call`], for work that the node may refuse.
    pub(crate) fn request(&self, work: impl Work<Result<(), Refusal>>) -> Result<(), CommandError> {
        self.call(work)?.map_err(CommandError::Refused)
    }

    fn send_and_wait(&self, call: &Arc<Call>) -> Result<(), CommandError> {
        self.shared.send(&self.calls, call)?;
        self.wait(call)
    }

    /// Waits for the answer to a call that is queued.
    pub(crate) fn wait<J: ?Sized>(&self, call: &Call<J>) -> Result<(), CommandError> {
        loop {
            let steps = self.steps.load(Relaxed);
            match self.shared.receive(&call.answered) {
                Err(CommandError::NoAnswer) if self.steps.load(Relaxed) != steps => {}
                answer => return answer,
            }
        }
    }

    /// Lets `read` fill a list in the event loop, and returns its result and the list. If the list is too short, repeats
    /// the call with a longer one, so that the whole result is from one moment.
    pub(crate) fn copy<R: Send + 'static, T: Send + 'static, const N: usize>(
        &self,
        read: impl Fn(&Turn<'_>, &mut Copies<T, N>) -> R + Clone + Send + 'static,
    ) -> Result<(R, Copies<T, N>), CommandError> {
        let mut room = Copies::new(ROOM / size_of::<T>(), if N == 0 { 0 } else { ROOM });
        loop {
            let read = read.clone();
            let (result, copies) = self.call(move |turn| (read(turn, &mut room), room.take()))?;
            if copies.is_complete() {
                return Ok((result, copies));
            }
            // The result may grow until the next call.
            room = Copies::new(2 * copies.rows_needed, 2 * copies.bytes_needed);
        }
    }
}

/// The values that the event loop still had when their callers returned. Only callers take the lock. The loop has a
/// clone, which keeps the values alive after the last caller is gone.
#[derive(Debug)]
struct Lent<T: ?Sized>(Arc<Mutex<Vec<Arc<T>>>>);

impl<T: ?Sized> Default for Lent<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: ?Sized> Clone for Lent<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T: ?Sized> Lent<T> {
    /// Frees this value and earlier ones, except those that the event loop still has.
    fn free_when_returned(&self, value: Arc<T>) {
        let mut lent = self.0.locked();
        lent.push(value);
        lent.retain(|value| Arc::strong_count(value) > 1);
    }
}

/// The usual room for byte strings, and that for rows, in bytes.
pub(crate) const ROOM: usize = 64 << 10;

const _: () = assert!(ROOM > 2 * MAX_MAX_DATAGRAM, "there is room for any entry, which fits one datagram");

/// A list of fixed capacity. Each row has a `T`, which owns no memory yet, and `N` byte strings.
pub(crate) struct Copies<T, const N: usize> {
    /// The rows, with the lengths of their strings.
    rows: Vec<(T, [usize; N])>,
    bytes: Vec<u8>,
    /// The room that all rows so far need, including those that did not fit.
    rows_needed: usize,
    bytes_needed: usize,
}

impl<T, const N: usize> Copies<T, N> {
    pub(crate) fn new(rows: usize, bytes: usize) -> Self {
        Self { rows: Vec::with_capacity(rows), bytes: Vec::with_capacity(bytes), rows_needed: 0, bytes_needed: 0 }
    }

    /// Appends a row. Returns `false` if this row or an earlier one did not fit.
    pub(crate) fn push(&mut self, row: T, strings: [&[u8]; N]) -> bool {
        let lengths = strings.map(<[u8]>::len);
        self.rows_needed += 1;
        self.bytes_needed += lengths.iter().sum::<usize>();
        if self.is_complete() {
            self.rows.push((row, lengths));
            strings.iter().for_each(|string| self.bytes.extend_from_slice(string));
        }
        self.is_complete()
    }

    /// Whether this many further rows and bytes fit.
    pub(crate) fn has_room(&self, rows: usize, bytes: usize) -> bool {
        self.rows_needed + rows <= self.rows.capacity() && self.bytes_needed + bytes <= self.bytes.capacity()
    }

    fn is_complete(&self) -> bool {
        self.rows_needed <= self.rows.capacity() && self.bytes_needed <= self.bytes.capacity()
    }

    /// Moves the list out of a call's closure into its result.
    pub(crate) fn take(&mut self) -> Self {
        core::mem::replace(self, Self::new(0, 0))
    }

    /// Returns the rows with their strings. This allocates.
    pub(crate) fn into_rows(self) -> impl Iterator<Item = (T, [Vec<u8>; N])> {
        let (bytes, mut end) = (self.bytes, 0);
        self.rows.into_iter().map(move |(row, lengths)| {
            let strings = lengths.map(|len| {
                end += len;
                bytes[end - len..end].to_vec()
            });
            (row, strings)
        })
    }
}

impl<T> Copies<T, 0> {
    pub(crate) fn extend(&mut self, rows: impl Iterator<Item = T>) {
        for row in rows {
            self.push(row, []);
        }
    }

    pub(crate) fn into_vec(self) -> Vec<T> {
        self.into_rows().map(|(row, [])| row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_ends_before_the_first_row_that_does_not_fit() {
        let rows = [(1, [&b"ab"[..], b"c"]), (2, [b"", b"def"]), (3, [b"", b""])];
        for (room, bytes, kept, reason) in [
            (3, 6, 3, "all fits exactly"),
            (2, 6, 2, "one row too many"),
            (3, 5, 1, "one byte too many, and the empty row must not follow a gap"),
            (0, 0, 0, "no room"),
        ] {
            let mut copies = Copies::new(room, bytes);
            assert_eq!(rows.iter().filter(|(row, strings)| copies.push(*row, *strings)).count(), kept, "{reason}");
            assert_eq!((copies.rows.capacity(), copies.bytes.capacity()), (room, bytes), "{reason}");
            assert_eq!((copies.rows_needed, copies.bytes_needed), (3, 6), "{reason}");
            let expected = rows[..kept].iter().map(|(row, strings)| (*row, strings.map(<[u8]>::to_vec)));
            assert!(copies.into_rows().eq(expected), "{reason}");
        }
    }
}
