//! Starts a node from few parts, with defaults for everything else.

use core::fmt::Debug;
use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use core::panic::{RefUnwindSafe, UnwindSafe};
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use crate::config::{AdmitRule, Applicant, Config, FastSuspicion, Identity, Limits, Params, Profile, Voters};
use crate::folder;
use crate::members::table::encode_tags;
#[cfg(unix)]
use crate::net::driver::Driver;
use crate::net::error::{StartError, os};
use crate::net::event_loop::{Loop, Loops, fresh_boot, spawn};
use crate::net::handle::Handle;
use crate::net::options::{Dscp, Options};
use crate::net::scheduling::Scheduling;
use crate::net::seeds::{FirstLookup, Lacks, Resolver, first_seeds};
use crate::net::system::address::{default_bind, source_towards};
use crate::net::view::early::Early;
use crate::seal::Sealing;
use crate::text::NameError;
use crate::types::{ConfigError, Name};

/// Starts a node from a name, an address to listen on, and the addresses of some members. Everything else has a
/// default. No call undoes the key, the voters or the limits of another one, whatever their order.
///
/// ```no_run
/// use bruit::net::Builder;
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// let node = Builder::new("web-1")?.bind("10.0.0.7:4100".parse()?).seed("10.0.0.1:4100".parse()?).start()?;
/// println!("{} members", node.members().len());
/// # Ok(())
/// # }
/// ```
///
/// When the last [`Handle`] of the node is dropped, the node leaves the cluster, and the drop waits up to 1 s for
/// the farewell to be sent. The handle is not dropped if a signal or `std::process::exit` ends the program: the other
/// members then see a crash. To avoid this, handle the signal, and call [`Handle::shutdown`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `start` is called"]
pub struct Builder {
    name: Name,
    cluster: String,
    zone: String,
    tags: Vec<(String, String)>,
    attributes: Vec<(Vec<u8>, Vec<u8>)>,
    advertised: Option<SocketAddr>,
    seeds: Vec<SocketAddr>,
    seed_names: Vec<String>,
    /// `None` for the resolver of the system.
    resolver: Option<Resolver>,
    params: ChosenParams,
    options: Options,
    /// Whether the program has chosen the address to listen on.
    is_bound: bool,
    /// The host of a network in memory on which the node runs, in place of a socket.
    pub(crate) host: Option<Arc<dyn Host>>,
    loops: Loops,
    scheduling: Scheduling,
    dscp: Dscp,
    leaves: bool,
    views_from_start: bool,
    data_dir: Option<PathBuf>,
}

impl Builder {
    /// Makes a builder for a node with this name. The name must be unique in the cluster, and the same at each start.
    ///
    /// # Errors
    /// When the name is empty, longer than [`NAME_MAX`](crate::NAME_MAX) bytes, or contains a control character.
    pub fn new(name: &str) -> Result<Self, NameError> {
        Ok(Self {
            name: name.parse()?,
            cluster: "default".to_owned(),
            zone: String::new(),
            tags: Vec::new(),
            attributes: Vec::new(),
            advertised: None,
            seeds: Vec::new(),
            seed_names: Vec::new(),
            resolver: None,
            params: ChosenParams::default(),
            options: Options::default(),
            is_bound: false,
            host: None,
            loops: Loops::ONE,
            scheduling: Scheduling::default(),
            dscp: Dscp::default(),
            leaves: true,
            views_from_start: true,
            data_dir: None,
        })
    }

    /// Sets the address and port to listen on. For port 0, the system chooses a port.
    ///
    /// Default: `0.0.0.0:4100`, or `[::]:4100` if the advertised address is one of IPv6, or if this host can reach
    /// the seeds only over IPv6.
    pub fn bind(mut self, addr: SocketAddr) -> Self {
        (self.options.bind, self.is_bound) = (addr, true);
        self
    }

    /// Adds a member through which the node joins. Give several, since one of them may be down. A node without seeds
    /// founds a cluster.
    pub fn seed(mut self, addr: SocketAddr) -> Self {
        self.seeds.push(addr);
        self
    }

    /// Adds several members through which the node joins.
    pub fn seeds(mut self, addrs: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.seeds.extend(addrs);
        self
    }

