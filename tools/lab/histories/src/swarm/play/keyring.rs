//! Plays the replacement of keys. The commands of an operator reach the members that run and are connected. Members that
//! were away have the new key, but go on encrypting with the old one.

use std::collections::BTreeMap;

use bruit::seal::KEYS_MAX;
use bruit::{BootId, Node, Phase};
use bruit_sim::numbered_keys;

use super::{Player, ProcessState};
use crate::swarm::script::words::key_numbers;

/// The key files of all hosts. Keys have numbers, and newer ones have higher numbers.
#[derive(Debug)]
pub(super) struct KeyFiles {
    /// The file that new hosts get.
    template: Vec<u8>,
    files: BTreeMap<u32, Vec<u8>>,
    newest: u8,
    /// The processes that have followed the last `remove`.
    followers: Vec<BootId>,
    /// For each host, the hosts from which it was cut off at its last restart.
    out_of_reach: BTreeMap<u32, Vec<u32>>,
}

impl KeyFiles {
    /// Returns `None` if the library cannot encrypt.
    pub fn new() -> Option<Self> {
        numbered_keys(&[1]).map(|_| Self {
            template: vec![1],
            files: BTreeMap::new(),
            newest: 1,
            followers: Vec::new(),
            out_of_reach: BTreeMap::new(),
        })
    }

    /// Returns the file of a host. Creates it if the host is new.
    pub fn of(&mut self, number: u32) -> &[u8] {
        self.files.entry(number).or_insert_with(|| self.template.clone())
    }
}

