//! The options of a node's socket and its event loop: buffers, queues, the way in which the loop waits, and the class of
//! service of its datagrams. Other nodes need not have the same.

use core::fmt;
use core::net::{Ipv4Addr, SocketAddr};
use core::str::FromStr;
use core::time::Duration;

use crate::types::{ConfigError, in_range};

/// The highest value of [`Options::batch`]: the kernel takes no more datagrams in one call (UIO_MAXIOV).
const BATCH_MAX: usize = 1_024;

/// The settings of a node's socket and its event loop.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
pub struct Options {
    /// The address and port to listen on. Default: `0.0.0.0:4100`. For port 0 the kernel chooses a port. The node
    /// advertises that port if the port of [`Identity::addr`](crate::Identity::addr) is 0 too. `[::]` accepts IPv4 as
    /// well.
    pub bind: SocketAddr,
    /// The receive buffer to ask the kernel for, in bytes. Default: 4 MiB. With a larger buffer the event loop may
    /// pause for longer without loss.
    ///
    /// Linux grants at most `net.core.rmem_max`, and counts its own overhead for each datagram as part of the buffer.
    /// If a system refuses the size, as the BSDs do above `kern.ipc.maxsockbuf`, the node asks for less.
    /// [`Info`](super::Info) has the granted size. The buffer is not part of
    /// [`Info::memory_bytes`](super::Info::memory_bytes), because the kernel allocates it as datagrams wait.
    pub recv_buffer: usize,
    /// The send buffer to ask the kernel for, in bytes. Default: 1 MiB.
    pub send_buffer: usize,
    /// The time for which the event loop keeps looking for datagrams after the last one, before it sleeps. Default: 0,
    /// so it sleeps at once. A longer time lowers the latency, as the scheduler need not wake the loop, but keeps up to
    /// one core busy. Other threads that wait for this core may run in between.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub spin: Duration,
    /// The highest number of datagrams that one system call receives or sends. Default: 64. With a larger batch the
    /// event loop needs fewer system calls under load. Each datagram of the batch takes `max_datagram` plus 65,536
    /// bytes of address space, and physical memory only as far as it is used.
    pub batch: usize,
    /// Whether to use `recvmmsg` and `sendmmsg`, which only Linux has. Default: yes. Without them, or when the kernel
    /// refuses them, each system call carries one datagram.
    pub mmsg: bool,
    /// The number of events that may wait until the program reads them, as with
    /// [`Handle::next_event`](super::Handle::next_event). Default: 1,024. When the queue is full, newer events are
    /// lost, and one [`Event::Resync`](crate::Event::Resync) says how many.
    pub events: usize,
    /// The number of commands that may wait for the event loop. Default: 16. When the queue is full, further commands
    /// wait for room.
    pub commands: usize,
    /// The number of changes of watched keys that may wait until the program reads them, as with
    /// [`Handle::next_change`](super::Handle::next_change). Default: 1,024. When the queue is full, newer changes are
    /// lost, and one [`Change::Resync`](super::Change::Resync) says how many: read the watched keys again.
    pub changes: usize,
    /// The number of rumors of the greatest length that may wait until the program reads them, as with
    /// [`Handle::next_rumor`](super::Handle::next_rumor). Many more short ones fit. Default: 8,192. Publishers wait for a
    /// reader that keeps up. For a slower one, newer rumors are lost when the queue is full, and one
    /// [`Delivery::Resync`](super::Delivery::Resync) says how many. Retained rumors can be read again. Each
    /// [event loop](super::Loops) has such a queue, and one for each [`Subscriber`](super::Subscriber).
    ///
    /// With a longer queue readers may pause for longer. Beyond its first MiB, it takes physical memory only once a reader
    /// has fallen so far behind.
    pub rumors: usize,
    /// The number of publications of the greatest length that may wait for the event loop. Many more short ones fit.
    /// Default: 256. When the queue is full, [`Handle::publish`](super::Handle::publish) waits for room, and `try_publish`
    /// fails. A longer queue accepts longer bursts, except of bulk rumors.
    pub publications: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            bind: SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 4100),
            recv_buffer: 4 << 20,
            send_buffer: 1 << 20,
            spin: Duration::ZERO,
            batch: 64,
            mmsg: true,
            events: 1_024,
            commands: 16,
            changes: 1_024,
            rumors: 8_192,
            publications: 256,
        }
    }
}

