//! Runs several real nodes of one cluster in this process. The demo, `bruit load` and `bruit-lab` use this to start
//! their nodes.
//!
//! Each node has its own socket. It also has a number, which it keeps when it is restarted: the first node has number
//! 0, the next one 1, and so on. [`Nodes::start`] starts one node on its own thread. To start many at the same moment,
//! or several on one thread, call [`Nodes::prepare`] for each of them and then [`Nodes::run`].

pub mod search;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Index;
use std::sync::{Arc, PoisonError, RwLock};
use std::thread;

use bruit::internals::net::fresh_boot;
use bruit::net::{Handle, Loop, Loops, Options, StartError};
use bruit::{Identity, Name, Params};

/// The address to bind for a node that may use any free port of the loopback interface.
pub const LOOPBACK: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A restarted node gets the addresses of this many running nodes to join through, since one of them may just have
/// crashed.
const RESTART_SEEDS: usize = 3;

/// The settings that all nodes share.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The label of the cluster.
    pub cluster: &'static str,
    /// The tags of every node.
    pub tags: &'static [(&'static str, &'static str)],
    /// The parameters of the protocol.
    pub params: Params,
    /// The options of every socket and event loop. [`Options::bind`] is ignored, since each node has its own address.
    pub options: Options,
    /// How many event loops work for each node that is started on its own.
    pub loops: Loops,
    /// The function that runs an event loop, on a thread of its own. It may also count allocations or report an error.
    pub run: fn(Loop),
}

/// The nodes of one cluster, by number. After this collection is dropped, a node ends as soon as no clone of its handle
/// is left.
#[derive(Debug)]
pub struct Nodes {
    setup: Setup,
    /// The name of each node, and its handle unless it has ended.
    nodes: Vec<(Name, Option<Handle>)>,
}

/// An event loop that does not run yet, with one or several nodes. Or several event loops that work for one node.
#[derive(Debug)]
pub struct Prepared {
    /// The name of the first node, which is also the name of the thread.
    name: Name,
    event_loop: Loop,
    /// The other event loops that work for the node.
    others: Vec<Loop>,
}

impl Nodes {
    /// Creates a cluster without nodes.
    #[must_use]
    pub const fn new(setup: Setup) -> Self {
        Self { setup, nodes: Vec::new() }
    }

    /// Starts a node on its own thread and returns its number. The first node founds the cluster, and the others join
    /// through it.
    ///
    /// # Errors
    /// If the node cannot start.
    pub fn start(&mut self, name: Name, bind: SocketAddr) -> Result<usize, StartError> {
        let mut prepared = None;
        let number = self.prepare(name, bind, &mut prepared)?;
        self.run(prepared)?;
        Ok(number)
    }

    /// Creates a node that does not run yet, and returns its number. The node is added to the event loop in `on`, which
    /// [`Nodes::run`] runs later. If `on` is `None`, a new event loop is created.
    ///
    /// # Errors
    /// If the node cannot start.
    pub fn prepare(&mut self, name: Name, bind: SocketAddr, on: &mut Option<Prepared>) -> Result<usize, StartError> {
        let node = self.bind(name, bind, 1, on)?;
        self.nodes.push((name, Some(node)));
        Ok(self.nodes.len() - 1)
    }

    /// Runs prepared event loops, each on its own thread. They begin at the same moment.
    ///
    /// # Errors
    /// If a thread cannot start. Then none of the loops runs.
    pub fn run(&self, loops: impl IntoIterator<Item = Prepared>) -> Result<(), StartError> {
        // The threads wait until this lock is released. If one of them cannot be started, the value behind the lock
        // stays `false`, and the others end.
        let all_started = Arc::new(RwLock::new(false));
        let mut started = all_started.write().unwrap_or_else(PoisonError::into_inner);
        let loops = loops.into_iter().flat_map(|Prepared { name, event_loop, others }| {
            core::iter::once(event_loop).chain(others).map(move |event_loop| (name, event_loop))
        });
        for (name, event_loop) in loops {
            let (run, all_started) = (self.setup.run, Arc::clone(&all_started));
            let work = move || {
                if *all_started.read().unwrap_or_else(PoisonError::into_inner) {
                    run(event_loop);
                }
            };
            let thread = thread::Builder::new().name(name.to_string()).spawn(work);
            thread.map_err(|error| StartError::Os { doing: "starting the loop's thread", error })?;
        }
        *started = true;
        Ok(())
    }

    /// Starts a node again, under its old name and number. The node joins through other running nodes.
    ///
    /// # Errors
    /// If the node cannot start.
    pub fn restart(&mut self, number: usize, bind: SocketAddr) -> Result<(), StartError> {
        self.end(number);
        let mut prepared = None;
        let node = self.bind(self.nodes[number].0, bind, RESTART_SEEDS, &mut prepared)?;
        self.nodes[number].1 = Some(node);
        self.run(prepared)
    }

    /// Ends a node without a message to the others, as if its process had been killed.
    pub fn end(&mut self, number: usize) {
        if let Some(node) = self.nodes[number].1.take() {
            node.stop();
        }
    }

    /// Returns a node, or `None` if it has ended.
    #[must_use]
    pub fn get(&self, number: usize) -> Option<&Handle> {
        self.nodes[number].1.as_ref()
    }

    /// Returns all nodes that have not ended, in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = &Handle> {
        self.nodes.iter().filter_map(|(_, node)| node.as_ref())
    }

    /// Creates a node that joins through the first `seeds` running nodes.
    fn bind(
        &self,
        name: Name,
        bind: SocketAddr,
        seeds: usize,
        on: &mut Option<Prepared>,
    ) -> Result<Handle, StartError> {
        let seeds: Vec<SocketAddr> = self.iter().take(seeds).map(Handle::addr).collect();
        let Setup { cluster, tags, params, options, loops, .. } = self.setup.clone();
        let identity = Identity { name, cluster, addr: bind, boot: fresh_boot()?, zone: "", tags };
        let options = Options { bind, ..options };
        if let Some(prepared) = on {
            return prepared.event_loop.add(params, &identity, &seeds, &options);
        }
        let (mut others, node) = Loop::divided(loops, params, &identity, &seeds, &options)?;
        let event_loop = others.remove(0);
        *on = Some(Prepared { name, event_loop, others });
        Ok(node)
    }
}

impl Index<usize> for Nodes {
    type Output = Handle;

    /// Returns the handle of a node, which must not have ended.
    fn index(&self, number: usize) -> &Handle {
        self.get(number).expect("the node has not ended")
    }
}
