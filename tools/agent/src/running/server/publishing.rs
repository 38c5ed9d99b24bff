//! Publishes the rumors of a client. The requests that have arrived together are answered
//! in one write. While the node has no room, the client is not read, which slows it down.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::ops::Range;
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, Publication, RumorId, Topic};

use super::answers::named;
use crate::protocol::compact::{self, Frame};
use crate::protocol::encoder::write_document;
use crate::protocol::framing::{self, append_json, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::{Framing, Publish, event, hex};
use crate::running::clients::stream::{LOOK_FOR_END, is_readable, send, send_document};
use crate::running::convert::refused;
use crate::running::shared::Shared;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// Rumors are refused if the node has had no room for this long. Clients wait longer for an answer.
const ROOM_WITHIN: Duration = Duration::from_secs(4);
/// If a rumor waits this long for room, the earlier ones are answered.
const ANSWER_AFTER: Duration = Duration::from_millis(5);
/// The most rumors that are answered together. All are parsed before the first is published, so they fill their batches.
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
        let (handle, mut done) = (&shared.cx.handle, 0);
        while done < drafts.len() {
            let outcomes = attempt(handle, drafts[done..].iter().map(publication), full_since);
            match framing {
                Framing::Json => write_lines(handle, (&drafts[done..], topics), &outcomes, answers),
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
fn attempt<'a>(
    handle: &Handle,
    publications: impl ExactSizeIterator<Item = Publication<'a>>,
    full_since: &mut Option<Instant>,
) -> Vec<Outcome> {
    let mut outcomes = Vec::with_capacity(publications.len());
    let mut refusal: Option<(Class, CommandError)> = None;
    for publication in publications {
        let may_wait = full_since.is_none_or(|since| since.elapsed() < ROOM_WITHIN);
        let class = publication.class;
        match handle.publish_within(&publication, if may_wait { ANSWER_AFTER } else { Duration::ZERO }) {
            Ok(id) => {
                *full_since = None;
                outcomes.push(Ok(id));
            }
            Err(CommandError::QueueFull) if may_wait => {
                full_since.get_or_insert_with(Instant::now);
                break;
            }
            Err(CommandError::QueueFull) => {
                refusal.take_if(|(refused, _)| *refused != class);
                outcomes.push(Err(refusal.get_or_insert_with(|| (class, handle.why_rumors_wait(class))).1));
            }
            Err(error) => outcomes.push(Err(error)),
        }
    }
    outcomes
}

/// Writes a [`Published`](crate::protocol::view::Published) document or a refusal for each outcome. The parts that
/// successive rumors have in common are formatted once.
fn write_lines(handle: &Handle, (drafts, topics): (&[Draft], &str), outcomes: &[Outcome], out: &mut Vec<u8>) {
    let (origin, boot, name) = (handle.id(), handle.boot().tag(), output::json(&handle.name().as_str()));
    let before_id = format!(r#"{{"schema":1,"id":"{origin}.{boot:08x}."#);
    let before_topic = format!(r#"","origin":{name},"origin_id":"{origin}","boot":"{boot:08x}","topic":"#);
    let (mut named, mut before_sequence) = (0..0, Vec::new());
    for (draft, outcome) in drafts.iter().zip(outcomes) {
        let sequence = match *outcome {
            Ok(id) => id.sequence,
            Err(error) => {
                write_document(&refusal(&refused(error)), Framing::Json, out);
                continue;
            }
        };
        if named != draft.name {
            named = draft.name.clone();
            before_topic.as_bytes().clone_into(&mut before_sequence);
            append_json(&mut before_sequence, &topics[named.clone()]);
            // Writing into memory cannot fail.
            let _ = write!(before_sequence, r#","topic_id":"{}","sequence":"#, draft.topic);
        }
        out.extend_from_slice(before_id.as_bytes());
        append_json(out, &sequence);
        out.extend_from_slice(&before_sequence);
        append_json(out, &sequence);
        out.extend_from_slice(br#","class":""#);
        out.extend_from_slice(draft.class.name().as_bytes());
        out.extend_from_slice(br#"","bytes":"#);
        append_json(out, &draft.payload.len());
        out.extend_from_slice(b"}\n");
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