    /// Adds seeds by a host name: `HOST:PORT`, or `HOST` for port 4100. All addresses of the name are seeds. If it leads
    /// only to this node, the node founds the cluster.
    ///
    /// A thread looks the name up as long as the node runs: every minute, and more often while the node is alone or has
    /// lost a seed. The node joins through new addresses, and forgets those that the name has lost.
    ///
    /// [`Builder::start`] waits up to 1 s for the first lookup, and fails only if the text is malformed. A name without
    /// an address is a [`Notice::SeedUnresolved`](crate::Notice::SeedUnresolved). Until any seed has an address, the
    /// node is [idle](crate::Phase::Idle) and founds no cluster, unless it knows its cluster from a
    /// [data folder](Builder::data_dir). If it needs a seed to choose the address to [advertise](Builder::advertise), it
    /// is idle in any case, and [`Handle::addr`] is a loopback address meanwhile.
    pub fn seed_name(mut self, name: &str) -> Self {
        self.seed_names.push(name.to_owned());
        self
    }

    /// Sets the function that returns the addresses for the host and the port of a [seed name](Builder::seed_name), for
    /// example from a service registry. It runs on a thread of its own, and may block. Default: the system's resolver.
    pub fn resolver(
        mut self,
        lookup: impl Fn(&str, u16) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Self {
        self.resolver = Some(Resolver::new(move |host, port| lookup(host, port).map_err(|error| error.to_string())));
        self
    }

    /// Refuses the nodes for which `rule` returns `false`. Give every member the same rule: a node that one member
    /// admits becomes a member everywhere. [`Params::with_admit`] says exactly what holds.
    ///
    /// The rule runs in the event loop, so it must not block, panic or call a [`Handle`].
    ///
    /// ```
    /// # fn main() -> Result<(), bruit::NameError> {
    /// let builder = bruit::net::Builder::new("web-1")?.tag("env", "prod").admit(|node| node.tag("env") == Some("prod"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn admit(mut self, rule: impl Fn(&Applicant<'_>) -> bool + Send + Sync + 'static) -> Self {
        self.params.admit = Some(AdmitRule::new(rule));
        self
    }

    /// Sets the label of the cluster. Default: `default`, as for `bruit agent`. Nodes with different labels ignore each
    /// other.
    pub fn cluster(mut self, label: &str) -> Self {
        label.clone_into(&mut self.cluster);
        self
    }

    /// Sets the address at which the other members reach the node. Port 0 stands for the port that the node listens on.
    ///
    /// Default: the address to listen on. If that is unspecified (`0.0.0.0` or `[::]`), the default is the address from
    /// which this host sends to a seed. Without a seed, or before the host has a network, the node then does not start.
    pub fn advertise(mut self, addr: SocketAddr) -> Self {
        self.advertised = Some(addr);
        self
    }

    /// Sets the zone of the node, for example its site. Default: none.
    pub fn zone(mut self, zone: &str) -> Self {
        zone.clone_into(&mut self.zone);
        self
    }

