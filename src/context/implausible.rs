//! Reports members that send something that cannot be true.
//!
//! The component that received the data ignores and counts it, so that it does not spread. Then the functions in this
//! file report the sender in a notice. A node cannot report every untruth in this way: members that cannot recognize one
//! forward it, and would be blamed.

use core::net::SocketAddr;

use super::Context;
use super::setting_reports::{LastNotice, Named};
use crate::events::Notice;

/// Whether the present section contained something impossible, and the last notice about such data.
#[derive(Debug, Default)]
pub(crate) struct Implausible {
    found: Option<&'static str>,
    last_notice: LastNotice,
}

impl Context {
    /// Counts a claim about a member whose incarnation is too high to be true.
    pub(crate) fn note_implausible_claim(&mut self) {
        self.counters.claims_implausible += 1;
        self.implausible.found = Some("incarnation");
    }

    /// Counts a rumor, or a digest of rumors, whose sequence number is too high to be true. The sender is not to blame for
    /// a rumor of this node's own that this node has not published: others cannot recognize it, and forward it.
    pub(crate) fn note_implausible_rumor(&mut self, is_own: bool) {
        self.counters.rumors_implausible += 1;
        if !is_own {
            self.implausible.found = Some("rumor");
        }
    }

    /// Counts a page with changes of keys whose versions are too high to be true.
    pub(crate) fn note_implausible_version(&mut self) {
        self.refused.versions_implausible += 1;
        self.implausible.found = Some("version");
    }

    /// Reports the sender of the present section, if the section contained something that cannot be true. Only the first
    /// event loop of a node does so.
    pub(crate) fn report_implausible(&mut self, at: SocketAddr, sender: impl FnOnce() -> Named) {
        let Some(what) = self.implausible.found.take() else { return };
        if !self.division.only_rumors && self.implausible.last_notice.begin(self.now) {
            let (sender, name) = sender();
            self.notify(Notice::Implausible { what, sender, name, at });
        }
    }
}
