//! Starts the node, puts the parts of the agent together, and starts their threads.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use bruit::Params;
use bruit::folder::FolderError;
use bruit::internals::net::fresh_boot;
use bruit::internals::net::seeds::{Found, Resolver, Seeds};
use bruit::net::{Options, StartError};

use super::agent::Agent;
use super::args::Args;
use super::default_folder;
use super::listening::Listening;
use super::node_settings::{self, identity, params};
use super::runner;
use crate::config::{Origin, Resolved, Settings};
use crate::protocol::event::Level;
use crate::protocol::names::Names;
use crate::running::clients::quotas::CONNECTIONS_MAX;
use crate::running::clients::rumor_subscriptions::{OWN_TOPICS, RumorSubscriptions};
use crate::running::clients::unread::Unread;
use crate::running::context::Context;
use crate::running::dispatch::{changes, events};
use crate::running::encryption::following::{self, Following};
use crate::running::examine::examiner::Examiner;
use crate::running::inbox::Message;
use crate::running::links::Links;
use crate::running::load::Loads;
use crate::running::log::Log;
use crate::running::membership::partitions::Partitions;
use crate::running::membership::standing::Standings;
use crate::running::membership::tags;
use crate::running::monitor::history::Monitor;
use crate::running::network::address;
use crate::running::network::advertising::{self, Advertising};
use crate::running::network::families::Families;
use crate::running::network::interfaces::Interfaces;
use crate::running::network::seeds;
use crate::running::page::Page;
use crate::running::responder;
use crate::running::shared::Shared;
use crate::running::state::replica::Replica;
use crate::running::state::watchers::Watchers;
use crate::running::system::children::Children;
use crate::running::system::event_program::EventProgram;
use crate::running::threads::{no_thread, thread};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output::count;

impl Agent {
    /// Starts the node, and lets the requests of clients through to it. `found` has the addresses of the seeds.
    pub fn start(
        args: Args,
        resolved: &Resolved,
        (found, resolver): (&Found, Resolver),
        (listening, children): (Listening, Arc<Mutex<Children>>),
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
        let params = params(&with_own_needs(&settings))?;
        let cx = start_node(&settings, params, (advertised.addr, &addrs), &main, &log)?;
        let (seeds, orders) = Seeds::new(resolver, seeds::of(&settings));
        let advertising = Advertising::new(&settings, &advertised, &found.addrs);
        let shared = Arc::new(assemble(cx, &settings, (seeds, advertising), &listening, main));
        log_start(&log, &shared, &settings);
        if settings.unsealed && !settings.bind.ip().is_loopback() {
            log.say(Level::Warn, &unsealed(settings.bind));
        }
        if advertised.is_makeshift {
            log.say(Level::Warn, &without_network(&Interfaces::now(), advertised.addr));
        }

        let start = |command| EventProgram::start(command, &shared, children);
        let program = settings.on_event.clone().map(start).transpose().map_err(no_thread)?;
        following::start(&shared.following)?;
        let responder = responder::start(&shared).map_err(no_thread)?;
        listening.gate.open(Arc::clone(&shared));
        start_dispatch(&shared, &listening.gate.monitor, &mut Vec::new()).map_err(no_thread)?;
        seeds::keep_resolving(&settings, (found, &addrs), orders, (&shared.seeds, &shared.advertising), &shared.cx)?;
        advertising::follow(&shared.advertising, &shared.cx).map_err(no_thread)?;
        // A reload compares with the configured address, not with the chosen one.
        settings.bind = resolved.settings.bind;
        Ok(Self {
            args,
            settings,
            default_folders: None,
            shared,
            log,
            inbox,
            _responder: responder,
            _program: program,
            _listening: listening,
        })
    }
}

/// Returns the settings of the node: those of the user, with room for the agent's own topics.
fn with_own_needs(settings: &Settings) -> Settings {
    // Each client needs a connection, so clients cannot exhaust a limit far above the number of connections. Such a
    // limit is not raised, since it may be the highest valid one.
    let raised = |limit: u32, own| if limit as usize > 2 * CONNECTIONS_MAX { limit } else { limit + own };
    let mut settings = settings.clone();
    settings.limits.topics = raised(settings.limits.topics, OWN_TOPICS);
    settings
}

