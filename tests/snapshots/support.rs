//! Runs bare nodes with folders in memory, on a network without loss.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use bruit::folder::{Disk, Folder, FolderError};
use bruit::internals::Rng;
use bruit::{
    BootId, Class, Config, Identity, Instant, Limits, MergeRule, Node, NodeId, Notice, Params, SharedOp, SharedValue,
    SharedWrite, Span, Write,
};

use crate::common::bare::{BareNetwork, Driver, addr};
use crate::common::params::params_with;

/// The wall clock at the beginning of a test.
pub const WALL_MS: u64 = 1_800_000_000_000;
/// The time at which bare nodes are created.
pub const START: Instant = Instant::from_nanos(1_000_000_000);

/// The files of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    pub all: BTreeMap<&'static str, Vec<u8>>,
    /// The number of changes after which the disk is full. `None` if it never is.
    pub calls_left: Option<u32>,
    pub open: &'static str,
    /// The number of bytes that were appended, and the number of syncs of files and of the folder.
    pub written: usize,
    pub syncs: usize,
    /// A file that cannot be read, and the error code.
    pub unreadable: Option<(&'static str, i32)>,
}

impl Files {
    fn change(&mut self) -> io::Result<()> {
        let left = self.calls_left;
        self.calls_left = left.map(|left| left.saturating_sub(1));
        if left == Some(0) { Err(io::Error::from_raw_os_error(28)) } else { Ok(()) }
    }
}

impl Disk for Files {
    fn read(&mut self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        match self.unreadable {
            Some((file, code)) if file == name => Err(io::Error::from_raw_os_error(code)),
            Some(_) | None => Ok(self.all.get(name).cloned()),
        }
    }

    fn create(&mut self, name: &'static str) -> io::Result<()> {
        self.change()?;
        self.open = name;
        self.all.insert(name, Vec::new());
        Ok(())
    }

    fn can_reopen(&self) -> bool {
        true
    }

    fn reopen(&mut self, name: &'static str) -> io::Result<()> {
        self.open = name;
        self.change()
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.change()?;
        self.written += bytes.len();
        self.all.get_mut(self.open).expect("a file is open").extend_from_slice(bytes);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.syncs += 1;
        self.change()
    }

    fn rename(&mut self, from: &'static str, to: &'static str) -> io::Result<()> {
        self.change()?;
        let file = self.all.remove(from).ok_or(io::ErrorKind::NotFound)?;
        self.all.insert(to, file);
        Ok(())
    }

    fn remove(&mut self, name: &'static str) -> io::Result<()> {
        self.change()?;
        self.all.remove(name).map(drop).ok_or(io::ErrorKind::NotFound.into())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.syncs += 1;
        self.change()
    }
}

/// The configuration of a node.
#[derive(Clone)]
pub struct Setup {
    pub name: String,
    pub cluster: &'static str,
    pub addr: SocketAddr,
    pub seeds: Vec<SocketAddr>,
    pub tags: Vec<(&'static str, &'static str)>,
    pub params: Params,
}

pub fn params(limits: &Limits) -> Params {
    params_with(&Config::default(), limits)
}

impl Setup {
    /// Returns the configuration of a host, whose seed is host 0.
    pub fn of(host: usize) -> Self {
        let (seeds, params) = (if host == 0 { vec![] } else { vec![addr(0)] }, params(&Limits::for_members(64)));
        Self { name: format!("n{host}"), cluster: "test", addr: addr(host), seeds, tags: Vec::new(), params }
    }

    pub fn with_limits(self, limits: &Limits) -> Self {
        Self { params: params(limits), ..self }
    }

    /// Creates the node. Each instance needs another `seed`.
    pub fn node(&self, seed: u64, now: Instant) -> Node {
        let (name, boot) = (self.name.parse().expect("a name"), BootId::from_u64(Rng::from_seed(seed).next_u64()));
        let identity = Identity { name, cluster: self.cluster, addr: self.addr, boot, zone: "", tags: &self.tags };
        let mut node = Node::new(self.params.clone(), &identity, seed, now).expect("valid");
        node.set_secret(seed.into());
        node
    }

