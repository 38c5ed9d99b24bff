//! Runs the agent: starts a node, logs events, answers requests on the control socket, and leaves the cluster when it
//! is told to.
//!
//! The main thread waits for messages and makes the decisions. The node's loop has its own thread, and so have signals,
//! events, log lines and each control connection. All these threads are small and do not block each other. They share
//! the data in `Shared`.

pub mod address;
mod advertising;
#[cfg(target_os = "linux")]
mod announcements;
#[cfg(not(target_os = "linux"))]
#[path = "no_announcements.rs"]
mod announcements;
mod answers;
mod asker;
mod children;
mod connection;
mod departures;
mod event_program;
mod examine;
mod families;
mod folds;
mod gate;
mod http;
pub mod interfaces;
mod key_watch;
mod keyring;
mod leaving;
mod lines;
mod listeners;
mod load;
mod log;
mod monitor;
pub mod names;
mod partitions;
mod places;
mod reload;
mod removal;
mod resolver;
mod room;
mod seeds;
mod server;
mod signals;
mod socket;
mod standing;
mod state;
mod storage;
mod subscribers;
#[cfg(target_os = "linux")]
mod systemd;
#[cfg(not(target_os = "linux"))]
#[path = "no_systemd.rs"]
mod systemd;
mod tags;
mod throttle;
mod unread;

pub use http::{request as http_request, response as http_response};

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use bruit::net::{self, Delivery, Handle, Options, StartError};
use bruit::seal::Sealing;
use bruit::{Event, JoinRefusal, Notice, Params, Profile};
use bruit_config::{Origin, Resolved, Settings};
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output::count;
use serde_json::Value;

use crate::command::{Args, identity, params};
use crate::event::{self, Level};
use crate::notice;
use crate::runner;
use crate::sockets;
use advertising::Advertising;
use children::Children;
use departures::Departures;
use event_program::EventProgram;
use examine::Examiner;
use families::Families;
use gate::Gate;
use interfaces::Interfaces;
use key_watch::KeyWatch;
use keyring::Following;
use leaving::LeaveReply;
use listeners::Listeners;
use load::Loads;
use log::Log;
use monitor::Monitor;
use names::Names;
use partitions::Partitions;
use resolver::{Found, Resolver};
use room::Connections;
use seeds::Seeds;
use signals::Signal;
use socket::Sockets;
use standing::Standings;
use state::{Surveys, Watchers};
use subscribers::Subscribers;
use unread::Unread;

/// A message to the main thread.
enum Message {
    /// The operating system or a user asks the agent to do this.
    Signal(Signal),
    /// A client asks the agent to announce its departure, and to leave the cluster after `delay`. The main thread
    /// replies with the result and a token. The thread that serves the client drops the token after it has written the
    /// answer, and the agent does not exit before that.
    Leave { timeout: Option<Duration>, delay: Option<Duration>, reply: LeaveReply },
    /// The resolver has looked up the names of the seeds, which are the nodes to join through. Only an agent that has
    /// not started its node yet receives this message.
    Resolved(Found),
    /// A client asks the agent to read its key file again, and waits for the result.
    ReloadKeys(SyncSender<Result<(), Failure>>),
    /// The node emitted an event that the main thread may act on.
    Event(Event),
    /// The node's loop has ended.
    Ended(io::Result<()>),
}

/// The data that all threads of the agent share.
struct Shared {
    handle: Handle,
    profile: Profile,
    /// How many event loops work for the node.
    loops: usize,
    /// The size of the receive buffer that the settings ask for.
    recv_buffer: usize,
    /// The setting `limits.state_value`.
    value_max: u32,
    control: PathBuf,
    /// The address at which the agent answers HTTP requests, if it does.
    http: Option<SocketAddr>,
    monitor: Monitor,
    log: Log,
    subscribers: Subscribers,
    listeners: Listeners,
    watchers: Watchers,
    loads: Loads,
    examiner: Examiner,
    surveys: Surveys,
    /// Held while a counter is brought to a total, so that two clients do not both add the difference.
    totaling: Mutex<()>,
    standings: Standings,
    partitions: Partitions,
    departures: Departures,
    changing_tags: tags::Changing,
    /// Whether the node has a fence, which is valid while a majority of the voters answers the node.
    has_fence: bool,
    /// The keys with which the node encrypts its datagrams, and how it uses them. `None` if it was started without any.
    sealing: Mutex<Option<Sealing>>,
    /// The second label that the node accepts, while the cluster changes its label.
    accept_cluster: Mutex<Option<String>>,
    following: Following,
    connections: Arc<Connections>,
    unread: Unread,
    names: Names,
    seeds: Seeds,
    advertising: Advertising,
    families: Families,
    main: Sender<Message>,
    ended: Arc<AtomicBool>,
}

