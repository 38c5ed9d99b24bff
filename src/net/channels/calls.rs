//! Lets a thread run a closure in the event loop, and wait for its result.
//!
//! The caller allocates the call, with all that the closure captures and with room for the result. The event loop only
//! borrows it. A caller always frees it: the same one, or a later one if the loop still had the call. So the closure
//! must own its arguments, and must itself neither allocate nor free. `copies` has room for long results.
//!
//! A call may take several *steps*. The loop goes on with its other work between them, but takes no other call of the queue.

use core::fmt;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::deliveries::Reread;
use super::lent::Lent;
use super::shared::Shared;
use crate::net::error::CommandError;
use crate::net::lock_free::queue::{Outlet, Queue, ready_mutex, to_loop};
use crate::net::wakeups::mailbox::Mailbox;
use crate::node::{Input, Node};
use crate::types::{Instant, Refusal};

/// The parts of the event loop that a call may use.
pub(crate) struct Turn<'a> {
    pub now: Instant,
    pub node: &'a mut Node,
    pub shared: &'a Shared,
    pub rereading: &'a mut Reread,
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

impl Call {
    /// Takes a step, and returns whether it was the last. The caller learns of that only by [`Call::answer`].
    pub(crate) fn run(&self, turn: &mut Turn<'_>) -> bool {
        locked(&self.job).run(turn)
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

fn locked<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls of one kind that have returned. Their memory serves the next ones.
pub(crate) struct Spares<J>(Mutex<Vec<Arc<Call<J>>>>);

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
            let mut job = locked(&call.job);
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
        let spare = locked(&spares.0).pop();
        let call = spare.unwrap_or_else(|| {
            let call = Arc::new(Call { answered: Mailbox::new(1), job: ready_mutex(J::default()) });
            self.lent.free_when_returned(Arc::clone(&call) as _);
            call
        });
        fill(&mut locked(&call.job));
        // After an error the loop may still run the call, so it does not become a spare.
        self.send_and_wait(&(Arc::clone(&call) as _))?;
        let result = take(&locked(&call.job));
        locked(&spares.0).push(call);
        Ok(result)
    }

    /// Like [`Caller::call`], for work that the node may refuse.
    pub(crate) fn request(&self, work: impl Work<Result<(), Refusal>>) -> Result<(), CommandError> {
        self.call(work)?.map_err(CommandError::Refused)
    }

    fn send_and_wait(&self, call: &Arc<Call>) -> Result<(), CommandError> {
        self.shared.send(&self.calls, call)?;
        loop {
            let steps = self.steps.load(Relaxed);
            match self.shared.receive(&call.answered) {
                Err(CommandError::NoAnswer) if self.steps.load(Relaxed) != steps => {}
                answer => return answer,
            }
        }
    }
}
