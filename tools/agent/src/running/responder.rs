//! The thread that takes the questions of `bruit doctor`, of pages, of joining agents and of load tests, and that reports
//! announced departures. It uses none of the node's queues and watches, so it can serve the node of a program too.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::JoinHandle;

use bruit::QuestionError;
use bruit::internals::net::DEPARTURE_KEY;
use bruit::net::{Asked, Handle, Questions};

use crate::protocol::load::QUESTION_TOPIC;
use crate::running::membership::{departures, failures};
use crate::running::shared::Shared;
use crate::running::threads::thread;
use crate::running::{examine, links, load};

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
    let Shared { cx: node, examiner, links, failures, .. } = shared;
    let loads = (!node.is_attached()).then_some(&shared.loads);
    let (examiner, (sender, reasons)) = (Arc::clone(examiner), sync_channel(1));
    let handle = &examiner.handle;
    let mut doctor = answer(handle, examine::TOPIC)?;
    let (links, mut of_pages) = (Arc::clone(links), answer(handle, links::TOPIC)?);
    let (failures, mut of_joiners) = (Arc::clone(failures), answer(handle, failures::TOPIC)?);
    let of_load = |loads| io::Result::Ok((Arc::clone(loads), answer(handle, QUESTION_TOPIC)?));
    let mut load = loads.map(of_load).transpose()?;
    let (node, mut announcements) = (node.clone(), handle.follow(DEPARTURE_KEY));
    let waker = Waker::from(Arc::new(Doorbell(sender.clone())));
    let work = move || {
        let mut cx = Context::from_waker(&waker);
        loop {
            while let Some(asked) = next(&mut doctor, &mut cx) {
                examine::on_question(&examiner, asked);
            }
            while let Some(asked) = next(&mut of_pages, &mut cx) {
                links.on_question(asked);
            }
            while let Some(asked) = next(&mut of_joiners, &mut cx) {
                failures.on_question(asked);
            }
            while let Poll::Ready(Some(change)) = announcements.poll_next(&mut cx) {
                departures::report(&node, &change);
            }
            if let Some((loads, questions)) = &mut load {
                while let Some(asked) = next(questions, &mut cx) {
                    load::on_question(loads, asked);
                }
            }
            if announcements.has_ended() || reasons.recv() != Ok(Reason::Work) {
                return;
            }
        }
    };
    Ok(Responder(sender, Some(thread("responder", work)?)))
}

/// Makes the node answer a topic, unless its program has turned questions off.
/// On an overloaded host, its event loop may need several attempts.
fn answer(handle: &Handle, topic: &str) -> io::Result<Option<Questions>> {
    loop {
        match handle.answer(topic) {
            Err(QuestionError::Stalled) => {}
            Err(QuestionError::Disabled) => return Ok(None),
            result => return result.map(Some).map_err(io::Error::other),
        }
    }
}

/// Returns the next question if one waits.
fn next(questions: &mut Option<Questions>, cx: &mut Context<'_>) -> Option<Asked> {
    if let Poll::Ready(asked) = questions.as_mut()?.poll_next(cx) { asked } else { None }
}
