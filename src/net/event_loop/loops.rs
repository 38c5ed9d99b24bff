//! Starts a node with one event loop or with several, each on a thread of its own.

use core::fmt;
use core::net::SocketAddr;
use core::str::FromStr;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use super::Loop;
use super::endpoint::rumor_loops::GroupedLoop;
use crate::config::{Identity, Params};
use crate::net::channels::deliveries::Reader;
use crate::net::channels::loop_group::LoopGroup;
use crate::net::error::StartError;
use crate::net::handle::Handle;
use crate::net::options::{Dscp, Options};
use crate::net::scheduling::Scheduling;
use crate::types::{ConfigError, LOOPS_MAX, in_range};

/// How many event loops work for a node, and on which processor cores.
///
/// With one event loop, a node receives some millions of rumors a second. If that is not enough, or if the core has
/// other work, several event loops can share the work of receiving rumors. The first event loop still does everything
/// else. Other members see one node with one address. If the program needs more than one core to read the rumors, it
/// takes one of the [`Handle::rumor_readers`] for each event loop.
///
/// Each event loop has its own memory for rumors: [`Limits::rumors`](crate::Limits::rumors) and the other limits on
/// rumors apply to each of them. The limits on datagrams and bytes per second are divided among them. The rumors of one
/// publisher are handled by one event loop, so several help only if many members publish. Members with one event loop
/// need no setting. More than one works only on Linux.
///
/// With the feature `serde`, the fields are `count`, which is a number or `auto`, and `pinned`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Loops {
    count: u8,
    is_pinned: bool,
}

impl Loops {
    /// One event loop, which may run on any core.
    pub const ONE: Self = Self { count: 1, is_pinned: false };

    /// Returns this number of event loops, from 1 to 32.
    ///
    /// # Errors
    /// When the number is out of its range.
    pub fn new(count: usize) -> Result<Self, ConfigError> {
        in_range("loops", count as u64, 1, u64::from(LOOPS_MAX))?;
        Ok(Self { count: count as u8, ..Self::ONE })
    }

    /// Returns one event loop for each processor core that this process may use. On systems other than Linux, returns
    /// one.
    #[must_use]
    pub fn one_for_each_core() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from).min(usize::from(LOOPS_MAX));
        Self { count: if cfg!(target_os = "linux") { cores as u8 } else { 1 }, ..Self::ONE }
    }

    /// Gives each event loop a processor core of its own. Other threads can still run there. If there are more event
    /// loops than cores that the process may use, some of them share a core.
    ///
    /// If the system refuses this, as all but Linux do, the event loop runs on any core and reports
    /// [`Notice::NotPinned`](crate::Notice::NotPinned).
    #[must_use]
    pub const fn pinned(self) -> Self {
        Self { is_pinned: true, ..self }
    }

    /// Returns the number of event loops.
    #[must_use]
    pub const fn count(self) -> usize {
        self.count as usize
    }
}

impl Default for Loops {
    fn default() -> Self {
        Self::ONE
    }
}

impl fmt::Display for Loops {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.count.fmt(f)
    }
}

impl FromStr for Loops {
    type Err = ConfigError;

    /// Reads a number from 1 to 32, or `auto` for one event loop for each processor core.
    fn from_str(text: &str) -> Result<Self, ConfigError> {
        if text == "auto" { Ok(Self::one_for_each_core()) } else { Self::new(text.parse().unwrap_or(0)) }
    }
}

#[cfg(feature = "serde")]
mod form {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    use super::Loops;
    use crate::text::number_or_word;

    #[derive(Serialize, Deserialize)]
    #[serde(rename = "Loops", default, deny_unknown_fields)]
    struct Fields {
        #[serde(deserialize_with = "count")]
        count: u8,
        pinned: bool,
    }

    impl Default for Fields {
        fn default() -> Self {
            Self { count: Loops::ONE.count, pinned: Loops::ONE.is_pinned }
        }
    }

    /// Reads a number of event loops, and checks its range.
    fn count<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
        let loops = if deserializer.is_human_readable() {
            number_or_word(deserializer, "a number or \"auto\"")
        } else {
            Loops::new(u8::deserialize(deserializer)?.into()).map_err(de::Error::custom)
        };
        loops.map(|loops| loops.count)
    }

    impl Serialize for Loops {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            Fields { count: self.count, pinned: self.is_pinned }.serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for Loops {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Fields::deserialize(deserializer).map(|fields| Self { count: fields.count, is_pinned: fields.pinned })
        }
    }
}

/// Starts a node: binds its socket, allocates all memory, and runs its event loop on a new thread, which gets the
/// node's name. Without seeds the node founds a cluster.
///
/// # Errors
/// [`StartError`] says what to change so that the node can start.
pub fn start(
    params: Params,
    identity: &Identity<'_>,
    seeds: &[SocketAddr],
    options: &Options,
) -> Result<Handle, StartError> {
    start_with(Loops::ONE, params, identity, seeds, options)
}

/// Starts a node like [`start`], with several event loops. Each runs on a thread of its own.
///
/// # Errors
/// [`StartError`] says what to change so that the node can start.
pub fn start_with(
    loops: Loops,
    params: Params,
    identity: &Identity<'_>,
    seeds: &[SocketAddr],
    options: &Options,
) -> Result<Handle, StartError> {
    let (all, handle) = Loop::divided(loops, params, identity, seeds, options)?;
    spawn(all, handle, Scheduling::default(), drop)
}

