//! Prints events and notices as sentences, and says how important they are. The events of the feature `tracing` and the
//! log of the agent (`tools/agent`) both have these sentences.

use core::fmt;

use crate::config::{SeenVoters, Standing};
use crate::events::{Capacity, Event, JoinRefusal, MemberRef, Notice};
use crate::types::{Name, NodeId, closed_enum};

closed_enum! {
    /// How much attention an event or a notice deserves.
    Severity {
        /// The event or notice is part of normal operation.
        Info = "info",
        /// An operator may have to act.
        Warn = "warn",
        /// This node cannot remain a member, or must not.
        Error = "error",
    }
}

impl Event {
    /// Returns how much attention the event deserves.
    #[must_use]
    pub const fn severity(&self) -> Severity {
        match self {
            Self::Joined { .. }
            | Self::Up(_)
            | Self::Suspected(_)
            | Self::Refuted(_)
            | Self::Left(_)
            | Self::Forgotten(_)
            | Self::LeaveDone { .. }
            | Self::Rumor(_)
            | Self::Changed(_) => Severity::Info,
            Self::JoinRefused { .. }
            | Self::Failed(_)
            | Self::SelfRefuted { .. }
            | Self::SelfRemoved { .. }
            | Self::NameConflict { kept: true, .. }
            | Self::TableFilling { .. }
            | Self::TableFull { .. }
            | Self::RumorsLost { .. }
            | Self::Conflict(_)
            | Self::Diverged { .. }
            | Self::Resync { .. } => Severity::Warn,
            Self::NameConflict { kept: false, .. } => Severity::Error,
        }
    }
}

impl Notice {
    /// Returns how much attention the notice deserves.
    #[must_use]
    pub const fn severity(&self) -> Severity {
        match self {
            Self::TagsChanged
            | Self::KeyMade
            | Self::Fence { valid: true }
            | Self::Released(_)
            | Self::StoreRecovered { .. }
            | Self::StrandingEnded => Severity::Info,
            Self::UnsafeBootId { .. }
            | Self::RestoredCopy { .. }
            | Self::WriteDropped { .. }
            | Self::MoreWritesDropped { .. }
            | Self::HandoverFailed => Severity::Error,
            Self::NoSeedAnswers { .. }
            | Self::OtherCluster { .. }
            | Self::OtherProtocol { .. }
            | Self::UnknownKey { .. }
            | Self::Unsealed { .. }
            | Self::KeyAdopted { .. }
            | Self::JoinMissing
            | Self::SecretMissing
            | Self::KeyRefused { .. }
            | Self::Unreachable { .. }
            | Self::AddressChanged { .. }
            | Self::SettingTooSmall { .. }
            | Self::Implausible { .. }
            | Self::NarrowPath { .. }
            | Self::LeftBehind { .. }
            | Self::LossyLink { .. }
            | Self::ZoneUnreachable { .. }
            | Self::ZoneReachable { .. }
            | Self::ZoneDetour { .. }
            | Self::ZoneDirect { .. }
            | Self::NotPinned { .. }
            | Self::AdditionsRefused { .. }
            | Self::SlowCipher { .. }
            | Self::LongRounds { .. }
            | Self::MoreRumorsLost
            | Self::NoticesLost { .. }
            | Self::StateIncomplete { .. }
            | Self::FoldWaits { .. }
            | Self::Stranded(_)
            | Self::NotAdmitted { .. }
            | Self::Replaced { .. }
            | Self::SeedUnresolved { .. }
            | Self::StoreFailed { .. }
            | Self::FileDamaged { .. }
            | Self::MemoryDamaged
            | Self::Fence { valid: false } => Severity::Warn,
        }
    }
}

/// Prints the name and the address, for example `web-1 at 10.0.0.7:4100`.
impl fmt::Display for MemberRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.addr)
    }
}

