//! The state machine of joining.

use super::cookie::CookieIssuer;
use super::recall::Recall;
use super::targets::JoinTargets;
use super::walk_progress::MemberListWalk;
use crate::config::Params;
use crate::context::Context;
use crate::events::Notice;
use crate::members::names::Names;
use crate::types::{Instant, Phase};
use crate::wire::Cookie;

/// The data for joining, and for letting others join.
#[derive(Debug)]
pub(crate) struct Joining {
    pub(super) step: JoinStep,
    pub targets: JoinTargets,
    /// Makes and checks the cookies of nodes that join through this one.
    pub cookies: CookieIssuer,
    pub names: Names,
    /// The time at which this node last began to join.
    pub(super) started_at: Instant,
    /// The time of the next notice that no seed answers; `None` before the first one.
    pub(super) silence_notice_at: Option<Instant>,
    /// The number of rounds of hellos since their backoff was last reset.
    pub(super) hello_rounds: u32,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub cluster_has_state: bool,
    /// The time from which on all members should know that this node is a member.
    pub known_from: Instant,
    /// The members listed in the restored snapshot that this node has not found again yet.
    pub recall: Recall,
}

impl Joining {
    pub(crate) const fn step(&self) -> &JoinStep {
        &self.step
    }

    /// Returns the progress of fetching the member list, if this node is fetching it.
    pub(crate) const fn walk(&self) -> Option<&MemberListWalk> {
        if let JoinStep::Walk(walk) = &self.step { Some(walk) } else { None }
    }

    /// Ends the fetch of the member list and returns its progress, or `None` if no fetch is running.
    pub(crate) fn take_walk(&mut self) -> Option<MemberListWalk> {
        let walk = *self.walk()?;
        self.step = JoinStep::HELLOS;
        Some(walk)
    }

    /// Returns the time since which this node has known that other nodes are joining too.
    pub(super) const fn other_joiner_since(&self) -> Option<Instant> {
        if let JoinStep::Hellos { other_joiner_since } = self.step { other_joiner_since } else { None }
    }

    /// Sets since when other nodes are known to be joining too. Only has an effect in [`JoinStep::Hellos`].
    pub(super) const fn set_other_joiner(&mut self, since: Option<Instant>) {
        if let JoinStep::Hellos { other_joiner_since } = &mut self.step {
            *other_joiner_since = since;
        }
    }

    pub(crate) fn new(params: &Params, secret: (u64, u64), now: Instant) -> Self {
        Self {
            targets: JoinTargets::new(params.limits.seeds as usize),
            cookies: CookieIssuer::new(secret),
            step: JoinStep::HELLOS,
            names: Names::new(params),
            started_at: now,
            silence_notice_at: None,
            hello_rounds: 0,
            known_from: now,
            cluster_has_state: false,
            recall: Recall::default(),
        }
    }

    /// Emits a notice if a member already knows this node's boot id before its first join: the boot id was reused.
    pub(in crate::members) fn look_for_reused_boot_id(&self, cx: &mut Context, cookie: &Cookie) {
        let (boot, is_new) = (cx.me.boot, self.known_from == cx.me.started_at);
        if is_new && cx.phase() == Phase::Joining && cookie.held.is_some_and(|held| held.boot == boot) {
            cx.notify(Notice::UnsafeBootId { boot, reused: true });
        }
    }
}

/// The present step of joining. A node that is a member already takes the same steps to find the other half of a
/// partitioned cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) enum JoinStep {
    /// Sends hellos to the seeds and to other joining nodes, and waits for a member to answer.
    Hellos {
        /// The time since which this node has known that other nodes are joining too.
        other_joiner_since: Option<Instant>,
    },
    /// Fetches the list of all members, page by page.
    Walk(MemberListWalk),
    /// Sends hellos to another instance with this node's name. If that instance has not answered by the time `until`,
    /// this node becomes a member under the name.
    CheckNamesake { until: Instant },
}

impl JoinStep {
    /// The first step of joining, while this node knows of no other joining node.
    pub const HELLOS: Self = Self::Hellos { other_joiner_since: None };
}