/// Creates the parts of the agent around its running node.
pub(super) fn assemble(
    cx: Context,
    settings: &Settings,
    (seeds, advertising): (Seeds, Advertising),
    listening: &Listening,
    main: Sender<Message>,
) -> Shared {
    let standings = Arc::new(Standings::new(&cx.handle, settings));
    let replica = Replica {
        is_ending: false.into(),
        handle: cx.handle.clone(),
        log: cx.log.clone(),
        standings: Arc::clone(&standings),
        surveys: Arc::default(),
        watchers: Watchers::new(&cx, settings.limits.watches),
        unread: Unread::default(),
        bindings: Default::default(),
    };
    Shared {
        profile: settings.profile,
        loops: settings.loops.count(),
        recv_buffer: settings.net.recv_buffer,
        value_max: settings.limits.state_value,
        has_fence: settings.fence_ttl.is_some(),
        metrics: bruit::net::Metrics::new(&cx.handle),
        accept_cluster: Mutex::new(settings.accept_cluster.clone()),
        control: listening.sockets.path(),
        http: listening.http,
        connections: Arc::clone(&listening.gate.connections),
        names: Names::default(),
        seeds: Arc::new(seeds),
        advertising: Arc::new(advertising),
        families: Families::default(),
        partitions: Partitions::default(),
        failures: Arc::default(),
        tags: tags::Editor::new(&cx.handle),
        following: Arc::new(Following::new(&cx, settings.key_file.as_deref())),
        loads: Arc::new(Loads::new(&cx)),
        examiner: Arc::new(Examiner::new(&cx, settings)),
        links: Arc::new(Links::new(&cx, settings)),
        page: Page::new(listening.http.is_some(), settings.http_values),
        subscriptions: RumorSubscriptions::new(settings.limits.topics, settings.subscriber_buffer),
        standings,
        replica,
        main,
        cx,
    }
}

/// Starts one thread for each queue of the node, and adds it to `threads`. They end when [`Context::has_ended`].
pub(super) fn start_dispatch(
    shared: &Arc<Shared>,
    monitor: &Arc<Monitor>,
    threads: &mut Vec<JoinHandle<()>>,
) -> io::Result<()> {
    let mut start = |name, work: fn(&Shared, &Monitor)| {
        let (shared, monitor) = (Arc::clone(shared), Arc::clone(monitor));
        thread(name, move || work(&shared, &monitor)).map(|thread| threads.push(thread))
    };
    start("events", events::events)?;
    start("notices", events::notices)?;
    start("changes", changes::changes)
}

fn start_node(
    settings: &Settings,
    params: Params,
    (addr, seeds): (SocketAddr, &[SocketAddr]),
    main: &Sender<Message>,
    log: &Log,
) -> Result<Context, Failure> {
    let tags = node_settings::tags(settings);
    let identity = identity(settings, &tags, addr, fresh_boot().map_err(not_started)?)?;
    let options = Options { bind: settings.bind, ..settings.net.clone() };
    let ended = Arc::new(AtomicBool::new(false));
    let (flag, main) = (Arc::clone(&ended), main.clone());
    let at_end = move |result| {
        flag.store(true, Ordering::Relaxed);
        // Ignore an error: if the main thread has ended already, the process ends anyway.
        let _ = main.send(Message::Ended(result));
    };
    let loops = if settings.pin_loops { settings.loops.pinned() } else { settings.loops };
    let started = runner::start(
        (loops, settings.scheduling()),
        params,
        &identity,
        seeds,
        (&options, settings.dscp, settings.data_dir()),
        at_end,
    );
    let handle = started.map_err(not_started)?;
    Ok(Context { handle, log: log.clone(), subscribers: Arc::default(), ended, tap: None })
}

fn not_started(error: StartError) -> Failure {
    if matches!(error.folder_error(), Some(FolderError::InUse | FolderError::Io(_))) {
        return Failure::new(Code::Failed, format_args!("cannot start: {error}")).advise(default_folder::ADVICE);
    }
    match error {
        StartError::Config(error) => crate::config::invalid(&error),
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
         on a network that others use too, run all agents without --unsealed, and with copies of one key file"
    )
}

fn log_start(log: &Log, shared: &Shared, settings: &Settings) {
    let handle = &shared.cx.handle;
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
    if let Some(path) = &settings.key_file {
        fields.push(("key_file", path.display().to_string().into()));
        sentence += &format!(", key {}", path.display());
    }
    if let Some(storage) = handle.storage() {
        fields.push(("data_dir", storage.dir.display().to_string().into()));
        fields.push(("restored_entries", storage.restored_keys.into()));
        sentence +=
            &format!(", data folder {} ({} restored)", storage.dir.display(), count(storage.restored_keys, "write"));
    }
    log.event(Level::Info, "started", fields, &sentence);
}
