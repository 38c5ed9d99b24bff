//! Classifies the route to another zone from the results of pings: direct, only through helpers, or unreachable.
//!
//! Only an ack proves that a zone can be reached, because other datagrams also arrive over a link that has failed in
//! one direction. Before a node concludes anything from silence, it asks other members to ping the zone.

use crate::types::Instant;

/// This node gives up the direct route to a zone after this many unanswered pings, if no datagram has come from the
/// zone meanwhile.
const SILENT_MAX: u8 = 10;
/// This node gives up the direct route to a zone after this many unanswered pings, even if other datagrams come from
/// the zone.
const UNANSWERED_MAX: u8 = 30;
/// Helpers are asked as well for this many of the last pings before the direct route to a zone is given up.
const ASKED: u8 = 3;
/// Helpers must have reached the zone this often before it counts as reachable only through them. After a single
/// success, the link may just have been repaired.
const CONFIRMATIONS: u8 = 2;
/// If helpers have reached the zone lately, they must fail this often in a row before it counts as unreachable.
const UNCONFIRMED_MAX: u8 = 6;
/// After this many unanswered pings, the silence is probably not caused by loss or by a single dead member.
const DOUBTFUL_FROM: u8 = 3;

/// How this node reaches a zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// The zone answers this node.
    #[default]
    Direct,
    /// The zone answers other members, but not this node.
    Detour,
    /// The zone answers neither this node nor the members that it has asked.
    Unreachable {
        /// The last time at which the zone was heard before it became unreachable.
        since: Instant,
    },
}

/// The result of a ping that a member of another zone has not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// No helper was asked.
    NotAsked,
    /// The member has answered a helper.
    HeardByHelper,
    /// The member has answered no helper either.
    HeardByNone,
}

/// The route to a zone, and the results of the pings since the last ack from there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    route: Route,
    unanswered: u8,
    /// The number of unanswered pings since the last datagram of any kind.
    silent: u8,
    /// The number of times that helpers have reached the zone.
    confirmed: u8,
    /// The number of consecutive times that helpers have failed to reach the zone.
    unconfirmed: u8,
}

impl Reach {
    /// Returns how this node reaches the zone.
    #[must_use]
    pub const fn route(&self) -> Route {
        self.route
    }

    /// Returns when the zone was last heard, if it is unreachable.
    #[must_use]
    pub const fn unreachable_since(&self) -> Option<Instant> {
        if let Route::Unreachable { since } = self.route { Some(since) } else { None }
    }

    /// Whether the zone has answered the last ping.
    #[must_use]
    pub const fn answers(&self) -> bool {
        self.unanswered == 0
    }

    /// Whether several pings in a row were not answered.
    #[must_use]
    pub const fn is_doubtful(&self) -> bool {
        self.unanswered >= DOUBTFUL_FROM
    }

    /// Whether helpers must be asked if the next ping is not answered.
    #[must_use]
    pub fn needs_helpers(&self) -> bool {
        self.route != Route::Direct || self.is_due_within(ASKED)
    }

    /// Whether the latest results confirm the current route, so that no immediate retry is needed.
    #[must_use]
    pub const fn is_settled(&self) -> bool {
        match self.route {
            Route::Direct => self.answers(),
            Route::Detour => self.unconfirmed == 0,
            Route::Unreachable { .. } => self.confirmed == 0,
        }
    }

    const fn is_due_within(&self, pings: u8) -> bool {
        self.silent >= SILENT_MAX - pings || self.unanswered >= UNANSWERED_MAX - pings
    }

    /// Notes a datagram from the zone.
    pub const fn note_datagram(&mut self) {
        self.silent = 0;
    }

    /// Counts an unanswered ping, and changes the route if the evidence suffices. `heard_at` is when the zone was last
    /// heard.
    pub fn note_silence(&mut self, silence: Silence, heard_at: Instant) {
        (self.unanswered, self.silent) = (self.unanswered.saturating_add(1), self.silent.saturating_add(1));
        match silence {
            Silence::NotAsked => return,
            Silence::HeardByHelper => (self.confirmed, self.unconfirmed) = (self.confirmed.saturating_add(1), 0),
            Silence::HeardByNone => self.unconfirmed = self.unconfirmed.saturating_add(1),
        }
        if self.route == Route::Direct && !self.is_due_within(0) {
            return;
        }
        if self.unconfirmed == 0 && self.confirmed >= CONFIRMATIONS {
            self.route = Route::Detour;
        } else if self.unconfirmed >= if self.confirmed > 0 { UNCONFIRMED_MAX } else { ASKED } {
            self.confirmed = 0;
            self.route = Route::Unreachable { since: self.unreachable_since().unwrap_or(heard_at) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST: Route = Route::Unreachable { since: Instant::ZERO };

    /// Lets pings fail until the route is settled. Returns their number.
    fn fail(reach: &mut Reach, helpers: Silence, datagrams_arrive: bool) -> u32 {
        let mut pings = 0;
        while pings == 0 || !reach.is_settled() {
            if datagrams_arrive {
                reach.note_datagram();
            }
            reach.note_silence(if reach.needs_helpers() { helpers } else { Silence::NotAsked }, Instant::ZERO);
            pings += 1;
        }
        pings
    }

    #[test]
    fn helpers_decide_between_a_detour_and_a_lost_zone() {
        let cases = [
            (Silence::HeardByNone, false, 10, LOST, "the zone is lost"),
            (Silence::HeardByHelper, false, 10, Route::Detour, "this node's route is broken"),
            (Silence::HeardByNone, true, 30, LOST, "the link has failed in one direction"),
            (Silence::HeardByHelper, true, 30, Route::Detour, "this node's route is broken in one direction"),
        ];
        for (helpers, datagrams_arrive, pings, route, why) in cases {
            let mut reach = Reach::default();
            assert_eq!((fail(&mut reach, helpers, datagrams_arrive), reach.route()), (pings, route), "{why}");
        }
    }

    #[test]
    fn one_result_does_not_change_the_route() {
        let mut reach = Reach::default();
        fail(&mut reach, Silence::HeardByHelper, false);
        assert_eq!((fail(&mut reach, Silence::HeardByNone, false), reach.route()), (6, LOST));
        assert_eq!((fail(&mut reach, Silence::HeardByHelper, false), reach.route()), (2, Route::Detour));
    }
}
