//! `bruit publish`: publishes a rumor to all subscribers of a topic.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write as _};

use bruit_agent::config::RumorClass;
use bruit_agent::protocol::compact::{self, Frame, TOPIC_MAX};
use bruit_agent::protocol::view::Published;
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Publish, Refused, Request, hex, parse};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;
use encoding_rs::{Encoding, UTF_8};

use crate::input;

/// The most lines that are sent before their answers are read. Even their refusals fit into the buffer of the socket.
const TOGETHER_MAX: u64 = 512;

/// Publish a rumor to all members that have subscribed to its topic
///
/// Prints the rumor's id. It consists of the origin, half of the origin's boot id, and the sequence number.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: String,
    /// The payload; `-` reads standard input unchanged [default: empty]
    #[arg(default_value = "", hide_default_value = true)]
    payload: String,
    /// The class: urgent rumors are forwarded at first receipt, normal ones are sent in gossip rounds, and bulk ones
    /// only use room that other messages leave in datagrams
    #[arg(long, value_enum, default_value_t)]
    class: RumorClass,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
    /// Publish each line of standard input as a rumor: all its bytes but the line feed. A refused line is reported, and the
    /// next ones are published nevertheless
    #[arg(long, conflicts_with_all = ["payload", "json"])]
    lines: bool,
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    if args.lines {
        return publish_lines(&args);
    }
    let payload = input::given(args.payload, "rumor")?;
    let (payload, payload_hex) = hex::payload_fields(payload);
    let mut client = Client::connect(&args.control)?;
    let request = Request::Publish(Publish { topic: args.topic, class: args.class, payload, payload_hex });
    let published: Published = client.ask(&request)?;
    if args.json {
        return output::print_json(&published);
    }
    output::print(&format!("{}\n", published.id))
}

/// Publishes the lines of standard input as they come, in the compact framing.
fn publish_lines(args: &Args) -> Result<(), Failure> {
    if args.topic.len() > TOPIC_MAX {
        let cause = format!("the topic has {} bytes, and the limit with --lines is {TOPIC_MAX}", args.topic.len());
        return Err(Failure::new(Code::Usage, cause).advise("choose a shorter name"));
    }
    let mut client = Client::connect(&args.control)?;
    let mut answers: Answers = client.ask(&Request::PublishFrames {})?;
    let (mut sender, mut stdin) = (client.sender()?, BufReader::with_capacity(64 << 10, io::stdin().lock()));
    let (mut line, mut frames, mut lines) = (Vec::new(), Vec::new(), 0);
    while read_line(&mut stdin, &mut line, lines + 1)? {
        Frame::Publish { topic: &args.topic, class: args.class.into(), payload: &line }.write(&mut frames);
        lines += 1;
        if lines - answers.lines == TOGETHER_MAX || !stdin.buffer().contains(&b'\n') {
            if let Err(no) = sender.send(&frames).and_then(|()| answers.read(&mut client, lines)) {
                let next = answers.lines + 1;
                return Err(no.advise(format_args!("line {next} and the later ones may not have been published")));
            }
            frames.clear();
        }
    }
    if answers.refused == 0 {
        return Ok(());
    }
    Err(Failure::because(format_args!("the agent has refused {} of {}", answers.refused, output::count(lines, "line"))))
}

/// Reads the line with this number, without its newline. Returns `false` at the end of the input.
fn read_line(stdin: &mut impl BufRead, line: &mut Vec<u8>, number: u64) -> Result<bool, Failure> {
    line.clear();
    let read = stdin.take(input::MAX as u64 + 1).read_until(b'\n', line);
    let read = read.map_err(Failure::doing("cannot read standard input"))?;
    if number == 1 && Encoding::for_bom(line).is_some_and(|(encoding, _)| encoding != UTF_8) {
        return Err(Failure::new(Code::Usage, "standard input is UTF-16, so it cannot be split at its line feeds")
            .advise("nothing was published; convert it with `iconv -f UTF-16 -t UTF-8`"));
    }
    if line.ends_with(b"\n") {
        line.pop();
    }
    if line.len() > input::MAX {
        return Err(Failure::because(format_args!("line {number} has more than {} bytes", input::MAX))
            .advise("it and all later lines were not published; send only the location of such data"));
    }
    Ok(read > 0)
}

/// Prints ids. If their reader has gone, the remaining lines must still be published.
fn print_ids(ids: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(ids.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// The agent's answers to the lines.
#[derive(serde::Deserialize)]
struct Answers {
    origin_id: String,
    boot: String,
    /// The number of lines that have their answer.
    #[serde(skip)]
    lines: u64,
    #[serde(skip)]
    refused: u64,
}

impl Answers {
    /// Prints the ids and the refusals, until `lines` lines have their answer.
    fn read(&mut self, client: &mut Client, lines: u64) -> Result<(), Failure> {
        let (mut received, mut ids) = (Vec::new(), String::new());
        while self.lines < lines {
            if !client.receive(&mut received, Some(ANSWER_WITHIN))? {
                return Err(client.silent());
            }
            let mut rest = &received[..];
            while let Some(frame) = compact::take(&mut rest)? {
                self.take(Frame::parse(frame)?, &mut ids)?;
            }
            received.drain(..received.len() - rest.len());
            print_ids(&ids)?;
            ids.clear();
        }
        Ok(())
    }

    fn take(&mut self, frame: Frame<'_>, ids: &mut String) -> Result<(), Failure> {
        match frame {
            Frame::Published { first, count } => {
                for sequence in (first..).take(count as usize) {
                    // Writing to a string cannot fail.
                    let _ = writeln!(ids, "{}.{}.{sequence}", self.origin_id, self.boot);
                }
                self.lines += u64::from(count);
            }
            Frame::Document(text) => {
                (self.lines, self.refused) = (self.lines + 1, self.refused + 1);
                let no = Failure::from(parse::<Refused>(text)?);
                if no.code == Code::Unreachable {
                    return Err(no);
                }
                // The other lines must be published even if nobody reads this.
                let _ = writeln!(io::stderr(), "line {}: {no}", self.lines);
            }
            Frame::Rumor(_) | Frame::Publish { .. } | Frame::Unknown(_) => {}
        }
        Ok(())
    }
}