    /// Adds a tag, which all members can read.
    pub fn tag(mut self, key: &str, value: &str) -> Self {
        self.tags.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Adds an [attribute](Handle::set_attribute), which the node writes as soon as it has joined. Unlike a tag, it is
    /// cheap to change later. A node that loses its membership writes it again at its next join, with its last value.
    pub fn attribute(mut self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.attributes.push((key.as_ref().to_vec(), value.as_ref().to_vec()));
        self
    }

    /// Selects the timers and budgets for a kind of network. Default: [`Profile::Lan`]. To change single ones, call
    /// [`Builder::params`] instead.
    pub fn profile(mut self, profile: Profile) -> Self {
        self.params.config = Config::new(profile);
        self
    }

    /// Gives the node the secret key of its cluster, with which it [encrypts](crate::seal) its datagrams.
    ///
    /// Default: the user's [default key](Params::with_default_key), `~/.config/bruit/cluster.key`. A node whose seeds are
    /// all on loopback makes that file if it is missing. Other hosts need a copy of it.
    #[cfg(feature = "seal")]
    pub fn key(mut self, key: crate::seal::Key) -> Self {
        self.params.sealing = Some(key.into());
        self
    }

    /// Lets the node run without the default key. Anybody who can send datagrams to it, also another user of its host,
    /// can then join, read and write. A key that another call gives still counts.
    pub fn unsealed(mut self) -> Self {
        self.params.may_be_unsealed = true;
        self
    }

    /// Declares the voters, and gives the node a [fence](Handle::fence) whose votes count for `ttl`. Give all members the
    /// same values; see [`Params::with_fence`]. Default: none.
    pub fn fence(mut self, voters: Voters, ttl: Duration) -> Self {
        (self.params.voters, self.params.fence_ttl) = (Some(voters), Some(ttl));
        self
    }

    /// Sets the capacities of the node's tables, for which it allocates memory at its start.
    pub fn limits(mut self, limits: Limits) -> Self {
        self.params.limits = limits;
        self
    }

    /// Sets all parameters of the protocol. The keys, voters, fence, rule of admission and limits of earlier calls stay,
    /// unless `params` has others than the defaults.
    pub fn params(mut self, params: Params) -> Self {
        self.params.take(params);
        self
    }

    /// Sets the options of the socket and the event loop. The address to listen on stays, unless `options` has another
    /// one than the default.
    pub fn options(mut self, options: Options) -> Self {
        let has_bind = options.bind != Options::default().bind;
        self.options = Options { bind: if has_bind { options.bind } else { self.options.bind }, ..options };
        self.is_bound |= has_bind;
        self
    }

    /// Sets how many event loops work for the node, and whether they are pinned to cores. Default: one, on any core.
    pub fn loops(mut self, loops: Loops) -> Self {
        self.loops = loops;
        self
    }

    /// Makes members suspect a silent host within tens of milliseconds. With [`FastSuspicion::default`] and the default
    /// profile, the node has the settings of `bruit agent --profile realtime`. See [`Params::with_fast_suspicion`].
    pub fn fast_suspicion(mut self, settings: FastSuspicion) -> Self {
        self.params.fast_suspicion = Some(settings);
        self
    }

    /// Gives the event loops a [real-time priority](Scheduling::realtime_priority) from 1 to 99. Default: 0, for none.
    /// If the system refuses it, the node does not start.
    pub fn realtime_priority(mut self, priority: u32) -> Self {
        self.scheduling.realtime_priority = priority;
        self
    }

    /// Sets whether to [lock the memory](Scheduling::lock_memory) that the whole process has when the node starts.
    /// Default: no. If the system refuses it, the node does not start.
    pub fn lock_memory(mut self, locks: bool) -> Self {
        self.scheduling.lock_memory = locks;
        self
    }

    /// Marks all datagrams of the node with a [DSCP class](Dscp). Default: none. If the system refuses it, the node does
    /// not start.
    pub fn dscp(mut self, dscp: Dscp) -> Self {
        self.dscp = dscp;
        self
    }

    /// Sets the folder in which the node keeps its state, so that the state survives the restart of all members. The
    /// folder is created if it is missing. Default: none.
    ///
    /// The folder has the shared keys and the durable keys, the addresses of the members, the generation, the tags that
    /// were set while running, and the id of the key that seals. It is not encrypted. A thread of its own writes it,
    /// and [`Handle::storage`] shows when it last did. [`Handle::wait_stored`] waits until a write is on disk. A full or
    /// read-only disk is a [`Notice::StoreFailed`](crate::Notice::StoreFailed), and the node goes on.
    ///
    /// The node does not start if the folder is in use, belongs to another name or cluster, has a newer format or has no
    /// intact file: see [`StartError::folder_error`]. When the node ends, it writes a last snapshot. [`Handle::shutdown`]
    /// and the drop of the last handle wait up to 10 s longer for that.
    pub fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(dir.into());
        self
    }

    /// Sets whether the node leaves the cluster when its last [`Handle`] is dropped. Default: yes. Otherwise the node
    /// ends at once, and the other members take that for a crash.
    ///
    /// The drop waits until the farewell is on its way, which usually takes microseconds and at most 1 s. A node
    /// with keys or recent rumors first [hands them over](Handle::hand_over), within half of that time. So the
    /// process may exit right after it. If the handover fails, the drop prints a line on the standard error.
    /// [`Handle::shutdown`] waits longer, and returns the result.
    pub fn leave_on_drop(mut self, leaves: bool) -> Self {
        self.leaves = leaves;
        self
    }

