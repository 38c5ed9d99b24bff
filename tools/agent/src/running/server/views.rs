//! Answers requests from the node's view: the owners of a key, the view, and each next view.

use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufReader, BufWriter, Write};
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

use bruit::net::{Handle, View, ViewMember, ViewValue};
use serde::Serialize;

use super::duplex;
use crate::protocol::event::timestamp;
use crate::protocol::owners::{Owner, Owners, Owning, View as Asked};
use crate::protocol::sockets::Stream;
use crate::protocol::state::documents::Said;
use crate::protocol::state::spelling;
use crate::protocol::view::Pairs;
use crate::running::clients::asker::Asker;
use crate::running::clients::farewells::Farewell;
use crate::running::clients::stream::LOOK_FOR_END;
use crate::running::threads::waker;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output::json;

/// The least time between two views for one client. Each is written whole, so a busy key must not cost one per write.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns the owners of a key.
pub fn owners(handle: &Handle, asked: &Owner) -> Result<Owners, Failure> {
    let (key, count, view) = (asked.key()?, asked.count.unwrap_or(1), handle.view());
    if count == 0 {
        return Err(Failure::new(Code::Usage, "count must be at least 1"));
    }
    let selection = view.select().filter(|member| {
        let has_attribute =
            |(key, value): (&String, &String)| member.attribute(key).and_then(ViewValue::as_str) == Some(value);
        asked.tags.iter().all(|(key, value)| member.tag(key) == Some(value))
            && asked.attributes.iter().all(has_attribute)
            && !(asked.skip_suspects && member.is_suspected())
    });
    let owning = |member: &ViewMember| Owning {
        name: member.name().to_owned(),
        addr: member.addr().to_string(),
        zone: member.zone().to_owned(),
    };
    let owners = selection.owners(&key, count as usize).into_iter().map(owning).collect();
    let (key, key_hex) = spelling::said(&key);
    Ok(Owners { schema: 1, key, key_hex, view: view.id().to_string(), owners })
}

/// Sends the present view.
pub fn send(stream: &Stream, handle: &Handle, asked: &Asked) -> io::Result<()> {
    send_line(stream, "", &handle.view(), asked)
}

/// Sends the present view and each next one whose line differs, until the client goes or the node ends.
/// No views queue up for a slow client: it gets the latest.
pub fn follow(
    reader: &mut BufReader<&Stream>,
    handle: &Handle,
    asked: &Asked,
    farewell: Farewell<'_>,
) -> io::Result<()> {
    let (stream, waker) = (*reader.get_ref(), waker());
    let (mut views, mut sent) = (handle.views(), None);
    let send = || {
        // A client that has closed only its sending side goes on reading.
        while !Asker::new(stream).has_gone() {
            match views.poll_next(&mut Context::from_waker(&waker)) {
                Poll::Ready(Some(view)) => {
                    let mut digest = Digest::default();
                    write_view(&mut digest, &view, asked)?;
                    if sent.replace(digest.0.finish()) != Some(digest.0.finish()) {
                        send_line(stream, &format!(r#""time":{},"event":"view","#, json(&timestamp())), &view, asked)?;
                    }
                    thread::sleep(PAUSE);
                }
                Poll::Ready(None) => return farewell.send(stream),
                Poll::Pending => thread::park_timeout(LOOK_FOR_END),
            }
        }
        Ok(())
    };
    duplex::send_only(reader, || waker.wake_by_ref(), send)
}

/// Hashes the bytes that are written to it.
#[derive(Default)]
struct Digest(DefaultHasher);

impl Write for Digest {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends a view in parts, so that its text never has to be in memory as a whole. `head` has further fields.
fn send_line(stream: &Stream, head: &str, view: &View, asked: &Asked) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(64 << 10, stream);
    let written = write!(out, r#"{{"schema":1,{head}"#)
        .and_then(|()| write_view(&mut out, view, asked))
        .and_then(|()| out.write_all(b"}\n"))
        .and_then(|()| out.flush());
    // After an error, dropping the writer would wait for the client once more.
    drop(out.into_parts());
    written
}

/// Writes the fields of a view.
fn write_view<W: Write>(out: &mut W, view: &View, asked: &Asked) -> io::Result<()> {
    write!(out, r#""self":{},"view":"{}","ready":{},"members":"#, json(&view.me().name()), view.id(), view.is_ready())?;
    write_list(out, view.members(), |out, member| write_member(out, member, &asked.prefix))?;
    out.write_all(br#","keys":"#)?;
    write_list(out, (!asked.members_only).then(|| view.keys(&asked.prefix)).into_iter().flatten(), write_entry)
}

fn write_member<W: Write>(out: &mut W, member: &ViewMember, prefix: &str) -> io::Result<()> {
    let (name, zone, tags) = (json(&member.name()), json(&member.zone()), member.tags().collect::<Pairs<&str>>());
    write!(out, r#"{{"name":{name},"id":"{}","boot_id":"{}","#, member.id(), member.boot())?;
    write!(out, r#""addr":"{}","zone":{zone},"tags":{},"#, member.addr(), json(&tags))?;
    write!(out, r#""suspected":{},"leaving":{},"attributes":"#, member.is_suspected(), member.is_leaving())?;
    write_list(out, member.attributes().filter(|(key, _)| key.starts_with(prefix.as_bytes())), write_entry)?;
    out.write_all(b"}")
}

/// An attribute or a shared key in a view.
#[derive(Serialize)]
struct Entry {
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_hex: Option<String>,
    #[serde(flatten)]
    said: Said,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    elements: Vec<Said>,
    #[serde(skip_serializing_if = "Option::is_none")]
    conflict: Option<Vec<Said>>,
}

fn write_entry<W: Write>(out: &mut W, (key, value): (&[u8], &ViewValue)) -> io::Result<()> {
    let ((key, key_hex), said) = (spelling::said(key), |bytes: &[u8]| Said::of(bytes.to_vec()));
    let elements: Vec<Said> = value.elements().map(said).collect();
    let conflict = value.conflict().map(|values| values.map(said).collect());
    let said = if elements.is_empty() { said(value.as_bytes()) } else { Said::default() };
    Ok(serde_json::to_writer(out, &Entry { key, key_hex, said, elements, conflict })?)
}

fn write_list<W: Write, T>(
    out: &mut W,
    items: impl IntoIterator<Item = T>,
    write: impl Fn(&mut W, T) -> io::Result<()>,
) -> io::Result<()> {
    out.write_all(b"[")?;
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.write_all(b",")?;
        }
        write(out, item)?;
    }
    out.write_all(b"]")
}
