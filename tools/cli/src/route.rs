//! The columns about the way to a member, which `bruit members` and `bruit top` share.

use bruit_agent::protocol::view::Route;
use bruit_agent::terminal::output::{BAD, Cell, PLAIN, bytes, micros, percent};

/// The columns of one table. Loss and rate are there only if a link has been measured.
#[derive(Clone, Copy, Debug)]
pub struct Columns {
    has_links: bool,
}

impl Columns {
    /// Chooses the columns for these members.
    pub fn new<'a>(mut routes: impl Iterator<Item = &'a Route>) -> Self {
        Self { has_links: routes.any(|route| route.link.is_some()) }
    }

    /// Returns the titles, between those of the other columns.
    pub fn titles(self, before: &[&'static str], after: &[&'static str]) -> Vec<&'static str> {
        [before, if self.has_links { &[">rtt", ">loss", ">sent/s"] } else { &[">rtt"] }, after].concat()
    }

    /// Returns the cells of a member whose probes have the round trip `probed_us`.
    pub fn cells(self, route: &Route, probed_us: Option<u64>) -> impl Iterator<Item = Cell> {
        let cell = |style, text: Option<String>| Cell::new(style, text.unwrap_or_else(|| "-".to_owned()));
        let loss_style = if route.high_loss().is_some() { BAD } else { PLAIN };
        let cells = [
            cell(PLAIN, route.rtt_us(probed_us).map(micros)),
            cell(loss_style, route.link.and_then(|link| link.loss).map(percent)),
            cell(PLAIN, route.link.map(|link| bytes(link.sent_bytes_s))),
        ];
        cells.into_iter().take(if self.has_links { 3 } else { 1 })
    }
}

/// Returns the words after the state of a member.
pub const fn remark(route: &Route) -> &'static str {
    if route.left_behind_ms.is_some() { ", left behind" } else { "" }
}
