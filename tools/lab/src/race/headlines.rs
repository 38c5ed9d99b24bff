//! Makes the table of the README from cells of the measured tables, so that the two cannot differ.

use super::streams::{MEDIAN, TAIL, title};
use super::table::{NOT_RUN, REFERENCE, markdown};
use super::{membership, messages, rates};

/// A row of the README: its words, in which `{}` stands for the corner of the table; the block; the title of the row
/// there; and the group of columns.
type Choice = (&'static str, &'static str, String, &'static str);

fn choices() -> Vec<Choice> {
    let agents = |words, title: &str| (words, membership::BLOCK, title.to_owned(), "");
    let stream = |words, figure, loss| (words, messages::BLOCK, title(8, figure), loss);
    let flood = |words, title: &str| (words, rates::BLOCK, title.to_owned(), "");
    vec![
        agents("one of {} is killed: all others know", membership::KILLED),
        agents("a message reaches a client at each of them", membership::MESSAGE),
        stream("a stream to 8 receivers: median age of a message", MEDIAN, messages::CLEAN.name),
        stream("the same at 1 % loss, with TCP tuned for it: p99.9", TAIL, messages::SHORT_RTO.name),
        flood("as a library, encrypted: messages of 64 bytes a second, to 8 receivers", "64 bytes to 8"),
        flood("the same with 1,000 bytes", "1,000 bytes to 8"),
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
    let others = columns
        .take_while(|(head, _)| !head.ends_with("bruit") && **head != REFERENCE)
        .map(|(head, cell)| format!("{head} {cell}"));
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