impl Options {
    /// Checks that the event loop can be built with these numbers. [`start`](super::start) calls this itself.
    ///
    /// # Errors
    /// When a number is out of its range. The error names the first such number.
    pub fn check(&self) -> Result<(), ConfigError> {
        let bounds = [
            ("options.recv_buffer", self.recv_buffer, 4_096, 1 << 30),
            ("options.send_buffer", self.send_buffer, 4_096, 1 << 30),
            ("options.batch", self.batch, 1, BATCH_MAX),
            ("options.events", self.events, 2, 1 << 20),
            ("options.commands", self.commands, 1, 1 << 12),
            ("options.changes", self.changes, 2, 1 << 20),
            ("options.rumors", self.rumors, 2, 1 << 20),
            ("options.publications", self.publications, 1, 1 << 16),
        ];
        for (field, got, min, max) in bounds {
            in_range(field, got as u64, min, max as u64)?;
        }
        let spin = u64::try_from(self.spin.as_nanos()).unwrap_or(u64::MAX);
        in_range("options.spin", spin, 0, 3_600_000_000_000)
    }
}

/// The highest code point.
const MAX: u8 = 63;

/// A code point of Differentiated Services (DSCP, RFC 2474), from 0 to 63. Switches and routers that are set up for it
/// send marked datagrams first, so that probes pass a full link. The default is 0, which marks nothing.
///
/// As text it is a number, or one of the names `ef`, `cs0` to `cs7`, and `af11` to `af43`, in any letter case.
///
/// ```
/// use bruit::net::Dscp;
/// assert_eq!("EF".parse().ok(), Dscp::new(46).ok());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Dscp(u8);

impl Dscp {
    /// Returns the code point with this number.
    ///
    /// # Errors
    /// When the number is above 63.
    pub fn new(number: u8) -> Result<Self, ConfigError> {
        in_range("dscp", number.into(), 0, MAX.into()).map(|()| Self(number))
    }

    /// Returns the type of service of IPv4, which is also the traffic class of IPv6. Its two low bits are for ECN.
    pub(crate) const fn traffic_class(self) -> u8 {
        self.0 << 2
    }
}

/// Prints the number.
impl fmt::Display for Dscp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Dscp {
    type Err = DscpError;

    fn from_str(text: &str) -> Result<Self, DscpError> {
        let number = match *text.to_ascii_lowercase().as_bytes() {
            [b'e', b'f'] => Some(46),
            [b'c', b's', class @ b'0'..=b'7'] => Some(8 * (class - b'0')),
            [b'a', b'f', class @ b'1'..=b'4', drop @ b'1'..=b'3'] => Some(8 * (class - b'0') + 2 * (drop - b'0')),
            _ => text.parse().ok(),
        };
        number.and_then(|number| Self::new(number).ok()).ok_or(DscpError)
    }
}

/// The error for a text that is no [`Dscp`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DscpError;

impl fmt::Display for DscpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a DSCP class is a number from 0 to 63, or one of ef, cs0 to cs7, and af11 to af43")
    }
}

impl core::error::Error for DscpError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_options_are_refused() {
        assert_eq!(Options::default().check(), Ok(()));
        let none = Options { batch: 0, ..Options::default() };
        assert!(matches!(none.check(), Err(ConfigError::OutOfRange { field: "options.batch", got: 0, .. })));
        assert!(Options { batch: BATCH_MAX, ..Options::default() }.check().is_ok());
        assert!(Options { batch: BATCH_MAX + 1, ..Options::default() }.check().is_err());
        assert!(Options { events: 1, ..Options::default() }.check().is_err());
        assert!(Options { rumors: 1, publications: 0, ..Options::default() }.check().is_err());
        assert!(Options { rumors: 2, publications: 1, ..Options::default() }.check().is_ok());
        assert!(Options { spin: Duration::MAX, ..Options::default() }.check().is_err());
    }

    #[test]
    fn numbers_and_the_usual_names_are_read() {
        let read = [("0", 0), ("63", 63), ("ef", 46), ("Ef", 46), ("cs0", 0), ("CS6", 48), ("cs7", 56), ("af11", 10)];
        for (text, number) in read.into_iter().chain([("AF41", 34), ("af43", 38)]) {
            assert_eq!(text.parse(), Ok(Dscp(number)), "{text}");
        }
        for text in ["", "64", "184", "256", "-1", "cs8", "cs", "af10", "af14", "af51", "af01", "eff", "0x2e"] {
            assert_eq!(text.parse::<Dscp>(), Err(DscpError), "{text}");
        }
    }
}
