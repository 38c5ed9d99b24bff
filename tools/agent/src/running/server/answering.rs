//! Lets a client answer the questions on a topic. The connection's thread reads the replies, and a second thread sends
//! the questions, so that neither direction waits for the other.

use std::collections::BTreeMap;
use std::io::{self, BufReader};
use std::net::Shutdown;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use bruit::QuestionError;
use bruit::net::{Asked, Handle, Questions};
use bruit_terminal::failure::{Code, Failure};
use serde::Serialize;

use super::asking::{Versioned, refused};
use crate::protocol::event::timestamp;
use crate::protocol::framing::{self, Line};
use crate::protocol::questions::{AT_ONCE, AT_ONCE_MAX, Answer, Payload, Question, check_topic};
use crate::protocol::sockets::Stream;
use crate::protocol::{REQUEST_MAX, Refused, Request};
use crate::running::clients::farewells::Farewell;
use crate::running::clients::stream::{is_readable, send_document};
use crate::running::convert::millis;
use crate::running::threads::{locked, no_thread};

/// How long a client waits for a topic that is taken. The client that had it may just have gone.
const FREED_WITHIN: Duration = Duration::from_millis(500);
/// The time for handling a message. Its sender does not wait for that.
const MESSAGE_WITHIN: Duration = Duration::from_secs(60);
/// How long a question still counts after its time, so that the client can end its work before the next one comes.
const GRACE: Duration = Duration::from_secs(1);
/// How often each thread looks whether the other one has ended, and for questions whose time is over.
const LOOK_AFTER: Duration = Duration::from_secs(1);

/// Makes the node answer a topic. Also returns the number of questions that the client takes at once.
pub fn begin(handle: &Handle, asked: &Answer) -> Result<(Questions, usize), Failure> {
    check_topic(&asked.topic)?;
    let at_once = asked.at_once.unwrap_or(AT_ONCE);
    if !(1..=AT_ONCE_MAX).contains(&at_once) {
        return Err(Failure::new(Code::Usage, format_args!("at_once is {at_once}; it can be 1 to {AT_ONCE_MAX}")));
    }
    let end = Instant::now() + FREED_WITHIN;
    loop {
        match handle.answer(&asked.topic) {
            Err(QuestionError::TopicTaken) if Instant::now() < end => thread::sleep(FREED_WITHIN / 20),
            Err(error) => return Err(refused(error)),
            Ok(questions) => {
                questions.set_at_once(at_once);
                return Ok((questions, at_once.into()));
            }
        }
    }
}

/// Passes questions and replies until the client goes or the node ends.
pub fn serve(
    reader: &mut BufReader<&Stream>,
    handle: &Handle,
    (questions, at_once): (Questions, usize),
    farewell: Farewell<'_>,
) -> io::Result<()> {
    let stream = *reader.get_ref();
    stream.set_read_timeout(None)?;
    let session = &Session { handle, out: Mutex::new(stream), open: Mutex::default(), is_over: AtomicBool::new(false) };
    thread::scope(|scope| {
        let send = move || {
            // Ignore an error: the client has gone, or does not read.
            let _ = session.send_questions(questions, at_once).and_then(|()| farewell.send(&locked(&session.out)));
            session.end(stream);
        };
        let sender = thread::Builder::new().name("control".to_owned()).stack_size(256 << 10).spawn_scoped(scope, send);
        let sender = match sender {
            Ok(sender) => sender,
            Err(error) => return session.send(&Refused::from(&no_thread(error))),
        };
        let read = session.read_replies(reader, sender.thread());
        session.end(stream);
        sender.thread().unpark();
        read
    })
}

/// The data that the two threads of a connection share.
struct Session<'a> {
    handle: &'a Handle,
    out: Mutex<&'a Stream>,
    /// The questions that the client has, by id, each with the time until which it counts. Dropping one declines it.
    open: Mutex<BTreeMap<u64, (Asked, Instant)>>,
    is_over: AtomicBool,
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