impl Shared {
    /// Returns the second label that the node accepts.
    fn accept_cluster(&self) -> Option<String> {
        self.accept_cluster.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the keys with which the node encrypts its datagrams, and how it uses them.
    fn sealing(&self) -> Option<Sealing> {
        self.sealing.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stores the new keys with which the node encrypts its datagrams.
    fn set_sealing(&self, sealing: Sealing) {
        *self.sealing.lock().unwrap_or_else(PoisonError::into_inner) = Some(sealing);
    }
}

/// Starts a thread of the agent. Its stack is small because no thread here needs more.
fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    Builder::new().name(name.to_owned()).stack_size(256 << 10).spawn(work)
}

fn no_thread(error: io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot start a thread: {error}"))
        .advise("check the limit on processes (`ulimit -u`)")
}

/// Runs the agent until it has left the cluster, is stopped, or cannot go on.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut resolved = args.resolve()?;
    let settings = &resolved.settings;
    settings.params()?;
    let log = Log::start(&settings.name, settings.log_format).map_err(no_thread)?;
    let (main, inbox) = channel();
    signals::listen(main.clone())?;
    let resolver = Resolver::of_system();
    let gate = Arc::new(Gate::new(settings, resolver.clone(), log.recent(), main.clone()));
    let listening = Listening::begin(&resolved, gate, &log)?;
    let waiting = (&*listening.gate, &resolver, &log);
    let Some(found) = reload::until_resolved(&args, &mut resolved.settings, waiting, (&main, &inbox))? else {
        return Ok(());
    };
    let agent = Agent::start(args, &resolved, (&found, resolver), listening, log, (main, inbox))?;
    for warning in &resolved.warnings {
        agent.log.say(Level::Warn, warning);
    }
    let log = agent.log.clone();
    let result = agent.supervise();
    log.flush(Duration::from_millis(500));
    result
}

struct Agent {
    args: Args,
    settings: Settings,
    shared: Arc<Shared>,
    log: Log,
    inbox: Receiver<Message>,
    // The program may ask the agent until it has ended, so this field is dropped before the next one.
    _program: Option<EventProgram>,
    _listening: Listening,
}

/// The control sockets and the HTTP address at which the agent answers. Dropping this value removes the files of the
/// sockets. The thread that accepts clients never ends by itself, so that thread cannot remove them.
struct Listening {
    sockets: Arc<Sockets>,
    http: Option<SocketAddr>,
    gate: Arc<Gate>,
    children: Arc<Mutex<Children>>,
}

impl Listening {
    /// Begins to accept clients. Their requests reach the node through `gate`.
    fn begin(resolved: &Resolved, gate: Arc<Gate>, log: &Log) -> Result<Self, Failure> {
        let settings = &resolved.settings;
        let paths = settings.control.clone().map_or_else(|| sockets::default_paths(&settings.name), |path| vec![path]);
        let sockets = Arc::new(Sockets::claim(paths, resolved.origin("control"), log)?);
        let mut listening =
            Self { sockets: Arc::clone(&sockets), http: None, gate: Arc::clone(&gate), children: Arc::default() };
        children::reap_orphans(&listening.children).map_err(no_thread)?;
        if let Some(addr) = settings.http {
            let (listener, gate, log) = (http::listen(addr.0)?, Arc::clone(&gate), log.clone());
            listening.http = listener.local_addr().ok();
            thread("http", move || http::serve(&listener, gate, &log)).map_err(no_thread)?;
        }
        systemd::start(&gate).map_err(no_thread)?;
        let log = log.clone();
        thread("accept", move || server::serve(&sockets, &gate, &log)).map_err(no_thread)?;
        Ok(listening)
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.sockets.close();
    }
}

