//! Tells from the member table whether an origin still runs.

use super::Origin;
use crate::context::Context;
use crate::members::Members;
use crate::types::NodeId;

impl Origin {
    /// Whether this instance of an origin is up. The origin can be this node itself.
    pub(crate) fn is_up(&self, cx: &Context, members: &Members) -> bool {
        is_instance_up(cx, members, self.id, self.boot)
    }
}

/// Whether the member `id` is up, and the lower half of its boot id is `boot`.
pub(crate) fn is_instance_up(cx: &Context, members: &Members, id: NodeId, boot: u32) -> bool {
    if id == cx.me.id {
        // Also while this node is no member: it may join again, and then goes on with its sequence numbers.
        return boot == cx.me.boot.tag();
    }
    let member = members.table.find(id).map(|slot| members.table.get(slot));
    member.is_some_and(|member| member.state.is_up() && member.boot.tag() == boot)
}
