//! The settings of a running node, for tools that describe it.

use core::time::Duration;

use crate::config::{Config, FastSuspicion, Limits, Params, Voters, ZoneLink, ZoneLinks};
use crate::net::options::Options;
use crate::types::Name;

/// The present settings of a node. This is for the crate `bruit-agent`, and no stable part of the library.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setup {
    /// The parameters of the protocol.
    pub config: Config,
    /// The capacities of tables and queues.
    pub limits: Limits,
    /// The options of the socket and the event loop.
    pub options: Options,
    /// The number of event loops.
    pub loops: usize,
    /// The links between zones.
    pub zone_links: ZoneLinks,
    /// The declared voters.
    pub voters: Option<Voters>,
    /// The time for which a vote for the fence counts, if the node has a fence.
    pub fence_ttl: Option<Duration>,
    /// The settings of fast suspicion, if the node has it.
    pub fast_suspicion: Option<FastSuspicion>,
}

impl Setup {
    pub(crate) fn new(params: &Params, options: &Options) -> Self {
        Self {
            config: params.config.clone(),
            limits: params.limits.clone(),
            options: options.clone(),
            loops: 1,
            zone_links: params.zone_links.clone(),
            voters: params.voters.clone(),
            fence_ttl: params.fence.as_ref().map(|fence| fence.ttl.into()),
            fast_suspicion: params.fast_suspicion(),
        }
    }

    /// Returns the key and the value of the tag that voters have.
    #[must_use]
    pub fn voter_tag(&self) -> Option<(&str, &str)> {
        self.voters.as_ref()?.tag()
    }

    /// Returns the pairs of zones that have settings of their own.
    #[must_use]
    pub fn zone_pairs(&self) -> &[(Name, Name, ZoneLink)] {
        self.zone_links.pairs()
    }
}
