//! The thread that takes the queries of `bruit doctor`, of pages, of joining agents and of load tests, and that reports
//! announced departures. It uses none of the node's queues and watches, so it can serve the node of a program too.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::JoinHandle;

use bruit::QuestionError;
use bruit::internals::net::DEPARTURE_KEY;
use bruit::net::{Asked, Handle, Questions};

use crate::running::membership::departures;
use crate::running::queries::{Query, Received};
use crate::running::shared::Shared;
use crate::running::threads::thread;
use crate::running::{examine, load};

/// Ends the thread when it is dropped.
#[derive(Debug)]
pub struct Responder(SyncSender<Reason>, Option<JoinHandle<()>>);

/// Why the thread wakes up.
#[derive(Debug, PartialEq, Eq)]
enum Reason {
    Work,
    End,
}

impl Drop for Responder {
    fn drop(&mut self) {
        // This fails if the thread has ended with the node.
        let _ = self.0.send(Reason::End);
        // Wait until the topics are free for another responder. A panic has been reported already.
        let _ = self.1.take().map(JoinHandle::join);
    }
}

struct Doorbell(SyncSender<Reason>);

impl Wake for Doorbell {
    fn wake(self: Arc<Self>) {
        // If the queue is full, the thread wakes up anyway.
        let _ = self.0.try_send(Reason::Work);
    }
}

/// Starts to answer. The node of a program takes no part in load tests.
pub fn start(shared: &Shared) -> io::Result<Responder> {
    let mut topics = Topics { handle: &shared.cx.handle, answered: Vec::new() };
    topics.answer(&shared.examiner, |examiner, query| examine::on_query(examiner, query))?;
    topics.answer(&shared.links, |links, query| links.on_query(query))?;
    topics.answer(&shared.failures, |failures, query| failures.on_query(query))?;
    if !shared.cx.is_attached() {
        topics.answer(&shared.loads, load::on_query)?;
        topics.answer(&shared.loads, |_, query| load::clock::on_query(query))?;
    }
    let (node, mut answered) = (shared.cx.clone(), topics.answered);
    let (mut announcements, (sender, reasons)) = (node.handle.follow(DEPARTURE_KEY), sync_channel(1));
    let waker = Waker::from(Arc::new(Doorbell(sender.clone())));
    let work = move || {
        let mut cx = Context::from_waker(&waker);
        loop {
            for (questions, handler) in &mut answered {
                while let Poll::Ready(Some(asked)) = questions.poll_next(&mut cx) {
                    handler(asked);
                }
            }
            while let Poll::Ready(Some(change)) = announcements.poll_next(&mut cx) {
                departures::report(&node, &change);
            }
            if announcements.has_ended() || reasons.recv() != Ok(Reason::Work) {
                return;
            }
        }
    };
    Ok(Responder(sender, Some(thread("responder", work)?)))
}

/// The topics that the thread answers.
struct Topics<'a> {
    handle: &'a Handle,
    answered: Vec<(Questions, Handler)>,
}

type Handler = Box<dyn Fn(Asked) + Send>;

impl Topics<'_> {
    /// Makes the node pass the queries of one type to a part of the agent, unless its program has turned questions off.
    fn answer<P: Send + Sync + 'static, Q: Query + 'static>(
        &mut self,
        part: &Arc<P>,
        on_query: fn(&Arc<P>, Received<Q>),
    ) -> io::Result<()> {
        let questions = loop {
            match self.handle.answer(Q::TOPIC) {
                // On an overloaded host, the event loop may need several attempts.
                Err(QuestionError::Stalled) => {}
                Err(QuestionError::Disabled) => return Ok(()),
                result => break result.map_err(io::Error::other)?,
            }
        };
        let part = Arc::clone(part);
        let handler = move |asked| {
            if let Some(received) = Received::parse(asked) {
                on_query(&part, received);
            }
        };
        self.answered.push((questions, Box::new(handler)));
        Ok(())
    }
}
