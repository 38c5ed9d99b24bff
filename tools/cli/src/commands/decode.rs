//! `bruit decode`: dissects datagrams from hexadecimal text or from a packet capture.

use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::path::{Path, PathBuf};

use bruit_agent::keys::key_file;
use bruit_agent::protocol::view::{Info, Members};
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, BOLD, DIM, GOOD, Paint, Table};
use bruit_agent::terminal::{plain_file, slip};

use crate::decode::dissect::{self, Dissection};
use crate::decode::input::Datagrams;
use crate::decode::verify::{Checksum, Known};

/// Dissect datagrams from hexadecimal text (one per line) or a packet capture (pcap or pcapng)
///
/// Each datagram is shown as soon as it arrives: `tcpdump -U -w - udp port 4100 | bruit decode` observes a live node. A
/// checksum is verified if the cluster's label (--cluster) and the boot ids of sender and receiver are known.
/// Introductions and profiles in the input contain boot ids; --boot adds more.
///
/// Sealed datagrams are opened with the keys of --key-file, which needs the same values. If an agent runs on this host,
/// it is asked for them.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The file to read [default: standard input]
    file: Option<PathBuf>,
    /// The cluster's label, to verify checksums and to open sealed datagrams [default: `default`, or with --key-file that
    /// of the agent]
    #[arg(long, value_name = "LABEL")]
    cluster: Option<String>,
    /// A boot id to try (16 hexadecimal digits, as shown by `bruit info`); may be repeated
    #[arg(long, value_name = "ID", value_parser = boot)]
    boot: Vec<u64>,
    /// Open sealed datagrams with the keys of this file
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// With --key-file, ask the agent at this control socket for the cluster's label and the boot ids of all members. It
    /// can be left out if this user runs only one agent
    #[arg(long, value_name = "PATH", requires = "key_file")]
    control: Option<PathBuf>,
    /// In a capture, read only packets from or to this port
    #[arg(long)]
    port: Option<u16>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// The most times that a file is searched for boot ids.
const READINGS_MAX: usize = 8;

fn boot(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "a boot id is 16 hexadecimal digits".to_owned())
}

/// Dissects each datagram as soon as it has arrived.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut file = open(args.file.as_deref())?;
    let keys = args.key_file.as_deref().map(key_file::read).transpose()?;
    let mut known = Known::new(args.cluster.as_deref(), &args.boot, keys);
    let asked = if args.key_file.is_some() { ask_agent(args.control.as_ref(), &mut known) } else { Ok(()) };
    if file.metadata().is_ok_and(|data| data.is_file()) {
        learn_all(&mut file, &mut known).map_err(|error| crate::decode::unreadable(&error))?;
    }
    let mut datagrams = Datagrams::open(Box::new(file), args.port)?;
    let paint = Paint::stdout();
    if args.json {
        output::print("{\"schema\":1,\"datagrams\":[")?;
    }
    let (mut total, mut malformed, mut closed) = (0, 0, 0);
    let end = loop {
        let found = match datagrams.next_datagram() {
            Ok(Some(found)) => found,
            Ok(None) => break Ok(()),
            Err(failure) => break Err(failure),
        };
        known.learn(&found.bytes);
        total += 1;
        let datagram = dissect::dissect(total, &found, &known);
        malformed += usize::from(datagram.error.is_some());
        closed += usize::from(datagram.sealed_by.is_some() && datagram.checksum != Some(Checksum::Verified));
        if args.json {
            let comma = if total > 1 { "," } else { "" };
            output::print(&format!("{comma}{}", output::json(&datagram)))?;
        } else {
            output::print(&text(&datagram, paint))?;
        }
    };
    let skipped = datagrams.skipped();
    if args.json {
        output::print(&format!("],\"skipped\":{skipped}}}\n"))?;
    } else if skipped > 0 {
        output::print(&format!("{} skipped\n", output::count(skipped, "other packet")))?;
    }
    end?;
    if let (Err(failure), true) = (asked, closed > 0) {
        let closed = output::count(closed, "sealed datagram");
        eprintln!("warning: {closed} not opened, and no agent gave the boot ids of the members: {failure}");
    }
    match (total, malformed) {
        (0, _) => Err(Failure::new(Code::Failed, "no datagram in the input").advise(
            "give hexadecimal digits with one datagram per line, or a packet capture that contains datagrams of bruit",
        )),
        (_, 0) => Ok(()),
        _ => {
            let verb = if malformed == 1 { "is" } else { "are" };
            let total = output::count(total, "datagram");
            Err(Failure::new(Code::Failed, format_args!("{malformed} of {total} {verb} malformed")))
        }
    }
}