impl Agent {
    fn start(
        args: Args,
        resolved: &Resolved,
        (found, resolver): (&Found, Resolver),
        listening: Listening,
        log: Log,
        (main, inbox): (Sender<Message>, Receiver<Message>),
    ) -> Result<Self, Failure> {
        listening.gate.start();
        let mut settings = resolved.settings.clone();
        if matches!(resolved.origin("bind"), Origin::Default) {
            let port = settings.bind.port();
            settings.bind = address::choose_bind(&Interfaces::now(), port, settings.advertise, &found.addrs);
        }
        let advertised = address::choose(&Interfaces::now(), settings.bind, settings.advertise, &found.addrs);
        let addrs = seeds::usable(&found.addrs, &settings, advertised.addr, &log);
        let ended = Arc::new(AtomicBool::new(false));
        let params = params(&room::with_own_needs(&settings))?;
        let sealing = params.sealing().cloned();
        let handle = start_node(&settings, params, (advertised.addr, &addrs), &main, &ended)?;
        let (seeds, orders) = Seeds::new(resolver, &settings);
        let shared = Arc::new(Shared {
            handle,
            seeds,
            advertising: Advertising::new(&settings, &advertised, &found.addrs),
            families: Families::default(),
            profile: settings.profile,
            loops: settings.loops.count(),
            recv_buffer: settings.net.recv_buffer,
            value_max: settings.limits.state_value,
            control: listening.sockets.path(),
            http: listening.http,
            monitor: Monitor::new(&settings),
            log: log.clone(),
            subscribers: Subscribers::default(),
            listeners: Listeners::new(settings.limits.topics),
            watchers: Watchers::new(settings.limits.watches),
            loads: Loads::default(),
            examiner: Examiner::new(&settings),
            surveys: Surveys::default(),
            totaling: Mutex::default(),
            standings: Standings::new(&settings),
            partitions: Partitions::default(),
            departures: Departures::default(),
            changing_tags: tags::Changing::default(),
            has_fence: settings.fence_ttl.is_some(),
            following: Following::new(settings.key_file.as_deref(), sealing.as_ref()),
            sealing: Mutex::new(sealing),
            accept_cluster: Mutex::new(settings.accept_cluster.clone()),
            connections: Arc::clone(&listening.gate.connections),
            unread: Unread::default(),
            names: Names::default(),
            main,
            ended,
        });
        log_start(&log, &shared, &settings);
        if settings.key_file.is_none() && !settings.bind.ip().is_loopback() {
            log.say(Level::Warn, &unsealed(settings.bind));
        }
        if advertised.is_makeshift {
            log.say(Level::Warn, &without_network(&Interfaces::now(), advertised.addr));
        }

        let start = |command| EventProgram::start(command, &shared, Arc::clone(&listening.children));
        let program = settings.on_event.clone().map(start).transpose().map_err(no_thread)?;
        listening.gate.open(Arc::clone(&shared));
        let (heard, to) = (Arc::clone(&shared), log.clone());
        thread("events", move || hear(&heard, &to)).map_err(no_thread)?;
        let (noticed, to) = (Arc::clone(&shared), log.clone());
        thread("notices", move || log_notices(&noticed, &to)).map_err(no_thread)?;
        let changed = Arc::clone(&shared);
        thread("changes", move || state::tell_changes(&changed)).map_err(no_thread)?;
        keyring::start(&shared, join_patience(&settings), &log).map_err(no_thread)?;
        let listened = Arc::clone(&shared);
        thread("rumors", move || listen(&listened)).map_err(no_thread)?;
        seeds::keep_resolving(&settings, (found, &addrs), orders, &shared, &log)?;
        advertising::follow(&shared, &log).map_err(no_thread)?;
        // A reload compares with the configured address, not with the chosen one.
        settings.bind = resolved.settings.bind;
        Ok(Self { args, settings, shared, log, inbox, _program: program, _listening: listening })
    }

