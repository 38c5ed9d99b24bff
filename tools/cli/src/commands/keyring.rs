//! `bruit keyring`: shows the keys with which the members of a cluster encrypt, and replaces them while the cluster
//! runs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bruit_agent::keys::key_edit::edit;
use bruit_agent::keys::key_file::{is_in_secret, parse, read_text, shared_by_clusters, text_of};
use bruit_agent::protocol::keyring::{self, Keyring};
use bruit_agent::protocol::view::Info;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, Cell, DIM, GOOD, PLAIN, Paint, Table};
use bruit_agent::terminal::progress::Line;
use zeroize::Zeroizing;

use crate::holding::TESTS_LINKS;
use crate::time::Time;

/// The commands about the keys of a cluster.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    List(List),
    Install(Install),
    Use(Change),
    Remove(Remove),
}

/// Show which members have each key, and which key they encrypt with
#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Add the keys in a file to the key file of this host's agent
///
/// The agent accepts the new keys at once, and encrypts as before. Run this on every host, as a user who may change the
/// key file. Then run `bruit keyring use` on one of them.
#[derive(Debug, clap::Args)]
pub struct Install {
    #[command(flatten)]
    control: Control,
    /// The file with the new keys, or - for standard input. Without it, the key file gets only the order and the removals
    /// that the agent could not write itself
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

/// Make all members encrypt with another key, when all of them have it
///
/// Waits until every member has the key. Exit code 4 if that takes too long; the error names the members without it.
/// Members that are dead or cannot be reached are named, and not waited for.
#[derive(Debug, clap::Args)]
pub struct Change {
    #[command(flatten)]
    to: To,
}

/// Make all members forget a key with which none of them encrypts
#[derive(Debug, clap::Args)]
pub struct Remove {
    #[command(flatten)]
    to: To,
}

/// The key that a command is about.
#[derive(Debug, clap::Args)]
struct To {
    #[command(flatten)]
    control: Control,
    /// The id of the key, as `bruit keyring list` shows it
    #[arg(value_name = "ID")]
    key: String,
    /// How long to wait for the members
    #[arg(long, default_value = "30s")]
    timeout: Time,
}

/// How often to ask the agent while members are missing.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// Runs one of the commands.
pub fn run(command: &Command) -> Result<(), Failure> {
    match command {
        Command::List(args) => list(args),
        Command::Install(args) => install(args),
        Command::Use(args) => change(&args.to),
        Command::Remove(args) => remove(&args.to),
    }
}

fn list(args: &List) -> Result<(), Failure> {
    let doc: Keyring = Client::connect(&args.control)?.ask(&Request::Keyring {})?;
    if args.json { output::print_json(&doc) } else { output::print(&table(&doc, Paint::stdout())) }
}

fn table(doc: &Keyring, paint: Paint) -> String {
    let mut table = Table::new(&["key", "cipher", ">members", ">encrypting", "missing at"]);
    for key in &doc.keys {
        table.row([
            key.key.clone().into(),
            key.cipher.clone().map_or_else(|| Cell::new(DIM, "-"), Into::into),
            Cell::new(if key.missing.is_empty() { PLAIN } else { BAD }, format!("{} of {}", key.held, doc.members)),
            Cell::new(if key.encrypting > 0 { GOOD } else { DIM }, key.encrypting.to_string()),
            if key.missing.is_empty() { Cell::new(DIM, "-") } else { key.missing.join(", ").into() },
        ]);
    }
    let mut text = table.render(paint);
    if !doc.unknown.is_empty() {
        text += &format!("these members do not say which keys they have: {}\n", doc.unknown.join(", "));
    }
    if !doc.unreachable.is_empty() {
        text += &format!("these members cannot be reached, and are not counted: {}\n", doc.unreachable.join(", "));
    }
    for key in &doc.keys {
        let first = key.first_in_file.iter().filter(|name| !key.only_in_file.contains(name));
        let first: Vec<String> = first.cloned().collect();
        text += &in_files(doc, &key.key, &first, STILL_FIRST);
        text += &in_files(doc, &key.key, &key.only_in_file, STILL_THERE);
    }
    text
}

/// A difference between a key file and the keys in use.
#[derive(Clone, Copy)]
struct Outdated {
    effect: &'static str,
    remedy_for_secret: &'static str,
}

const STILL_FIRST: Outdated = Outdated {
    effect: "will encrypt with it after a restart without a data folder",
    remedy_for_secret: "move it to the end of the Secret",
};
const STILL_THERE: Outdated = Outdated {
    effect: "will accept it after a restart without a data folder, until it has joined",
    remedy_for_secret: "remove it from the Secret",
};

/// Returns a line about members whose files differ from the keys that they use. Returns nothing if there are none.
fn in_files(doc: &Keyring, key: &str, members: &[String], outdated: Outdated) -> String {
    if members.is_empty() {
        return String::new();
    }
    let remedy = if has_secret(doc) { outdated.remedy_for_secret } else { "run `bruit keyring install` there as root" };
    format!("{key} is still in the key file of {}, which {}; {remedy}\n", members.join(", "), outdated.effect)
}

/// Whether the agent has its keys from a Secret of Kubernetes. The other members are assumed to have the same one.
fn has_secret(doc: &Keyring) -> bool {
    is_in_secret(Path::new(&doc.file))
}

fn install(args: &Install) -> Result<(), Failure> {
    let added = match &args.file {
        None => Zeroizing::default(),
        Some(file) if file == Path::new("-") => {
            text_of(std::io::stdin().lock(), bruit_agent::terminal::input::STANDARD)?
        }
        Some(file) => read_text(file)?,
    };
    let (new, fingerprints): (Vec<String>, Vec<String>) = match &args.file {
        None => Default::default(),
        Some(file) => {
            let invalid = |wrong| Failure::new(Code::Invalid, format_args!("{}: {wrong}", file.display()));
            let ring = parse(&added).map_err(invalid)?;
            let keys = ring.ids().filter_map(|id| ring.get(id));
            keys.map(|key| (key.id().to_string(), key.fingerprint().to_string())).collect()
        }
    };
    let mut client = Client::connect(&args.control)?;
    let doc: Keyring = client.ask(&Request::Keyring {})?;
    if doc.file.is_empty() {
        let cause = format!("{} is a program without a key file", doc.own);
        return Err(
            Failure::new(Code::Failed, cause).advise("give it the key in its own way, for `ClusterKeys::install`")
        );
    }
    if doc.file_is_default {
        return Err(shared_by_clusters(Path::new(&doc.file)));
    }
    if let Some((key, _)) = new.iter().zip(&fingerprints).find(|(_, print)| doc.removed_fingerprints.contains(print)) {
        let cause = format!("the key {key} was removed from the cluster for good");
        return Err(Failure::new(Code::Failed, cause).advise("make another key with `bruit keygen`"));
    }
    let forgotten = doc.keys.iter().filter(|key| key.only_in_file.contains(&doc.own));
    let forgotten = forgotten.filter_map(|key| keyring::id(&key.key)).collect();
    let first = keys(&mut client)?.first().and_then(|key| keyring::id(key));
    edit(Path::new(&doc.file), &added, first, &forgotten)?;
    let doc: Keyring = client.ask(&Request::ReloadKeys {})?;
    let present = keys(&mut client)?;
    if let Some(key) = new.iter().find(|key| !present.contains(key)) {
        let cause = format!("{} has the key {key} now, but the agent {} does not read it there", doc.file, doc.own);
        return Err(Failure::new(Code::Failed, cause).advise("run the command where the agent runs, in its container"));
    }
    let mut text = match &present[..] {
        [key] => format!("{} has the key {key}\n", doc.file),
        keys => format!("{} has the keys {}; the first one encrypts\n", doc.file, keys.join(", ")),
    };
    for key in new.iter().filter_map(|key| doc.key(key)) {
        text += &format!("{} of {} members have the key {}", key.held, doc.members, key.key);
        if !key.missing.is_empty() {
            text += &format!("; it is missing at {}", key.missing.join(", "));
        }
        text.push('\n');
    }
    output::print(&text)
}

/// Returns the ids of the keys that the agent uses.
fn keys(client: &mut Client) -> Result<Vec<String>, Failure> {
    let info: Info = client.ask(&Request::Info {})?;
    Ok(info.seal.map(|seal| seal.keys).unwrap_or_default())
}

impl To {
    /// Returns the id in lower case.
    fn key(&self) -> Result<String, Failure> {
        keyring::given_id(&self.key).map(|id| id.to_string())
    }

