//! The language of scripts, and its interpreter.
//!
//! The tests read their scripts from files. A random history writes its own, one command after the other, and changes its
//! cluster only through them. So the script of a history repeats it exactly.
//!
//! ```text
//! seed N (the first command)   check undisturbed (stricter rules for rumors)   check promises (as time passes in `run`)
//! profile NAME   set FIELD=VALUE ..   limits NAME=N ..   cluster LABEL               for all nodes that start later
//! down-after TIME   fence VOTERS TTL|none   keyfile N,M (numbers of keys)            likewise
//! start A,B [join C,D] [name N] [at ADDR] [zone Z] [voter] [foreign] [loops N]
//!     [folder (a data folder)] [clone B (a copy of B's)]
//!                                             HOST names a host; its node is called the same unless `name` is given
//! crash A [silent]   restart A [at ADDR] [join B]   pause A   block A (its socket)   resume A   leave A
//! starve A LEAST..MOST (delays everything that the process does by a random time between these two)
//! throttle A TIME (lets the process run only for this time in every 100 ms)
//! install A [loops N] [folder] [fast INTERVAL] [step ENTRIES] [sent DATAGRAMS] (for its next start)
//! keyfile N,M A   drift A MILLIONTHS (of its clock's rate)
//! traffic A rumors|writes|many-writes CLASS EVERY COUNT (in the background of `run`)   fill A FIRST COUNT (new shared keys)
//! traffic A questions EVERY COUNT   tally A COUNT (adds 1 to the counters tally0, tally1 ..)   remove-missing A
//! traffic A visitors|windows|values|leases|job|flood-values|flood-counters|sweep EVERY COUNT   force-voters-gone A
//! hand-over A WITHIN (its keys, before it leaves)   remove-zone A ZONE   voters N (declares them at all hosts)
//! retag A VALUE (of the tag `version`)   disk A full|free|back-up|restore|damage (`crash A silent` cuts its power)
//! disk A read-error a|b (its next start cannot read that file, and is tried again)
//! ask-disks A (whether its last write is stored)   trust-disks A (the checks demand it from those that have said yes)
//! watch A   subscribe A arrival|origin   publish A CLASS [COUNT] (payloads of 0 bytes, 1, 2 and so on)
//! write A HOW CLASS KEY COUNT NUMBER (COUNT keys of A itself: k3, k4 .. if KEY is k3; the values follow from NUMBER)
//!     HOW: ephemeral | durable | removed | TIME (to live)
//! share A CLASS KEY RULE OP NUMBER [dots N (after the number)] [ttl TIME]      (a key that all nodes may write)
//!     OP: set | unset | add | insert | remove
//! join A C,D (gives a running node new seeds)   move A ADDR (gives the host another address)
//! advertise A ADDR (tells the node its address)   translate ADDR A (datagrams to ADDR arrive at A)
//! remove A MEMBER   step A SECONDS (changes the wall clock)   junk A REASON (sends A a datagram that it must drop)
//! link OPTIONS   zones Y Z OPTIONS (from one zone, or none, to another)   way A B OPTIONS (from A to B)
//! mtu N|none   cable A BYTES_PER_SECOND|none
//!     OPTIONS: latency=A | A..B | MEDIAN~SIGMA   loss=PERMILLE duplicate=PERMILLE reorder=PERMILLE reorder_by=TIME
//! cut A B (one way)   partition A,B C,D   heal   hold KIND,KIND A (what A sends of these)   release
//! run TIME   until CONDITION within TIME (prints the time)   await CONDITION within TIME (prints only a failure)
//!     CONDITION: all-see N up | A sees B STATE (or nothing) | all-see B STATE
//!         | agree (all nodes know the same members) | quiet (they also see exactly the running nodes as up)
//! clock   members A   events A (new ones)   notices A   counters A NAME,NAME   health A   phase A
//! shared A KEY (the value of a key that all nodes may write)   keys A (the other keys that A holds)
//! network (numbers of datagrams sent, lost and so on)   trace (a hash of all datagrams)
//! sees A B,C (their states and generations)   is A ready|stranded|fenced
//! raised GROUP.NAME [at A] [over N] (whether this count of `Coverage` is above 0, or above N)
//! disquiet (members that are seen in a wrong state, and missing rumors and keys)
//! ```
//! An address is written as ADDR or as the name of a host. Hosts get 10.0.0.1:4100 and so on, in the order in which
//! scripts first name them.