/// Prints a sentence without a full stop, for example `web-1 at 10.0.0.7:4100 has failed`.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined { members: 1 } => f.write_str("founded a cluster"),
            Self::Joined { members } => write!(f, "joined a cluster of {members} members"),
            Self::JoinRefused { reason: JoinRefusal::Full, by } => {
                write!(
                    f,
                    "{by} has no room for another member; raise limits.members there, unless it refuses this node"
                )
            }
            Self::JoinRefused { reason: JoinRefusal::NameTaken, by } => {
                write!(f, "{by} knows a live node of this name; give one of the two another name")
            }
            Self::JoinRefused { reason: JoinRefusal::ForeignFolder, by } => write!(
                f,
                "the data folder has the keys of another cluster than that of {by}, or of the time before it was \
                 recovered from an export, so this node stops; to keep them, start it without seeds at another port and \
                 run `bruit export`; to join, move the folder away"
            ),
            Self::Up(member) => write!(f, "{member} is up (generation {})", member.incarnation.generation()),
            Self::Suspected(member) => write!(f, "{member} is suspected"),
            Self::Refuted(member) => write!(f, "{member} has proved that it is alive"),
            Self::Failed(member) => write!(f, "{member} has failed"),
            Self::Left(member) => write!(f, "{member} has left"),
            Self::Forgotten(member) => write!(f, "{member} is forgotten"),
            Self::SelfRefuted { incarnation } => write!(
                f,
                "this node was suspected or declared dead, and has refuted that with incarnation {incarnation}"
            ),
            Self::SelfRemoved { incarnation } => {
                write!(f, "this node was removed although it runs, and goes on with incarnation {incarnation}")
            }
            Self::NameConflict { name, theirs, kept: true, .. } => {
                write!(f, "the node at {theirs} is also called {name}; this node keeps the name")
            }
            Self::NameConflict { name, theirs, kept: false, .. } => {
                write!(f, "the node at {theirs} is also called {name}, and keeps the name; give this node another name")
            }
            Self::TableFilling { capacity, used, max } => {
                write!(f, "{used} of {max} {} are in use; raise limits.{capacity}", content(*capacity))
            }
            Self::TableFull { refused, capacity, max } => {
                let what = content(*capacity);
                write!(f, "{refused} was refused, because no room is left in the {max} {what}; raise limits.{capacity}")
            }
            Self::LeaveDone { told } => write!(f, "left the cluster; members that acknowledged it: {told}"),
            Self::Rumor(rumor) => write!(f, "rumor {} has arrived, with {} bytes", rumor.id, rumor.len),
            Self::RumorsLost { origin, boot, from, to } => {
                write!(f, "rumors {from} to {to} of {origin}.{boot:08x} are lost: no member has them any more")
            }
            Self::Changed(changed) if changed.removed => write!(f, "{} of {} was removed", changed.key, changed.owner),
            Self::Changed(changed) => write!(f, "{} of {} has changed", changed.key, changed.owner),
            Self::Conflict(written) => {
                write!(f, "{} was written concurrently; write it again to settle that", written.key)
            }
            Self::Diverged { peer, comparisons, .. } => {
                write!(f, "the state still differs from that of {peer} after {comparisons} comparisons")
            }
            Self::Resync { lost } => write!(f, "events were lost, because they were not read in time: {lost}"),
        }
    }
}

/// Returns a phrase for the things whose number a capacity limits, for example `slots for members`.
const fn content(capacity: Capacity) -> &'static str {
    match capacity {
        Capacity::Members => "slots for members",
        Capacity::TextBytes => "bytes for names, zones and tags",
        Capacity::Origins => "slots for rumor origins",
    }
}

/// Prints how many voters are up, and whether they are a majority.
impl fmt::Display for SeenVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} voters are up, ", self.up, self.declared.max(self.known))?;
        if self.known > self.declared {
            write!(f, "although only {} are declared, ", self.declared)?;
        }
        match self.standing() {
            Standing::Majority | Standing::Undeclared => f.write_str("a majority"),
            Standing::Minority => f.write_str("a minority: the others have failed, or a partition separates them"),
        }
    }
}

