//! `bruit subscribe`: prints the rumors that an agent receives, as they arrive.

use std::io::{BufRead, IsTerminal, Write};

use bruit_agent::protocol::compact::{self, Frame};
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Framing, Request, RumorOrder, Subscribe, parse, rumor};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, DIM, Paint};

use crate::follow::{Limits, is_farewell};
use crate::time::Time;

/// Only the line of a rumor has this text, since quotes within strings are escaped.
const RUMOR: &str = r#","event":"rumor","#;

/// Print the rumors of one topic, or of all topics, as they arrive at an agent
///
/// Prints one line per rumor. With --json, each line is an object. The first one confirms the subscription, and all
/// rumors that are published afterwards are printed or reported as lost. A rumor is lost if no member has it any more,
/// or if the output is not read in time. The age of a rumor is an estimate, which lacks the time in queues of the
/// network; `bruit load` measures the true one.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic [default: all topics]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: Option<String>,
    /// The order of the rumors
    #[arg(long, value_enum, default_value_t = RumorOrder::Arrival)]
    order: RumorOrder,
    /// Also print the rumors that are published at this agent
    #[arg(long)]
    local: bool,
    /// End after this many rumors
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// End after this time, with exit code 4 if fewer than --count rumors have arrived. Rumors that wait
    /// for the output are still printed
    #[arg(long, value_name = "TIME")]
    timeout: Option<Time>,
    /// Print JSON lines
    #[arg(long)]
    json: bool,
    /// Print only the payloads, each followed by a newline, and report losses on standard error. This is the fastest
    /// output. The bytes are unchanged, except on a terminal
    #[arg(long, conflicts_with = "json")]
    payloads: bool,
}

/// Subscribes to the rumors and prints them, until the agent ends or one of the given limits is reached.
pub fn run(args: &Args) -> Result<(), Failure> {
    let limits = Limits::start(args.count, args.timeout);
    let mut client = Client::connect(&args.control)?;
    let framing = if args.payloads { Framing::Compact } else { Framing::Json };
    let asked = Subscribe { topic: args.topic.clone(), order: args.order, framing, local: args.local };
    let subscribed = client.ask_raw(&Request::Subscribe(asked))?;
    if args.json {
        output::print(&format!("{subscribed}\n"))?;
    } else if std::io::stderr().is_terminal() {
        let what = args.topic.as_ref().map_or_else(|| "all topics".to_owned(), |topic| format!("`{topic}`"));
        eprintln!("{}", Paint::stderr().paint(DIM, &format!("listening for rumors on {what}")));
    }
    let seen = follow(&mut client, &limits, args)?;
    limits.require_count(seen, "rumor").map_err(|no| no.advise("`bruit stat` counts the rumors of all topics"))
}

/// Prints what arrives, until a limit is reached or the agent leaves. Returns the number of rumors.
fn follow(client: &mut Client, limits: &Limits, args: &Args) -> Result<u64, Failure> {
    let is_terminal = std::io::stdout().is_terminal();
    let mut printer = Printer { args, paint: Paint::stdout(), is_terminal, out: Vec::new(), seen: 0 };
    let mut received = Vec::new();
    while let Some(patience) = limits.patience(printer.seen) {
        if !client.receive(&mut received, patience)? {
            return Ok(printer.seen);
        }
        if printer.print_all(&mut received, limits)? {
            return limits.on_farewell(client).map(|()| printer.seen);
        }
    }
    if !limits.is_complete(printer.seen) {
        // The time has ended while this command was busy, so rumors may wait. The agent sends them, and then closes the
        // connection. If it has ended already, the request fails, and its last lines can still be read.
        let is_asked = client.sender()?.send(b"{\"cmd\":\"unsubscribe\"}\n").is_ok();
        while !limits.is_complete(printer.seen) {
            match client.receive(&mut received, Some(ANSWER_WITHIN)) {
                Ok(true) if printer.print_all(&mut received, limits)? => break,
                Ok(true) => {}
                Ok(false) => return Err(client.silent()),
                Err(_) if is_asked => break,
                Err(closed) => return Err(closed),
            }
        }
    }
    Ok(printer.seen)
}

/// The kind of a line or a frame.
enum Item {
    Rumor,
    Report,
    Farewell,
}

/// Collects the output.
struct Printer<'a> {
    args: &'a Args,
    paint: Paint,
    is_terminal: bool,
    out: Vec<u8>,
    /// The number of rumors so far.
    seen: u64,
}

impl Printer<'_> {
    /// Removes all complete items from `received`, up to the count, and prints them with one write. Returns whether the
    /// agent has left.
    fn print_all(&mut self, received: &mut Vec<u8>, limits: &Limits) -> Result<bool, Failure> {
        let (mut rest, mut has_ended) = (&received[..], false);
        while !has_ended && !limits.is_complete(self.seen) {
            match if self.args.payloads { self.frame(&mut rest)? } else { self.line(&mut rest)? } {
                Some(Item::Rumor) => self.seen += 1,
                Some(Item::Report) => {}
                Some(Item::Farewell) => has_ended = true,
                None => break,
            }
        }
        received.drain(..received.len() - rest.len());
        let mut stdout = std::io::stdout().lock();
        stdout.write_all(&self.out)?;
        stdout.flush()?;
        self.out.clear();
        Ok(has_ended)
    }

    /// Removes the first line from `bytes` and prints it, if it is complete.
    fn line(&mut self, bytes: &mut &[u8]) -> Result<Option<Item>, Failure> {
        let (line, rest) = bytes.split_at({ *bytes }.skip_until(b'\n')?);
        let Some(line) = line.strip_suffix(b"\n") else { return Ok(None) };
        *bytes = rest;
        let line = std::str::from_utf8(line).map_err(Failure::doing("cannot parse the agent's answer"))?;
        let is_rumor = line.contains(RUMOR);
        if !is_rumor && is_farewell(line) {
            return Ok(Some(Item::Farewell));
        }
        if self.args.json {
            self.print(line.as_bytes());
        } else {
            self.print(rumor::line(&parse(line)?, self.paint).as_bytes());
        }
        Ok(Some(if is_rumor { Item::Rumor } else { Item::Report }))
    }

    /// Removes the first frame from `bytes` and prints its payload, if it is complete.
    fn frame(&mut self, bytes: &mut &[u8]) -> Result<Option<Item>, Failure> {
        let Some(frame) = compact::take(bytes)? else { return Ok(None) };
        Ok(Some(match Frame::parse(frame)? {
            Frame::Rumor(rumor) if self.is_terminal => {
                self.print(rumor::printable(&String::from_utf8_lossy(rumor.payload)).as_bytes());
                Item::Rumor
            }
            Frame::Rumor(rumor) => {
                self.print(rumor.payload);
                Item::Rumor
            }
            Frame::Document(text) if is_farewell(text) => Item::Farewell,
            Frame::Document(text) => {
                writeln!(std::io::stderr(), "{}", rumor::line(&parse(text)?, Paint::stderr()))?;
                Item::Report
            }
            Frame::Publish { .. } | Frame::Published { .. } | Frame::Unknown(_) => Item::Report,
        }))
    }

    fn print(&mut self, line: &[u8]) {
        self.out.extend_from_slice(line);
        self.out.push(b'\n');
    }
}