    /// Handles messages until the agent ends.
    fn supervise(mut self) -> Result<(), Failure> {
        let mut give_up = self.settings.join_once.then(|| Instant::now() + join_patience(&self.settings));
        let mut keys = KeyWatch::new(&self);
        let result = loop {
            let message = match give_up.into_iter().chain(keys.due()).min() {
                None => self.inbox.recv().map_err(|_| RecvTimeoutError::Disconnected),
                Some(at) => self.inbox.recv_timeout(at.saturating_duration_since(Instant::now())),
            };
            keys.look(&self);
            match message {
                Ok(Message::Signal(Signal::Reload)) => reload::reload(&mut self),
                Ok(Message::ReloadKeys(reply)) => {
                    // Ignore an error: the client has gone.
                    let _ = reply.try_send(reload::reload_key_file(&self));
                }
                Ok(Message::Signal(Signal::End)) => break self.terminate(),
                Ok(Message::Leave { timeout, delay, reply }) => break self.leave_asked(timeout, delay, &reply),
                Ok(Message::Event(Event::Joined { .. })) => {
                    give_up = None;
                    systemd::joined();
                }
                Ok(Message::Event(Event::JoinRefused { reason, by })) if give_up.is_some() => {
                    break Err(refused(reason, by));
                }
                Ok(Message::Event(Event::NameConflict { kept: false, theirs, .. })) if give_up.is_some() => {
                    break Err(name_lost(theirs));
                }
                Ok(Message::Event(_) | Message::Resolved(_)) => {}
                Ok(Message::Ended(result)) => break Err(loop_ended(&result)),
                Err(RecvTimeoutError::Timeout) if give_up.is_none_or(|at| Instant::now() < at) => {}
                Err(RecvTimeoutError::Timeout) => break Err(not_joined(&self.settings)),
                Err(RecvTimeoutError::Disconnected) => break Err(Failure::new(Code::Failed, "all threads have ended")),
            }
        };
        self.stop();
        result
    }

    fn stop(&self) {
        self.shared.handle.stop();
        // Do not wait longer: the process ends in any case, and the kernel then closes everything that is still open.
        let _ = self.shared.handle.wait_stopped(Duration::from_millis(500));
        self.wait_for_last_snapshot();
    }
}

fn start_node(
    settings: &Settings,
    params: Params,
    (addr, seeds): (SocketAddr, &[SocketAddr]),
    main: &Sender<Message>,
    ended: &Arc<AtomicBool>,
) -> Result<Handle, Failure> {
    let tags = crate::command::tags(settings);
    let identity = identity(settings, &tags, addr, net::fresh_boot().map_err(not_started)?)?;
    let options = Options { bind: settings.bind, ..settings.net.clone() };
    let (ended, main) = (Arc::clone(ended), main.clone());
    let at_end = move |result| {
        ended.store(true, Ordering::Relaxed);
        // Ignore an error: if the main thread has ended already, the process ends anyway.
        let _ = main.send(Message::Ended(result));
    };
    let loops = if settings.pin_loops { settings.loops.pinned() } else { settings.loops };
    runner::start(loops, params, &identity, seeds, (&options, settings.data_dir()), at_end).map_err(not_started)
}

fn not_started(error: StartError) -> Failure {
    match error {
        StartError::Config(error) => bruit_config::invalid(&error),
        StartError::FamiliesDiffer { .. } => Failure::new(Code::Invalid, error),
        StartError::PortTaken(_)
        | StartError::NoPermission(_)
        | StartError::NotOurAddress(_)
        | StartError::Os { .. } => Failure::new(Code::Failed, format_args!("cannot start: {error}")),
    }
}

