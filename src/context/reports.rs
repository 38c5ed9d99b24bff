//! Reports the data of other members that this node has to drop: its own settings are too small for it, or it is
//! implausible.
//!
//! Members may have different configurations. If this node has no room for data of another member, the component that
//! received the data refuses and counts it. The functions in this file then report this to the embedder in a notice.
//! The notice names the setting, its value, the value that would have been enough, and the member.
//!
//! Data is implausible if an incarnation, a sequence number or a version is too high to be true.
//!
//! The receiving component drops and counts the data, so that it does not spread. This file then names the sender in a
//! notice. Data that other members cannot check is not reported, because its sender may only have forwarded it.

use core::net::SocketAddr;

use super::Context;
use crate::config::Limits;
use crate::events::{Capacity, Event, Notice};
use crate::types::{Instant, Name, NodeId, Span};

/// The minimum time between the first two notices of one kind. It doubles with each notice.
const FIRST_PAUSE: Span = Span::secs(60);
/// The upper bound on the doubling pause between two notices of one kind.
const LONGEST_PAUSE: Span = Span::secs(3_600);

/// The id of a member, and its name if the member is in the table.
pub(crate) type Named = (NodeId, Option<Name>);

/// A setting that limits how much data of other members this node can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    Members,
    TextBytes,
    Origins,
    RumorPayload,
    StateOwners,
    StateKeys,
    StateBytes,
}

impl Setting {
    const COUNT: usize = Self::StateBytes as usize + 1;

    /// Returns the name of the setting in the configuration, and its value.
    const fn name_and_value(self, limits: &Limits) -> (&'static str, u32) {
        match self {
            Self::Members => ("limits.members", limits.members),
            Self::TextBytes => ("limits.text_bytes", limits.text_bytes),
            Self::Origins => ("limits.origins", limits.origins),
            Self::RumorPayload => ("limits.rumor_payload", limits.rumor_payload),
            Self::StateOwners => ("limits.state_owners", limits.state_owners),
            Self::StateKeys => ("limits.state_keys", limits.state_keys),
            Self::StateBytes => ("limits.state_bytes", limits.state_bytes),
        }
    }
}

impl From<Capacity> for Setting {
    fn from(capacity: Capacity) -> Self {
        match capacity {
            Capacity::Members => Self::Members,
            Capacity::TextBytes => Self::TextBytes,
            Capacity::Origins => Self::Origins,
        }
    }
}

/// The time of the last notice of one kind, and the pause before the next one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastNotice(Option<(Instant, Span)>);

impl LastNotice {
    /// Returns whether the pause since the last notice is over. If so, records a notice now and doubles the pause.
    pub(crate) fn begin(&mut self, now: Instant) -> bool {
        let due = self.0.is_none_or(|(at, pause)| now.since(at) >= pause);
        if due {
            let pause = self.0.map_or(FIRST_PAUSE, |(_, pause)| (pause * 2).min(LONGEST_PAUSE));
            self.0 = Some((now, pause));
        }
        due
    }
}

/// For each setting, the last notice that the setting is too small.
#[derive(Debug, Default)]
pub(crate) struct SettingNotices([LastNotice; Setting::COUNT]);

impl SettingNotices {
    fn begin(&mut self, now: Instant, setting: Setting) -> bool {
        self.0[setting as usize].begin(now)
    }
}

impl Context {
    /// Reports that a setting is too small for data of a member. The setting would have to be at least `needed`.
    pub(crate) fn report_too_small(&mut self, setting: Setting, (member, name): Named, needed: u64) {
        let now = self.now;
        if self.setting_notices.begin(now, setting) {
            let (key, ours) = setting.name_and_value(&self.params.limits);
            self.notify(Notice::SettingTooSmall { setting: key, ours: u64::from(ours), needed, member, name });
        }
    }

    /// Reports that a new member or rumor publisher was refused because a capacity is exhausted. Emits at most one
    /// event in a probe interval, and returns whether it did.
    pub(crate) fn report_full(&mut self, newcomer: Named, capacity: Capacity, used: u32, max: u32) -> bool {
        let (now, (refused, _)) = (self.now, newcomer);
        self.report_too_small(capacity.into(), newcomer, u64::from(used) + 1);
        let is_due = self.table_full_at.is_none_or(|at| now.since(at) >= self.params.probe_interval);
        if is_due {
            self.table_full_at = Some(now);
            self.emit(Event::TableFull { refused, capacity, max });
        }
        is_due
    }

    /// Emits a warning if the use of a capacity has just risen above 80 %.
    pub(crate) fn warn_once(&mut self, capacity: Capacity, before: u32, used: u32, max: u32) {
        let is_nearly_full = |n: u32| u64::from(n) * 5 > u64::from(max) * 4;
        if is_nearly_full(used) && !is_nearly_full(before) {
            self.emit(Event::TableFilling { capacity, used, max });
        }
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_reports_become_rarer() {
        let mut notices = SettingNotices::default();
        let at = |s: u64| Instant::ZERO + Span::secs(s);
        let times: Vec<u64> = (0..20_000).filter(|s| notices.begin(at(*s), Setting::StateKeys)).collect();
        assert_eq!(times, [0, 60, 180, 420, 900, 1_860, 3_780, 7_380, 10_980, 14_580, 18_180]);
        assert!(notices.begin(at(1), Setting::Members), "each setting has its own pause");
    }
}