    /// Returns a node that keeps snapshots, and has founded a cluster.
    pub fn founder(&self) -> Node {
        let mut node = self.node(1, START);
        node.keep_snapshots();
        node.note_new_address();
        node.join(START, &[]).expect("it is new");
        node
    }

    /// Returns a node that was restored after it had been down for a time.
    pub fn restored(&self, snapshot: &[u8], down: Span) -> Node {
        let mut node = self.node(2, START);
        node.restore(START, WALL_MS + down.as_millis(), snapshot).expect("a good snapshot");
        node
    }
}

/// Returns a snapshot during which the node gets no input.
pub fn snapshot(node: &mut Node, now: Instant) -> Vec<u8> {
    node.request_last_snapshot();
    let mut bytes = vec![0; 1 << 20];
    let part = node.poll_snapshot(now, WALL_MS, &mut bytes).expect("it was requested");
    assert!(part.is_first && part.is_last);
    node.snapshot_stored(now);
    bytes[..part.len].to_vec()
}

pub fn durable<'a>(key: &'a str, value: &'a str) -> Write<'a> {
    Write { key: key.as_bytes(), value: Some(value.as_bytes()), class: Class::Normal, durable: true, ttl: None }
}

pub fn shared<'a>(key: &'a str, rule: MergeRule, op: SharedOp<'a>) -> SharedWrite<'a> {
    SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class: Class::Normal, wall_ms: WALL_MS }
}

/// Returns the value of a shared key as text, or `None` if it has none.
pub fn value(node: &Node, key: &str) -> Option<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match node.merged(key.as_bytes())?.1 {
        SharedValue::Absent => None,
        SharedValue::Bytes(bytes) => Some(text(bytes)),
        SharedValue::Number(number) => Some(number.to_string()),
        SharedValue::Conflict => Some("conflict".to_owned()),
        SharedValue::Set => {
            let mut elements: Vec<String> = node.shared_elements(key.as_bytes()).map(text).collect();
            elements.sort();
            Some(elements.join(","))
        }
    }
}

/// Returns the value of an attribute.
pub fn attribute(node: &Node, now: Instant, owner: &str, key: &str) -> Option<String> {
    let view = node.state(now, NodeId::from_name(owner), key.as_bytes())?;
    Some(String::from_utf8_lossy(view.value).into_owned())
}

/// A machine with its configuration and its disk.
pub struct Host {
    pub setup: Setup,
    /// The folder while a node runs.
    folder: Option<Folder<Files>>,
    /// The files while no node runs. `None` if the node has no folder.
    pub files: Option<Files>,
    pub notices: Vec<Notice>,
    /// The number of bytes that the present instance has received.
    pub traffic: usize,
}

/// Hosts, and the datagrams between them, which take a millisecond.
pub struct Net {
    pub hosts: Vec<Host>,
    pub bare: BareNetwork,
    starts: u64,
}

impl Net {
    /// Returns hosts with empty folders, on which nothing runs yet.
    pub fn new(setups: impl IntoIterator<Item = Setup>) -> Self {
        let host = |setup| Host { setup, folder: None, files: Some(Files::default()), notices: vec![], traffic: 0 };
        Self { hosts: setups.into_iter().map(host).collect(), bare: BareNetwork::new(START), starts: 0 }
    }

    /// Returns a cluster whose members are all ready.
    pub fn all_ready(hosts: usize) -> Self {
        Self::new((0..hosts).map(Setup::of)).started()
    }

    /// Starts all hosts, and lets them settle.
    pub fn started(mut self) -> Self {
        (0..self.hosts.len()).for_each(|host| self.start(host));
        self.run_for(Span::secs(6));
        self
    }

    pub fn now(&self) -> Instant {
        self.bare.now
    }

    pub fn wall_ms(&self) -> u64 {
        WALL_MS + self.now().since(START).as_millis()
    }

