//! Reports members that send implausible data: an incarnation, sequence number or version that is too high to be true.
//!
//! The receiving component drops and counts the data, so that it does not spread. This file then names the sender in a
//! notice. Data that other members cannot check is not reported, because its sender may only have forwarded it.

use core::net::SocketAddr;

use super::Context;
use super::setting_reports::{LastNotice, Named};
use crate::events::Notice;

/// The kind of implausible data in the current section, if any, and the rate limit for notices about it.
#[derive(Debug, Default)]
pub(crate) struct Implausible {
    found: Option<&'static str>,
    last_notice: LastNotice,
    /// The same limit for notices about other versions of the protocol.
    other_protocol: LastNotice,
}

impl Context {
    /// Counts a claim about a member whose incarnation is too high to be true.
    pub(crate) fn note_implausible_claim(&mut self) {
        self.counters.claims_implausible += 1;
        self.implausible.found = Some("incarnation");
    }

    /// Counts a rumor or digest with an implausible sequence number. `is_own` says that its publisher is this node. The
    /// sender is then not reported: only this node can tell that it never published the rumor.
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

    /// Reports a node that is refused for its version of the protocol.
    pub(crate) fn report_other_protocol(&mut self, at: SocketAddr, version: u8) {
        if self.implausible.other_protocol.begin(self.now) {
            self.notify(Notice::OtherProtocol { at, version });
        }
    }

    /// Emits a notice about the sender if the current section had implausible data. Event loops that handle only rumors
    /// emit none.
    pub(crate) fn report_implausible(&mut self, at: SocketAddr, sender: impl FnOnce() -> Named) {
        let Some(what) = self.implausible.found.take() else { return };
        if !self.division.only_rumors && self.implausible.last_notice.begin(self.now) {
            let (sender, name) = sender();
            self.notify(Notice::Implausible { what, sender, name, at });
        }
    }
}
