//! Lets a client answer the questions on a topic: sends it the questions, and reads its replies.

use std::io::{self, BufReader};
use std::sync::Mutex;

use super::answers;
use super::asking::{Versioned, refused};
use super::duplex::{self, Lines};
use crate::protocol::framing::{self, Line};
use crate::protocol::questions::{AT_ONCE, AT_ONCE_MAX, Answer, check_topic};
use crate::protocol::sockets::Stream;
use crate::protocol::{REQUEST_MAX, Refused, Request};
use crate::running::clients::answerers::Answerer;
use crate::running::clients::stream::send_document;
use crate::running::shared::Shared;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};

/// Passes questions and replies until the client goes or the node ends.
pub fn serve(reader: &mut BufReader<&Stream>, shared: &Shared, asked: &Answer) -> io::Result<()> {
    let (mut stream, handle) = (*reader.get_ref(), &shared.cx.handle);
    let farewell = shared.connections.farewells.owe(handle);
    let begin = || handle.answer(&asked.topic).map_err(refused);
    let added =
        at_once(asked).and_then(|at_once| shared.connections.answerers.add(handle, &asked.topic, at_once, begin));
    let (answerer, questions) = match added {
        Ok(added) => added,
        Err(no) => return send_document(&mut stream, &Refused::from(&no)),
    };
    send_document(&mut stream, &answers::subscribed(shared, vec![("topic", asked.topic.as_str().into())]))?;
    let out = Mutex::new(stream);
    let read = |lines: Lines<'_>| {
        // Ignore an error: the client has gone.
        let _ = read_replies(lines, &answerer, &out);
        answerer.leave();
    };
    duplex::run(reader, read, || {
        for question in questions {
            send_document(&mut locked(&out), &Versioned::new(question))?;
            answerer.on_sent();
        }
        farewell.send(&locked(&out))
    })
}

/// Checks a request, and returns the number of questions that the client takes at once.
fn at_once(asked: &Answer) -> Result<usize, Failure> {
    check_topic(&asked.topic)?;
    let at_once = asked.at_once.unwrap_or(AT_ONCE);
    if !(1..=AT_ONCE_MAX).contains(&at_once) {
        return Err(Failure::new(Code::Usage, format_args!("at_once is {at_once}; it can be 1 to {AT_ONCE_MAX}")));
    }
    Ok(at_once.into())
}

/// Reads replies until the connection ends. Only a line that is not valid gets an answer.
fn read_replies(lines: Lines<'_>, answerer: &Answerer<'_>, out: &Mutex<&Stream>) -> io::Result<()> {
    let refuse = |no| send_document(&mut locked(out), &Refused::from(&no));
    for line in lines {
        match line {
            Line::Text(line) if line.trim().is_empty() => {}
            Line::Text(line) => reply(answerer, &line).or_else(refuse)?,
            Line::TooLong => {
                return refuse(Failure::new(
                    Code::Usage,
                    format_args!("a request can have at most {REQUEST_MAX} bytes"),
                ));
            }
        }
    }
    Ok(())
}

/// Ends a question. It is no error if its time is over.
fn reply(answerer: &Answerer<'_>, line: &str) -> Result<(), Failure> {
    match framing::parse(line)? {
        Request::Reply(reply) => {
            if let (Some(asked), payload) = (answerer.take(reply.id), reply.payload()?) {
                // This fails only if the node has ended, which ends the connection too.
                let _ = asked.reply(payload);
            }
        }
        Request::Decline { id } => drop(answerer.take(id)),
        _ => {
            return Err(Failure::new(Code::Usage, "a connection that answers a topic takes only reply and decline")
                .advise("open another connection for other requests"));
        }
    }
    Ok(())
}
