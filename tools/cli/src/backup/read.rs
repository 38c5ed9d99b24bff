//! Reads a whole file of shared keys, and finds all mistakes that need no agent. A long file is refused as soon as it
//! exceeds the limits of the agent, so that the memory is bounded by these.

use std::collections::HashMap;
use std::io::Read;
use std::path::Path;

use bruit_agent::protocol::state::spelling::spelled;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::input::{Input, STANDARD};
use bruit_agent::terminal::output::count;
use bruit_agent::terminal::progress::Line as Progress;
use bruit_agent::terminal::text;

use super::line::{self, Line};
use super::room::{self, Size};
use super::{Content, Mistakes, VERSION, WARNING, now_ms};

const INPUT: Input<'_> = Input {
    what: "file of keys",
    max: 256 << 20,
    advice: "give a file that `bruit export` wrote, of at most 256 MiB; a longer one can be imported in parts",
    code: Code::Failed,
};
/// The check of a file ends after this many mistakes: it is probably no file of keys.
const MISTAKES_MAX: usize = 1_000;

/// A file of up to this many bytes is checked without the limits of the agent.
const SHORT: usize = 4 << 20;

/// A key in a file.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    /// The number of its line, counted from 1.
    pub line: usize,
    pub key: Vec<u8>,
    pub content: Content,
}

/// A file of keys.
#[derive(Debug)]
pub struct File {
    /// The name of the file in messages.
    pub name: String,
    pub entries: Vec<Entry>,
    /// The number of further keys, whose time to live is over.
    pub expired: usize,
}

/// Reads a file, or standard input if there is no path. `limits` asks the agent for the size of its store.
pub fn file(
    path: Option<&Path>,
    progress: &Progress,
    limits: impl FnOnce() -> Result<Size, Failure>,
) -> Result<File, Failure> {
    let name = path.map_or_else(|| STANDARD.to_owned(), |path| path.display().to_string());
    let stream: Box<dyn Read> = match path {
        Some(path) => {
            let file = INPUT.open(path)?;
            let len = file.metadata().map_or(0, |about| about.len());
            INPUT.check(&name, usize::try_from(len).unwrap_or(usize::MAX))?;
            Box::new(file)
        }
        None => Box::new(std::io::stdin().lock()),
    };
    let mut bytes = Vec::new();
    INPUT.read_into(stream, &name, &mut bytes)?;
    let text = text::decode(&bytes)
        .map_err(|why| Failure::new(Code::Failed, format_args!("{name}: {why}")).advise("nothing was written"))?;
    drop(bytes);
    let limits = if text.len() > SHORT { limits()? } else { Size::UNLIMITED };
    parse(&name, &text, limits, progress)
}

fn parse(name: &str, text: &str, limits: Size, progress: &Progress) -> Result<File, Failure> {
    let (now, mut size, mut expired) = (now_ms(), Size::default(), 0);
    let (mut entries, mut mistakes) = (Vec::new(), Mistakes::new(name));
    let mut seen: HashMap<Vec<u8>, usize> = HashMap::new();
    // Exports that were joined have several first lines.
    let (mut announced, mut has_head) = (0_u64, false);
    // The format permits the line ends of every system.
    let lines = text.split('\n').flat_map(|line| line.trim_end_matches('\r').split('\r'));
    let mut lines = (1..).zip(lines.map(str::trim)).peekable();
    let (ends_line, mut last) = (text.ends_with('\r'), 0);
    while let Some((number, text)) = lines.next() {
        if text.is_empty() || ["#", "//", WARNING].iter().any(|comment| text.starts_with(comment)) {
            continue;
        }
        progress.show_text(|| format!("checking line {number}"));
        last = number;
        match line::parse(text, ends_line || lines.peek().is_some(), limits.bytes) {
            Ok(Line::Head { version, .. }) if version > VERSION => {
                let cause = format!(
                    "{name}, line {number}: the format has version {version}; this program reads up to {VERSION}"
                );
                return Err(Failure::new(Code::Failed, cause).advise("nothing was written; use a newer `bruit`"));
            }
            Ok(Line::Head { keys, .. }) => (announced, has_head) = (announced.saturating_add(keys), true),
            Ok(Line::Key(_, content)) if content.is_over(now) => expired += 1,
            Ok(Line::Key(key, content)) => match seen.get(&key) {
                Some(first) => {
                    mistakes.add(number, &format!("the key `{}` is in line {first} too; keep one", spelled(&key)));
                }
                None => {
                    let writes = if let Content::Values { values, .. } = &content { values.len() } else { 1 };
                    size += Size::of(&key, &content, writes);
                    room::check_file(name, number, size, limits)?;
                    seen.insert(key.clone(), number);
                    entries.push(Entry { line: number, key, content });
                }
            },
            Err(cause) => mistakes.add(number, &cause),
        }
        // If not even the first line holds an object, the file is of another kind, and all lines have the same mistake.
        let is_other_kind = entries.len() + expired == 0 && !has_head && (!text.starts_with('{') || text == "{");
        if is_other_kind || mistakes.count >= MISTAKES_MAX {
            break;
        }
    }
    mistakes.check()?;
    if entries.len() + expired == 0 && !has_head {
        return Err(Failure::new(Code::Failed, format_args!("{name} has no keys"))
            .advise("if it comes from `bruit export`, that command has failed: an export has at least one line"));
    }
    if ((entries.len() + expired) as u64) < announced {
        let found = count(entries.len() + expired, "key");
        let cause = format!(
            "{name} is truncated: it ends in line {last} with {found}, but its first line announces {announced}"
        );
        let advice = "nothing was written; if you have removed keys on purpose, remove the line with \"format\" too";
        return Err(Failure::new(Code::Failed, cause).advise(advice));
    }
    Ok(File { name: name.to_owned(), entries, expired })
}
