//! Shares the questions on a topic among the clients that answer it. A thread for each topic gives each question to the
//! client with the least work. While none has room, the questions wait in the node, which limits them.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use bruit::net::{Asked, Handle, Questions};

use crate::protocol::event::timestamp;
use crate::protocol::questions::{Payload, Question};
use crate::running::convert::millis;
use crate::running::threads::{locked, no_thread, thread, waker};
use crate::terminal::failure::Failure;

/// The time for handling a message. Its sender does not wait for that.
const MESSAGE_WITHIN: Duration = Duration::from_secs(60);
/// How long a question still counts after its time, so that the client can end its work before the next one comes.
const GRACE: Duration = Duration::from_secs(1);
/// How often a topic with open questions looks for those whose time is over, and for the end of the node.
const LOOK_AFTER: Duration = Duration::from_millis(100);

/// The topics that clients answer.
#[derive(Default)]
pub struct Answerers(Mutex<BTreeMap<String, Dealt>>);

/// A topic with its thread.
type Dealt = (Arc<Mutex<Topic>>, Thread);

struct Topic {
    /// `None` once the last client has gone, or the node has ended.
    questions: Option<Questions>,
    /// The clients by their numbers.
    clients: BTreeMap<u64, Client>,
    /// The number of the latest client.
    numbered: u64,
    /// The number of questions at once that the node was last told.
    at_once: usize,
}

struct Client {
    at_once: usize,
    /// The questions that it has, by id, each with the time until which it counts. Dropping one declines it.
    open: BTreeMap<u64, (Asked, Instant)>,
    /// The id of its latest question.
    last_id: u64,
    /// When it has got that one. Clients with the same work take turns.
    served: Option<Instant>,
    /// The number of questions that have expired since its last reply. Such a client is busy with something else.
    missed: usize,
    /// The number of questions that are not in its socket yet.
    unsent: usize,
    lines: Sender<Question>,
}

/// One client of a topic. Dropping this value declines its open questions.
pub struct Answerer<'a> {
    all: &'a Answerers,
    topic: Arc<Mutex<Topic>>,
    dealer: Thread,
    number: u64,
}

impl Answerers {
    /// Adds a client, and returns its questions too. They end with [`Answerer::leave`], or with the node. For the first
    /// client of a topic, `begin` must make the node answer it.
    ///
    /// # Errors
    /// The error of `begin`, or that the system cannot start a thread.
    pub fn add<'a>(
        &'a self,
        handle: &Handle,
        name: &str,
        at_once: usize,
        begin: impl FnOnce() -> Result<Questions, Failure>,
    ) -> Result<(Answerer<'a>, Receiver<Question>), Failure> {
        let mut all = locked(&self.0);
        if !all.contains_key(name) {
            let topic = Topic { questions: Some(begin()?), clients: BTreeMap::new(), numbered: 0, at_once: 0 };
            let topic = Arc::new(Mutex::new(topic));
            let (dealt, handle) = (Arc::clone(&topic), handle.clone());
            let dealer = thread("questions", move || deal(&dealt, &handle)).map_err(no_thread)?;
            all.insert(name.to_owned(), (topic, dealer.thread().clone()));
        }
        let ((topic, dealer), (lines, questions)) = (all[name].clone(), channel());
        let mut state = locked(&topic);
        state.numbered += 1;
        let number = state.numbered;
        if state.questions.is_some() {
            state.clients.insert(
                number,
                Client { at_once, open: BTreeMap::new(), last_id: 0, served: None, missed: 0, unsent: 0, lines },
            );
            state.tell_node();
        }
        drop(state);
        dealer.unpark();
        Ok((Answerer { all: self, topic, dealer, number }, questions))
    }
}

impl Answerer<'_> {
    /// Notes that a question is in the client's socket.
    pub fn on_sent(&self) {
        self.change(|client| client.unsent -= 1);
    }

    /// Takes a question for its reply, unless its time is over.
    pub fn take(&self, id: u64) -> Option<Asked> {
        let taken = self.change(|client| {
            client.missed = 0;
            client.open.remove(&id)
        });
        taken.flatten().map(|(asked, _)| asked)
    }

    /// Ends the client's questions. After the last client, the node no longer answers the topic.
    pub fn leave(&self) {
        let (mut all, mut topic) = (locked(&self.all.0), locked(&self.topic));
        topic.clients.remove(&self.number);
        if topic.clients.is_empty() {
            topic.questions = None;
            all.retain(|_, (other, _)| !Arc::ptr_eq(other, &self.topic));
        }
        self.dealer.unpark();
    }

    fn change<T>(&self, change: impl FnOnce(&mut Client) -> T) -> Option<T> {
        let changed = locked(&self.topic).clients.get_mut(&self.number).map(change);
        self.dealer.unpark();
        changed
    }
}

impl Drop for Answerer<'_> {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Passes the questions of a topic to its clients, until the last one has gone or the node has ended.
fn deal(topic: &Mutex<Topic>, handle: &Handle) {
    let waker = waker();
    loop {
        let mut topic = locked(topic);
        topic.clients.values_mut().for_each(Client::expire);
        if topic.deal(&mut Context::from_waker(&waker)).is_ready() || handle.wait_stopped(Duration::ZERO) {
            topic.questions = None;
            return topic.clients.clear();
        }
        topic.tell_node();
        let is_idle = topic.clients.values().all(|client| client.open.is_empty() && client.unsent == 0);
        drop(topic);
        if is_idle { thread::park() } else { thread::park_timeout(LOOK_AFTER) }
    }
}

impl Topic {
    /// Passes questions on while a client has room. Is ready when no more will come.
    fn deal(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(questions) = &mut self.questions else { return Poll::Ready(()) };
        loop {
            let with_room = self.clients.values_mut().filter(|client| client.room() > 0);
            let least_busy = with_room.min_by_key(|client| (client.open.len() + client.missed, client.served));
            let Some(client) = least_busy else { return Poll::Pending };
            let Some(asked) = std::task::ready!(questions.poll_next(cx)) else { return Poll::Ready(()) };
            client.give(asked);
        }
    }

    /// Tells the node how many questions the clients handle at once.
    fn tell_node(&mut self) {
        let at_once = self.clients.values().map(|client| client.room() + client.counted_by_node()).sum();
        if let Some(questions) = &self.questions
            && std::mem::replace(&mut self.at_once, at_once) != at_once
        {
            questions.set_at_once(u16::try_from(at_once).unwrap_or(u16::MAX));
        }
    }
}

impl Client {
    fn room(&self) -> usize {
        self.at_once - self.open.len().max(self.unsent)
    }

    /// The node does not know that a message, or a question whose time is over, still keeps a handler busy.
    fn counted_by_node(&self) -> usize {
        self.open.values().filter(|(asked, _)| !asked.is_message() && !asked.time_left().is_zero()).count()
    }

    fn expire(&mut self) {
        let now = Instant::now();
        self.missed += self.open.extract_if(.., |_, (_, until)| *until <= now).count();
    }

    fn give(&mut self, asked: Asked) {
        let id = self.last_id + 1;
        let (from, message) = (asked.from().to_string(), asked.is_message());
        let left = if message { MESSAGE_WITHIN } else { asked.time_left() };
        let payload = Payload::of(asked.payload().to_vec());
        // Ignore an error: the client is about to leave, which declines the question.
        let _ = self.lines.send(Question { time: timestamp(), id, from, payload, left_ms: millis(left), message });
        self.open.insert(id, (asked, Instant::now() + left + GRACE));
        (self.last_id, self.served, self.unsent) = (id, Some(Instant::now()), self.unsent + 1);
    }
}
