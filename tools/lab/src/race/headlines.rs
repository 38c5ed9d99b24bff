//! Makes the table of the README from cells of the measured tables, so that the two cannot differ.

use super::streams::{HIGHEST, MEDIAN, TAIL, title};
use super::table::{NOT_RUN, markdown};
use super::{bursts, embedded, libraries, membership, messages};

/// A row of the README: its words, in which `{}` stands for the corner of the table; the block; the title of the row
/// there; and the group of columns.
type Choice = (&'static str, &'static str, String, &'static str);

fn choices() -> Vec<Choice> {
    let agents = |words, title: &str| (words, membership::BLOCK, title.to_owned(), "");
    let burst = |words, title: &str| (words, bursts::BLOCK, title.to_owned(), "");
    let stream = |words, figure, loss| (words, messages::BLOCK, title(8, figure), loss);
    let encrypted = |words, figure| (words, embedded::BLOCK, title(8, figure), embedded::ENCRYPTED.name);
    let library = |words, block, title: &str| (words, block, title.to_owned(), "1,000 members");
    let [clean, lossy, short_rto] = [messages::CLEAN, messages::LOSSY, messages::SHORT_RTO].map(|one| one.name);
    vec![
        agents("{} are started and join", membership::JOINING),
        agents("one of them is killed: all others know", membership::KILLED),
        agents("one of them falls silent: all others know", membership::SILENT),
        agents("a message reaches a client at each", membership::MESSAGE),
        agents("a question to all is answered", membership::QUESTION),
        agents("a quiet agent: processor time in a second", membership::PROCESSOR),
        agents("the same: resident memory", membership::RESIDENT),
        stream("a steady stream to 8 receivers: median age", MEDIAN, clean),
        stream("the same: p99.9", TAIL, clean),
        stream("the same at 1 % loss: p99.9", TAIL, lossy),
        stream("the same if TCP may retransmit after 5 ms, and not 200", TAIL, short_rto),
        stream("the most messages a second to 8 receivers", HIGHEST, clean),
        stream("the same at 1 % loss", HIGHEST, lossy),
        stream("the same if TCP may retransmit after 5 ms", HIGHEST, short_rto),
        burst("{}: deliveries a second", bursts::FRAMES),
        burst(bursts::LINES, bursts::LINES),
        burst(bursts::BUDGETS, bursts::BUDGETS),
        encrypted("library against library, both encrypted, 8 receivers: median age", MEDIAN),
        encrypted("the same: p99.9", TAIL),
        encrypted("the same: the most messages a second", HIGHEST),
        library("the library, 1,000 members: a ping in and its ack out", "foca", libraries::PING),
        library("bytes of a ping and its ack", "foca", libraries::PING_BYTES),
        library(libraries::LONGEST_OF_STORM, "foca", libraries::LONGEST_OF_STORM),
        library("a new message in, and all sending that it causes", "foca", libraries::WHOLE_RUMOR),
        library("two nodes compare 10,000 keys that are equal: time", "chitchat", libraries::EQUAL_TIME),
        library("the same: bytes", "chitchat", libraries::EQUAL_BYTES),
        library("two nodes compare 10,000 keys, 1 % differ: time", "chitchat", libraries::REPAIR_TIME),
        library("the same: the longest call", "chitchat", libraries::LONGEST_OF_REPAIR),
        library("the same: bytes", "chitchat", libraries::REPAIR_BYTES),
        library("the same: datagrams", "chitchat", libraries::REPAIR_DATAGRAMS),
    ]
}

/// Returns the rows that have been measured. `block` returns the text of a measured table.
pub(super) fn table(block: impl Fn(&str) -> Option<String>) -> String {
    let mut lines = vec![["", "bruit", "the others"].map(str::to_owned).to_vec()];
    for (words, name, title, group) in choices() {
        lines.extend(block(name).and_then(|block| row(&block, words, &title, group)));
    }
    markdown(&lines)
}

fn row(block: &str, words: &str, title: &str, group: &str) -> Option<Vec<String>> {
    let lines = block.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    let mut lines = lines.map(|line| line.split(" | ").collect::<Vec<_>>());
    let (heads, cells) = (lines.next()?, lines.find(|cells| cells[0] == title)?);
    let first = if group.is_empty() { "bruit".to_owned() } else { format!("{group}: bruit") };
    let mut columns = heads.iter().zip(cells).skip_while(|(head, _)| **head != first);
    let (_, ours) = columns.next().filter(|(_, cell)| *cell != NOT_RUN)?;
    let others = columns.take_while(|(head, _)| !head.ends_with("bruit")).map(|(head, cell)| format!("{head} {cell}"));
    Some(vec![words.replace("{}", heads[0]), ours.to_owned(), others.collect::<Vec<_>>().join("; ")])
}

#[cfg(test)]
mod tests {
    use super::super::table::{Table, Unit};
    use super::*;

    #[test]
    fn headlines_are_cells_of_the_tables() {
        let mut measured = Table::new("t", "corner".to_owned(), &["bruit", "a", "b"], String::new());
        for (group, system, figure) in [("x", "bruit", 1.0), ("x", "a", 2.0), ("y", "bruit", 30.0), ("y", "b", 4.0)] {
            measured.add(("row", group), Unit::Count, system, figure);
        }
        let row = |title, group| row(&measured.markdown(), "in {}", title, group).map(|cells| cells.join(" | "));
        assert_eq!(row("row", "x").as_deref(), Some("in corner | **1** | a 2; b not run"));
        assert_eq!(row("row", "y").as_deref(), Some("in corner | 30 | a not run; b **4**"));
        assert_eq!((row("other", "x"), row("row", "z")), (None, None));
    }
}