    /// Sets whether [views](Handle::view) are built from the start. Default: yes.
    ///
    /// Views take a thread, which allocates, and a copy of the keys. A program that reads none, and gives the builder no
    /// attribute, can save that. The first call that needs a view then starts the thread, and waits up to 1 s for it.
    pub fn views_from_start(mut self, from_start: bool) -> Self {
        self.views_from_start = from_start;
        self
    }

    /// Starts the node, with a thread for each event loop and one that builds [views](Handle::view). The node draws a
    /// new boot id each time.
    ///
    /// Returns before the node has joined; [`Handle::wait_joined`] waits for that.
    ///
    /// # Errors
    /// [`StartError`] says what to change so that the node can start.
    pub fn start(&self) -> Result<Handle, StartError> {
        let (all, handle, rest) = self.prepare(false)?;
        let handle = self.spawn(all, handle)?;
        self.complete(&handle, rest)?;
        Ok(handle)
    }

    /// Like [`Builder::start`], but the node runs in the event loop of the program, and on its thread; see [`Driver`].
    /// Further [loops](Builder::loops) get threads.
    ///
    /// # Errors
    /// As [`Builder::start`]. Also if the builder has a real-time priority or locks the memory, since the thread is the
    /// program's.
    #[cfg(unix)]
    pub fn driver(&self) -> Result<Driver, StartError> {
        if self.scheduling != Scheduling::default() {
            let advice = "it runs on a thread of the program; set the priority and lock the memory there";
            return Err(invalid("starting a driver")(advice));
        }
        let (mut all, handle, rest) = self.prepare(true)?;
        let first = all.remove(0);
        let driver = Driver::new(first, self.spawn(all, handle)?);
        self.complete(&driver, rest)?;
        Ok(driver)
    }

    /// Makes the event loops of the node. `is_driven` says that the program runs the first one.
    fn prepare(&self, is_driven: bool) -> Result<(Vec<Loop>, Handle, Rest), StartError> {
        let mut params = self.params.build()?;
        self.scheduling.check()?;
        let attributes = Early::of(params.limits(), &self.attributes).map_err(invalid("setting the attributes"))?;
        let tags: Vec<(&str, &str)> = self.tags.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        let (others, max) = (self.name.as_str().len() + self.zone.len(), params.limits.profile_bytes as usize);
        encode_tags(tags.iter().copied(), others, max).map_err(invalid("setting the tags"))?;
        let lookup = self.first_lookup()?;
        let known = lookup.as_ref().map_or(&self.seeds[..], FirstLookup::addrs);
        let mut options = self.options.clone();
        if !self.is_bound {
            options.bind = default_bind(options.bind.port(), self.advertised, known);
        }
        let (addr, lacks) = self.address(options.bind, known)?;
        #[cfg(feature = "seal")]
        if params.lacks_key() {
            params = self.with_key(params, lookup.as_ref())?;
        }
        params.starts_idle = lacks != Lacks::Nothing;
        let max = params.limits.seeds as usize;
        let seeds = match lacks {
            Lacks::Nothing if lookup.is_some() => first_seeds(options.bind, known, max),
            Lacks::Nothing | Lacks::Seed | Lacks::SeedAndAddress => self.seeds.clone(),
        };
        let identity = Identity {
            name: self.name,
            cluster: &self.cluster,
            addr,
            boot: fresh_boot()?,
            zone: &self.zone,
            tags: &tags,
        };
        let (mut all, handle) = match &self.host {
            Some(host) => host
                .event_loop(params, &identity, &seeds, &options, is_driven)
                .map(|(one, handle)| (vec![one], handle))?,
            None => Loop::divided(self.loops, params, &identity, &seeds, &options)?,
        };
        all.iter_mut().try_for_each(|event_loop| event_loop.set_dscp(self.dscp))?;
        if let Some(dir) = &self.data_dir {
            all[0].set_data_dir(dir)?;
        }
        Ok((all, handle, Rest { attributes, lookup, seeds, max, lacks }))
    }

    fn spawn(&self, all: Vec<Loop>, handle: Handle) -> Result<Handle, StartError> {
        spawn(all, handle, self.scheduling, |thread| {
            if let Some(host) = &self.host {
                host.adopt(thread);
            }
        })
    }

