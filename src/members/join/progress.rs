//! The state machine of joining.

use core::net::SocketAddr;

use super::cookie::CookieIssuer;
use super::predecessors::Predecessors;
use super::recall::Recall;
use super::seniority::Seniority;
use super::targets::JoinTargets;
use super::walk_progress::MemberListWalk;
use crate::config::Params;
use crate::context::Context;
use crate::events::Notice;
use crate::types::{BootId, Incarnation, Instant, Phase};
use crate::wire::{Claim, Cookie};

/// The data for joining, for letting others join, and for resolving name conflicts.
#[derive(Debug)]
pub(crate) struct Joining {
    pub step: JoinStep,
    pub targets: JoinTargets,
    /// Makes and checks the cookies of nodes that join through this one.
    pub cookies: CookieIssuer,
    /// The highest incarnation of this node's name in the member tables of other nodes, as far as this node knows.
    pub highest_held: Option<Incarnation>,
    /// The address and boot id of another instance with this node's name that other members report as up.
    pub namesake: Option<(SocketAddr, BootId)>,
    /// The time at which this node last began to join.
    pub started_at: Instant,
    /// The time of the next notice that no seed answers; `None` before the first one.
    pub(super) silence_notice_at: Option<Instant>,
    /// The number of rounds of hellos since their backoff was last reset.
    pub(super) hello_rounds: u32,
    /// The last reported name conflict: the other instance's boot id, and whether this node keeps the name.
    pub reported_conflict: Option<(BootId, bool)>,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub cluster_has_state: bool,
    /// The time from which on all members should know that this node is a member.
    pub known_from: Instant,
    pub predecessors: Predecessors,
    pub seniority: Seniority,
    pub(super) contest: Option<Contest>,
    /// The members listed in the restored snapshot that this node has not found again yet.
    pub(super) recall: Recall,
}

impl Joining {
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
            highest_held: None,
            namesake: None,
            started_at: now,
            silence_notice_at: None,
            hello_rounds: 0,
            known_from: now,
            reported_conflict: None,
            cluster_has_state: false,
            predecessors: Predecessors::default(),
            seniority: Seniority::new(params, now),
            contest: None,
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

/// A claim that another instance of this node's name is up, in this node's generation or a higher one. It waits for its
/// refutation until that instance has answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Contest {
    pub claim: Claim,
    /// The time at which this node stops waiting for the answer.
    pub until: Instant,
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