/// Prints a sentence without a full stop, which says what happened and what to do about it.
impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSeedAnswers { asked, waited } => write!(
                f,
                "still joining after {} s: none of {asked} seeds has answered; check that nodes of this cluster run there, \
                 that they have the same key file, and that UDP passes",
                waited.as_millis() / 1_000
            ),
            Self::OtherCluster { at } => {
                write!(
                    f,
                    "the node at {at} belongs to another cluster; give both the same label, or choose other seeds; if \
                     this host was moved to that cluster, restart it"
                )
            }
            Self::UnknownKey { at, key } => write!(
                f,
                "the node at {at} seals its datagrams with the key {key}, which this node does not have; copy the \
                 cluster's key file, by default ~/.config/bruit/cluster.key, to the one of the two that cannot join or \
                 is locked out"
            ),
            Self::KeyAdopted { at, key } => write!(
                f,
                "the member at {at} refuses the datagrams of this node, which has missed a change of keys; this node now \
                 seals with the key {key}, as that member does; check that all nodes have the same keys"
            ),
            Self::KeyRefused { at, key } => write!(
                f,
                "the member at {at} refuses the datagrams of this node, and seals with the key {key}; the two stay apart, \
                 because one side has missed a change of keys; give both sides the newer key, and make them use it"
            ),
            Self::KeyMade => write!(
                f,
                "made the key {}, which all nodes of this user share; other hosts need a copy of that file",
                super::key_path::default_key_path().unwrap_or_default().display()
            ),
            Self::JoinMissing => f.write_str(
                "this node is idle, and drops all datagrams; call `Node::join`, without seeds to found a cluster",
            ),
            Self::SecretMissing => f.write_str(
                "this node has neither a key nor a secret, so an eavesdropper can direct its answers to forged addresses; \
                 call `Node::set_secret` before `Node::join`",
            ),
            Self::UnsafeBootId { boot, reused } => write!(
                f,
                "the boot id {boot} {}, and a repeated one breaks the encryption; draw a new one for each start with \
                 `BootId::random`, and replace the keys",
                if *reused { "was used before" } else { "is not random" }
            ),
            Self::Unsealed { at } => write!(
                f,
                "the node at {at} does not seal its datagrams, and this node accepts only sealed ones; give that node a \
                 copy of the cluster's key file, by default ~/.config/bruit/cluster.key, and restart it without `unsealed`"
            ),
            Self::Unreachable { addr, seen, .. } => {
                write!(f, "members cannot reach this node at {addr}, the address that it advertises")?;
                match seen.filter(|seen| seen != addr) {
                    Some(seen) => write!(f, "; they see it at {seen}"),
                    None => f.write_str("; let UDP through to it, or advertise another address"),
                }
            }
            Self::AddressChanged { from, to } => write!(f, "this node now advertises {to} instead of {from}"),
            Self::OtherProtocol { at, version } => {
                match version {
                    0 => write!(f, "the node at {at} speaks an older version of the protocol")?,
                    _ => write!(f, "the node at {at} speaks version {version} of the protocol")?,
                }
                write!(
                    f,
                    ", and this one version {}, so it is refused; stop all nodes of the older version, and start the new \
                     one in their place",
                    crate::wire::PROTOCOL
                )
            }
            Self::TagsChanged => f.write_str("this node now has other tags"),
            Self::SettingTooSmall { setting, ours, needed, member, name } => write!(
                f,
                "{setting} is {ours}, and the data of {} needs at least {needed}, so some of it is missing here; set \
                 the same value at every node",
                name_or_id(name.as_ref(), member)
            ),
            Self::Implausible { what, sender, name, at } => {
                let sender = name_or_id(name.as_ref(), sender);
                write!(
                    f,
                    "{sender} at {at} has sent an impossible {what} number, which this node ignores; check that host"
                )
            }
            Self::NarrowPath { name, addr, arrives, configured, needed: None } => write!(
                f,
                "datagrams of {configured} bytes do not reach {name} at {addr}, so it gets shorter ones, of up to {arrives} \
                 bytes; to send longer ones, raise the MTU on the path"
            ),
            Self::NarrowPath { name, addr, arrives, needed: Some(needed), .. } => write!(
                f,
                "a value or rumor that needs a datagram of {needed} bytes cannot be sent to {name} at {addr}: datagrams of \
                 more than {arrives} bytes do not arrive there, nor do fragments; raise the MTU on the path, let \
                 fragments pass, or use shorter values and rumors"
            ),
            Self::LeftBehind { name, is_self } => write!(
                f,
                "{} is too slow for a stream of rumors, whose publisher no longer waits for it, so it may lose rumors; check \
                 its link and its processor, or publish less",
                if *is_self { "this node" } else { name.as_str() }
            ),
            Self::LossyLink { name, percent } => {
                write!(f, "the link to {name} loses {percent} % of the packets; check the network between the two hosts")
            }
            Self::ZoneUnreachable { zone, members } => {
                write!(
                    f,
                    "no member of the zone {zone} answers; {members} members were up there and stay listed as \
                     unreachable; check the network between the zones"
                )
            }
            Self::ZoneReachable { zone, after } => {
                write!(f, "the zone {zone} answers again after {} s", after.as_millis() / 1_000)
            }
            Self::ZoneDetour { zone, through, same_zone } => {
                let place =
                    if *same_zone { "the routes and the firewall of this host" } else { "the link to that zone" };
                write!(
                    f,
                    "the zone {zone} does not answer this node, but it answers {through}; its members stay up, and data \
                     travels through other members, more slowly; check {place}"
                )
            }
            Self::ZoneDirect { zone } => write!(f, "the zone {zone} answers this node itself again"),
            Self::Fence { valid: true } => f.write_str("the fence is valid: a majority of the voters answers"),
            Self::Fence { valid: false } => {
                f.write_str("the fence is no longer valid: no majority of the voters has answered in time")
            }
            Self::Released(member) => write!(f, "{member} holds no fence any more, so others can take over its work"),
            Self::WriteDropped { key, .. } => write!(
                f,
                "a write to the shared key {key:?} may be lost, because the cluster folded its keys while this node or the \
                 writer was out of its reach; check the value, and write it again if needed"
            ),
            Self::MoreWritesDropped { count } => {
                write!(f, "{count} further writes to shared keys were dropped; compare all keys with a backup")
            }
            Self::NotAdmitted { by } => write!(
                f,
                "the program at {by} does not admit this node; compare its rule with the name, address and tags of this \
                 node, and restart this node"
            ),
            Self::Replaced { by } => write!(
                f,
                "the node at {by} has taken this node's name while this node was paused or cut off; stop this node, or \
                 give it another name; the writes that only this node holds reach the others only if it gets its name back"
            ),
            Self::SeedUnresolved { host, port, reason } => {
                write!(f, "cannot resolve the seed {host}:{port}: {reason}; check the name and this host's resolver")
            }
            Self::FoldWaits { member, name } => {
                let member: &dyn fmt::Display = name.as_ref().map_or(member, |name| name);
                write!(
                    f,
                    "the shared keys need a fold, which waits for {member}; bring that member back or upgrade it, or \
                     remove it if it is gone for good"
                )
            }
            Self::Stranded(stranded) => write!(
                f,
                "this node is stranded: it sees {stranded}, so its keys may be old, and it does not fold them; start the \
                 others or repair the network, or remove the missing members if they are gone for good"
            ),
            Self::StrandingEnded => f.write_str("this node is no longer stranded: it sees a majority of its cluster"),
            Self::StateIncomplete { waited } => write!(
                f,
                "not ready after {} s: this node cannot get all shared keys; raise its limits or unset keys, mend the \
                 network, or remove the missing members if they are gone for good",
                waited.as_millis() / 1_000
            ),
            Self::StoreFailed { os_error, .. } => {
                f.write_str("the state cannot be stored in the data folder")?;
                if let Some(code) = os_error {
                    match std::io::Error::from_raw_os_error(*code).kind() {
                        kind @ (std::io::ErrorKind::StorageFull
                        | std::io::ErrorKind::QuotaExceeded
                        | std::io::ErrorKind::FileTooLarge
                        | std::io::ErrorKind::ReadOnlyFilesystem
                        | std::io::ErrorKind::PermissionDenied) => write!(f, ": {kind} (os error {code})")?,
                        std::io::ErrorKind::NotFound => write!(f, ": its files were deleted (os error {code})")?,
                        _ => write!(f, " (os error {code})")?,
                    }
                }
                f.write_str(
                    "; this node goes on, and tries again; check that the disk is not full or read-only, that it \
                     answers, and that nothing else changes the folder",
                )
            }
            Self::StoreRecovered { failures } => {
                write!(f, "the state is stored in the data folder again; attempts that had failed: {failures}")
            }
            Self::FileDamaged { file } => write!(
                f,
                "the file {file} of the data folder is damaged, and is kept as {file}.damaged; this node has started from \
                 the other file, and gets newer keys from the members; check the disk"
            ),
            Self::HandoverFailed => f.write_str(
                "this node has left, but no member has confirmed that it holds its keys and rumors, so the last ones may be \
                 lost; if it has a data folder, start it on that folder when it can reach the others",
            ),
            Self::RestoredCopy { by } => write!(
                f,
                "this process was restored from a snapshot, since the member at {by} has heard later datagrams of it; its node \
                 has stopped, and must start anew. Writes and messages since the restore may be lost"
            ),
            Self::MemoryDamaged => f.write_str(
                "a key has changed in memory by itself, so this node has stopped, and its data folder is as it was; check \
                 the memory of the host, and start the node again",
            ),
            Self::LongRounds { count, longest, job } => write!(
                f,
                "a round of the event loop took {} ms of processor time, most of it for the job `{job}`, and delayed \
                 probes; long rounds since the last notice: {count}; lower the load of that job, or report it as a bug",
                longest.as_millis()
            ),
            Self::MoreRumorsLost => f.write_str(
                "hundreds of publishers ended while this node and others were apart, so it may have lost more rumors than it has \
                 named; fetch anew what they announce",
            ),
            Self::NoticesLost { count } => write!(f, "{count} notices were lost; read them sooner"),
            Self::AdditionsRefused { key, cause, writes, amount } => {
 write!(f, "additions of {amount} in all do not count (refused writes: {writes}); the first was to {key}: {cause}")
}
Self::SlowCipher { lacks } => {
                write!(
                    f,
                    "the processor has no {lacks} instructions, so encryption is many times slower; give a virtual \
                     machine the processor type `host` or `x86-64-v3`"
                )?;
                if *lacks == "AVX" {
                    f.write_str(", or change to a key from `bruit keygen --cipher aes-256-gcm`")?;
                }
                Ok(())
            }
            Self::NotPinned { event_loop, os_error: Some(code) } => write!(
                f,
                "event loop {event_loop} runs on any core, because the system has refused to pin it (os error {code}); \
                 permit the system calls sched_getaffinity and sched_setaffinity, or do not pin the loops"
            ),
            Self::NotPinned { event_loop, os_error: None } => write!(
                f,
                "event loop {event_loop} runs on any core, because pinning works only on Linux; do not pin the loops"
            ),
        }
    }
}

