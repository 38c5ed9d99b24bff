//! Names the members that streams leave behind and the links that lose packets, in notices and on request.

use arrayvec::ArrayVec;

use crate::context::{Context, LastNotice};
use crate::events::Notice;
use crate::members::Members;
use crate::rumors::LinkStats;
use crate::types::{Instant, NodeId, Span};

/// The most members that are known to be left behind.
pub(crate) const STRAGGLERS_MAX: usize = 8;
/// A member counts as left behind for this long after the last news of that.
const REMEMBERED: Span = Span::secs(60);

/// The recent findings of one event loop.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The members that were left behind, each with the time of the last news.
    stragglers: ArrayVec<(NodeId, Instant), STRAGGLERS_MAX>,
    lossy_notice: LastNotice,
}

impl Findings {
    /// Notes that a member is left behind. Reports it if that is news.
    pub fn note_left_behind(&mut self, cx: &mut Context, members: &Members, id: NodeId) {
        let now = cx.now();
        self.stragglers.retain(|(_, at)| now.since(*at) < REMEMBERED);
        if let Some((_, at)) = self.stragglers.iter_mut().find(|(known, _)| *known == id) {
            *at = now;
        } else if let (_, Some(name)) = members.table.named(id)
            && self.stragglers.try_push((id, now)).is_ok()
        {
            cx.notify(Notice::LeftBehind { name, is_self: id == cx.me.id });
        }
    }

    /// Reports a link if it is lossy, unless any was reported lately.
    pub fn check_loss(&mut self, cx: &mut Context, link: &LinkStats) {
        if link.is_lossy() && self.lossy_notice.begin(cx.now()) {
            cx.notify(Notice::LossyLink { name: link.member, percent: (link.lost * 100 / link.sent) as u8 });
        }
    }

    /// Returns the members that were left behind lately, each with the time since the last news of that.
    pub fn left_behind(&self, now: Instant) -> impl Iterator<Item = (NodeId, Span)> {
        self.stragglers.iter().map(move |(id, at)| (*id, now.since(*at))).filter(|(_, ago)| *ago < REMEMBERED)
    }
}
