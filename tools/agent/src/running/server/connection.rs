//! Answers the requests of one client that is connected to the agent's control socket.

use std::io::{BufReader, ErrorKind, Write};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use serde::Serialize;

use super::gate::{Gate, Waiting};
use super::holder::Holder;
use super::publishing::Publisher;
use super::{answering, answers, asking, attached, duplex, setting, subscribing, views};
use crate::protocol::framing::{Line, parse, refusal};
use crate::protocol::sockets::Stream;
use crate::protocol::state::asked;
use crate::protocol::state::documents::Key;
use crate::protocol::view::Left;
use crate::protocol::{REQUEST_MAX, Request};
use crate::running::clients::asker::Asker;
use crate::running::clients::farewells::Farewell;
use crate::running::clients::quotas;
use crate::running::clients::slots::Slot;
use crate::running::clients::stream::{
    ASKS_WITHIN, LOOK_FOR_END, next_line, refuse, send, send_document, write_yielding,
};
use crate::running::clients::unread::Unread;
use crate::running::encryption::requests;
use crate::running::inbox::{self, Message};
use crate::running::membership::{removal, tags};
use crate::running::monitor::history::Monitor;
use crate::running::shared::Shared;
use crate::running::state::{self, Listing, Watcher};
use crate::running::{examine, load, monitor};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// How long a client may go on sending a request that is too long, before it reads the refusal.
const SENT_WITHIN: Duration = Duration::from_secs(5);
/// The number of bytes of a long answer that are written at once.
const CHUNK: usize = 64 << 10;
/// The most bytes of requests that are read at once.
const READ_MAX: usize = 32 << 10;

/// Answers the requests of a client, until the client goes or is displaced.
pub fn answer(stream: &Stream, gate: &Gate, slot: &Slot) {
    let mut out = stream;
    let mut reader = BufReader::with_capacity(READ_MAX, stream);
    let mut publisher = Publisher::default();
    let mut holder: Option<Holder> = None;
    loop {
        let line = next_line(&mut reader, || slot.is_displaced() || holder.as_ref().is_some_and(Holder::has_ended));
        if slot.is_displaced() {
            return refuse(stream, &quotas::displaced(), ASKS_WITHIN);
        }
        slot.touch();
        let Some(line) = line else { return };
        let line = match line {
            Line::Text(line) if line.trim().is_empty() => continue,
            Line::Text(line) => line,
            Line::TooLong => {
                let no = Failure::new(Code::Usage, format_args!("a request can have at most {REQUEST_MAX} bytes"));
                return refuse(stream, &no, SENT_WITHIN);
            }
        };
        let shared = &match gate.pass() {
            Ok(shared) => shared,
            Err(waiting) => match answer_without_node(&mut out, &line, &waiting) {
                Ok(()) => continue,
                Err(_) => return,
            },
        };
        let admitted = |request| {
            attached::permit(&shared.cx, &request)?;
            quotas::admit(slot, &request).inspect_err(|no| quotas::log_refusal(&shared.cx.log, no)).map(|()| request)
        };
        let request = parse(&line).and_then(admitted);
        if request.as_ref().is_ok_and(quotas::binds) {
            holder.get_or_insert_with(|| Holder::new(shared, stream));
        }
        if request.as_ref().is_ok_and(shows_what_has_arrived) {
            shared.cx.handle.let_get_ready();
        }
        // Each of these functions returns an error if the client has gone.
        let goes_on = match request {
            Ok(Request::Events {}) => events(&mut reader, shared).map(|()| false),
            Ok(Request::Subscribe(asked)) => subscribing::rumors(&mut reader, shared, &asked).map(|()| false),
            Ok(Request::Watch(asked)) => changes(&mut reader, shared, &asked).map(|()| false),
            Ok(Request::View(asked)) if asked.follow => follow_view(&mut reader, shared, &asked).map(|()| false),
            Ok(Request::View(asked)) => views::send(stream, &shared.cx.handle, &asked).map(|()| true),
            Ok(Request::Ask(asked)) => asking::ask(stream, &shared.cx.handle, &asked).map(|()| true),
            Ok(Request::Answer(asked)) => answering::serve(&mut reader, shared, &asked).map(|()| false),
            Ok(Request::Publish(first)) => publisher.lines(&mut reader, shared, &first).map(|()| true),
            Ok(Request::PublishFrames {}) => publisher.frames(&mut reader, shared).map(|()| false),
            Ok(ref request) if let Some(first) = state::PlainWrite::of(request) => {
                setting::answer_all(&mut reader, &shared.replica, first).map(|()| true)
            }
            Ok(Request::Load(asked)) => load::publish(stream, &shared.cx.handle, &asked).map(|()| true),
            Ok(Request::LoadStep(step)) => load::lead(stream, &shared.loads, &step).map(|()| true),
            Ok(Request::Leave { timeout_ms, delay_ms }) => {
                let [timeout, delay] = [timeout_ms, delay_ms].map(|ms| ms.map(Duration::from_millis));
                leave(&mut out, shared, timeout, delay).map(|()| false)
            }
            Ok(Request::Keys(asked)) => send_keys(stream, shared, state::keys(&shared.replica, &asked)).map(|()| true),
            Ok(Request::Conflicts {}) => send_keys(stream, shared, state::conflicts(&shared.replica)).map(|()| true),
            Ok(request) => send_answer(&mut out, &request, shared, &gate.monitor, Asker::new(stream)).map(|()| true),
            Err(no) => send(&mut out, &refusal(&no)).map(|()| true),
        };
        if !goes_on.unwrap_or(false) {
            return;
        }
        slot.touch();
    }
}