/// Opens the file, or standard input if there is no path.
fn open(path: Option<&Path>) -> Result<File, Failure> {
    path.into_iter().try_for_each(|path| slip::check_path(path, Code::Failed))?;
    match path {
        Some(path) if path.is_dir() => {
            Err(Failure::new(Code::Failed, format_args!("cannot read {}: it is a folder", path.display()))
                .advise("give a packet capture, or a file with hexadecimal digits"))
        }
        Some(path) => File::open(path)
            .map_err(|error| Failure::new(Code::Failed, format_args!("cannot read {}: {error}", path.display()))),
        None => plain_file::of(&std::io::stdin()).map_err(|error| crate::decode::unreadable(&error)),
    }
}

/// Asks an agent for the label of its cluster and the boot ids of all members. A capture of a cluster that has run for a
/// while contains few boot ids.
fn ask_agent(control: Option<&PathBuf>, known: &mut Known) -> Result<(), Failure> {
    let mut client = Client::connect(&Control::at(control.cloned()))?;
    known.add_cluster(&client.ask::<Info>(&Request::Info {})?.cluster);
    for member in client.ask::<Members>(&Request::Members {})?.members {
        boot(&member.boot_id).into_iter().for_each(|boot| known.add_boot(boot));
    }
    Ok(())
}

/// Collects the boot ids, which identify the instances of nodes, from the whole file before any datagram is shown.
/// Checksums cover boot ids, and a boot id at the end of the file may be needed to verify datagrams at its beginning.
/// With the boot ids inside one sealed datagram, others can be opened, which may contain more. So the file is read until
/// nothing new is found. Ignores mistakes in the file: they are reported when it is read again.
fn learn_all(file: &mut File, known: &mut Known) -> std::io::Result<()> {
    let start = file.stream_position()?;
    for _ in 0..READINGS_MAX {
        let mut is_new = false;
        if let Ok(mut datagrams) = Datagrams::open(Box::new(file.try_clone()?), None) {
            while let Ok(Some(found)) = datagrams.next_datagram() {
                is_new |= known.learn(&found.bytes);
            }
        }
        file.seek(SeekFrom::Start(start))?;
        if !is_new {
            break;
        }
    }
    Ok(())
}

fn text(d: &Dissection, paint: Paint) -> String {
    let route = d.from.iter().zip(&d.to).map(|(from, to)| format!("  {from} -> {to}"));
    let time = d.time.iter().map(|time| format!("  {time}"));
    let place: String = route.chain(time).collect();
    let mut out = format!("{}{place}  {} bytes\n", paint.paint(BOLD, &format!("#{}", d.number)), d.bytes);
    let mut table = Table::new(&["", ""]);
    let mut label = "  header";
    for line in d.header.iter().flat_map(|header| fold(&header.text())) {
        table.row([output::Cell::new(DIM, std::mem::take(&mut label)), line.into()]);
    }
    if let Some(checksum) = &d.checksum {
        let (style, said) = match checksum {
            Checksum::Verified => (GOOD, "verified".to_owned()),
            Checksum::Corrupt => (BAD, "does not fit".to_owned()),
            Checksum::NotVerified(why) if d.sealed_by.is_some() => (DIM, format!("not opened: {why}")),
            Checksum::NotVerified(why) => (DIM, format!("not verified: {why}")),
        };
        let (label, said) = match &d.sealed_by {
            None => ("  checksum", said),
            Some(id) => ("  sealed", format!("with the key {id}: {said}")),
        };
        table.row([output::Cell::new(DIM, label), output::Cell::new(style, said)]);
    }
    for section in &d.sections {
        let mut name = format!("  {}", section.kind);
        for line in section.records.iter().flat_map(|record| fold(&record.text())) {
            table.row([std::mem::take(&mut name).into(), line.into()]);
        }
        if section.records.is_empty() {
            table.row([name.into(), "nothing".into()]);
        }
    }
    if let Some(error) = &d.error {
        let said = format!("at byte {}: {} ({})", error.offset, error.detail, error.reason);
        table.row([output::Cell::new(BAD, "  malformed"), output::Cell::new(BAD, said)]);
    }
    out.push_str(&table.render(paint));
    out
}

/// Splits the text of a record into lines of at most 64 characters. It is split only between fields, so a longer field
/// makes a longer line.
fn fold(text: &str) -> Vec<String> {
    const WIDTH: usize = 64;
    let mut lines = vec![String::new()];
    for field in text.split("  ") {
        let last = lines.last_mut().filter(|l| !l.is_empty() && l.chars().count() + 2 + field.chars().count() <= WIDTH);
        match last {
            Some(line) => line.extend(["  ", field]),
            None => lines.push(field.to_owned()),
        }
    }
    lines.retain(|line| !line.is_empty());
    lines
}
