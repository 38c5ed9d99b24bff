//! Tells clients and the log whether this agent sees a majority of the voters that its configuration declares.

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bruit::internals::SeenVoters;
use bruit::internals::net::SetVotersError;
use bruit::net::{Handle, Member, Surveyed};
use bruit::wire::State;
use bruit::{Event, NodeId, Phase, Standing, Voters};

use crate::config::{MinorityWrites, Settings};
use crate::protocol::event::Level;
use crate::protocol::view;
use crate::running::context::Context;
use crate::running::convert;
use crate::running::threads::locked;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// The time between a change of the membership and the next count of the voters. Several changes that come together
/// cause only one count.
const COUNT_AFTER: Duration = Duration::from_millis(50);
/// The time between two counts. No event reports that the agent is cut off, or that the agreed list of voters has
/// changed.
const COUNT_EVERY: Duration = Duration::from_secs(1);

/// The voters that the configuration declares, and whether this agent saw a majority of them when it last reported
/// that.
#[derive(Debug)]
pub struct Standings {
    handle: Handle,
    minority_writes: MinorityWrites,
    /// If this agent has heard from no member for this time, and suspects all of them, it counts as cut off.
    cut_off_after: Duration,
    reported: Mutex<Option<Standing>>,
    has_warned: AtomicBool,
}

/// The voters among the members that an agent sees. `set --wait` counts only these.
#[derive(Debug)]
pub struct Electorate {
    declared: u32,
    ids: HashSet<NodeId>,
    /// The count by seats, while that is a minority. Voters without a seat do not stand in for the missing ones.
    minority: Option<SeenVoters>,
}

impl Standings {
    /// Creates the state of a node that runs with these settings.
    pub fn new(handle: &Handle, settings: &Settings) -> Self {
        Self {
            handle: handle.clone(),
            minority_writes: settings.minority_writes,
            cut_off_after: settings.protocol.pause_to_forgive + 2 * settings.protocol.probe_interval,
            reported: Mutex::new(None),
            has_warned: AtomicBool::new(false),
        }
    }

    fn voters(&self) -> Option<Voters> {
        self.handle.setup().voters
    }

    /// Returns the number of voters that the configuration declares, or 0.
    pub fn declared(&self) -> u32 {
        self.voters().map_or(0, |voters| voters.count())
    }