    /// Returns the failure for a condition that was not met in time.
    fn too_late(&self, cause: &str) -> Failure {
        Failure::new(Code::NotMet, format_args!("{cause} after {}", self.timeout))
    }
}

/// Returns the advice if some members have not followed a command in time.
fn follow(who: &str) -> String {
    format!("{who} follow when they are reachable; `bruit keyring list` shows the progress; {TESTS_LINKS}")
}

/// Repeats a request while members are missing, until `end`.
fn order(client: &mut Client, request: &Request, (to, end): (&To, Instant), progress: &Line) -> Result<(), Failure> {
    while let Err(no) = client.ask::<Keyring>(request) {
        if no.code != Code::NotMet {
            return Err(no);
        }
        if Instant::now() >= end {
            return Err(Failure { cause: to.too_late(&no.cause).cause, ..no });
        }
        progress.show_text(|| no.cause.clone());
        std::thread::sleep(ASK_EVERY);
    }
    Ok(())
}

fn change(to: &To) -> Result<(), Failure> {
    let (key, end) = (to.key()?, Instant::now() + *to.timeout);
    let mut client = Client::connect(&to.control)?;
    let progress = Line::new("keyring use");
    order(&mut client, &Request::UseKey { key: key.clone() }, (to, end), &progress)?;
    let encrypting = |doc: &Keyring| doc.key(&key).map_or(0, |key| key.encrypting);
    let doc = until(&mut client, end, |doc| encrypting(doc) == doc.members)?;
    let (encrypting, all) = (encrypting(&doc), doc.members);
    if encrypting < all {
        return Err(to
            .too_late(&format!("{encrypting} of {all} members encrypt with the key {key}"))
            .advise(follow("the others")));
    }
    drop(progress);
    let (which, absent) = not_reached(&doc, &format!("the key {key}"));
    output::print(&format!("all {all} {which} encrypt with the key {key}\n{absent}"))
}

fn remove(to: &To) -> Result<(), Failure> {
    let (key, end) = (to.key()?, Instant::now() + *to.timeout);
    let mut client = Client::connect(&to.control)?;
    order(&mut client, &Request::RemoveKey { key: key.clone() }, (to, end), &Line::new("keyring remove"))?;
    let held = |doc: &Keyring| doc.key(&key).map_or(0, |key| key.held);
    let doc = until(&mut client, end, |doc| held(doc) == 0 && doc.unknown.is_empty())?;
    if held(&doc) == 0 && !doc.unknown.is_empty() {
        return Err(to
            .too_late(&format!("no answer from {}, which may still have the key {key},", doc.unknown.join(", ")))
            .advise(follow("they")));
    }
    if held(&doc) > 0 {
        return Err(to
            .too_late(&format!("{} of {} members still have the key {key}", held(&doc), doc.members))
            .advise(follow("the others")));
    }
    let rest = doc.key(&key).map_or(&[][..], |key| &key.only_in_file);
    let rest = in_files(&doc, &key, rest, STILL_THERE);
    let (which, absent) = not_reached(&doc, "the key with which the others encrypt");
    output::print(&format!("none of {} {which} has the key {key} any more\n{rest}{absent}", doc.members))
}

/// Returns the words for the members that a command has reached, and a line that names the others, if there are any.
/// They need the key `needed`.
fn not_reached(doc: &Keyring, needed: &str) -> (&'static str, String) {
    if doc.unreachable.is_empty() {
        return ("members", String::new());
    }
    let remedy = if has_secret(doc) { "add it to its Secret" } else { "run `bruit keyring install` there" };
    let line = format!(
        "not reached: {}; each follows when it is back, if it has {needed}; otherwise {remedy}\n",
        doc.unreachable.join(", ")
    );
    ("reachable members", line)
}

/// Asks the agent again and again until the condition holds or the time is over. Returns the last answer.
fn until(client: &mut Client, end: Instant, holds: impl Fn(&Keyring) -> bool) -> Result<Keyring, Failure> {
    loop {
        let doc: Keyring = client.ask(&Request::Keyring {})?;
        if holds(&doc) || Instant::now() >= end {
            return Ok(doc);
        }
        std::thread::sleep(ASK_EVERY);
    }
}
