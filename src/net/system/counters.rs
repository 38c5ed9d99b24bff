//! The counters of the event loop: how often it did each thing, and what the kernel refused. They are plain fields that
//! only the event loop changes.

macro_rules! counters {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// Everything the event loop counts since its start.
        #[derive(Clone, Debug, Default)]
        pub(crate) struct IoCounters {
            $($(#[doc = $doc])* pub $name: u64,)*
        }

        impl IoCounters {
            /// The names of the counters, in a fixed order.
            pub(crate) const NAMES: &'static [&'static str] = &[$(stringify!($name),)*];

            /// Their comments, in the same order.
            #[cfg(feature = "metrics")]
            pub(crate) const COMMENTS: &'static [&'static str] = &[$(concat!($($doc),*),)*];

            /// The values of the counters, in the same order.
            pub(crate) fn values(&self) -> [u64; Self::NAMES.len()] {
                [$(self.$name,)*]
            }
        }
    };
}

counters! {
    /// Rounds of the event loop for the node. In each round the loop hands the node what has arrived, and sends the
    /// node's datagrams.
    rounds,
    /// Rounds that began because a deadline of the node had passed.
    timeouts,
    /// Rounds that took more than 10 ms of processor time.
    long_rounds,
    /// Calls of the selector (epoll), whether they slept or not. If several nodes share an event loop, only one of them
    /// counts each call: the first node that has something to do after it.
    polls,
    /// System calls that were made to receive datagrams.
    receive_calls,
    /// Datagrams received.
    received,
    /// Datagrams received that the kernel had coalesced with others of the same sender (GRO).
    received_joined,
    /// Datagrams received that were longer than any node sends (8,900 bytes). The node drops and counts them as well.
    received_too_long,
    /// Datagrams received whose sender address cannot be read. They are dropped, because no answer could be sent.
    received_nameless,
    /// Datagrams that arrived, but that the kernel dropped because the receive buffer of the socket was full. Known
    /// only on Linux, with [`Options::mmsg`](crate::net::Options::mmsg).
    kernel_drops,
    /// Datagrams that the event loop has passed on to another one of the same node.
    passed_on,
    /// Datagrams that another event loop of the same node needed, but that were lost, because too many others waited
    /// there.
    lost_between_loops,
    /// Receiving calls that failed for another reason than that no datagram waited. The event loop repeats these calls.
    receive_errors,
    /// System calls that were made to send datagrams.
    send_calls,
    /// Datagrams that the kernel accepted for sending.
    sent,
    /// The number of times that the event loop repeated a failed call to send datagrams, because the error may have
    /// been that of an earlier datagram.
    send_repeated,
    /// The number of times that the node had to stop sending for a while because the socket's buffer, or the queue of
    /// the network device, was full.
    send_waits,
    /// Datagrams lost in sending: a firewall forbids it (EPERM).
    lost_forbidden,
    /// Datagrams lost in sending: the system had no memory (ENOMEM), or the network device had no room for the datagram
    /// in 20 attempts or until the node ended (ENOBUFS).
    lost_no_buffers,
    /// Datagrams lost in sending: longer than the interface takes (EMSGSIZE).
    lost_too_long,
    /// Datagrams lost in sending: no route (ENETUNREACH, EHOSTUNREACH).
    lost_no_route,
    /// Datagrams lost in sending: no process listens on the destination port (ECONNREFUSED).
    lost_refused,
    /// Datagrams lost in sending: the socket's buffer was full until the node ended (EAGAIN).
    lost_full,
    /// Datagrams lost in sending: the address is IPv6, but the socket is IPv4.
    lost_family,
    /// Datagrams lost in sending for any other reason.
    lost_other,
    /// ICMP messages which report that no process listens on the port to which a datagram was sent.
    port_unreachable,
    /// Errors that ICMP or this host's own interface reported because a datagram was too long. Each of these errors
    /// contains the permitted length.
    path_limits,
    /// Other errors that the kernel reported about sent datagrams, in the error queue of the socket.
    errors_other,
    /// The number of times that the kernel refused `recvmmsg` or `sendmmsg` while the event loop was running. From then
    /// on each system call carries one datagram.
    batches_refused,
    /// The number of times that the kernel could not divide a message into datagrams (`UDP_SEGMENT`), or that the
    /// network device had no room for a whole message. After that, each datagram is a message of its own: for the next
    /// 1,000 batches, or for good if the device had no room.
    segments_refused,
    /// Commands that the event loop has received from handles.
    commands,
    /// Events lost because the program did not read them in time.
    events_lost,
    /// Rumors of handles that the node has published.
    rumors_taken,
    /// Rumors lost to the program because it did not read them in time. Retained ones can be read again.
    rumors_unread,
    /// How often the publishers have stopped waiting for a subscriber of this node, because it was too slow.
    subscribers_left_behind,
    /// Writes that the node has refused, each with the sum of a worker's additions to one counter.
    additions_refused,
    /// Changes of watched keys lost because the program did not read them in time.
    changes_unread,
    /// The number of times that the event loop published the node's counters for handles.
    publications,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_share_their_order() {
        let counters = IoCounters { rounds: 1, publications: 9, ..IoCounters::default() };
        assert_eq!(IoCounters::NAMES.first(), Some(&"rounds"));
        assert_eq!(counters.values().first(), Some(&1));
        assert_eq!(IoCounters::NAMES.last(), Some(&"publications"));
        assert_eq!(counters.values().last(), Some(&9));
    }
}
