//! Publishes the rumors of a client. The requests that have arrived together are answered
//! in one write. While the node has no room, the client is not read, which slows it down.

use std::cell::LazyCell;
use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::ops::Range;
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Delivery, Rumor};
use bruit::{Class, Publication, Refusal, RumorId, Topic};

use super::answers::named;
use crate::protocol::compact::{self, Frame};
use crate::protocol::framing::{self, append_json, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::view::Published;
use crate::protocol::{Framing, Publish, event, hex};
use crate::running::clients::rumor_subscriptions::Batch;
use crate::running::clients::stream::{LOOK_FOR_END, is_readable, send, send_document};
use crate::running::convert::refused;
use crate::running::shared::Shared;
use crate::terminal::failure::{Code, Failure};

/// Rumors are refused if the node has had no room for this long. Clients wait longer for an answer. A store that bulk
/// rumors have just filled needs about half of it, since each of them is sent several times.
const ROOM_WITHIN: Duration = Duration::from_secs(4);
/// If a rumor waits this long for room, the earlier ones are answered.
const ANSWER_AFTER: Duration = Duration::from_millis(5);
/// The most rumors that are answered together.
const BATCH_MAX: usize = 512;

type Outcome = Result<RumorId, CommandError>;

/// The publications of one connection.
#[derive(Debug, Default)]
pub struct Publisher {
    /// The valid requests that have not gone to the node yet.
    drafts: Vec<Draft>,
    /// The names of their topics.
    topics: String,
    payloads: Vec<u8>,
    /// The answers that have not been written yet.
    answers: Vec<u8>,
    /// The time since which the node has had no room for any rumor of this client.
    full_since: Option<Instant>,
}

#[derive(Debug)]
struct Draft {
    topic: Topic,
    class: Class,
    name: Range<usize>,
    payload: Range<usize>,
}

impl Publisher {
    /// Publishes `first`, and the requests to publish that wait behind it in the buffer of `reader`.
    pub fn lines(&mut self, reader: &mut BufReader<&Stream>, shared: &Shared, first: &Publish) -> io::Result<()> {
        let mut stream = *reader.get_ref();
        let payload = hex::text_or_hex("payload", first.payload.as_deref(), first.payload_hex.as_deref());
        if let Err(no) = payload.and_then(|payload| self.add(shared, &first.topic, first.class.into(), &payload)) {
            return send(&mut stream, &refusal(&no));
        }
        let mut bytes = Vec::new();
        while self.drafts.len() < BATCH_MAX {
            // A line that is no valid publication stays in the buffer, and is answered like any other request.
            let Some((next, len)) = framing::peek_publish(reader.buffer()) else { break };
            let Some(payload) = next.payload(&mut bytes) else { break };
            if self.add(shared, next.topic(), next.class(), payload).is_err() {
                break;
            }
            reader.consume(len);
        }
        self.publish(stream, shared, Framing::Json)
    }

    /// Publishes the frames of the client, until it closes the connection.
    pub fn frames(&mut self, reader: &mut BufReader<&Stream>, shared: &Shared) -> io::Result<()> {
        let (mut stream, handle) = (*reader.get_ref(), &shared.cx.handle);
        let fields = [
            ("origin", handle.name().to_string().into()),
            ("origin_id", handle.id().to_string().into()),
            ("boot", format!("{:08x}", handle.boot().tag()).into()),
        ];
        send_document(&mut stream, &event::headed("publishing", fields))?;
        let mut received = Vec::new();
        while receive(reader, shared, &mut received)? {
            let mut rest = &received[..];
            loop {
                match compact::take(&mut rest) {
                    Ok(Some(frame)) => self.take_frame(stream, shared, frame)?,
                    Ok(None) => break,
                    Err(no) => return self.refuse_frame(stream, shared, &no),
                }
            }
            self.publish(stream, shared, Framing::Compact)?;
            received.drain(..received.len() - rest.len());
        }
        if received.is_empty() {
            return Ok(());
        }
        let no = Failure::new(Code::Usage, "the connection has ended in the middle of a frame");
        self.refuse_frame(stream, shared, &no.advise("the length of a frame does not count its own four bytes"))
    }

    fn take_frame(&mut self, stream: &Stream, shared: &Shared, frame: &[u8]) -> io::Result<()> {
        let added = Frame::parse(frame).and_then(|frame| match frame {
            Frame::Publish { topic, class, payload } => self.add(shared, topic, class, payload),
            Frame::Document(_) | Frame::Rumor(_) | Frame::Published { .. } | Frame::Unknown(_) => {
                Err(Failure::new(Code::Usage, "this connection takes only frames of kind 2, which publish a rumor")
                    .advise("send other requests on another connection"))
            }
        });
        match added {
            Ok(()) if self.drafts.len() < BATCH_MAX => Ok(()),
            Ok(()) => self.publish(stream, shared, Framing::Compact),
            Err(no) => self.refuse_frame(stream, shared, &no),
        }
    }

    /// Answers the earlier frames, and then refuses one.
    fn refuse_frame(&mut self, stream: &Stream, shared: &Shared, no: &Failure) -> io::Result<()> {
        self.publish(stream, shared, Framing::Compact)?;
        Frame::Document(&refusal(no)).write(&mut self.answers);
        flush(stream, &mut self.answers)
    }

    fn add(&mut self, shared: &Shared, name: &str, class: Class, payload: &[u8]) -> Result<(), Failure> {
        let (topic, name) = match self.drafts.last() {
            Some(last) if self.topics[last.name.clone()] == *name => (last.topic, last.name.clone()),
            Some(_) | None => {
                let (topic, start) = (shared.names.topic(named(name)?), self.topics.len());
                self.topics.push_str(name);
                (topic, start..self.topics.len())
            }
        };
        let start = self.payloads.len();
        self.payloads.extend_from_slice(payload);
        self.drafts.push(Draft { topic, class, name, payload: start..self.payloads.len() });
        Ok(())
    }

    /// Publishes the drafts in their order, and answers them.
    fn publish(&mut self, stream: &Stream, shared: &Shared, framing: Framing) -> io::Result<()> {
        let Self { drafts, topics, payloads, answers, full_since } = self;
        let publication =
            |one: &Draft| Publication { topic: one.topic, class: one.class, payload: &payloads[one.payload.clone()] };
        let publications: Vec<Publication<'_>> = drafts.iter().map(publication).collect();
        let mut done = 0;
        while done < drafts.len() {
            let outcomes = attempt(shared, &publications[done..], full_since);
            match framing {
                Framing::Json => write_lines(shared, (&drafts[done..], topics), &outcomes, answers),
                Framing::Compact => write_frames(&outcomes, answers),
            }
            flush(stream, answers)?;
            done += outcomes.len();
        }
        drafts.clear();
        topics.clear();
        payloads.clear();
        Ok(())
    }
}

/// Hands rumors to the node. Returns the outcomes of the first ones; the others have to wait for room.
fn attempt(shared: &Shared, publications: &[Publication<'_>], full_since: &mut Option<Instant>) -> Vec<Outcome> {
    let handle = &shared.cx.handle;
    let may_wait = full_since.is_none_or(|since| since.elapsed() < ROOM_WITHIN);
    let (local_batch, timeout) =
        (shared.subscriptions.local_batch(), if may_wait { ANSWER_AFTER } else { Duration::ZERO });
    let outcomes = publications.iter().map(|publication| handle.publish_within(publication, timeout));
    let is_full = |outcome: &Outcome| *outcome == Err(CommandError::QueueFull);
    let mut outcomes: Vec<_> = outcomes.take_while(|outcome| !may_wait || !is_full(outcome)).collect();
    // The queue is full because the store is, and that tells the client what to change.
    let retained = LazyCell::new(|| handle.info().limits.iter().find(|it| it.name == "rumors").map_or(0, |it| it.used));
    for (outcome, Publication { class, .. }) in outcomes.iter_mut().zip(publications).filter(|(it, _)| is_full(it)) {
        *outcome = Err(CommandError::Refused(Refusal::RumorsWait { class: *class, retained: *retained }));
    }
    if let Some(mut batch) = local_batch {
        deliver_locally(shared, publications, &outcomes, &mut batch);
    }
    if outcomes.iter().any(Result::is_ok) {
        *full_since = None;
    }
    if outcomes.len() < publications.len() {
        full_since.get_or_insert_with(Instant::now);
    }
    outcomes
}

/// Passes the rumors that the node has accepted to the subscribers of this agent that want them.
fn deliver_locally(shared: &Shared, publications: &[Publication<'_>], outcomes: &[Outcome], batch: &mut Batch) {
    shared.names.look_for(shared.cx.handle.id(), &shared.cx.handle);
    let mut fan_out = shared.subscriptions.fan_out_local(batch);
    for (&Publication { topic, class, payload }, outcome) in publications.iter().zip(outcomes) {
        if let Ok(id) = *outcome {
            let rumor = Rumor { id, topic, class, age: Duration::ZERO, hops: 0, payload: payload.to_vec() };
            fan_out.add(&Delivery::Rumor(rumor), &shared.names);
        }
    }
    fan_out.finish();
}

fn write_lines(shared: &Shared, (drafts, topics): (&[Draft], &str), outcomes: &[Outcome], out: &mut Vec<u8>) {
    let handle = &shared.cx.handle;
    // One document serves all rumors, so that its texts are allocated once.
    let mut answer = Published {
        schema: 1,
        origin: handle.name().to_string(),
        origin_id: handle.id().to_string(),
        boot: format!("{:08x}", handle.boot().tag()),
        ..Published::default()
    };
    for (draft, outcome) in drafts.iter().zip(outcomes) {
        match *outcome {
            Ok(id) => {
                answer.id.clear();
                answer.topic_id.clear();
                // Writing into memory cannot fail.
                let _ = (write!(answer.id, "{id}"), write!(answer.topic_id, "{}", draft.topic));
                topics[draft.name.clone()].clone_into(&mut answer.topic);
                draft.class.name().clone_into(&mut answer.class);
                (answer.sequence, answer.bytes) = (id.sequence, draft.payload.len());
                append_json(out, &answer);
            }
            Err(error) => out.extend_from_slice(refusal(&refused(error)).as_bytes()),
        }
        out.push(b'\n');
    }
}

fn write_frames(outcomes: &[Outcome], out: &mut Vec<u8>) {
    for run in outcomes.chunk_by(|a, b| matches!((a, b), (Ok(a), Ok(b)) if a.sequence + 1 == b.sequence)) {
        match run[0] {
            Ok(id) => Frame::Published { first: id.sequence, count: run.len() as u32 }.write(out),
            Err(error) => Frame::Document(&refusal(&refused(error))).write(out),
        }
    }
}

fn flush(mut stream: &Stream, answers: &mut Vec<u8>) -> io::Result<()> {
    let written = stream.write_all(answers);
    answers.clear();
    written
}

/// Appends the next bytes of the client, which may be silent for as long as the node runs. Returns `false` at the end.
fn receive(reader: &mut BufReader<&Stream>, shared: &Shared, received: &mut Vec<u8>) -> io::Result<bool> {
    while reader.buffer().is_empty() && !is_readable(reader.get_ref(), LOOK_FOR_END) {
        if shared.cx.has_ended() {
            return Err(ErrorKind::ConnectionAborted.into());
        }
    }
    let len = match reader.fill_buf() {
        Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(true),
        Err(error) => return Err(error),
        Ok(bytes) => {
            received.extend_from_slice(bytes);
            bytes.len()
        }
    };
    reader.consume(len);
    Ok(len > 0)
}
