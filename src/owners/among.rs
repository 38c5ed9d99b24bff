//! Restricts the members among which a bare node chooses owners.

/// The members that may own a key, for [`Node::owners`](crate::Node::owners). Members that are down, unreachable or
/// about to leave never do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Among<'a> {
    pub(crate) tag: Option<(&'a str, &'a str)>,
    pub(crate) skips_suspects: bool,
}

impl<'a> Among<'a> {
    /// All members that are alive or suspected.
    pub const ALL: Self = Self { tag: None, skips_suspects: false };

    /// Keeps only the members that have this tag. Replaces the tag of an earlier call.
    pub const fn with_tag(self, key: &'a str, value: &'a str) -> Self {
        Self { tag: Some((key, value)), ..self }
    }

    /// Skips suspected members. Their keys then move sooner after a crash, but also after each false suspicion.
    pub const fn without_suspects(self) -> Self {
        Self { skips_suspects: true, ..self }
    }
}