/// Starts a node like [`start_with`], with a [data folder](crate::net::Builder::data_dir).
///
/// # Errors
/// [`StartError`] says what to change so that the node can start.
pub fn start_with_data_dir(
    loops: Loops,
    params: Params,
    identity: &Identity<'_>,
    seeds: &[SocketAddr],
    options: &Options,
    dir: &Path,
) -> Result<Handle, StartError> {
    let (mut all, handle) = Loop::divided(loops, params, identity, seeds, options)?;
    all[0].set_data_dir(dir)?;
    spawn(all, handle, Scheduling::default(), drop)
}

/// Runs each event loop of a node on a new thread, and passes that thread to `adopt`.
pub(crate) fn spawn(
    all: Vec<Loop>,
    handle: Handle,
    scheduling: Scheduling,
    adopt: impl Fn(JoinHandle<()>),
) -> Result<Handle, StartError> {
    for event_loop in all {
        let run = move || {
            event_loop.run().expect("waiting for a socket that is open, on a selector that is open, does not fail")
        };
        // If a thread cannot be started, the handle is dropped, which ends the event loops that run already.
        adopt(scheduling.spawn(&handle.name().to_string(), run)?);
    }
    Ok(handle)
}

impl Loop {
    /// Makes the event loops of one node, for callers that bring their own threads. All of them must run, each on its
    /// own thread. The node ends when the first of them ends.
    ///
    /// # Errors
    /// [`StartError`] says what to change so that the node can start.
    pub fn divided(
        loops: Loops,
        mut params: Params,
        identity: &Identity<'_>,
        seeds: &[SocketAddr],
        options: &Options,
    ) -> Result<(Vec<Self>, Handle), StartError> {
        #[cfg(feature = "seal")]
        {
            params = params.with_default_key(seeds)?;
        }
        if loops.count > 1 {
            params.divide_budgets(u32::from(loops.count));
        }
        let core = |index: usize| loops.is_pinned.then_some(index);
        let (mut first, handle) = Self::new(params.clone(), identity, seeds, options)?;
        first.set_core(core(0));
        let mut all = vec![first];
        if loops.count == 1 {
            return Ok((all, handle));
        }
        let group = Arc::new(LoopGroup::new(loops.count()));
        let identity = Identity { addr: handle.addr(), ..*identity };
        let mut others = Vec::new();
        params.handle_only_rumors();
        for index in 1..loops.count() {
            let (mut event_loop, other) = all[0].rumor_loop(params.clone(), &identity, options)?;
            event_loop.set_core(core(index));
            all.push(event_loop);
            others.push(other);
        }
        let doorbell = Arc::default();
        for (index, event_loop) in all.iter_mut().enumerate() {
            let endpoint = event_loop.first().expect("the event loop was made with a node");
            endpoint.node.divide(index as u8, loops.count, Arc::clone(&group.counters.last));
            endpoint.grouped = Some(GroupedLoop::new(Arc::clone(&group), index, endpoint.node.params().limits()));
            endpoint.only_rumors = index > 0;
            endpoint.deliveries.share_with(Arc::clone(&doorbell), Arc::clone(&handle.0.shared.signal));
            endpoint.end.group = Some((Arc::clone(&group), index));
            if index == 0 {
                endpoint.port.deliver_by_loop()?;
            }
        }
        group.set_loops(core::iter::once(&handle).chain(&others).map(|one| Arc::clone(&one.0.shared)).collect());
        let all_rumors = Reader::of_all([&handle].into_iter().chain(&others).map(|one| &one.0.own_rumors), doorbell);
        handle.0.add_loops(others, all_rumors);
        Ok((all, handle))
    }

    /// Marks the datagrams of the node that was added last with a [DSCP class](Dscp). Call this on each of the event loops
    /// of [`Loop::divided`].
    ///
    /// # Errors
    /// When the system refuses the class.
    pub fn set_dscp(&mut self, dscp: Dscp) -> Result<(), StartError> {
        match self.endpoints.last_mut() {
            Some(Some(endpoint)) => endpoint.port.set_dscp(dscp),
            Some(None) | None => Ok(()),
        }
    }

    /// Makes a further event loop that handles only rumors for the first node of this one. Its events and notices go to
    /// the same handle.
    fn rumor_loop(
        &mut self,
        params: Params,
        identity: &Identity<'_>,
        options: &Options,
    ) -> Result<(Self, Handle), StartError> {
        let first = self.first().expect("the event loop was made with a node");
        // These queues are replaced by those of the first event loop, or are never used.
        let options = Options { events: 2, changes: 2, publications: 1, ..options.clone() };
        let mut event_loop = Self::empty()?;
        let port = first.port.open_beside(&options)?;
        let handle = event_loop.add_at(port, params, identity, &[], &options)?;
        let endpoint = event_loop.first().expect("it has just been added");
        endpoint.events = first.events.share();
        endpoint.notices = first.notices.share();
        Ok((event_loop, handle))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_event_loops_is_limited() {
        assert_eq!(Loops::new(1), Ok(Loops::default()));
        assert_eq!(Loops::new(32).map(Loops::count), Ok(32));
        for wrong in [0, 33] {
            assert!(matches!(Loops::new(wrong), Err(ConfigError::OutOfRange { field: "loops", .. })));
        }
        assert!((1..=32).contains(&Loops::one_for_each_core().count()));
        assert_eq!("auto".parse(), Ok(Loops::one_for_each_core()));
        assert_eq!("7".parse(), Loops::new(7));
        assert!(["", "x", "-1", "99999999999999999999"].iter().all(|wrong| wrong.parse::<Loops>().is_err()));
    }
}
