//! The modes of anti-entropy, the exchange that repairs differences between two nodes: push, pull or both (Demers et
//! al., PODC 1987 §1.3).

/// Says how nodes exchange missing data: they send it to nodes that may lack it, request it from others, or do both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Nodes send data that others may lack.
    Push,
    /// Nodes ask others for data that they lack themselves.
    Pull,
    /// Nodes send data that others may lack, and ask for data that they lack themselves.
    PushPull,
}

impl Mode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::Push, Self::Pull, Self::PushPull];

    /// The name by which a configuration selects the mode.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Pull => "pull",
            Self::PushPull => "push-pull",
        }
    }

    /// Returns the mode with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mode| mode.name() == name)
    }

    /// Returns whether nodes send data to others without being asked.
    #[must_use]
    pub const fn pushes(self) -> bool {
        match self {
            Self::Push | Self::PushPull => true,
            Self::Pull => false,
        }
    }

    /// Returns whether nodes ask others for data that they lack.
    #[must_use]
    pub const fn pulls(self) -> bool {
        match self {
            Self::Pull | Self::PushPull => true,
            Self::Push => false,
        }
    }
}
