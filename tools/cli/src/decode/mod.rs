//! Dissects datagrams from hexadecimal text or from a packet capture, as far as they are valid.

mod capture;
pub mod dissect;
mod hex;
pub mod input;
mod layers;
mod records;
mod segments;
pub mod verify;

use bruit_agent::terminal::failure::{Code, Failure};
use std::net::SocketAddr;
use std::time::Duration;

/// One datagram, with its addresses and its time if the input contains them.
#[derive(Debug)]
pub struct Found {
    /// The UDP payload.
    pub bytes: Vec<u8>,
    /// The sender and the receiver, if the input is a capture.
    pub route: Option<(SocketAddr, SocketAddr)>,
    /// The time of the capture, since the Unix epoch.
    pub time: Option<Duration>,
    /// The number of bytes that are missing at the end of the datagram, because the capture contains only the beginning
    /// of the packet.
    pub missing: usize,
}

/// Returns the failure for an input that cannot be read.
pub(crate) fn unreadable(error: &std::io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot read the input: {error}"))
}
