//! The calls that read the measurements of the links.

use core::time::Duration;
use std::collections::BTreeMap;

use super::Handle;
use crate::net::error::CommandError;
use crate::rumors::{LINKS_MAX, LinkStats, STRAGGLERS_MAX};
use crate::types::NodeId;

/// The links of a node, and the members that streams have left behind. [`Handle::links`] returns it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Links {
    /// [`Node::links`](crate::Node::links), by the member's id.
    pub to: BTreeMap<NodeId, LinkStats>,
    /// [`Node::left_behind`](crate::Node::left_behind), each with the time since it was.
    pub left_behind: BTreeMap<NodeId, Duration>,
}

/// # Links
impl Handle {
    /// Returns the loss, round trip and rate of the links that carry streams of rumors from this node, and the members that
    /// were left behind within the last minute.
    ///
    /// # Errors
    /// When an event loop does not accept or answer the request.
    pub fn links(&self) -> Result<Links, CommandError> {
        let mut all = Links::default();
        for event_loop in [self].into_iter().chain(self.0.rumor_loops()) {
            let mut room = (Vec::with_capacity(LINKS_MAX), Vec::with_capacity(STRAGGLERS_MAX));
            let (links, left_behind) = event_loop.0.state.call(move |turn| {
                room.0.extend(turn.node.links(turn.now));
                room.1.extend(turn.node.left_behind(turn.now));
                core::mem::take(&mut room)
            })?;
            for link in links {
                all.to.entry(link.member.id()).and_modify(|sum| sum.add(&link)).or_insert(link);
            }
            for (id, ago) in left_behind {
                let known = all.left_behind.entry(id).or_insert(Duration::MAX);
                *known = Duration::from(ago).min(*known);
            }
        }
        Ok(all)
    }

    /// Sends each of these members one poll, so that [`Handle::links`] has their links although no stream uses them.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn sound_links(&self, members: &[NodeId]) -> Result<(), CommandError> {
        let members = members.to_vec();
        self.0.state.call(move |turn| members.iter().for_each(|id| turn.node.sound_link(turn.now, *id)))
    }
}
