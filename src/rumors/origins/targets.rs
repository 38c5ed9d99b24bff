//! Chooses the members to which this node pushes the rumors of an origin.

use arrayvec::ArrayVec;

use super::{Origins, is_own};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::DEGREE_MAX;
use crate::context::Context;
use crate::members::Members;

/// The most members of other zones that get a batch.
const BRIDGES_MAX: usize = 128;

/// The members that get a batch from this node.
type Targets = ArrayVec<MemberSlot, { DEGREE_MAX + BRIDGES_MAX }>;

impl Origins {
    /// Returns the members to which this node pushes the rumors of an origin that have come from `sender`.
    pub(crate) fn targets(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        is_only_far: bool,
    ) -> Targets {
        self.update_tree(cx, members, origin);
        let (record, mut targets) = (self.get(origin), Targets::new_const());
        let lacks_it = |slot: &MemberSlot| Some(*slot) != sender && members.table.get(*slot).id != record.id;
        if record.links.is_stream() && !is_only_far {
            let near = |slot: &MemberSlot| members.table.is_other_up(*slot) && !members.zones.is_far(*slot);
            targets.extend(record.links.eager_peers().filter(near).filter(lacks_it));
        } else if !is_only_far {
            targets.extend(members.eager_peers(cx).into_iter().filter(lacks_it));
        }
        // Each origin sends its rumors to the other zones itself.
        if is_own(cx, record.id, record.boot) && members.zones.uses_bridges() {
            targets.extend((0..members.zones.all().len()).flat_map(|zone| members.topology().bridges_to(cx, zone)));
        }
        targets
    }

    /// Brings the links in the tree of a stream up to date with the membership.
    pub(crate) fn update_tree(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let (links, version) = (&self.get(origin).links, members.graph.version());
        if links.is_stream() && !links.is_up_to_date(version) {
            let eager_peers = members.eager_peers(cx);
            self.get_mut(origin).links.update(version, &eager_peers, |slot| members.table.is_other_up(slot));
        }
    }
}
