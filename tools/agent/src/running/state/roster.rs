//! A copy of the member list at one moment, in which members can be found by id or name.

use crate::terminal::failure::{Code, Failure};
use std::collections::BTreeSet;

use bruit::NodeId;
use bruit::net::{Handle, Member};

/// The members, sorted by id.
#[derive(Default)]
pub struct Roster(Vec<Member>);

impl Roster {
    /// Reads the members from the node.
    pub fn now(handle: &Handle) -> Self {
        Self::of(handle.members())
    }

    /// Reads only these members.
    pub fn among(handle: &Handle, ids: &BTreeSet<NodeId>) -> Self {
        Self::of(handle.members_among(|id| ids.contains(&id)))
    }

    fn of(mut members: Vec<Member>) -> Self {
        members.sort_unstable_by_key(|member| member.id);
        Self(members)
    }

    /// Returns the member with this id.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.0.binary_search_by_key(&id, |member| member.id).ok().map(|at| &self.0[at])
    }

    /// Returns the name of a member, or the id itself if there is no member with this id.
    pub fn name(&self, id: NodeId) -> String {
        self.member(id).map_or_else(|| id.to_string(), |member| member.name.to_string())
    }

    /// Returns the zone of a member, or an empty text if there is no member with this id.
    pub fn zone(&self, id: NodeId) -> String {
        self.member(id).map_or_else(String::new, |member| member.zone.clone())
    }

    /// Sorts data about members by the members' names. The first entry is this node and stays first.
    pub fn sort<T>(&self, members: &mut [(NodeId, T)]) {
        if let [_, others @ ..] = members {
            others.sort_by_cached_key(|(id, _)| self.name(*id));
        }
    }

    /// Returns the id of a node that is given by its name or its id. Any id is valid, since a node that is no longer a
    /// member can still own durable attributes.
    pub fn called(&self, node: &str) -> Result<NodeId, Failure> {
        let by_name = self.0.iter().find(|member| member.name.as_str() == node).map(|member| member.id);
        let by_id = || u64::from_str_radix(node, 16).ok().filter(|_| node.len() == 16).map(NodeId::from_u64);
        by_name.or_else(by_id).ok_or_else(|| {
            Failure::new(Code::Failed, format_args!("no member is called `{node}`"))
                .advise("`bruit members` lists them")
        })
    }
}