/// Returns the name of a member, or its id if this node does not know the name.
fn name_or_id<'a>(name: Option<&'a Name>, id: &'a NodeId) -> &'a dyn fmt::Display {
    match name {
        Some(name) => name,
        None => id,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Capacity;
    use crate::types::{BootId, Incarnation};

    #[test]
    fn events_are_sentences() {
        let name = Name::new("web-1").expect("a name");
        let addr = "10.0.0.7:4100".parse().expect("an address");
        let member =
            MemberRef { id: name.id(), name, addr, boot: BootId::from_u64(1), incarnation: Incarnation::FIRST };
        assert_eq!(Event::Failed(member).to_string(), "web-1 at 10.0.0.7:4100 has failed");
        let full = Event::TableFull { refused: name.id(), capacity: Capacity::Members, max: 8 };
        let room = "no room is left in the 8 slots for members; raise limits.members";
        assert_eq!(full.to_string(), format!("{} was refused, because {room}", name.id()));
        let moved = Notice::AddressChanged { from: addr, to: "10.0.0.8:4100".parse().expect("an address") };
        assert_eq!(moved.to_string(), "this node now advertises 10.0.0.8:4100 instead of 10.0.0.7:4100");
    }

    #[test]
    fn unknown_members_are_named_by_their_id() {
        let (id, at) = (NodeId::from_u64(0x1f), "10.0.0.7:4100".parse().expect("an address"));
        for (name, shown) in [(Name::new("web-1"), "web-1"), (None, "000000000000001f")] {
            let small = Notice::SettingTooSmall { setting: "limits.state_keys", ours: 8, needed: 9, member: id, name };
            let rest = "needs at least 9, so some of it is missing here; set the same value at every node";
            assert_eq!(small.to_string(), format!("limits.state_keys is 8, and the data of {shown} {rest}"));
            let implausible = Notice::Implausible { what: "rumor", sender: id, name, at };
            let rest = "has sent an impossible rumor number, which this node ignores; check that host";
            assert_eq!(implausible.to_string(), format!("{shown} at {at} {rest}"));
        }
    }
}
