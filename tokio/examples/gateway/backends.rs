//! Chooses a back end by the health and the load that all replicas report.
//!
//! Two replicas check each back end, however many replicas there are: the owners of its address. If one of them fails,
//! the next owner takes over. A back end gets no requests while all its reports say that it is down.

use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicUsize};
use std::time::Duration;

use bruit::net::View;
use tokio::task::JoinSet;

use super::client;

/// The number of replicas that check a back end. With two, one broken link does not take a back end from all replicas.
const CHECKERS: usize = 2;
/// How long a back end may take to answer a check.
const CHECK_WITHIN: Duration = Duration::from_secs(2);

/// A change of an attribute. `None` removes it.
pub type Report = (String, Option<String>);

/// The back ends, as one replica uses them.
pub struct Backends {
    all: Vec<Backend>,
    turn: AtomicUsize,
}

struct Backend {
    addr: SocketAddr,
    /// The name of the attribute with the result of a replica's last check: `true` or `false`.
    health_key: String,
    /// The name of the attribute with the number of a replica's requests in flight.
    load_key: String,
    in_flight: AtomicU32,
}

/// A request in flight. It counts as load of its back end until it is dropped.
pub struct InFlight<'a>(&'a Backend);

impl Backends {
    /// Returns back ends without load. They count as healthy until they are checked.
    pub fn new(addrs: &[SocketAddr]) -> Self {
        let backend = |&addr| Backend {
            addr,
            health_key: format!("healthy/{addr}"),
            load_key: format!("load/{addr}"),
            in_flight: AtomicU32::new(0),
        };
        Self { all: addrs.iter().map(backend).collect(), turn: AtomicUsize::new(0) }
    }

    /// Returns the less loaded of two healthy back ends, which take turns. The reports are up to a second old, so all
    /// replicas would rush to the same back end if they chose the least loaded of all.
    pub fn choose(&self, view: &View) -> Option<InFlight<'_>> {
        let healthy = self.all.iter().filter(|backend| backend.is_healthy(view));
        let first = self.turn.fetch_add(1, Relaxed).checked_rem(healthy.clone().count())?;
        let backend = healthy.cycle().skip(first).take(2).min_by_key(|backend| backend.load(view))?;
        backend.in_flight.fetch_add(1, Relaxed);
        Some(InFlight(backend))
    }

    /// Returns the load that this replica puts on each back end.
    pub fn load_reports(&self) -> impl Iterator<Item = Report> {
        self.all.iter().map(|backend| (backend.load_key.clone(), Some(backend.in_flight.load(Relaxed).to_string())))
    }

    /// Checks the back ends that this replica owns, all at once. Withdraws its reports on the others.
    pub async fn health_reports(&self, view: &View) -> Vec<Report> {
        let mut checks = JoinSet::new();
        for backend in &self.all {
            let (addr, key) = (backend.addr, backend.health_key.clone());
            let is_mine = view.owners(&key, CHECKERS).iter().any(|owner| owner.is_self());
            checks.spawn(async move { (key, if is_mine { Some(answers(addr).await.to_string()) } else { None }) });
        }
        checks.join_all().await
    }
}

async fn answers(addr: SocketAddr) -> bool {
    client::get(addr, "/", CHECK_WITHIN).await.is_ok_and(|(status, _)| !status.is_server_error())
}

impl Backend {
    fn is_healthy(&self, view: &View) -> bool {
        let reports = view.members().iter().filter_map(|member| member.attribute(&self.health_key)?.parse::<bool>());
        reports.reduce(|one, other| one || other).unwrap_or(true)
    }

    /// Returns the requests in flight: the present ones of this replica, and those that the others have reported.
    fn load(&self, view: &View) -> u32 {
        let others = view.members().iter().filter(|member| !member.is_self());
        let loads = others.filter_map(|member| member.attribute(&self.load_key)?.parse());
        loads.fold(self.in_flight.load(Relaxed), u32::saturating_add)
    }
}

impl InFlight<'_> {
    /// Returns the address of the back end.
    pub fn addr(&self) -> SocketAddr {
        self.0.addr
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Relaxed);
    }
}
