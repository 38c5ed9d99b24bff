//! Lets a thread run a closure in the event loop, and wait for its result.
//!
//! The caller allocates the call, with all that the closure captures and with room for the result. The event loop only
//! borrows it. A caller always frees it: the same one, or a later one if the loop still had the call. So the closure
//! must own its arguments, and must itself neither allocate nor free. `copies` has room for long results.

use core::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::deliveries::Reread;
use super::lent::Lent;
use super::shared::Shared;
use crate::net::error::CommandError;
use crate::net::lock_free::queue::{Outlet, Queue, to_loop};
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
    fn run(&mut self, turn: &mut Turn<'_>);
}

impl<F: Work<R>, R: Send> AnyJob for Job<F, R> {
    fn run(&mut self, turn: &mut Turn<'_>) {
        debug_assert!(self.result.is_none(), "a call runs only once");
        self.result = self.work.as_mut().map(|work| work(turn));
    }
}

/// A job on its way through the event loop.
pub(crate) struct Call<J: ?Sized = dyn AnyJob> {
    answered: Mailbox<()>,
    /// The caller locks this only after the answer, so the event loop never waits for it.
    job: Mutex<J>,
}

impl Call {
    /// Runs the closure. The caller learns of that only by [`Call::answer`].
    pub(crate) fn run(&self, turn: &mut Turn<'_>) {
        locked(&self.job).run(turn);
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

/// The callers' end of a queue of calls.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    shared: Arc<Shared>,
    calls: Arc<Queue<Arc<Call>>>,
    lent: Lent<Call>,
}

/// The event loop's end of a queue of calls.
#[derive(Debug)]
pub(crate) struct CallQueue {
    pub waiting: Outlet<Arc<Call>>,
    /// Keeps the calls alive after the last caller is gone.
    _lent: Lent<Call>,
}

/// Allocates a queue in which `capacity` calls can wait.
pub(crate) fn queue(shared: &Arc<Shared>, capacity: usize) -> (Caller, CallQueue) {
    let (calls, waiting) = to_loop(capacity);
    let lent = Lent::default();
    (Caller { shared: Arc::clone(shared), calls, lent: lent.clone() }, CallQueue { waiting, _lent: lent })
}

impl Caller {
    /// Runs `work` in the event loop, and returns its result. After [`CommandError::NoAnswer`] it may still run.
    pub(crate) fn call<R: Send + 'static>(&self, work: impl Work<R>) -> Result<R, CommandError> {
        let job = Mutex::new(Job { work: Some(work), result: None });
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

    /// Like [`Caller::call`], for work that the node may refuse.
    pub(crate) fn request(&self, work: impl Work<Result<(), Refusal>>) -> Result<(), CommandError> {
        self.call(work)?.map_err(CommandError::Refused)
    }

    fn send_and_wait(&self, call: &Arc<Call>) -> Result<(), CommandError> {
        self.shared.send(&self.calls, call)?;
        self.shared.receive(&call.answered)
    }
}