impl Player<'_> {
    /// Changes the key files of some hosts, and the one for new hosts.
    fn edit_keys(&mut self, hosts: &[u32], edit: impl Fn(&mut Vec<u8>)) -> Option<()> {
        edit(&mut self.keys.as_mut()?.template);
        self.edit_files(hosts, edit)
    }

    /// Lets nodes that cannot join try the key that the others use. An agent does so by trying its keys in turn.
    pub(super) fn try_other_keys(&mut self) -> Option<()> {
        let keys = self.keys.as_ref()?;
        let first = keys.template[0];
        let is_stuck = |number: &u32| {
            let node = self.host_if(*number, &[ProcessState::Up]).and_then(|host| self.world().node(host));
            keys.files[number][0] != first && node.is_some_and(|node| node.phase() == Phase::Joining)
        };
        let stuck: Vec<u32> = self.hosts.keys().copied().filter(is_stuck).collect();
        self.edit_files(&stuck, |file| file.sort_by_key(|key| *key != first))
    }

    /// Remembers the hosts that a host cannot reach while it restarts, or whose key it lacks.
    pub(super) fn note_out_of_reach(&mut self, number: u32) -> Option<()> {
        let (network, own) = (&self.script.interpreter.stage.world.network, self.hosts.get(&number)?.id);
        let keys = self.keys.as_mut()?;
        let lacks_key = |other| {
            keys.files.get(&number).zip(keys.files.get(other)).is_some_and(|(own, theirs)| !own.contains(&theirs[0]))
        };
        let cut_off = self.hosts.iter().filter(|(other, host)| !network.connects(own, host.id) || lacks_key(*other));
        let cut_off = cut_off.map(|(other, _)| *other).collect();
        keys.out_of_reach.insert(number, cut_off);
        Some(())
    }

    /// Repeats `use` at a member if all agents that had followed it have restarted without the old key, or if both sides
    /// have restarted during a partition, have never met, or have no room to remember each other. Nobody else can tell the
    /// members of the change. A single member follows by itself, if it knows one of them.
    pub(super) fn repeat_lost_use(&mut self) -> Option<()> {
        let (keys, world) = (self.keys.as_ref()?, self.world());
        let node = |number: &u32| self.host_if(*number, &[ProcessState::Up]).and_then(|host| world.node(host));
        let in_phase = |phase| self.hosts.keys().filter(move |number| node(number).is_some_and(|n| n.phase() == phase));
        let has_only_newest = |number: &u32| keys.files[number] == [keys.newest];
        let by = in_phase(Phase::Joined).find(|number| keys.files[*number][0] != keys.newest)?;
        let knows =
            |a: &u32, b: &u32| node(a).zip(node(b)).is_some_and(|(a, b)| a.members().any(|m| m.id == b.me().id));
        let can_tell = |other: &u32| has_only_newest(other) && (knows(by, other) || knows(other, by));
        // Those that restart one after the other join each other.
        let has_followed = |number: &u32| node(number).is_some_and(|node| keys.followers.contains(&node.me().boot));
        let are_replaced = in_phase(Phase::Joined).any(has_only_newest) && !self.hosts.keys().any(has_followed);
        let have_restarted = are_replaced || in_phase(Phase::Joining).any(has_only_newest);
        let has_missed = |a: &u32, b: &u32| keys.out_of_reach.get(a).is_some_and(|hosts| hosts.contains(b));
        let has_met_nobody =
            |number: &u32| node(number).is_some_and(|node| node.members().count() == 1 && node.counters().probes == 0);
        let may_forget = node(by).is_some_and(|node| (node.params().limits().book as usize) < self.hosts.len() - 1);
        let is_stranger = |other: &u32| {
            has_missed(by, other) && has_missed(other, by) || (may_forget || has_met_nobody(other)) && !knows(by, other)
        };
        let have_never_met = in_phase(Phase::Joined).any(has_only_newest)
            && in_phase(Phase::Joined).filter(|other| has_only_newest(other)).all(is_stranger);
        let is_lost = (have_restarted || have_never_met) && !in_phase(Phase::Joined).any(can_tell);
        let follows = in_phase(Phase::Joined).count() == 1 && in_phase(Phase::Joining).any(|other| knows(by, other));
        (is_lost && !follows).then_some(())?;
        self.use_key(*by)
    }

    /// Changes the key files of some hosts. A key that a node has adopted by itself moves to the front before, as in an
    /// agent.
    fn edit_files(&mut self, hosts: &[u32], edit: impl Fn(&mut Vec<u8>)) -> Option<()> {
        let keys = self.keys.as_mut()?;
        for number in hosts {
            let (file, host) = (keys.files.get_mut(number)?, self.hosts.get(number)?.id);
            if let Some(adopted) = self.script.interpreter.stage.world.node(host).and_then(Node::adopted_key) {
                file.sort_by_key(|key| *key != adopted.get());
            }
            edit(file);
            numbered_keys(file)?;
            self.script.run(&format!("keyfile {} n{number}", key_numbers(file)));
        }
        Some(())
    }

    /// Returns the hosts whose members a node holds as up, if a command reaches all of them. Otherwise the operator would
    /// not go on.
    fn commanded_by(&self, number: u32) -> Option<Vec<u32>> {
        let (world, by) = (self.world(), self.host_if(number, &[ProcessState::Up])?);
        let mut commanded = Vec::new();
        let node = world.node(by).filter(|node| node.phase() == Phase::Joined)?;
        for member in node.members().filter(|member| member.state.is_up()) {
            let runs_it = |number: &u32| {
                let host = self.host_if(*number, &[ProcessState::Up]).filter(|host| world.network.connects(by, *host));
                host.and_then(|host| world.node(host)).is_some_and(|node| node.me().boot == member.boot)
            };
            commanded.push(self.hosts.keys().copied().find(runs_it)?);
        }
        Some(commanded)
    }

    pub(super) fn install_key(&mut self) -> Option<()> {
        let keys = self.keys.as_mut()?;
        keys.files.values().chain([&keys.template]).all(|file| file.len() < KEYS_MAX).then_some(())?;
        keys.newest = keys.newest.checked_add(1)?;
        let (newest, all): (u8, Vec<u32>) = (keys.newest, self.hosts.keys().copied().collect());
        self.edit_keys(&all, |file| file.push(newest))
    }

    pub(super) fn use_key(&mut self, by: u32) -> Option<()> {
        let newest = self.keys.as_ref()?.newest;
        self.edit_keys(&self.commanded_by(by)?, |file| file.sort_by_key(|key| *key != newest))
    }

    pub(super) fn remove_keys(&mut self, by: u32) -> Option<()> {
        let (commanded, keys) = (self.commanded_by(by)?, self.keys.as_ref()?);
        let newest = keys.newest;
        commanded.iter().all(|number| keys.files[number][0] == newest).then_some(())?;
        let nodes = commanded.iter().filter_map(|number| self.world().node(self.hosts[number].id));
        self.keys.as_mut()?.followers = nodes.map(|node| node.me().boot).collect();
        self.edit_keys(&commanded, |file| file.retain(|key| *key == newest))
    }
}