/// Whether a request is answered with the members and keys that the node has, even if it does not get ready in time.
const fn shows_what_has_arrived(request: &Request) -> bool {
    match request {
        Request::View(asked) => !asked.follow,
        Request::Keys(_) | Request::Conflicts {} | Request::Watch(_) | Request::Owner(_) | Request::Agg(_) => true,
        _ => false,
    }
}

/// Answers a request while no seed has an address. The agent can report its status, reload, and end.
fn answer_without_node(out: &mut &Stream, line: &str, waiting: &Waiting) -> std::io::Result<()> {
    match parse(line) {
        Ok(Request::Status {}) => send_document(out, &waiting.status()),
        Ok(Request::Reload {}) => send(out, &document(waiting.reload())),
        Ok(Request::Leave { .. }) => {
            let left = Left { schema: 1, left: true, told: 0, unsent: 0, took_ms: 0, unconfirmed: false, kept: true };
            let sent = send_document(out, &left);
            waiting.end();
            sent
        }
        Err(no) => send(out, &refusal(&no)),
        Ok(_) => send(out, &refusal(&waiting.refusal())),
    }
}

/// Answers a request that has a single answer, unlike a subscription.
fn send_answer(
    out: &mut &Stream,
    request: &Request,
    shared: &Shared,
    monitor: &Monitor,
    asker: Asker<'_>,
) -> std::io::Result<()> {
    let mut reservation = match shared.connections.answers.reserve(answers::size_at_most(request, shared)) {
        Ok(reservation) => reservation,
        Err(no) => return send(out, &refusal(&no)),
    };
    let line = answer_to(request, shared, monitor, asker);
    reservation.resize(line.len());
    if reservation.is_shared() {
        write_long(out, &(line + "\n"), &shared.connections.answers)
    } else {
        send(out, &line)
    }
}

/// Writes a part of an answer that takes memory of all clients. Fails if another one needs that, and this one does not read.
fn write_long(stream: &Stream, text: &str, memory: &Unread) -> std::io::Result<()> {
    write_yielding(
        stream,
        text.as_bytes(),
        || if memory.is_needed() { Err(ErrorKind::TimedOut.into()) } else { Ok(()) },
    )
}