    /// Starts the threads for views and for the names of seeds, once the node runs.
    fn complete(&self, handle: &Handle, rest: Rest) -> Result<(), StartError> {
        handle.0.leaves.store(self.leaves, Relaxed);
        if self.views_from_start || !self.attributes.is_empty() {
            handle.0.viewer.start_with(rest.attributes).map_err(os("starting the thread that builds views"))?;
        }
        rest.lookup.map_or(Ok(()), |lookup| lookup.follow(handle, &rest.seeds, rest.max, rest.lacks))
    }

    /// Adds the key of the network in memory, or else the default key.
    #[cfg(feature = "seal")]
    fn with_key(&self, params: Params, lookup: Option<&FirstLookup>) -> Result<Params, StartError> {
        match (&self.host, lookup) {
            (Some(host), _) => Ok(params.with_sealing(host.key().into())?),
            (None, Some(lookup)) => {
                Ok(crate::net::default_key::DefaultKey::open_resolving(lookup.seeds(), lookup.resolver())?
                    .add_to(params)?)
            }
            (None, None) => params.with_default_key(&self.seeds),
        }
    }

    /// Whether there are names to resolve. A network in memory has its own seeds.
    fn resolves_names(&self) -> bool {
        !self.seed_names.is_empty() && self.host.is_none()
    }

    /// Looks up the names of the seeds, if there are any.
    fn first_lookup(&self) -> Result<Option<FirstLookup>, StartError> {
        let resolver = || self.resolver.clone().unwrap_or_else(Resolver::of_system);
        self.resolves_names().then(|| FirstLookup::new(resolver(), &self.seeds, &self.seed_names)).transpose()
    }

    /// Returns the address to advertise, and what the node has to wait for. `seeds` are the addresses known so far.
    fn address(&self, bind: SocketAddr, seeds: &[SocketAddr]) -> Result<(SocketAddr, Lacks), StartError> {
        let fixed = self.host.as_ref().map(|host| host.addr()).or(self.advertised);
        let chosen = fixed.map_or_else(|| reachable(bind, seeds), Ok);
        if !self.resolves_names() {
            return Ok((chosen?, Lacks::Nothing));
        }
        let has_snapshot = || self.data_dir.iter().any(|dir| folder::FILES.iter().any(|name| dir.join(name).exists()));
        Ok(match chosen.ok().filter(|addr| self.advertised.is_some() || !addr.ip().is_unspecified()) {
            Some(addr) if seeds.is_empty() && !has_snapshot() => (addr, Lacks::Seed),
            Some(addr) => (addr, Lacks::Nothing),
            None if bind.is_ipv4() => ((Ipv4Addr::LOCALHOST, bind.port()).into(), Lacks::SeedAndAddress),
            None => ((Ipv6Addr::LOCALHOST, bind.port()).into(), Lacks::SeedAndAddress),
        })
    }
}

/// The parts of a start that need a running node.
struct Rest {
    attributes: Early,
    lookup: Option<FirstLookup>,
    seeds: Vec<SocketAddr>,
    /// The most seeds that the node takes.
    max: usize,
    lacks: Lacks,
}

/// Returns a [`StartError`] for a value that the node refuses. `doing` names the step that failed.
fn invalid<E: Into<Box<dyn core::error::Error + Send + Sync>>>(doing: &'static str) -> impl FnOnce(E) -> StartError {
    move |error| os(doing)(io::Error::new(io::ErrorKind::InvalidInput, error))
}

/// Returns the address at which others reach a socket that is bound to `bind`. If the socket listens on all addresses
/// of this host, returns the address from which the host sends to a seed. Without a seed, returns `bind`.
fn reachable(bind: SocketAddr, seeds: &[SocketAddr]) -> Result<SocketAddr, StartError> {
    if !bind.ip().is_unspecified() || seeds.is_empty() {
        return Ok(bind);
    }
    // Towards a seed at a loopback address, this host sends from a loopback address. Other hosts cannot use that, so
    // prefer the other seeds.
    let (here, elsewhere): (Vec<SocketAddr>, Vec<_>) = seeds.iter().copied().partition(|seed| seed.ip().is_loopback());
    source_towards(bind, &elsewhere).or_else(|| source_towards(bind, &here)).ok_or_else(|| {
        let error = format!(
            "no route leads from {} to a seed; start the node when the network is up, or set the address with \
             `Builder::advertise`",
            bind.ip()
        );
        StartError::Os {
            doing: "choosing the address to advertise",
            error: io::Error::new(io::ErrorKind::NetworkUnreachable, error),
        }
    })
}

