//! The *desk* stands between the event loop and the readers of questions and answers. It holds the calls that wait for
//! room in the node. Its thread, which starts with the first call, gives each event to its reader and wakes that.

use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::net::channels::questions::{BATCHES, Batch, CALLS, Call, CallResult, HandleEnds, Item, Order, Report};
use crate::net::channels::shared::Shared;
use crate::net::lock::Lock;
use crate::net::values::Answer;
use crate::net::wakeups::doorbell::{Doorbell, sleep_until};
use crate::net::wakeups::mailbox::{Mailbox, NoItem, sleep_for_item};
use crate::questions::messages::question_piece::PIECE;
use crate::questions::{QuestionError, QuestionId};
use crate::types::{Instant, Name, Topic};

/// The queue of the calls that need no room.
const OTHER_CALLS: usize = CALLS - 1;

/// Returns the queue for a question or an answer. A call waits only behind those that need the same kind of room, and a
/// short payload never behind a long one.
pub(super) fn queue_for(is_answer: bool, is_reserved: bool, payload: &[u8]) -> usize {
    4 * usize::from(is_answer) + 2 * usize::from(is_reserved) + usize::from(payload.len() > PIECE)
}

/// A question that waits for its reader.
#[derive(Debug)]
pub(super) struct Arrival {
    pub id: QuestionId,
    pub from: Name,
    pub payload: Vec<u8>,
    pub deadline: Instant,
    pub is_message: bool,
}

/// The reader that waits for the result of a call.
#[derive(Debug)]
pub(super) enum Caller {
    None,
    Asker(Arc<Inbox<Answer>>),
    Answerer(Arc<Inbox<Arrival>>),
}

impl Caller {
    /// Reports that the call has failed.
    fn fail(&self, error: QuestionError, wakers: &mut Vec<Waker>) {
        match self {
            Self::None => {}
            Self::Asker(inbox) => inbox.change(wakers, |it| (it.start, it.is_closed) = (Some(Err(error)), true)),
            Self::Answerer(inbox) => inbox.change(wakers, |it| (it.start, it.is_closed) = (Some(Err(error)), true)),
        }
    }
}

/// The place of a call in its queue, and its caller.
#[derive(Debug)]
struct Ticket {
    serial: u64,
    /// The time until which the call may wait for room.
    deadline: Option<Instant>,
    caller: Caller,
}

/// Calls that the node gets one at a time, in their order.
#[derive(Debug, Default)]
struct Queue {
    waiting: BTreeMap<u64, (Ticket, Call)>,
    under_way: Option<Ticket>,
    /// Whether the node had no room for the first call.
    is_blocked: bool,
}

#[derive(Debug, Default)]
struct State {
    has_thread: bool,
    has_stopped: bool,
    serial: u64,
    queues: [Queue; CALLS],
    /// The deadline, queue and serial number of each waiting call that has a deadline.
    deadlines: BTreeSet<(Instant, usize, u64)>,
    askers: HashMap<QuestionId, Arc<Inbox<Answer>>>,
    answerers: HashMap<Topic, Arc<Inbox<Arrival>>>,
}

impl State {
    fn enqueue(&mut self, queue: usize, ticket: Ticket, call: Call) {
        self.deadlines.extend(ticket.deadline.map(|deadline| (deadline, queue, ticket.serial)));
        self.queues[queue].waiting.insert(ticket.serial, (ticket, call));
    }

    fn append(&mut self, queue: usize, call: Call, deadline: Option<Instant>, caller: Caller) {
        self.serial += 1;
        self.enqueue(queue, Ticket { serial: self.serial, deadline, caller }, call);
    }

    fn append_other(&mut self, call: Call) {
        self.append(OTHER_CALLS, call, None, Caller::None);
    }

