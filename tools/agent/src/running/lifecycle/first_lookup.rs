//! Waits until a seed has an address, before the node starts.

use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use bruit::internals::net::seeds::{ANSWER_WITHIN, Failures, Found, PAUSE_MAX, PAUSE_MIN, Resolver};

use super::args::Args;
use super::reload::reload_seeds;
use crate::config::Settings;
use crate::protocol::event::Level;
use crate::running::inbox::{Message, Signal};
use crate::running::log::Log;
use crate::running::network::seeds;
use crate::running::server::gate::Gate;
use crate::running::threads::{no_thread, thread};
use crate::terminal::failure::{Code, Failure};

/// Waits for `join_delay` and until a seed has an address. Returns `None` if the agent is told to end before that. A reload
/// during this time changes the seeds at once, and the other settings when the node has started.
pub fn until_resolved(
    args: &Args,
    settings: &mut Settings,
    (gate, resolver, log): (&Gate, &Resolver, &Log),
    (main, inbox): (&Sender<Message>, &Receiver<Message>),
) -> Result<Option<Found>, Failure> {
    let mut was_reloaded = false;
    if gate.delay_left().is_some() {
        let delay = humantime::format_duration(settings.join_delay);
        log.say(Level::Info, &format!("looking up the seeds in {delay}, because of join_delay"));
    }
    loop {
        let outcome = match gate.delay_left().and_then(|left| inbox.recv_timeout(left).ok()) {
            Some(request @ (Message::Signal(_) | Message::Reload(_))) => Err(request),
            Some(Message::Leave { .. }) => return Ok(None),
            Some(_) => continue,
            None => first(settings, resolver, log, (main, inbox))?,
        };
        match outcome {
            Ok(found) => {
                if was_reloaded {
                    // This cannot fail, because the caller has the receiver.
                    let _ = main.send(Message::Signal(Signal::Reload));
                }
                return Ok(Some(found));
            }
            Err(Message::Signal(Signal::End)) => return Ok(None),
            Err(request) => {
                let reloaded = reload_seeds(args, settings, gate, log);
                was_reloaded |= reloaded.is_ok();
                if let Message::Reload(reply) = request {
                    // Ignore an error: the client has gone.
                    let _ = reply.try_send(reloaded);
                }
            }
        }
    }
}

/// Resolves the seeds again and again until at least one has an address. The node starts only after that, because
/// without any seed address it would found a cluster of its own. A node with a stored snapshot does not wait, since it
/// knows the addresses of members. Returns a signal or a request to reload that arrives meanwhile.
///
/// # Errors
/// [`Code::Unreachable`] if `join_once` is set and no seed gets an address in time. [`Code::Invalid`] if none of the
/// configured seeds can be parsed.
fn first(
    settings: &Settings,
    resolver: &Resolver,
    log: &Log,
    (main, inbox): (&Sender<Message>, &Receiver<Message>),
) -> Result<Result<Found, Message>, Failure> {
    let seeds = seeds::of(settings);
    if settings.join.is_empty() {
        return Ok(Ok(Found::default()));
    }
    seeds::check(settings)?;
    let began = Instant::now();
    let mut logged = Failures::default();
    let mut pause = PAUSE_MIN;
    loop {
        let (asked, of, to) = (seeds.clone(), resolver.clone(), main.clone());
        // Ignore an error: sending fails only when the process ends, because then the main thread no longer receives.
        let work = move || drop(to.send(Message::Resolved(of.resolve(&asked, ANSWER_WITHIN))));
        thread("seeds", work).map_err(no_thread)?;
        let found = loop {
            match inbox.recv() {
                Ok(Message::Resolved(found)) => break found,
                Ok(request @ (Message::Signal(_) | Message::Reload(_))) => return Ok(Err(request)),
                Ok(Message::Leave { .. }) | Err(_) => return Ok(Err(Message::Signal(Signal::End))),
                Ok(_) => {}
            }
        };
        logged.report_new(&found, |seed, why| seeds::log_failure(log, seed, why));
        if !found.addrs.is_empty() || has_snapshot(settings) {
            return Ok(Ok(found));
        }
        let is_over = found.waiting.is_empty() || began.elapsed() >= join_patience(settings);
        if settings.join_once && is_over {
            let names = settings.join.join(", ");
            return Err(Failure::new(Code::Unreachable, format_args!("no address for {names}"))
                .advise("check the names, and whether this host's resolver answers"));
        }
        log.say(Level::Warn, &format!("no seed has an address; trying again in {} s", pause.as_secs()));
        match inbox.recv_timeout(pause) {
            Ok(request @ (Message::Signal(_) | Message::Reload(_))) => return Ok(Err(request)),
            Ok(_) | Err(_) => pause = (pause * 2).min(PAUSE_MAX),
        }
    }
}

/// Whether the data folder has a snapshot. A node with one can find its cluster without a seed.
fn has_snapshot(settings: &Settings) -> bool {
    settings.data_dir().is_some_and(|dir| bruit::folder::FILES.iter().any(|name| dir.join(name).exists()))
}

/// Returns how long an agent with `join_once` tries to join before it gives up. This is long enough for two nodes that
/// start a new cluster at the same time to discover each other, even if some of their messages are lost.
pub fn join_patience(settings: &Settings) -> Duration {
    settings.protocol.cold_start_wait * 2 + settings.protocol.hello_interval * 10
}
