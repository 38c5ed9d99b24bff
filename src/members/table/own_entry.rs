//! Adds this node to its own member table.

use super::LOCAL_SLOT;
use super::tags::{TagsError, encode_tags};
use crate::config::Identity;
use crate::context::Context;
use crate::members::Members;
use crate::types::{ConfigError, Incarnation};
use crate::wire::{Claim, PROTOCOL, Profile, State};

impl Members {
    /// Adds this node to the member table, after checking its address and texts.
    pub(crate) fn add_self(&mut self, cx: &mut Context, identity: &Identity<'_>) -> Result<(), ConfigError> {
        let addr = crate::wire::usable(identity.addr).ok_or(ConfigError::UnusableAddress(identity.addr))?;
        if identity.cluster.contains(char::is_control) {
            return Err(ConfigError::BadText("the label of the cluster"));
        }
        if identity.zone.len() > usize::from(u8::MAX) || identity.zone.chars().any(char::is_control) {
            return Err(ConfigError::BadText("the zone"));
        }
        let others = cx.me.name.as_str().len() + identity.zone.len();
        let max = cx.params.limits.profile_bytes as usize;
        let tags = encode_tags(identity.tags.iter().copied(), others, max).map_err(|error| match error {
            TagsError::ProfileTooLong { got, max, .. } => ConfigError::ProfileTooLong { got, max },
            TagsError::TextTooLong { .. } | TagsError::ControlCharacter { .. } | TagsError::TableFull { .. } => {
                ConfigError::BadText("a tag")
            }
        })?;
        let profile = Profile {
            claim: Claim {
                subject: cx.me.id,
                incarnation: Incarnation::default(),
                state: State::Alive,
                accuser: 0,
                boot: cx.me.boot.short(),
            },
            boot: cx.me.boot,
            addr,
            protocol: PROTOCOL,
            name: cx.me.name.as_str(),
            zone: identity.zone,
            tags: &tags,
        };
        if profile.text_len() > max {
            return Err(ConfigError::ProfileTooLong { got: profile.text_len(), max });
        }
        // The table is empty, so its first slot is free. That slot is `LOCAL_SLOT`.
        let slot = self.table.insert(&profile);
        debug_assert_eq!(slot, Ok(LOCAL_SLOT));
        self.update_cluster_timing(cx);
        self.graph.note_change(cx.me.id, false, true);
        self.update_zone(cx, LOCAL_SLOT, true);
        self.table.set_own_addr(addr);
        self.table.get_mut(LOCAL_SLOT).has_acked = true;
        // This node counts as changed, so that `Node::poll_changed` reports it too.
        self.note_changed(LOCAL_SLOT);
        Ok(())
    }
}