fn answer_to(request: &Request, shared: &Shared, monitor: &Monitor, asker: Asker<'_>) -> String {
    let Shared { cx, replica, following, .. } = shared;
    match request {
        Request::Members {} => output::json(&answers::members(shared)),
        Request::Zones {} => document(answers::zones(shared)),
        Request::Info {} => output::json(&answers::info(shared)),
        Request::Stat { last_ms } => output::json(&monitor::stat(shared, monitor, last_ms.map(Duration::from_millis))),
        Request::Status {} => output::json(&monitor::status(shared, monitor)),
        Request::Examine { local, timeout_ms } => {
            output::json(&examine::examine(&shared.examiner, &shared.links, *local, *timeout_ms))
        }
        Request::Join { addrs } => document(answers::join(shared, addrs)),
        Request::Remove { node } => document(removal::member(&cx.handle, node)),
        Request::RemoveZone { zone } => document(removal::zone(&cx.handle, zone)),
        Request::RemoveMissing {} => document(removal::missing(&cx.handle)),
        Request::ForceVotersGone {} => document(removal::lost_voters(&cx.handle)),
        Request::MayHoldFence { node } => document(answers::fence_of(shared, node)),
        Request::Tags { set, unset } => document(tags::change(&shared.tags, set, unset)),
        Request::Set(asked) => document(state::set(replica, asker, asked)),
        Request::SetAttributes(asked) => document(state::set_attributes(replica, asker, asked)),
        Request::Owner(asked) => document(views::owners(&cx.handle, asked)),
        Request::Reply(_) | Request::Decline { .. } => {
            refusal(&Failure::new(Code::Usage, "only the connection that has received a question can reply to it"))
        }
        Request::Get(asked) => document(state::get(replica, asked)),
        Request::Contains(asked) => document(state::contains(replica, asked)),
        Request::Unset(asked) => document(state::unset(replica, asker, asked)),
        Request::WaitHeld(asked) => document(state::wait_held(replica, asker, *asked)),
        Request::Agg(asked) => document(state::agg(replica, asked)),
        Request::Estimate(asked) => document(state::estimate(replica, asked)),
        Request::Contribute(asked) => document(state::contribute(replica, asked)),
        Request::Withdraw(asked) => document(state::withdraw(replica, asked)),
        Request::Trace(asked) => document(state::trace(replica, asker, asked)),
        Request::Views(asked) => document(state::views(replica, asker, asked)),
        Request::ResetState(asked) => document(state::reset(replica, asker, asked)),
        Request::Keyring {} => document(requests::list(following)),
        Request::UseKey { key } => document(requests::use_key(following, replica, asker, key)),
        Request::RemoveKey { key } => document(requests::remove_key(following, replica, asker, key)),
        Request::ReloadKeys {} => document(requests::reload(following, &shared.main)),
        Request::Reload {} => document(inbox::reload(&shared.main)),
        Request::Publish(_)
        | Request::PublishFrames {}
        | Request::Keys(_)
        | Request::Conflicts {}
        | Request::Events {}
        | Request::Subscribe(_)
        | Request::View(_)
        | Request::Ask(_)
        | Request::Answer(_)
        | Request::Load(_)
        | Request::LoadStep(_)
        | Request::Watch(_)
        | Request::Leave { .. } => refusal(&Failure::new(Code::Usage, "this request does not have a single answer")),
    }
}

/// Returns an answer as one line of JSON. If the request was refused, the line contains the reason.
fn document<T: Serialize>(answer: Result<T, Failure>) -> String {
    answer.map_or_else(|no| refusal(&no), |document| output::json(&document))
}

/// Sends a list of keys. All keys together may take more memory than the agent permits for one client, so it sends the
/// first keys while it still looks up later ones.
fn send_keys(mut stream: &Stream, shared: &Shared, keys: Result<Listing<'_>, Failure>) -> std::io::Result<()> {
    let keys = match keys {
        Ok(keys) => keys,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let is_long = keys.takes_shared_memory();
    write_keys(shared.cx.handle.name().as_str(), keys.is_ready, keys, |text| {
        if is_long { write_long(stream, text, &shared.replica.unread) } else { stream.write_all(text.as_bytes()) }
    })
}

/// Writes the JSON document [`Keys`](crate::protocol::state::documents::Keys) in parts, so that it never has to be in
/// memory as a whole.
fn write_keys(
    own: &str,
    is_ready: bool,
    keys: impl Iterator<Item = Result<Key, Failure>>,
    mut write: impl FnMut(&str) -> std::io::Result<()>,
) -> std::io::Result<()> {
    let mut text = format!("{{\"schema\":1,\"self\":{},\"ready\":{is_ready},\"keys\":[", output::json(&own));
    let mut comma = "";
    for key in keys {
        // A lookup fails only if the node has ended. The agent then closes the connection in the middle of the answer,
        // so that the client notices that keys are missing.
        let key = key.map_err(|no| std::io::Error::other(no.cause))?;
        text += comma;
        text += &output::json(&key);
        comma = ",";
        if text.len() >= CHUNK {
            write(&text)?;
            text.clear();
        }
    }
    text += "]}\n";
    write(&text)
}

/// Sends each event of the node as a line, until the client closes the connection.
fn events(reader: &mut BufReader<&Stream>, shared: &Shared) -> std::io::Result<()> {
    let (mut stream, subscription, farewell) = (*reader.get_ref(), shared.cx.subscribers.add(), farewell(shared));
    send_document(&mut stream, &answers::subscribed(shared, Vec::new()))?;
    duplex::send_only(reader, subscription.closer(), || {
        loop {
            match subscription.next(LOOK_FOR_END) {
                Ok(line) => send(&mut stream, &line)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return farewell.send(stream),
            }
        }
    })
}

fn farewell(shared: &Shared) -> Farewell<'_> {
    shared.connections.farewells.owe(&shared.cx.handle)
}

/// Sends the view, and each next one, until the client closes the connection.
fn follow_view(
    reader: &mut BufReader<&Stream>,
    shared: &Shared,
    asked: &crate::protocol::owners::View,
) -> std::io::Result<()> {
    let farewell = farewell(shared);
    send_document(reader.get_mut(), &answers::subscribed(shared, vec![("prefix", asked.prefix.as_str().into())]))?;
    views::follow(reader, &shared.cx.handle, asked, farewell)
}

