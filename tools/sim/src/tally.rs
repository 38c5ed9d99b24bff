//! Counts what happens to the datagrams of a simulation.

use core::ops::AddAssign;

macro_rules! tally {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Counts what has happened to datagrams since the world was created.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Tally {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Tally {
            /// Returns the name and the value of each counter, in a fixed order.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
                [$((stringify!($name), self.$name),)*].into_iter()
            }
        }

        impl AddAssign for Tally {
            /// Adds the counts of another simulation.
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

tally! {
    /// Datagrams sent by nodes.
    sent,
    /// Bytes of UDP payload sent by nodes.
    bytes,
    /// Datagrams that arrived and were passed to a node.
    delivered,
    /// Datagrams lost by a link at random.
    lost,
    /// Datagrams lost because a cut or a partition separated the two hosts.
    cut,
    /// Datagrams duplicated by a link at random.
    duplicated,
    /// Datagrams that a host answered with an error report, because no process listened on the port.
    refused,
    /// Datagrams lost without an error report, because no host had the receiver's address, or the host with this
    /// address was gone.
    nowhere,
    /// Datagrams lost because they were longer than the MTU.
    too_long,
    /// Datagrams lost because the queue of a host's uplink was full.
    queue_lost,
    /// Datagrams and error reports lost because too many were already under way or held back.
    /// [`Bounds::in_flight`](super::world::Bounds::in_flight) limits their number.
    overflowed,
    /// Datagrams lost because the socket buffer of a paused, blocked or starved process was full.
    inbox_lost,
    /// Datagrams that the test dropped, delayed, duplicated or held back with [`World::meddle`](super::world::World::meddle).
    meddled,
}
