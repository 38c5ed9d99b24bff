//! Keeps the last lines of the log, so that a person who opens the agent's web page sees what has happened before.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::protocol::event::Level;
use crate::protocol::status::Line;
use crate::running::threads::locked;

/// This many ordinary lines are kept, and this many warnings. Warnings are kept separately, so that the many ordinary
/// lines at the start of a cluster do not displace them.
const KEPT: usize = 32;

/// The last lines of the log.
#[derive(Debug, Default)]
pub struct Recent(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    count: u64,
    ordinary: VecDeque<Noted>,
    warnings: VecDeque<Noted>,
}

#[derive(Clone, Debug)]
struct Noted {
    /// The number of this line among all lines that the agent has logged.
    number: u64,
    at: Instant,
    line: Line,
}

impl Recent {
    /// Notes a line.
    pub fn note(&self, time: &str, level: Level, event: &str, text: &str) {
        let mut kept = locked(&self.0);
        kept.count += 1;
        let line =
            Line { time: time.to_owned(), level: level.name().to_owned(), event: event.into(), text: text.into() };
        let noted = Noted { number: kept.count, at: Instant::now(), line };
        let lines = if level == Level::Info { &mut kept.ordinary } else { &mut kept.warnings };
        if lines.len() == KEPT {
            lines.pop_front();
        }
        lines.push_back(noted);
    }

    /// Forgets the last line of an event, to make room for its repetition. So a repeated warning displaces no other
    /// lines.
    pub fn forget(&self, level: Level, event: &str) {
        let mut kept = locked(&self.0);
        let lines = if level == Level::Info { &mut kept.ordinary } else { &mut kept.warnings };
        if let Some(last) = lines.iter().rposition(|noted| noted.line.event == event) {
            lines.remove(last);
        }
    }

    /// Returns all lines that are kept, the newest first.
    pub fn lines(&self) -> Vec<Line> {
        let kept = locked(&self.0);
        let mut all: Vec<Noted> = kept.ordinary.iter().chain(&kept.warnings).cloned().collect();
        all.sort_unstable_by_key(|noted| std::cmp::Reverse(noted.number));
        all.into_iter().map(|noted| noted.line).collect()
    }

    /// Returns the last warning of each of these kinds of events, if it is not older than `age`.
    pub fn warnings(&self, events: &[&str], age: Duration) -> Vec<Line> {
        let kept = locked(&self.0);
        let last = |event: &&str| kept.warnings.iter().rev().find(|noted| noted.line.event == *event);
        events
            .iter()
            .filter_map(last)
            .filter(|noted| noted.at.elapsed() <= age)
            .map(|noted| noted.line.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_lines_do_not_displace_warnings() {
        let recent = Recent::default();
        recent.note("1", Level::Warn, "failed", "b has failed");
        for _ in 0..KEPT * 2 {
            recent.note("2", Level::Info, "up", "c is up");
        }
        recent.note("3", Level::Warn, "failed", "d has failed");
        let lines = recent.lines();
        assert_eq!(lines.len(), KEPT + 2);
        assert_eq!((lines[0].text.as_str(), lines[KEPT + 1].text.as_str()), ("d has failed", "b has failed"));
        let warnings = recent.warnings(&["failed", "up"], Duration::MAX);
        assert_eq!(warnings, lines[..1]);
    }
}
