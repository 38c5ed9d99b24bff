//! Receives the netlink notifications of Linux when an interface of this host changes.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, RecvFlags, SocketFlags, SocketType, bind, recv, socket_with};

/// Changes of links, of IPv4 addresses and of IPv6 addresses (`RTMGRP_*` of `linux/rtnetlink.h`).
const GROUPS: u32 = 0x1 | 0x10 | 0x100;

/// A socket on which the kernel announces changes of links and addresses.
#[derive(Debug)]
pub struct Announcements(OwnedFd);

impl Announcements {
    /// Subscribes to the announcements.
    ///
    /// # Errors
    /// If the system does not permit it.
    pub fn new() -> io::Result<Self> {
        // `None` selects protocol 0, `NETLINK_ROUTE`.
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
        bind(&socket, &SocketAddrNetlink::new(0, GROUPS))?;
        Ok(Self(socket))
    }

    /// Returns after the next announcement, or after `patience`.
    ///
    /// # Errors
    /// For example if the kernel had no room for an announcement.
    pub fn wait(&self, patience: Duration) -> io::Result<()> {
        set_socket_timeout(&self.0, Timeout::Recv, Some(patience))?;
        // Ignore what the kernel says about the change: the caller reads all addresses again.
        match recv(&self.0, &mut [0; 4_096][..], RecvFlags::empty()) {
            Ok(_) | Err(Errno::AGAIN) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Discards the announcements that wait.
    pub fn skip(&self) {
        while recv(&self.0, &mut [0; 4_096][..], RecvFlags::DONTWAIT).is_ok() {}
    }
}