    /// Handles the result of the call that was under way in a queue.
    fn on_done(&mut self, queue: usize, call: Call, result: CallResult, wakers: &mut Vec<Waker>) {
        let Some(ticket) = self.queues[queue].under_way.take() else { return };
        let mut is_gone = false;
        match (result, &ticket.caller, call) {
            (Err(QuestionError::NoRoom), _, call) => {
                self.queues[queue].is_blocked = true;
                self.enqueue(queue, ticket, call);
            }
            (Err(error), caller, _) => caller.fail(error, wakers),
            (Ok(Some((id, count))), Caller::Asker(inbox), _) => {
                inbox.change(wakers, |it| (it.start, is_gone) = (Some(Ok(count)), it.is_closed));
                if is_gone {
                    return self.append_other(Call::Cancel(id));
                }
                self.askers.insert(id, Arc::clone(inbox));
            }
            (Ok(_), Caller::Answerer(inbox), Call::Answer(topic)) => {
                inbox.change(wakers, |it| (it.start, is_gone) = (Some(Ok(0)), it.is_closed));
                if is_gone {
                    return self.append_other(Call::StopAnswering(topic));
                }
                self.answerers.insert(Topic::new(&topic), Arc::clone(inbox));
            }
            (Ok(_), ..) => {}
        }
    }

    /// Gives an event to its reader.
    fn deliver(&mut self, now: Instant, item: Item, bytes: &[u8], wakers: &mut Vec<Waker>) {
        match item {
            Item::Asked { id, from, topic, payload, deadline, is_message } => {
                let Some(inbox) = self.answerers.get(&topic) else { return self.append_other(Call::Decline(id)) };
                inbox.change(wakers, |it| {
                    // The node limits only the questions whose deadline has not come.
                    it.items.retain(|arrival| arrival.deadline > now);
                    it.items.push_back(Arrival { id, from, payload: bytes[payload].to_vec(), deadline, is_message });
                });
            }
            Item::Answered { id, from, answer, remaining } => {
                let Some(inbox) = self.askers.get(&id) else { return };
                inbox.change(wakers, |it| {
                    it.items.push_back(Answer { from, result: answer.map(|range| bytes[range].to_vec()) });
                    (it.start, it.is_closed) = (Some(Ok(remaining)), it.is_closed || remaining == 0);
                });
                if remaining == 0 {
                    self.askers.remove(&id);
                }
            }
        }
    }

    /// Fails the calls that have waited until their deadline. Returns the next deadline.
    fn expire(&mut self, now: Instant, wakers: &mut Vec<Waker>) -> Option<Instant> {
        while let Some(&(_, queue, serial)) = self.deadlines.first().filter(|(deadline, ..)| *deadline <= now) {
            self.deadlines.pop_first();
            let queue = &mut self.queues[queue];
            if let Some((ticket, _)) = queue.waiting.remove(&serial) {
                ticket.caller.fail(QuestionError::NoRoom, wakers);
            }
            // The next call may need less room.
            queue.is_blocked = false;
        }
        self.deadlines.first().map(|(deadline, ..)| *deadline)
    }

    /// Ends all readers, because the node has ended.
    fn stop(&mut self, wakers: &mut Vec<Waker>) {
        let former = core::mem::replace(self, Self { has_thread: true, has_stopped: true, ..Self::default() });
        for queue in former.queues {
            let tickets = queue.waiting.into_values().map(|(ticket, _)| ticket).chain(queue.under_way);
            tickets.for_each(|ticket| ticket.caller.fail(QuestionError::Stopped, wakers));
        }
        former.askers.values().for_each(|inbox| inbox.change(wakers, |it| it.is_closed = true));
        former.answerers.values().for_each(|inbox| inbox.change(wakers, |it| it.is_closed = true));
    }
}

/// The handles' side of questions. It does not keep the node alive.
#[derive(Debug)]
pub(crate) struct Desk {
    shared: Arc<Shared>,
    ends: HandleEnds,
    /// Tells the thread that a call waits, whose deadline it must watch.
    blocked: Mailbox<()>,
    state: Mutex<State>,
}

impl Desk {
    pub(crate) fn new(shared: Arc<Shared>, ends: HandleEnds) -> Self {
        Self { shared, ends, blocked: Mailbox::new(1), state: Mutex::default() }
    }

    pub(super) fn now(&self) -> Instant {
        self.shared.now()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.locked()
    }

