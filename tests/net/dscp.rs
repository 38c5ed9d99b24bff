//! Tests the DSCP class of a node's datagrams, by reading their headers on loopback.
#![cfg(target_os = "linux")]

use std::io::IoSliceMut;
use std::net::UdpSocket;
use std::os::fd::AsRawFd;

use bruit::net::{Dscp, Loops};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};

use crate::common::real::local_builder;
use crate::common::waiting::PATIENCE;

/// Returns the traffic class of the first datagram that a node at `bind` sends to its seed. Returns `None` if the host
/// lacks the seed's address.
fn class_at_seed(bind: &str, seed: &str, dscp: Dscp, loops: Loops) -> Option<i32> {
    let socket = UdpSocket::bind(seed).ok()?;
    let seed = socket.local_addr().expect("it is bound");
    let asked = if seed.is_ipv4() {
        setsockopt(&socket, sockopt::IpRecvTos, &true)
    } else {
        setsockopt(&socket, sockopt::Ipv6RecvTClass, &true)
    };
    asked.expect("Linux has these options");
    socket.set_read_timeout(Some(PATIENCE)).expect("it is not zero");
    let builder = local_builder("marked", "dscp").bind(bind.parse().expect("an address")).loops(loops);
    let _node = builder.seed(seed).dscp(dscp).start().expect("it starts");
    let (mut bytes, mut control) = ([0; 2_048], nix::cmsg_space!(i32));
    let mut buffers = [IoSliceMut::new(&mut bytes)];
    let received = recvmsg::<()>(socket.as_raw_fd(), &mut buffers, Some(&mut control), MsgFlags::empty());
    match received.expect("a hello arrives").cmsgs().expect("there is room").next() {
        Some(ControlMessageOwned::Ipv4Tos(class)) => Some(class.into()),
        Some(ControlMessageOwned::Ipv6TClass(class)) => Some(class),
        other => panic!("{other:?} is no traffic class"),
    }
}

#[test]
fn datagrams_of_both_families_are_marked() {
    let (ef, two) = ("ef".parse().expect("a class"), Loops::new(2).expect("in range"));
    assert_eq!(class_at_seed("127.0.0.1:0", "127.0.0.1:0", Dscp::default(), Loops::ONE), Some(0));
    assert_eq!(class_at_seed("127.0.0.1:0", "127.0.0.1:0", ef, Loops::ONE), Some(0xb8));
    assert_eq!(class_at_seed("127.0.0.1:0", "127.0.0.1:0", ef, two), Some(0xb8));
    let Some(class) = class_at_seed("[::1]:0", "[::1]:0", ef, Loops::ONE) else {
        return crate::common::not_run::not_run("this host has no IPv6");
    };
    assert_eq!(class, 0xb8);
    assert_eq!(class_at_seed("[::]:0", "127.0.0.1:0", ef, Loops::ONE), Some(0xb8), "IPv4 through an IPv6 socket");
}