/// Sends each key with the requested prefix as a line. Then sends each change of such a key, until the client closes
/// the connection.
fn changes(reader: &mut BufReader<&Stream>, shared: &Shared, asked: &asked::Watch) -> std::io::Result<()> {
    let mut stream = *reader.get_ref();
    let mut watcher = match asked.prefix().and_then(|prefix| Watcher::new(&shared.replica, prefix)) {
        Ok(watcher) => watcher,
        Err(no) => return send(&mut stream, &refusal(&no)),
    };
    let hex = asked.prefix_hex.as_ref().map(|hex| ("prefix_hex", hex.as_str().into()));
    let ready = ("ready", (!watcher.awaits_readiness()).into());
    let what = [("prefix", asked.prefix.as_str().into())].into_iter().chain(hex).chain([ready]).collect();
    send_document(&mut stream, &answers::subscribed(shared, what))?;
    duplex::send_only(reader, watcher.closer(), || {
        loop {
            match watcher.next(LOOK_FOR_END) {
                Ok(line) if watcher.takes_shared_memory() => {
                    write_yielding(stream, format!("{line}\n").as_bytes(), || {
                        watcher.make_room();
                        Ok(())
                    })?;
                }
                Ok(line) => send(&mut stream, &line)?,
                // A watcher that waits for memory does not look at its queue.
                Err(RecvTimeoutError::Timeout) if !Asker::new(stream).has_gone() => {}
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return Ok(()),
            }
        }
    })
}

/// Asks the agent's main thread to leave the cluster. Sends the outcome to the client before the process ends.
fn leave(
    out: &mut &Stream,
    shared: &Shared,
    timeout: Option<Duration>,
    delay: Option<Duration>,
) -> std::io::Result<()> {
    let (reply, outcome) = sync_channel(1);
    if shared.main.send(Message::Leave { timeout, delay, reply }).is_err() {
        return Ok(());
    }
    let Ok((left, written)) = outcome.recv() else { return Ok(()) };
    let result = if left.left {
        send(out, &output::json(&left))
    } else {
        let mut cause =
            format!("ended after {} ms, before enough members had acknowledged the departure", left.took_ms);
        if left.unsent > 0 {
            cause += &format!(", and with up to {} not sent", output::count(left.unsent, "rumor"));
        }
        let no = Failure::new(Code::NotMet, cause)
            .advise("the other members will detect by themselves that the agent has ended");
        send(out, &refusal(&no))
    };
    // Dropping `written` tells the main thread that the answer is written. Only then may the process end.
    drop(written);
    result
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::protocol::state::documents::{Keys, Said};

    fn key(name: &str) -> Key {
        let value = Said::of(b"1".to_vec());
        Key { key: name.to_owned(), said: value, ..Key::default() }
    }

    #[test]
    fn streamed_keys_match_the_document() {
        for names in [&[][..], &["a"], &["a", "b \"quoted\""]] {
            let mut written = Vec::new();
            let keys = names.iter().map(|name| Ok(key(name)));
            write_keys("me", true, keys, |text| written.write_all(text.as_bytes())).expect("a vector takes all");
            let document = Keys {
                schema: 1,
                own: "me".to_owned(),
                ready: true,
                keys: names.iter().map(|name| key(name)).collect(),
            };
            assert_eq!(String::from_utf8_lossy(&written), format!("{}\n", output::json(&document)));
        }
    }

    #[test]
    fn requests_are_lines_of_bounded_length() {
        let (agent, mut client) = Stream::pair().expect("sockets");
        let mut reader = BufReader::new(&agent);
        let longest = "x".repeat(REQUEST_MAX as usize - 1);
        let writing = std::thread::spawn(move || {
            client.write_all(format!("one\n\n{longest}\nlast").as_bytes()).expect("it is read");
        });
        let mut next = || match next_line(&mut reader, || false) {
            Some(Line::Text(text)) => text.len(),
            Some(Line::TooLong) => panic!("it is not"),
            None => 0,
        };
        assert_eq!([next(), next(), next(), next(), next()], [4, 1, REQUEST_MAX as usize, 4, 0]);
        writing.join().expect("no panic");

        let (agent, mut client) = Stream::pair().expect("sockets");
        let writing = std::thread::spawn(move || client.write_all(&vec![b'x'; REQUEST_MAX as usize + 1]));
        assert!(matches!(next_line(&mut BufReader::new(&agent), || false), Some(Line::TooLong)));
        drop(agent);
        let _ = writing.join().expect("no panic");
    }
}