mod commands;
mod print;
mod queries;
mod settings;
mod transcript;
pub(super) mod words;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bruit::Refusal;
use bruit_sim::{HostId, address};

use super::stage::Stage;
use crate::check::Checks;
use settings::Settings;
pub(super) use transcript::Transcript;

/// Runs the commands of a script in a simulated cluster.
#[derive(Debug)]
pub struct Interpreter {
    pub(super) stage: Stage,
    pub(super) settings: Settings,
    has_begun: bool,
    hosts: BTreeMap<String, HostId>,
    /// The addresses of the hosts that were named before they started.
    addrs: BTreeMap<String, SocketAddr>,
    /// How many events of each host the script has already printed.
    printed: BTreeMap<HostId, u64>,
}

/// The result of a valid command.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The lines that the command prints.
    pub lines: Vec<String>,
    /// Whether no part of the command was possible.
    pub is_in_vain: bool,
    /// The reason why a node has refused the command, or its last part.
    pub refusal: Option<Refusal>,
}

impl Outcome {
    /// Returns the outcome of a command that prints the refusal of its node, if there is one.
    fn of<T>(result: Result<T, Refusal>) -> Self {
        let refusal = result.err();
        let lines = refusal.iter().map(|refusal| format!("refused: {refusal}")).collect();
        Self { lines, is_in_vain: refusal.is_some(), refusal }
    }

    /// Returns the outcome of a command that prints nothing, and of which this many parts were possible.
    fn counted(parts: u32) -> Self {
        Self { is_in_vain: parts == 0, ..Self::default() }
    }

    /// Returns the outcome of a command that prints `obstacle` unless it is done.
    fn unless_done(is_done: bool, obstacle: &str) -> Self {
        let lines = if is_done { Vec::new() } else { vec![format!("refused: {obstacle}")] };
        Self { lines, is_in_vain: !is_done, refusal: None }
    }
}

impl Default for Interpreter {
    fn default() -> Self {
        Self::new(0, Checks::default())
    }
}

impl Interpreter {
    pub(super) fn new(seed: u64, checks: Checks) -> Self {
        Self {
            stage: Stage::new(seed, checks),
            settings: Settings::default(),
            has_begun: false,
            hosts: BTreeMap::new(),
            addrs: BTreeMap::new(),
            printed: BTreeMap::new(),
        }
    }

    /// Runs one command, and returns the lines that it prints.
    ///
    /// # Panics
    /// If the command is invalid, or if the cluster has broken one of the [rules](crate::check) that must always hold.
    pub fn run(&mut self, command: &str) -> Vec<String> {
        let outcome = self.perform(command);
        if let Some(broken) = self.stage.world.observer.0.found().first() {
            panic!("> {command}\n{broken}");
        }
        outcome.lines
    }

    /// Runs one command, whatever rules the cluster breaks. Panics if the command is invalid.
    pub(super) fn perform(&mut self, command: &str) -> Outcome {
        let words: Vec<&str> = command.split_whitespace().collect();
        let outcome = self.command(&words).unwrap_or_else(|error| panic!("> {command}\n{error}"));
        self.has_begun = true;
        outcome
    }

    /// Returns the host that a script calls `name`.
    pub(super) fn host(&self, name: &str) -> Result<HostId, String> {
        self.hosts.get(name).copied().ok_or_else(|| format!("{name} was never started"))
    }

    /// Returns an address that is written as such, or as the name of a host.
    fn addr(&mut self, text: &str) -> SocketAddr {
        if let Ok(addr) = text.parse() {
            return addr;
        }
        if let Some(host) = self.hosts.get(text) {
            return self.stage.world.addr(*host);
        }
        let next = address(self.addrs.len() as u32);
        *self.addrs.entry(text.to_owned()).or_insert(next)
    }

    /// Returns the addresses in a list with commas.
    fn addr_list(&mut self, list: &str) -> Vec<SocketAddr> {
        list.split_terminator(',').map(|text| self.addr(text)).collect()
    }
}
