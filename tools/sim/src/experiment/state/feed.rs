//! Gives a node replicated keys and values whose owners are not members. The node receives them in forged datagrams,
//! which are the same as those of a member that holds these keys.

use bruit::internals::wire::{Binding, Draft, Header, Nature, StateEntry, StateHead, Writer};
use bruit::{Class, Config, ConfigError, Limits, NodeId, Params};

use super::{KEYS, VALUE};
use crate::{HostId, Observer, World};

/// The generation of all owners: the number that counts the starts of an owner.
const GENERATION: u32 = 1;
/// The properties of all keys and values that are sent.
const NATURE: Nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };

/// The keys of an owner that are sent to a node.
#[derive(Clone, Copy, Debug)]
pub(super) enum OwnerKeys {
    /// All keys of the owner.
    All,
    /// Only the key with this number, after it has been written again.
    Rewritten(u32),
}

/// Returns the parameters of nodes with room for `members` members and for the keys of `owners` owners.
pub(super) fn params_for_owners(config: &Config, members: u32, owners: u32) -> Result<Params, ConfigError> {
    let keys = owners * KEYS;
    let limits = Limits {
        state_owners: owners + members,
        state_keys: keys + keys / 8 + 64,
        state_bytes: (keys + keys / 8) * 80 + (1 << 16),
        ..Limits::for_members(members)
    };
    Params::new(config, &limits).map(Params::without_questions)
}

/// Returns the id of the owner with this number.
fn owner(nth: u32) -> NodeId {
    NodeId::from_name(&format!("owner{nth}"))
}

/// Sends keys to `host` in the name of the member `sender`. Each element of `owners` is the number of an owner and the
/// keys to send. The host does not forward the entries, since the datagrams mark them as old.
pub(super) fn feed<O: Observer>(
    world: &mut World<O>,
    host: HostId,
    sender: HostId,
    owners: impl Iterator<Item = (u32, OwnerKeys)>,
) {
    for (nth, keys) in owners {
        let bytes = page(world, host, sender, owner(nth), keys);
        world.inject(world.addr(sender), host, &bytes);
        // Let the datagram arrive.
        world.run_for(bruit::Span::ZERO);
    }
}

/// Returns a datagram from `sender` to `host` with a page of an owner's entries.
fn page<O: Observer>(world: &World<O>, host: HostId, sender: HostId, owner: NodeId, keys: OwnerKeys) -> Vec<u8> {
    let [host, sender] = [host, sender].map(|id| world.node(id).expect("the node runs"));
    let (sender_boot, host_boot) = (sender.me().boot, host.me().boot);
    let header = Header {
        cluster: host.cluster().tag(),
        sender: sender.me().id,
        boot_tag: sender_boot.tag(),
        intro: Some((sender_boot.high(), 0)),
        receiver: Some(host_boot.short()),
        counter: sender.counters().datagrams_sent as u32,
        membership: 0,
        rumors: 0,
        state: 0,
    };
    let max = host.params().max_datagram();
    let mut bytes = vec![0; max];
    let mut writer = Writer::new(&mut bytes, max, &header).expect("room for a header");
    // The owner has first written each key once, with the versions 1 to `written`.
    let written = u64::from(KEYS);
    let (base, upto) = match keys {
        OwnerKeys::All => (0, written),
        // Each write of an owner gets the next version. The owner writes its keys again in the order of their numbers.
        OwnerKeys::Rewritten(key) => (written + u64::from(key), written + u64::from(key) + 1),
    };
    let head = StateHead { owner, life: GENERATION, base, upto, floor: 0, beyond: 0 };
    assert!(head.write(&mut writer), "one page fits");
    for version in base + 1..=upto {
        let key = match keys {
            OwnerKeys::All => version as u32 - 1,
            OwnerKeys::Rewritten(key) => key,
        };
        let (key, value) = (format!("key{key:05}"), [version as u8; VALUE]);
        let draft = Draft { version, check: 0, nature: NATURE, ttl_ms: 0, key: key.as_bytes(), value: &value };
        let draft = Draft { check: draft.hash(owner, GENERATION), ..draft };
        let fits = StateEntry { draft, age_ms: None }.write(version - 1, &mut writer);
        assert!(fits, "ten entries fit a page");
    }
    let binding = Binding { cluster: host.cluster(), sender: sender_boot, receiver: Some(host_boot), counter_high: 0 };
    let len = writer.finish(&binding);
    bytes.truncate(len);
    bytes
}
