//! The places at which the processes of a cluster run: addresses of loopback, or network namespaces.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;

use bruit_agent::terminal::failure::Failure;

use super::PATIENCE;
use crate::cluster::agents::Location;
use crate::network::{self, Network};
use crate::process;

/// The hosts of one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hosts<'a> {
    pub count: usize,
    /// The namespaces of the hosts, or `None` if they share loopback.
    pub network: Option<&'a Network>,
}

impl Hosts<'_> {
    /// Returns the place for an agent of bruit.
    pub(super) fn location(&self, host: usize) -> Location {
        self.network.map_or_else(Location::loopback, |network| Location {
            bind: network.addr(host),
            namespace: Some(network.namespace(host)),
        })
    }

    /// Returns addresses of a host whose ports differ, and are free for TCP and UDP.
    pub(super) fn free_addrs<const N: usize>(&self, host: usize) -> Result<[SocketAddr; N], Failure> {
        // Outgoing connections use 127.0.0.1, so they cannot take a port of another address before its server has it.
        let own = Ipv4Addr::new(127, 77, 0, host as u8 + 1).into();
        let ip = self.network.map_or(own, |network| network.addr(host).ip());
        self.within(host, || {
            let listeners = (0..N + 8).map(|_| TcpListener::bind((ip, 0))).collect::<Result<Vec<_>, _>>();
            let listeners = listeners.map_err(Failure::doing(format_args!("binding {ip}")))?;
            let addrs = listeners.iter().filter_map(|listener| listener.local_addr().ok());
            let free: Vec<_> = addrs.filter(|addr| UdpSocket::bind(addr).is_ok()).take(N).collect();
            free.try_into().map_err(|_| Failure::because(format_args!("{ip} has no free port")))
        })
    }

    /// Returns a free address of each host.
    pub(super) fn one_addr_each(&self) -> Result<Vec<SocketAddr>, Failure> {
        (0..self.count).map(|host| self.free_addrs(host).map(|[addr]| addr)).collect()
    }

    /// Returns a command that runs a program on a host.
    pub(super) fn command(&self, host: usize, program: &Path) -> Command {
        process::command(self.location(host).namespace.as_deref(), program)
    }

    /// Connects a client to a server on its own host. This traffic passes only loopback, and is never lost.
    pub(super) fn connect(&self, host: usize, server: SocketAddr) -> Result<TcpStream, Failure> {
        let open = || {
            let stream = TcpStream::connect(server)?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(PATIENCE))?;
            stream.set_write_timeout(Some(PATIENCE)).map(|()| stream)
        };
        self.within(host, || open().map_err(Failure::doing(format_args!("connecting to {server}"))))
    }

    fn within<T: Send>(&self, host: usize, work: impl FnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
        match self.network {
            Some(network) => network::within(&network.file(host), work),
            None => work(),
        }
    }
}
