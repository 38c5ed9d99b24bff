//! The phases of a node.

/// The stage of a node's lifecycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The node was created, and has received no [`Input::Join`](crate::Input::Join) yet.
    Idle,
    /// The node is trying to join. The members do not see it yet.
    Joining,
    /// The node is a member.
    Joined,
    /// The node is informing the others that it leaves.
    Leaving,
    /// The node has left.
    Left,
}

impl Phase {
    /// Returns the name under which the phase is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Joining => "joining",
            Self::Joined => "joined",
            Self::Leaving => "leaving",
            Self::Left => "left",
        }
    }
}
