//! Verifies checksums, and opens sealed datagrams. Both need the cluster's label and the boot ids of sender and
//! receiver. A boot id identifies one instance of a node, and most datagrams contain only a part of it. Only
//! introductions and profiles contain it in full. So this module collects all boot ids from the input, from the user and
//! from an agent, and tries those that fit the header.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bruit::internals::wire::{Binding, Datagram, Header, Section, Sections};
use bruit::seal::Keyring;
use bruit::{BootId, ClusterKey, DropReason};
use bruit_agent::config::DEFAULT_CLUSTER;
use serde::Serialize;

/// The most boot ids and counters that are collected from an input, which may have any length.
const LEARNED_MAX: usize = 1 << 20;

/// The result of checking a checksum, or the tag of a sealed datagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "result", content = "why", rename_all = "snake_case")]
pub enum Checksum {
    /// The checksum is right.
    Verified,
    /// The checksum is wrong, although everything that it covers is known.
    Corrupt,
    /// The checksum covers a value that is not known, or the key of a sealed datagram is not known. The text names what
    /// is missing.
    NotVerified(String),
}

/// The values that are needed to verify checksums and to open sealed datagrams, as far as they are known.
#[derive(Debug)]
pub struct Known {
    /// The key of the cluster whose label the user has given.
    cluster: Option<ClusterKey>,
    /// The keys of the clusters to try if the user has given no label.
    guesses: Vec<ClusterKey>,
    boots: BTreeSet<u64>,
    /// The high halves of the senders' packet counters. A checksum covers the whole counter, but only datagrams that
    /// introduce their sender contain its high half.
    counters: BTreeSet<u32>,
    /// The keys that open sealed datagrams, if the user has given any.
    keys: Option<Keyring>,
}

impl Known {
    /// Starts with the cluster's label, the boot ids and the keys that the user gives. Without a label, the default
    /// label is tried.
    pub fn new(cluster: Option<&str>, boots: &[u64], keys: Option<Keyring>) -> Self {
        Self {
            cluster: cluster.map(ClusterKey::from_label),
            guesses: vec![ClusterKey::from_label(DEFAULT_CLUSTER)],
            boots: boots.iter().copied().collect(),
            counters: [0].into(),
            keys,
        }
    }

    /// Adds a cluster to try if the user has given no label.
    pub fn add_cluster(&mut self, label: &str) {
        self.guesses.push(ClusterKey::from_label(label));
    }

    /// Adds a boot id.
    pub fn add_boot(&mut self, boot: u64) {
        self.boots.insert(boot);
    }

    /// Collects boot ids and counters from a datagram. Wrong values do no harm, since they only serve to check whether
    /// a checksum or a tag fits them. Returns whether this may permit to open sealed datagrams that came before.
    pub fn learn(&mut self, bytes: &[u8]) -> bool {
        let Ok(datagram) = Datagram::parse(bytes) else { return false };
        let before = self.boots.len();
        if before + self.counters.len() >= LEARNED_MAX {
            return false;
        }
        self.boots.extend(datagram.header.introduced_boot().map(BootId::as_u64));
        self.counters.extend(datagram.header.intro.iter().flat_map(|(_, high)| [*high, high.saturating_add(1)]));
        let (_, body) = self.open(&datagram);
        let sections = body.iter().flat_map(|body| Sections::check(body)).flatten();
        for section in sections {
            if let Section::Profiles(profiles) = section {
                self.boots.extend(profiles.map(|p| p.boot.as_u64()));
            }
        }
        self.keys.is_some() && self.boots.len() > before
    }

    /// Checks the checksum or the tag of a datagram. Also returns the bytes of its sections, unless the datagram is
    /// sealed and cannot be opened.
    pub fn open<'a>(&self, datagram: &Datagram<'a>) -> (Checksum, Option<Cow<'a, [u8]>>) {
        let body = datagram.body();
        let Some(id) = datagram.sealed_by() else {
            let fits = |binding: &Binding| datagram.open(binding).err() != Some(DropReason::Corrupt);
            return (self.verify(&datagram.header, fits), Some(body.into()));
        };
        let Some(keys) = &self.keys else {
            return (Checksum::NotVerified(format!("give the file with the key {id} with --key-file")), None);
        };
        let Some(key) = keys.get(id) else {
            return (Checksum::NotVerified(format!("the key file does not have the key {id}")), None);
        };
        let mut sections = vec![0; body.len()];
        let result = self.verify(&datagram.header, |binding| datagram.unseal(binding, key, &mut sections).is_some());
        let opened = (result == Checksum::Verified).then_some(sections.into());
        (result, opened)
    }

    /// Tries every combination of known boot ids and counters that agrees with the header, until one fits.
    fn verify(&self, header: &Header, mut fits: impl FnMut(&Binding) -> bool) -> Checksum {
        let not = |why: &str| Checksum::NotVerified(why.to_owned());
        let cluster = match self.cluster_of(header) {
            Ok(cluster) => cluster,
            Err(why) => return Checksum::NotVerified(why),
        };
        let boots = || self.boots.iter().copied().map(BootId::from_u64);
        let senders: Vec<BootId> = match header.introduced_boot() {
            Some(boot) => vec![boot],
            None => boots().filter(|b| b.tag() == header.boot_tag).collect(),
        };
        if senders.is_empty() {
            return not(
                "the sender's full boot id is not known; add an introduction of it to the input, or use --boot",
            );
        }
        let receivers: Vec<Option<BootId>> = match header.receiver {
            None => vec![None],
            Some(short) => boots().filter(|b| b.short() == short).map(Some).collect(),
        };
        if receivers.is_empty() {
            return not(
                "the receiver's full boot id is not known; add an introduction of it to the input, or use --boot",
            );
        }
        let counters: Vec<u32> = match header.intro {
            Some((_, high)) => vec![high],
            None => self.counters.iter().copied().collect(),
        };
        let mut fits = |sender: BootId, receiver: Option<BootId>, counter_high: u32| {
            fits(&Binding { cluster, sender, receiver, counter_high })
        };
        let any = senders.iter().any(|s| receivers.iter().any(|r| counters.iter().any(|c| fits(*s, *r, *c))));
        match (any, header.intro.is_some() && header.receiver.is_none()) {
            (true, _) => Checksum::Verified,
            (false, true) => Checksum::Corrupt,
            (false, false) => not("no known boot ids match: the datagram is damaged, or its boot ids are not known"),
        }
    }

    /// Returns the key of the cluster that a datagram belongs to, or a sentence that says why it is not known.
    fn cluster_of(&self, header: &Header) -> Result<ClusterKey, String> {
        match self.cluster {
            Some(cluster) if cluster.tag() != header.cluster => Err(format!(
                "the datagram belongs to another cluster: it has the tag {:08x}, and the label has {:08x}",
                header.cluster,
                cluster.tag()
            )),
            Some(cluster) => Ok(cluster),
            None => {
                let fitting = self.guesses.iter().find(|cluster| cluster.tag() == header.cluster);
                fitting.copied().ok_or_else(|| "give the cluster's label with --cluster".to_owned())
            }
        }
    }
}