    /// Gives the node other voters.
    pub fn declare(&self, handle: &Handle, voters: Voters) -> Result<(), Failure> {
        handle.set_voters(voters).map_err(|error| match error {
            SetVotersError::Command(error) => convert::refused(error),
            error => Failure::new(Code::Failed, error),
        })?;
        self.has_warned.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the node's count of the voters, or `None` if the configuration declares none. An agent that is cut off
    /// sees only itself.
    pub fn seen(&self, handle: &Handle) -> Option<SeenVoters> {
        let (seen, voters, members) = (handle.seen_voters()?, self.voters()?, handle.members());
        if !self.is_cut_off(handle, &members) {
            return Some(seen);
        }
        let votes = members.iter().any(|member| member.is_self && voters.include(tags(&member.tags)));
        Some(SeenVoters { up: seen.up.min(votes.into()), ..seen })
    }

    /// Returns whether the agent sees a majority of the voters, and how many it sees, in the form that the JSON documents
    /// have.
    pub fn described(&self, seen: Option<SeenVoters>) -> (String, Option<view::Voters>) {
        let standing = seen.map_or(Standing::Undeclared, |seen| seen.standing());
        (standing.name().to_owned(), seen.map(|seen| self.numbers(seen)))
    }

    fn numbers(&self, seen: SeenVoters) -> view::Voters {
        let (voters, members) = (self.voters(), self.handle.members());
        let is_voter = |member: &&Member| voters.as_ref().is_some_and(|voters| voters.include(tags(&member.tags)));
        // A suspected member may have failed, and an agent that joins has counted nobody yet.
        let running = members.iter().filter(|member| member.state == State::Alive).filter(is_voter).count() as u32;
        let without_seat = if self.handle.phase() == Phase::Joined { running.saturating_sub(seen.up) } else { 0 };
        view::Voters { up: seen.up, known: seen.known, declared: self.declared(), without_seat }
    }

    /// Returns whether this agent seems to be cut off from all other members. Such an agent takes much longer than
    /// others to declare a member dead, because nobody confirms its suspicions.
    fn is_cut_off(&self, handle: &Handle, members: &[Member]) -> bool {
        let mut others = members.iter().filter(|member| !member.is_self && member.state.is_up()).peekable();
        others.peek().is_some()
            && others.all(|member| member.state == State::Suspect)
            && handle.last_heard().iter().all(|(_, since)| *since > self.cut_off_after)
    }

    /// Returns the voters that this agent sees, or `None` if its configuration declares no voters.
    pub fn electorate(&self, handle: &Handle) -> Option<Electorate> {
        let voters = self.voters()?;
        let members = handle.members();
        let ids = members.iter().filter(|member| voters.include(tags(&member.tags))).map(|member| member.id).collect();
        let minority = handle.seen_voters().filter(|seen| seen.standing() == Standing::Minority);
        Some(Electorate { declared: voters.count(), ids, minority })
    }

    /// Returns when to count the voters again after an event, if the event can change their number.
    pub fn count_after(&self, event: &Event) -> Option<Instant> {
        let is_change = matches!(
            event,
            Event::Joined { .. }
                | Event::Up(_)
                | Event::Suspected(_)
                | Event::Refuted(_)
                | Event::Failed(_)
                | Event::Left(_)
                | Event::Forgotten(_)
                | Event::Resync { .. }
        );
        (is_change && self.declared() > 0).then(|| Instant::now() + COUNT_AFTER)
    }

    /// Returns when to count the voters again after a count.
    pub fn count_again(&self) -> Option<Instant> {
        (self.declared() > 0).then(|| Instant::now() + COUNT_EVERY)
    }

    /// Counts the voters. If the agent has gained or lost sight of the majority, reports this to subscribers and in the
    /// log.
    pub fn report(&self, cx: &Context) {
        let Some(seen) = self.seen(&cx.handle) else { return };
        let (standing, declared) = (seen.standing(), self.declared());
        if seen.up > declared && !self.has_warned.swap(true, Ordering::Relaxed) {
            let up = output::count(seen.up as usize, "voter");
            let advice = "unless some are about to leave, raise voters at every agent";
            cx.log.say(Level::Warn, &format!("{up} are up, but only {declared} are declared; {advice}"));
        }
        let mut reported = locked(&self.reported);
        if reported.replace(standing) == Some(standing) {
            return;
        }
        let fields = vec![
            ("standing", standing.name().into()),
            ("voters_up", seen.up.into()),
            ("voters_known", seen.known.into()),
            ("voters", declared.into()),
        ];
        let level = match standing {
            Standing::Majority | Standing::Undeclared => Level::Info,
            Standing::Minority => Level::Warn,
        };
        let numbers = self.numbers(seen);
        let sentence = match numbers.lost_seats().filter(|_| standing == Standing::Minority) {
            Some(remedy) => format!("{}, a minority: {remedy}", numbers.seen()),
            None => seen.to_string(),
        };
        cx.report(level, "standing", fields, &sentence);
    }

    /// Refuses a write of a shared key if this agent is in the minority, and its settings forbid such writes.
    pub fn permit_write(&self, handle: &Handle) -> Result<(), Failure> {
        match self.minority_writes {
            MinorityWrites::Accept => return Ok(()),
            MinorityWrites::Refuse => {}
        }
        let Some(seen) = self.seen(handle).filter(|seen| seen.standing() == Standing::Minority) else { return Ok(()) };
        let numbers = self.numbers(seen);
        let (cause, remedy) = match numbers.lost_seats() {
            Some(remedy) => (format!("the agent is in the minority ({})", numbers.seen()), remedy),
            None => (
                format!("only {} are up", of(&seen)),
                "write on the side of the majority, or when `bruit wait --standing majority` succeeds",
            ),
        };
        Err(Failure::new(Code::NotMet, format_args!("{cause}, and minority_writes is \"refuse\"")).advise(remedy))
    }
}

impl Electorate {
    /// Whether a member is a voter.
    pub fn includes(&self, id: NodeId) -> bool {
        self.ids.contains(&id)
    }

    /// Returns how many voters hold all writes up to the version that the survey asked about, and how many voters there
    /// are. The number of voters is at least the one that the agent's configuration declares.
    pub fn held(&self, surveyed: &Surveyed) -> (u32, u32) {
        let voters = || surveyed.members.iter().filter(|(id, _)| self.ids.contains(id));
        let holds = |complete: u64| complete >= surveyed.coverage.version;
        let held = voters().filter(|(_, progress)| progress.is_some_and(|p| holds(p.complete))).count();
        let (held, of) = (held as u32, self.declared.max(voters().count() as u32));
        self.minority.map_or((held, of), |seen| (held.min(seen.up), of.max(seen.known)))
    }
}

fn of(seen: &SeenVoters) -> String {
    if seen.known > seen.declared {
        return format!("{} of {} voters ({} are declared)", seen.up, seen.known, seen.declared);
    }
    format!("{} of {}", seen.up, output::count(seen.declared as usize, "voter"))
}

fn tags(tags: &[(String, String)]) -> impl Iterator<Item = (&str, &str)> {
    tags.iter().map(|(key, value)| (key.as_str(), value.as_str()))
}
