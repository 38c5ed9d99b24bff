//! The reasons for which a node or an origin of rumors is refused.

/// The reason why a node may not join now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinRefusal {
    /// The member that was asked has no free slot in its table, or its program [refuses](crate::Params::with_admit)
    /// this node. In that case there is also a [`Notice::NotAdmitted`](crate::Notice::NotAdmitted).
    Full,
    /// A live node has the same name, and keeps it: it is a member already, or has run for longer.
    NameTaken,
    /// The keys in this node's data folder are of another cluster than the one that it has found. The node leaves.
    ForeignFolder,
}

impl JoinRefusal {
    /// Returns the name of this reason in printed output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::NameTaken => "name_taken",
            Self::ForeignFolder => "foreign_folder",
        }
    }
}

/// A limited resource that can run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Capacity {
    /// Slots for members: [`Limits::members`](crate::Limits::members).
    Members,
    /// Bytes for names, zones and tags: [`Limits::text_bytes`](crate::Limits::text_bytes) for each slot.
    TextBytes,
    /// Slots for members that have published rumors: [`Limits::origins`](crate::Limits::origins).
    Origins,
}

impl Capacity {
    /// Returns the name under which the resource is printed: the name of its field in [`Limits`](crate::Limits).
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Members => "members",
            Self::TextBytes => "text_bytes",
            Self::Origins => "origins",
        }
    }
}