    /// Queues a call. With `place`, it needs room, and waits for that in the given queue until the deadline.
    pub(super) fn submit(
        self: &Arc<Self>,
        call: Call,
        place: Option<(usize, Instant)>,
        caller: Caller,
    ) -> Result<(), QuestionError> {
        let mut state = self.lock();
        if state.has_stopped {
            return Err(QuestionError::Stopped);
        } else if !state.has_thread {
            let desk = Arc::clone(self);
            let thread = std::thread::Builder::new().name("bruit-questions".to_owned());
            thread.spawn(move || desk.run()).map_err(|_| QuestionError::NoThread)?;
            state.has_thread = true;
        }
        let queue = place.map_or(OTHER_CALLS, |(queue, _)| queue);
        state.append(queue, call, place.map(|(_, deadline)| deadline), caller);
        if state.queues[queue].is_blocked {
            // If there is no room, the thread has been told already.
            self.blocked.put(());
        }
        self.pass_on(state);
        Ok(())
    }

    /// Ends the question of a reader that is dropped.
    pub(super) fn forget_asker(&self, inbox: &Arc<Inbox<Answer>>) {
        let mut state = self.lock();
        inbox.lock().is_closed = true;
        if let Some(id) = state.askers.iter().find(|(_, other)| Arc::ptr_eq(inbox, other)).map(|(id, _)| *id) {
            state.askers.remove(&id);
            state.append_other(Call::Cancel(id));
            self.pass_on(state);
        }
    }

    /// Ends the answering of a topic whose reader is dropped, and declines the questions that it has not taken.
    pub(super) fn forget_answerer(&self, topic: &str, inbox: &Arc<Inbox<Arrival>>) {
        let mut state = self.lock();
        inbox.lock().is_closed = true;
        if state.answerers.get(&Topic::new(topic)).is_some_and(|other| Arc::ptr_eq(inbox, other)) {
            state.answerers.remove(&Topic::new(topic));
            state.append_other(Call::StopAnswering(topic.to_owned()));
            inbox.lock().items.drain(..).for_each(|arrival| state.append_other(Call::Decline(arrival.id)));
            self.pass_on(state);
        }
    }

    /// Sends the event loop the first call of each queue whose turn it is.
    fn pass_on(&self, mut state: MutexGuard<'_, State>) {
        let State { queues, deadlines, .. } = &mut *state;
        let mut has_sent = false;
        for (index, queue) in queues.iter_mut().enumerate() {
            while queue.under_way.is_none() && !queue.is_blocked {
                let Some((serial, (ticket, call))) = queue.waiting.pop_first() else { break };
                ticket.deadline.map(|deadline| deadlines.remove(&(deadline, index, serial)));
                if !matches!(&ticket.caller, Caller::Asker(inbox) if inbox.lock().is_closed) {
                    // This fails only if the node has ended. The thread then fails the call.
                    has_sent |= self.ends.orders.push(|_| Order::Call(index, call)).is_ok();
                    queue.under_way = Some(ticket);
                }
            }
        }
        let answers = &queues[queue_for(true, false, &[])..OTHER_CALLS];
        let has_replies = answers.iter().any(|queue| queue.under_way.is_some() || !queue.waiting.is_empty());
        let ends_wait = self.shared.departure.note_replies(has_replies);
        drop(state);
        if has_sent || ends_wait {
            self.shared.wake();
        }
    }

    /// Lends the event loop an empty batch.
    fn lend(&self, mut batch: Batch) {
        batch.bytes.clear();
        if self.ends.orders.push(|_| Order::Batch(batch)).is_ok() {
            self.shared.wake();
        }
    }