/// Returns the warning that this host has only a loopback address to advertise.
fn without_network(host: &Interfaces, addr: SocketAddr) -> String {
    if addr.is_ipv4() {
        let missing = if host.outward(true).is_some() { "IPv4 address" } else { "network" };
        return format!(
            "this host has no {missing} yet, so the agent advertises {addr} until there is one; if the network has \
             only IPv6, use --bind [::]"
        );
    }
    format!("this host has no network yet, so the agent advertises {addr} until there is one")
}

/// Returns the warning that strangers can take part in the cluster, because its datagrams are not encrypted.
fn unsealed(bind: SocketAddr) -> String {
    format!(
        "datagrams are not encrypted: whoever can send UDP to {bind} can change the members and the data of this cluster; \
         on a network that others use too, give all agents a --key-file (`bruit keygen FILE` makes one)"
    )
}

fn log_start(log: &Log, shared: &Shared, settings: &Settings) {
    let handle = &shared.handle;
    let mut fields = vec![
        ("name", handle.name().to_string().into()),
        ("id", handle.id().to_string().into()),
        ("boot_id", handle.boot().to_string().into()),
        ("cluster", settings.cluster.clone().into()),
        ("addr", handle.addr().to_string().into()),
        ("bind", handle.local_addr().to_string().into()),
        ("control", shared.control.display().to_string().into()),
        ("profile", settings.profile.name().into()),
        ("pid", std::process::id().into()),
        ("version", env!("CARGO_PKG_VERSION").into()),
    ];
    let control = shared.control.display();
    let mut sentence =
        format!("{} at {}, cluster {}, control {control}", handle.name(), handle.addr(), settings.cluster);
    if let Some(http) = shared.http {
        fields.push(("http", http.to_string().into()));
        sentence += &format!(", page http://{http}/");
    }
    if let Some(storage) = handle.storage() {
        fields.push(("data_dir", storage.dir.display().to_string().into()));
        fields.push(("restored_entries", storage.restored_keys.into()));
        sentence +=
            &format!(", data folder {} ({} restored)", storage.dir.display(), count(storage.restored_keys, "write"));
    }
    log.event(Level::Info, "started", fields, &sentence);
}

/// Takes events from the node as they come, logs them, and passes them to subscribers and to the main thread.
fn hear(shared: &Shared, log: &Log) {
    let mut count_at: Option<Instant> = None;
    loop {
        let due = count_at.into_iter().chain(shared.partitions.due()).min();
        let patience = due.map_or(Duration::from_secs(60), |at| at.saturating_duration_since(Instant::now()));
        let event = shared.handle.next_event(patience);
        shared.partitions.report(shared, log);
        if count_at.is_some_and(|at| at <= Instant::now()) {
            shared.standings.report(&shared.handle, &shared.subscribers, log);
            count_at = shared.standings.count_again();
        }
        let Some(event) = event else {
            if shared.ended.load(Ordering::Relaxed) {
                return;
            }
            continue;
        };
        // Send the event to subscribers before it is logged. Otherwise a client that sees the event in the log, and
        // then subscribes, would receive the same event again.
        let several = if let Event::Resync { lost } = event { lost } else { 1 };
        let is_of_zone = shared.partitions.note(&event, &shared.handle);
        shared.subscribers.tell(several, || {
            let mark = is_of_zone.then(|| ("unreachable", Value::from(matches!(event, Event::Failed(_)))));
            subscribers::document(event.name(), event::fields(&event).into_iter().chain(mark).collect())
        });
        shared.watchers.hear(&event);
        if !is_of_zone {
            shared.monitor.note(&event);
            let (level, sentence) = event::sentence(&event);
            log.event(level, event.name(), event::fields(&event), &sentence);
        }
        count_at = count_at.into_iter().chain(shared.standings.count_after(&event)).min();
        if let Event::Up(member) = &event {
            shared.families.note_up(member.addr, &shared.handle, log);
        }
        // The set of members that have announced their departure can change without a reported change of a key: when
        // this node joins and copies all keys, and when a member that has made an announcement is gone.
        let has_announced = |id| shared.departures.announced().contains(id);
        if match &event {
            Event::Joined { .. } => true,
            Event::Up(member) | Event::Left(member) | Event::Failed(member) => has_announced(&member.id),
            _ => false,
        } {
            departures::look(shared, log);
        }
        if matches!(event, Event::Joined { .. }) {
            shared.following.wake(true);
        }
        if matches!(event, Event::Failed(_) | Event::Left(_)) {
            shared.seeds.member_gone();
        }
        if shared.main.send(Message::Event(event)).is_err() {
            return;
        }
    }
}