impl Session<'_> {
    fn send(&self, line: &impl Serialize) -> io::Result<()> {
        send_document(&mut locked(&self.out), line)
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    fn end(&self, stream: &Stream) {
        self.is_over.store(true, Ordering::Relaxed);
        // This wakes a thread that reads or writes. Ignore an error: the client has gone.
        let _ = stream.shutdown(Shutdown::Both);
    }

    /// Sends questions while the client has fewer than `at_once`. The others wait in the node, which limits them.
    fn send_questions(&self, mut questions: Questions, at_once: usize) -> io::Result<()> {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let (mut id, mut for_questions) = (0, at_once);
        while !self.is_over() && !questions.has_ended() {
            let mut open = locked(&self.open);
            open.retain(|_, (_, until)| *until > Instant::now());
            let has_room = open.len() < at_once;
            // The node does not know that a message, or a question whose time is over, still keeps a handler busy.
            let unseen = open.values().filter(|(asked, _)| asked.is_message() || asked.time_left().is_zero()).count();
            drop(open);
            if core::mem::replace(&mut for_questions, at_once - unseen) != for_questions {
                questions.set_at_once(for_questions as u16);
            }
            let next = if has_room { questions.poll_next(&mut Context::from_waker(&waker)) } else { Poll::Pending };
            match next {
                Poll::Ready(Some(asked)) => {
                    id += 1;
                    self.send_question(id, asked)?;
                }
                Poll::Ready(None) => break,
                Poll::Pending if has_room => thread::park_timeout(LOOK_AFTER),
                // Without room nothing wakes this thread when the node ends, and the agent waits only briefly.
                Poll::Pending if self.handle.wait_stopped(Duration::ZERO) => break,
                Poll::Pending => thread::park_timeout(LOOK_AFTER / 10),
            }
        }
        Ok(())
    }

    fn send_question(&self, id: u64, asked: Asked) -> io::Result<()> {
        let (from, message) = (asked.from().to_string(), asked.is_message());
        let left = if message { MESSAGE_WITHIN } else { asked.time_left() };
        let payload = Payload::of(asked.payload().to_vec());
        let line = Question { time: timestamp(), id, from, payload, left_ms: millis(left), message };
        locked(&self.open).insert(id, (asked, Instant::now() + left + GRACE));
        self.send(&Versioned::new(line))
    }

    /// Reads replies until the connection ends. Only a line that is not valid gets an answer.
    fn read_replies(&self, reader: &mut BufReader<&Stream>, sender: &Thread) -> io::Result<()> {
        // Windows does not wake a thread when its socket is shut down, so the thread looks from time to time.
        let wait = |stream: &&Stream| {
            while !is_readable(stream, LOOK_AFTER) {
                if self.is_over() {
                    return None;
                }
            }
            Some(())
        };
        while let Some(line) = framing::next_line(reader, wait) {
            let Line::Text(line) = line else {
                let no = Failure::new(Code::Usage, format_args!("a request can have at most {REQUEST_MAX} bytes"));
                return self.send(&Refused::from(&no));
            };
            let replied = if line.trim().is_empty() { Ok(()) } else { self.reply(&line) };
            sender.unpark();
            if let Err(no) = replied {
                self.send(&Refused::from(&no))?;
            }
        }
        Ok(())
    }

    /// Ends a question. It is no error if its time is over.
    fn reply(&self, line: &str) -> Result<(), Failure> {
        let take = |id| locked(&self.open).remove(&id).map(|(asked, _)| asked);
        match framing::parse(line)? {
            Request::Reply(reply) => {
                if let (Some(asked), payload) = (take(reply.id), reply.payload()?) {
                    // This fails only if the node has ended, which ends the connection too.
                    let _ = asked.reply(payload);
                }
            }
            Request::Decline { id } => drop(take(id)),
            _ => {
                return Err(Failure::new(
                    Code::Usage,
                    "a connection that answers a topic takes only reply and decline",
                )
                .advise("open another connection for other requests"));
            }
        }
        Ok(())
    }
}
