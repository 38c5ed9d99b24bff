//! Finds the host at an address. Addresses that the simulator has assigned contain a number, which is the index in a
//! vector. All other addresses are looked up in a map.

use core::net::SocketAddr;
use std::collections::BTreeMap;

use super::spec::{Death, HostId};

/// The port of all addresses that the simulator assigns.
const PORT: u16 = 4_100;

/// The host that has an address, or had it last, and the state of its process.
#[derive(Clone, Copy, Debug)]
pub(super) struct AddressOwner {
    pub host: HostId,
    /// The way in which the process at this address has died; `None` while a process listens there.
    pub death: Option<Death>,
}

/// All addresses at which a process listens or has listened, each with its host.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    /// The hosts at addresses that the simulator has assigned, by the number in the address.
    numbered: Vec<Option<AddressOwner>>,
    /// The hosts at addresses that a test has chosen.
    chosen: BTreeMap<SocketAddr, AddressOwner>,
}

impl Addresses {
    /// Returns the host at an address. `None` if no process has ever listened there.
    pub fn get(&self, addr: &SocketAddr) -> Option<&AddressOwner> {
        match assigned_index(addr) {
            Some(n) => self.numbered.get(n)?.as_ref(),
            None => self.chosen.get(addr),
        }
    }

    /// Sets the host at an address, and replaces the earlier one.
    pub fn insert(&mut self, addr: SocketAddr, owner: AddressOwner) {
        let Some(n) = assigned_index(&addr) else {
            self.chosen.insert(addr, owner);
            return;
        };
        if self.numbered.len() <= n {
            self.numbered.resize(n + 1, None);
        }
        self.numbered[n] = Some(owner);
    }
}

/// Returns the address that the simulator assigns to host `n`. Host 0 gets 10.0.0.1, host 1 gets 10.0.0.2. The port is
/// 4100.
pub fn address(n: u32) -> SocketAddr {
    let [_, b, c, d] = (n + 1).to_be_bytes();
    ([10, b, c, d], PORT).into()
}

/// Returns the index in [`Addresses::numbered`] for an address that the simulator has assigned with [`address`]; `None`
/// for all other addresses. An address with a very high index was chosen by a test. It gives `None` too, because the
/// vector would otherwise become huge.
fn assigned_index(addr: &SocketAddr) -> Option<usize> {
    const INDEX_END: usize = 1 << 18;
    match addr {
        SocketAddr::V4(v4) if v4.port() == PORT && v4.ip().octets()[0] == 10 => {
            let [_, b, c, d] = v4.ip().octets();
            Some(u32::from_be_bytes([0, b, c, d]) as usize).filter(|n| *n < INDEX_END)
        }
        SocketAddr::V4(_) | SocketAddr::V6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assigned_and_chosen_addresses_are_found() {
        let mut addresses = Addresses::default();
        let chosen: [SocketAddr; 3] =
            [([10, 0, 0, 9], 7).into(), ([10, 255, 0, 1], PORT).into(), ([192, 168, 0, 1], PORT).into()];
        for (n, addr) in [address(0), address(70_000)].into_iter().chain(chosen).enumerate() {
            assert!(addresses.get(&addr).is_none(), "{addr}");
            addresses.insert(addr, AddressOwner { host: HostId(n as u32), death: None });
            assert_eq!(addresses.get(&addr).map(|owner| owner.host), Some(HostId(n as u32)), "{addr}");
        }
        assert!(addresses.get(&address(5)).is_none());
    }
}