/// The parts of the parameters of a node. A later call replaces only the parts that it sets itself.
#[derive(Clone, Debug, Default)]
struct ChosenParams {
    config: Config,
    limits: Limits,
    sealing: Option<Sealing>,
    may_be_unsealed: bool,
    voters: Option<Voters>,
    fence_ttl: Option<Duration>,
    admit: Option<AdmitRule>,
    fast_suspicion: Option<FastSuspicion>,
    /// The last whole parameters, for the parts that have no field here.
    others: Option<Params>,
}

impl ChosenParams {
    /// Takes the parts of `params`. Keeps the present keys, voters, fence, rule and limits where `params` has the defaults.
    fn take(&mut self, params: Params) {
        self.config = params.config.clone();
        if params.limits != Limits::default() {
            self.limits = params.limits.clone();
        }
        self.sealing = params.sealing.clone().or(self.sealing.take());
        self.may_be_unsealed |= params.may_be_unsealed;
        self.voters = params.voters.clone().or(self.voters.take());
        self.fence_ttl = params.fence.as_ref().map(|fence| fence.ttl.into()).or(self.fence_ttl);
        self.admit = params.admit.clone().or(self.admit.take());
        self.others = Some(params);
    }

    /// Puts the parts together, and checks that they agree.
    fn build(&self) -> Result<Params, ConfigError> {
        let mut params = Params { admit: self.admit.clone(), ..Params::new(&self.config, &self.limits)? };
        if let Some(Params { zone_links, questions, accepted_cluster, has_made_key, .. }) = self.others.clone() {
            params = Params { zone_links, questions, accepted_cluster, has_made_key, ..params };
        }
        params.may_be_unsealed = self.may_be_unsealed;
        if let Some(sealing) = self.sealing.clone() {
            params = params.with_sealing(sealing)?;
        }
        params = match (self.voters.clone(), self.fence_ttl) {
            (Some(voters), Some(ttl)) => params.with_fence(voters, ttl)?,
            (Some(voters), None) => params.with_voters(voters),
            (None, _) => params,
        };
        match self.fast_suspicion.or_else(|| self.others.as_ref()?.fast_suspicion()) {
            Some(settings) => params.with_fast_suspicion(settings),
            None => Ok(params),
        }
    }
}

/// A host of a network in memory, on which one node runs at a time.
pub(crate) trait Host: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Returns the address of the host.
    fn addr(&self) -> SocketAddr;

    /// Returns the key of the nodes that are given no other.
    #[cfg(feature = "seal")]
    fn key(&self) -> crate::seal::Key;

    /// Makes the event loop of a node on this host. `seeds` are those that the program has named.
    fn event_loop(
        &self,
        params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
        is_driven: bool,
    ) -> Result<(Loop, Handle), StartError>;

    /// Takes the thread that runs the event loop, to wait for it at the end.
    fn adopt(&self, thread: JoinHandle<()>);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachable_addresses_are_advertised() {
        let at = |text: &str| text.parse::<SocketAddr>().expect("an address");
        let cases: [(&str, &[&str], &str, &str); 5] = [
            ("127.0.0.1:7", &[], "127.0.0.1:7", "a single address"),
            ("0.0.0.0:7", &["127.0.0.1:9"], "127.0.0.1:7", "the way to the seed"),
            ("0.0.0.0:7", &["[::1]:9", "127.0.0.1:9"], "127.0.0.1:7", "the socket cannot reach the first seed"),
            ("0.0.0.0:7", &[], "0.0.0.0:7", "nothing is known, and the start fails"),
            ("[::1]:0", &["127.0.0.1:9"], "[::1]:0", "the port is known later"),
        ];
        for (bind, seeds, expected, why) in cases {
            let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| at(seed)).collect();
            assert_eq!(reachable(at(bind), &seeds).ok(), Some(at(expected)), "{why}");
        }
    }
}
