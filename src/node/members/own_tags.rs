//! Lets the embedder change the tags of this node while it runs.

use crate::membership::{LOCAL_SLOT, TagKey, TagsError, encode_tags};
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::time::Instant;

impl Node {
    /// Replaces all tags of this node, without a restart. If they are the same as before, nothing happens.
    ///
    /// If this node is a member, it begins its next generation, because the others accept new tags only with a new
    /// generation. They report it as [`Event::Up`](crate::Event::Up), never as a failure. Each member then receives a
    /// new profile of this node, and all of its replicated state again. So use tags for values that change a few times
    /// a day at most. For other values, [`Node::write`] costs less. A node that has left keeps its old tags.
    ///
    /// # Errors
    /// If a tag is too long or contains a control character, if there is no room for all tags, or if the node has a
    /// [fence](crate::Params::with_fence) and would become a voter or stop being one while the voters have no
    /// [seats](Node::seated_voters).
    pub fn set_tags<'a>(
        &mut self,
        now: Instant,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), TagsError> {
        self.cx.now = now;
        let (name, zone, former) = self.members.table.texts(LOCAL_SLOT);
        let others = name.len() + zone.len();
        let tags = encode_tags(tags, others, self.cx.params.limits.profile_bytes as usize)?;
        let ends = match self.cx.phase {
            Phase::Left => true,
            Phase::Leaving => !self.members.admission.rejoins_after_leaving(),
            Phase::Idle | Phase::Joining | Phase::Joined => false,
        };
        if *former == *tags || ends {
            return Ok(());
        }
        self.check_voter(former, &tags)?;
        let (text_len, used_before) = (others + tags.len(), self.members.table.text_bytes().0);
        let has_room = self.members.make_room_for_next_profile(&mut self.cx, LOCAL_SLOT, text_len);
        self.report_changes();
        if !has_room {
            let left = self.members.table.room_for_next_profile(LOCAL_SLOT);
            return Err(TagsError::TableFull { got: text_len, left });
        }
        self.members.table.set_own_tags(&tags);
        self.members.warn_when_texts_fill(&mut self.cx, used_before);
        self.members.note_changed(LOCAL_SLOT);
        if self.cx.phase == Phase::Joined {
            self.announce_next_generation();
        }
        self.count_voters();
        self.cx.notify(Notice::TagsChanged);
        Ok(())
    }

    /// Refuses new tags that would make this node a voter for fences, or stop being one, while that is not safe.
    fn check_voter(&self, former: &[u8], new: &[u8]) -> Result<(), TagsError> {
        match self.fences.as_ref().and_then(|fences| fences.forbidding_tag(self.cx.phase, former, new)) {
            Some(key) => Err(TagsError::Voter { tag: TagKey::new(key) }),
            None => Ok(()),
        }
    }
}