    /// Handles the reports of the event loop until the node ends.
    fn run(&self) {
        (0..BATCHES).for_each(|_| self.lend(Batch::new()));
        let (mut wakers, mut next_deadline) = (Vec::new(), None::<Instant>);
        loop {
            let wait = next_deadline.map_or(Duration::MAX, |deadline| deadline.since(self.now()).into());
            let take =
                || if self.blocked.try_take().is_ok() { Ok(None) } else { self.ends.reports.try_take().map(Some) };
            let report = sleep_for_item([&*self.ends.reports, &self.blocked], wait, take);
            let before_arrivals = self.shared.view_gate.before_arrivals();
            if matches!(report, Ok(Some(Report::Batch(_)))) && !self.shared.view_gate.lets_pass(before_arrivals) {
                self.shared.wait_for_view(before_arrivals);
            }
            let (mut state, now) = (self.lock(), self.now());
            match report {
                Ok(Some(Report::Done(queue, call, result))) => state.on_done(queue, call, result, &mut wakers),
                Ok(Some(Report::Batch(mut batch))) => {
                    batch.items.drain(..).for_each(|item| state.deliver(now, item, &batch.bytes, &mut wakers));
                    self.lend(batch);
                }
                Ok(Some(Report::Room)) => state.queues.iter_mut().for_each(|queue| queue.is_blocked = false),
                Err(NoItem::Ended) => state.stop(&mut wakers),
                Ok(None) | Err(NoItem::Empty) => {}
            }
            next_deadline = state.expire(now, &mut wakers);
            let has_stopped = state.has_stopped;
            self.pass_on(state);
            wakers.drain(..).for_each(Waker::wake);
            if has_stopped {
                return;
            }
        }
    }
}

/// The items for one reader, and the result of the call that has created the reader.
///
/// A queue that a thread can block on, and a task can poll. The event loop never touches it.
#[derive(Debug)]
pub(super) struct Inbox<T> {
    content: Mutex<Content<T>>,
    changed: Doorbell,
}

#[derive(Debug)]
pub(super) struct Content<T> {
    /// The number of answers that are still to come, 0 for a topic, or the error. `None` until the node has got the call.
    pub start: Option<Result<u32, QuestionError>>,
    pub items: VecDeque<T>,
    /// Whether no further item will come, or the reader is gone.
    pub is_closed: bool,
    waker: Option<Waker>,
}

impl<T> Content<T> {
    pub(super) fn start(&mut self) -> Poll<Result<u32, QuestionError>> {
        self.start.or(self.is_closed.then_some(Err(QuestionError::Stopped))).map_or(Poll::Pending, Poll::Ready)
    }

    pub(super) fn pop(&mut self) -> Poll<Option<T>> {
        if self.items.is_empty() && !self.is_closed { Poll::Pending } else { Poll::Ready(self.items.pop_front()) }
    }
}

impl<T> Inbox<T> {
    pub(super) fn new() -> Self {
        let content = Content { start: None, items: VecDeque::new(), is_closed: false, waker: None };
        Self { content: Mutex::new(content), changed: Doorbell::default() }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Content<T>> {
        self.content.locked()
    }

    pub(super) fn has_ended(&self) -> bool {
        let content = self.lock();
        content.is_closed && content.items.is_empty()
    }

    /// Changes the content, and wakes the threads that wait. The task that waits is added to `wakers`, so that the caller
    /// can wake it when it holds no lock.
    fn change(&self, wakers: &mut Vec<Waker>, change: impl FnOnce(&mut Content<T>)) {
        let mut content = self.lock();
        change(&mut content);
        wakers.extend(content.waker.take());
        drop(content);
        self.changed.notify_all();
    }

    /// Waits until `read` is ready, but not longer than `timeout`.
    pub(super) fn wait<R>(&self, timeout: Duration, mut read: impl FnMut(&mut Content<T>) -> Poll<R>) -> Poll<R> {
        let look = || Some(read(&mut self.lock())).filter(Poll::is_ready);
        sleep_until([&self.changed], timeout, look).unwrap_or(Poll::Pending)
    }

    /// Calls `read`. Unless it is ready, the task is woken by the next change.
    pub(super) fn poll<R>(&self, cx: &Context<'_>, read: impl FnOnce(&mut Content<T>) -> Poll<R>) -> Poll<R> {
        let mut waker = Some(cx.waker().clone());
        let mut content = self.lock();
        let result = read(&mut content);
        if result.is_pending() {
            // The former waker is dropped after the lock.
            core::mem::swap(&mut content.waker, &mut waker);
        }
        result
    }
}
