//! Reports members that send something that cannot be true.
//!
//! The component that received the data ignores and counts it, so that it does not spread. Then the functions in this
//! file report the sender in a notice. A node cannot report every untruth in this way: members that cannot recognize one
//! forward it, and would be blamed.

use crate::node::Node;
use crate::node::context::Context;
use crate::node::receive::Sender;
use crate::node::setting_reports::LastNotice;
use crate::notice::Notice;

/// Whether the present section contained something impossible, and the last notice about such data.
#[derive(Debug, Default)]
pub(super) struct Implausible {
    found: Option<&'static str>,
    last_notice: LastNotice,
}

impl Implausible {
    /// Whether the present section contained something that cannot be true.
    pub(super) const fn is_found(&self) -> bool {
        self.found.is_some()
    }
}

impl Context {
    /// Counts a claim about a member whose incarnation is too high to be true.
    pub(super) fn note_implausible_claim(&mut self) {
        self.counters.claims_implausible += 1;
        self.implausible.found = Some("incarnation");
    }

    /// Counts a rumor, or a digest of rumors, whose sequence number is too high to be true. The sender is not to blame for
    /// a rumor of this node's own that this node has not published: others cannot recognize it, and forward it.
    pub(super) fn note_implausible_rumor(&mut self, is_own: bool) {
        self.counters.rumors_implausible += 1;
        if !is_own {
            self.implausible.found = Some("rumor");
        }
    }

    /// Counts a page with changes of keys whose versions are too high to be true.
    pub(super) fn note_implausible_version(&mut self) {
        self.refused.versions_implausible += 1;
        self.implausible.found = Some("version");
    }
}

impl Node {
    /// Reports the sender of a section that contained something that cannot be true.
    pub(super) fn report_implausible(&mut self, sender: &Sender) {
        let now = self.cx.now;
        let Some(what) = self.cx.implausible.found.take() else { return };
        if self.cx.implausible.last_notice.begin(now) {
            let name = self.members.name_of(sender.id);
            self.cx.notify(Notice::Implausible { what, sender: sender.id, name, at: sender.addr });
        }
    }
}