/// Takes notices from the node until the agent ends. Each notice is sent to subscribers and written to the log. If a
/// notice says that members cannot reach the node, the advertised address may be changed.
fn log_notices(shared: &Shared, log: &Log) {
    while !shared.ended.load(Ordering::Relaxed) {
        let due = shared.partitions.due().map(|at| at.saturating_duration_since(Instant::now()));
        let notice = shared.handle.next_notice(due.unwrap_or(Duration::from_secs(60)));
        shared.partitions.report(shared, log);
        if let Some(notice) = notice {
            let (mut fields, mut sentence) = (notice::fields(&notice), notice::sentence(&notice));
            if notice == Notice::TagsChanged {
                let tags = tags::present(&shared.handle);
                sentence = format!("this node now has the tags {}", tags::text(&tags));
                fields
                    .push(("tags", tags.into_iter().map(|(key, value)| (key, Value::from(value))).collect::<Value>()));
            }
            shared.subscribers.tell(1, || subscribers::document(notice.name(), fields.clone()));
            log.event(notice.severity(), notice.name(), fields, &sentence);
            shared.monitor.note_notice(&notice, &shared.handle);
            shared.advertising.heed(&notice, shared, log);
            if matches!(notice, Notice::KeyAdopted { .. }) {
                shared.following.wake(false);
            }
            if matches!(notice, Notice::ZoneUnreachable { .. } | Notice::ZoneReachable { .. } | Notice::TagsChanged) {
                shared.standings.report(&shared.handle, &shared.subscribers, log);
            }
            if let Notice::ZoneReachable { after, .. } = notice {
                shared.partitions.zone_is_back(after.into());
            }
        }
    }
}

/// Takes rumors from the node as they come, and passes them to the listeners.
fn listen(shared: &Shared) {
    loop {
        match shared.handle.next_rumor(Duration::from_secs(60)) {
            Some(delivery) => {
                match &delivery {
                    Delivery::Rumor(rumor) => shared.names.look_for(rumor.id.origin, &shared.handle),
                    Delivery::Lost { origin, .. } | Delivery::Reread { origin, .. } => {
                        shared.names.look_for(*origin, &shared.handle);
                    }
                    Delivery::Resync { .. } => {}
                }
                shared.loads.count(&delivery);
                shared.listeners.tell(&delivery, &shared.names);
            }
            None if shared.ended.load(Ordering::Relaxed) => return,
            None => {}
        }
    }
}

/// Returns how long an agent with `join_once` tries to join before it gives up. This is long enough for two nodes that
/// start a new cluster at the same time to discover each other, even if some of their messages are lost.
fn join_patience(settings: &Settings) -> Duration {
    settings.protocol.cold_start_wait * 2 + settings.protocol.hello_interval * 10
}

fn not_joined(settings: &Settings) -> Failure {
    let patience = humantime::format_duration(join_patience(settings));
    Failure::new(Code::Unreachable, format_args!("not joined within {patience} through {}", settings.join.join(", ")))
        .advise("check that a node of the same cluster label runs there and that UDP passes in both directions")
}

fn refused(reason: JoinRefusal, by: SocketAddr) -> Failure {
    Failure::new(Code::Failed, event::sentence(&Event::JoinRefused { reason, by }).1)
}

fn name_lost(theirs: SocketAddr) -> Failure {
    Failure::new(Code::Failed, format_args!("an older node at {theirs} has this name"))
        .advise("give this one another --name")
}

fn loop_ended(result: &io::Result<()>) -> Failure {
    let why = result.as_ref().err().map_or_else(|| "it gave no reason".to_owned(), ToString::to_string);
    Failure::new(Code::Failed, format_args!("the node's loop has ended: {why}"))
}
