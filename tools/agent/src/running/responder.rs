//! The thread that takes the questions of `bruit doctor` and of load tests, also those that older agents put into
//! attributes. It uses none of the node's queues and watches, so it can serve the node of a program too.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::task::{Context, Poll, Wake, Waker};

use bruit::QuestionError;
use bruit::net::{Handle, Questions};

use crate::protocol::load::{QUESTION_TOPIC, RUN_KEY};
use crate::running::examine::{self, examiner::Examiner};
use crate::running::load::{self, Loads};
use crate::running::threads::thread;

/// Ends the thread when it is dropped.
#[derive(Debug)]
pub struct Responder(SyncSender<Reason>);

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
    }
}

struct Doorbell(SyncSender<Reason>);

impl Wake for Doorbell {
    fn wake(self: Arc<Self>) {
        // If the queue is full, the thread wakes up anyway.
        let _ = self.0.try_send(Reason::Work);
    }
}

/// Starts to answer. Without `loads`, the node takes no part in load tests.
pub fn start(examiner: &Arc<Examiner>, loads: Option<&Arc<Loads>>) -> io::Result<Responder> {
    let (examiner, (sender, reasons)) = (Arc::clone(examiner), sync_channel(1));
    let handle = &examiner.handle;
    let mut doctor = (answer(handle, examine::TOPIC)?, handle.follow(examine::QUESTION_KEY));
    let of_load = |loads| io::Result::Ok((Arc::clone(loads), answer(handle, QUESTION_TOPIC)?, handle.follow(RUN_KEY)));
    let mut load = loads.map(of_load).transpose()?;
    let waker = Waker::from(Arc::new(Doorbell(sender.clone())));
    let work = move || {
        let mut cx = Context::from_waker(&waker);
        loop {
            while let Poll::Ready(Some(asked)) = doctor.0.poll_next(&mut cx) {
                examine::on_question(&examiner, asked);
            }
            while let Poll::Ready(Some(change)) = doctor.1.poll_next(&mut cx) {
                examine::on_attribute(&examiner, &change);
            }
            if let Some((loads, questions, runs)) = &mut load {
                while let Poll::Ready(Some(asked)) = questions.poll_next(&mut cx) {
                    load::on_question(loads, asked);
                }
                while let Poll::Ready(Some(change)) = runs.poll_next(&mut cx) {
                    load::on_attribute(loads, &change);
                }
            }
            if doctor.0.has_ended() || reasons.recv() != Ok(Reason::Work) {
                return;
            }
        }
    };
    thread("responder", work)?;
    Ok(Responder(sender))
}

/// Makes the node answer a topic. On an overloaded host, its event loop may need several attempts.
fn answer(handle: &Handle, topic: &str) -> io::Result<Questions> {
    loop {
        match handle.answer(topic) {
            Err(QuestionError::Stalled) => {}
            result => return result.map_err(io::Error::other),
        }
    }
}
