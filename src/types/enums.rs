//! The small enums that many folders share, and the macro that gives such an enum its list of variants and their names.

macro_rules! closed_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$vdoc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum $name { $($(#[$vdoc])* $variant,)* }

        impl $name {
            /// All variants, in the order of their declaration. Arrays of counters use the same order.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// The name under which the variant is counted and printed.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }
    };
}
pub(crate) use closed_enum;

closed_enum! {
    /// The priority of a rumor or a write. It decides whether the content is pushed at once or sent in gossip rounds.
    Class {
        /// Each member forwards the content on first receipt (eager push), within its rate limits. So it spreads at the
        /// latency of the network.
        Urgent = "urgent",
        /// The content is sent in gossip rounds. If a node publishes rumors steadily, it batches them for one gossip
        /// interval instead, and they are then forwarded like urgent ones.
        Normal = "normal",
        /// The content is sent in gossip rounds, in the room that the other classes leave in a datagram. Steady rumors
        /// are forwarded like normal ones while nothing else waits. When the store of rumors is full, rumors of this class
        /// are refused first.
        Bulk = "bulk",
    }
}

impl Class {
    /// Returns the class with this wire code.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }
}

closed_enum! {
    /// The rule that decides the value of a shared key when several members write it at the same time.
    MergeRule {
        /// All values remain, and the conflict is reported until a member overwrites them.
        Conflict = "conflict",
        /// The last write wins. A hybrid logical clock orders concurrent writes, and only the latest of them counts.
        Latest = "latest",
        /// The highest value wins.
        Max = "max",
        /// The lowest value wins.
        Min = "min",
        /// The value is the sum of everything that members have added, less everything that they have subtracted.
        Counter = "counter",
        /// The value is an observed-remove set: a removal cancels only the additions that the remover has seen.
        Set = "set",
    }
}

impl MergeRule {
    /// Returns the rule for its code in an entry of the replicated state, or `None` if there is no such rule.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }

    /// Whether a write overwrites all values that its writer has seen. If not, the write is combined with them.
    #[must_use]
    pub const fn replaces(self) -> bool {
        match self {
            Self::Conflict | Self::Latest => true,
            Self::Max | Self::Min | Self::Counter | Self::Set => false,
        }
    }
}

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