    pub fn try_start(&mut self, host: usize) -> Result<(), FolderError> {
        self.starts += 1;
        let (now, wall_ms, Host { setup, files, .. }) = (self.now(), self.wall_ms(), &self.hosts[host]);
        let mut node = setup.node(self.starts, now);
        let folder = files.clone().map(|files| Folder::open(files, &mut node, now, wall_ms)).transpose()?;
        node.join(now, &setup.seeds).expect("it is new");
        self.launch(host, node, folder);
        Ok(())
    }

    /// Lets a node run on a host.
    pub fn launch(&mut self, host: usize, node: Node, folder: Option<Folder<Files>>) {
        self.bare.nodes.insert(host, node);
        let host = &mut self.hosts[host];
        (host.folder, host.notices, host.traffic) = (folder, Vec::new(), 0);
    }

    pub fn start(&mut self, host: usize) {
        self.try_start(host).expect("a good folder");
    }

    /// Ends the node of a host at once.
    pub fn crash(&mut self, host: usize) {
        self.bare.nodes.remove(host).expect("it runs");
        self.hosts[host].files = self.hosts[host].folder.take().map(Folder::into_disk);
    }

    pub fn node(&mut self, host: usize) -> &mut Node {
        &mut self.bare.nodes[host]
    }

    /// Returns the disk of a node that runs.
    pub fn disk(&mut self, host: usize) -> &mut Files {
        self.hosts[host].folder.as_mut().expect("a folder").disk_mut()
    }

    pub fn stored(&mut self, host: usize) -> u64 {
        self.node(host).snapshot_status().expect("it has a folder").stored
    }

    pub fn write(&mut self, host: usize, write: Write<'_>) -> bruit::Stamp {
        let now = self.now();
        self.node(host).write(now, write).expect("there is room")
    }

    pub fn write_shared(&mut self, host: usize, write: SharedWrite<'_>) -> bruit::Stamp {
        let (now, wall_ms) = (self.now(), self.wall_ms());
        self.node(host).write_shared(now, SharedWrite { wall_ms, ..write }).expect("there is room")
    }

    /// Lets a millisecond pass.
    fn step(&mut self, buf: &mut [u8]) {
        self.bare.now += Span::millis(1);
        let (now, wall_ms, arriving) = (self.now(), self.wall_ms(), std::mem::take(&mut self.bare.flying));
        for number in self.bare.nodes.hosts() {
            let host = &mut self.hosts[number];
            for letter in arriving.iter().filter(|letter| letter.to == host.setup.addr) {
                host.traffic += letter.bytes.len();
                self.bare.deliver(letter);
            }
            let node = &mut self.bare.nodes[number];
            if node.poll_timeout().is_some_and(|at| at <= now) {
                node.tick(now);
            }
            if let Some((part, folder)) = node.poll_snapshot(now, wall_ms, buf).zip(host.folder.as_mut()) {
                match folder.write(part, buf) {
                    Ok(()) if part.is_last => node.snapshot_stored(now),
                    Ok(()) => {}
                    Err(error) => node.snapshot_failed(now, error.raw_os_error()),
                }
            }
            self.bare.drain(number);
            host.notices.extend(std::iter::from_fn(|| self.bare.nodes[number].poll_notice()));
        }
    }

    pub fn run_for(&mut self, span: Span) {
        let end = self.now() + span;
        self.run_until("the time has passed", span, |net| net.now() >= end);
    }

    /// Runs until a condition holds, and returns how long that took. Panics if it takes longer than `within`.
    pub fn run_until(&mut self, what: &str, within: Span, mut holds: impl FnMut(&mut Self) -> bool) -> Span {
        let (began, mut buf) = (self.now(), vec![0; 1 << 16]);
        while !holds(self) {
            assert!(self.now().since(began) < within, "{what}: not within {within:?}");
            self.step(&mut buf);
        }
        self.now().since(began)
    }

    /// Whether these hosts are ready, and are all the members that each of them sees.
    pub fn are_united(&mut self, hosts: &[usize]) -> bool {
        hosts.iter().all(|host| self.node(*host).is_ready() && self.node(*host).members_up() as usize == hosts.len())
    }
}
