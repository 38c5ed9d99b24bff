//! The parameters and identities of nodes.

use core::net::SocketAddr;

use bruit::seal::Key;
use bruit::{BootId, Config, Identity, Limits, Name, Params, Profile};

/// Returns the parameters for a configuration profile, with room for `members` members.
pub fn params(profile: Profile, members: u32) -> Params {
    tuned(profile, members, |_| ())
}

/// Returns the parameters for a configuration profile after `change` has changed some fields.
pub fn tuned(profile: Profile, members: u32, change: impl FnOnce(&mut Config)) -> Params {
    let mut config = Config::new(profile);
    change(&mut config);
    params_with(&config, &Limits::for_members(members))
}

/// Returns the parameters for any configuration and limits that agree with each other. They have no key, so that tests
/// can read and write datagrams; [`sealed_if`] adds one.
#[track_caller]
pub fn params_with(config: &Config, limits: &Limits) -> Params {
    Params::new(config, limits).expect("settings that agree with each other").unsealed()
}

/// Returns limits with little room for rumors and keys, for tests that start thousands of nodes. If the allocator reuses
/// memory, it must clear it. So even unused room would take time and memory.
pub fn small_limits(members: u32) -> Limits {
    Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: 64, state_bytes: 32 << 10, ..Limits::for_members(members) }
}

/// Returns limits for `members` members, with as little room for rumors and replicated state as possible. A test
/// compares two such sizes to find out how much memory one member takes.
pub fn members_alone(members: u32) -> Limits {
    Limits {
        origins: 1,
        rumor_window: 64,
        rumors: 64,
        rumor_bytes: 2_400,
        rumor_payload: 0,
        topics: 1,
        state_owners: 2,
        state_keys: 16,
        state_bytes: 2_400,
        state_value: 8,
        watches: 1,
        ..Limits::for_members(members)
    }
}

/// Returns the lowest limits that are permitted.
pub fn smallest_limits() -> Limits {
    Limits {
        profile_bytes: 64,
        text_bytes: 8,
        suspects: 1,
        probes: 2,
        relays: 1,
        outbox: 64,
        events: 16,
        seeds: 1,
        book: 1,
        averages: 1,
        ..members_alone(2)
    }
}

/// Returns the parameters with a key, if `is_sealed` is set. All nodes get the same key.
pub fn sealed_if(is_sealed: bool, params: Params) -> Params {
    if is_sealed { params.with_sealing(key().into()).expect("rumors are short enough") } else { params }
}

/// Returns the key of the tests. A node with sockets needs it, or it would take the default key of the user.
pub fn key() -> Key {
    Key::from_bytes(&core::array::from_fn(|n| n as u8))
}

/// Returns the `local` profile with the lowest limit on datagrams that is permitted.
pub fn smallest_budget() -> Config {
    Config {
        datagrams_per_second: 100,
        bytes_per_second: 100_000,
        eager_per_second: 0,
        strangers_per_second: 40,
        repair_per_second: 40,
        ..Config::new(Profile::Local)
    }
}

/// Returns the identity of a node without a zone or tags.
pub fn identity<'a>(name: &str, cluster: &'a str, addr: SocketAddr, boot: BootId) -> Identity<'a> {
    Identity { name: Name::new(name).expect("a name"), cluster, addr, boot, zone: "", tags: &[] }
}
