//! Keeps the names of the members that a restored node expects back. The member table does not have those that never return,
//! and nobody could tell the operator who is missing.

use core::net::SocketAddr;

use crate::members::away::former::Known;
use crate::node::Node;
use crate::snapshot::{self, Kind, RestoreError, put};
use crate::types::{Name, NodeId};

/// A member that was up or dead in the snapshot from which a node was restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedMember {
    /// Its node id.
    pub id: NodeId,
    /// Its name. The snapshots of earlier versions have none.
    pub name: Option<Name>,
    /// Its address.
    pub addr: SocketAddr,
}

/// The expected members, in the order of their ids.
#[derive(Debug, Default)]
pub(crate) struct ExpectedMembers(Vec<ExpectedMember>);

impl ExpectedMembers {
    /// Returns those of the `stored` members that are expected back, with their names in the snapshot.
    pub(super) fn read(stored: &[Known], snapshot: &[u8]) -> Result<Self, RestoreError> {
        let awaited = stored.iter().filter(|known| known.presence.is_awaited());
        let mut all = Self(awaited.map(|&Known { id, addr, .. }| ExpectedMember { id, name: None, addr }).collect());
        all.0.sort_unstable_by_key(|member| member.id);
        all.0.dedup_by_key(|member| member.id);
        snapshot::read(snapshot, |record| {
            if record.kind == Kind::MemberName {
                let text = str::from_utf8(record.body).map_err(|_| record.malformed())?;
                if let Some(at) = all.position(NodeId::from_name(text)) {
                    all.0[at].name = Name::new(text);
                }
            }
            Ok(())
        })?;
        Ok(all)
    }

    fn position(&self, id: NodeId) -> Option<usize> {
        self.0.binary_search_by_key(&id, |member| member.id).ok()
    }

    fn get(&self, id: NodeId) -> Option<&ExpectedMember> {
        Some(&self.0[self.position(id)?])
    }
}

impl Node {
    /// Appends the name of a member that is expected back, if it is known.
    pub(super) fn write_member_name(&self, known: &Known, out: &mut Vec<u8>) {
        let table = &self.members.table;
        let name = match table.find(known.id) {
            Some(slot) => Some(table.texts(slot).0),
            None => self.expected.get(known.id).and_then(|member| member.name.as_ref()).map(Name::as_str),
        };
        if known.presence.is_awaited()
            && let Some(name) = name
        {
            put(out, Kind::MemberName, &[name.as_bytes()]);
        }
    }

    /// Returns the members of the restored snapshot that are not in the member table, and have neither left nor been
    /// removed. There are at most 256.
    #[doc(hidden)]
    pub fn unreturned_members(&self) -> impl Iterator<Item = ExpectedMember> + '_ {
        let lost = self.members.missing.all().filter(|departure| !departure.has_left());
        let unlisted = lost.filter(|departure| self.members.table.find(departure.id).is_none());
        unlisted.filter_map(|departure| self.expected.get(departure.id).copied())
    }
}
