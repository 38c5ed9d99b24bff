//! The settings with which C programs start a node.

use std::ffi::c_char;
use std::mem::{MaybeUninit, offset_of};
use std::net::SocketAddr;
use std::time::Duration;

use engine::{Config, FastSuspicion, Limits, Params, Profile};

use crate::arguments::optional_text;
use crate::failure::{bruit_status, fail};
use crate::keys::sealing;
use bruit_status::BRUIT_INVALID;
use engine::Voters;

/// The default of `bruit_config::fence_ttl_ms`.
const FENCE_TTL_MS: u32 = 10_000;

/// The settings of a node. Set size and name; everything else may be zero, and then has its default:
/// `bruit_config config = {.size = sizeof config, .name = "web-1", .seeds = "10.0.0.1:4100"};`
/// An address is an IP address with a port, such as "10.0.0.7:4100" or "[fd00::7]:4100".
#[repr(C)]
#[derive(Clone, Copy)]
pub struct bruit_config {
    /// sizeof(bruit_config). Later versions may add settings at the end.
    pub size: usize,
    /// The name of the node: unique in the cluster, and the same at each start. At most 64 bytes.
    pub name: *const c_char,
    /// The label of the cluster. Nodes with different labels ignore each other. Default: "default".
    pub cluster: *const c_char,
    /// The address to listen on. For port 0, the system chooses a port. Default: "0.0.0.0:4100", or "[::]:4100"
    /// if the seeds or the advertised address need IPv6.
    pub bind: *const c_char,
    /// The address at which the other members reach the node. Default: the address to listen on, or the one from
    /// which this host sends to a seed.
    pub advertise: *const c_char,
    /// The addresses of some members through which the node joins, with commas between them. A node without seeds
    /// founds a cluster.
    pub seeds: *const c_char,
    /// The zone of the node, for example its site. Default: none.
    pub zone: *const c_char,
    /// The kind of network: "lan", "wan", or "local" for a single host. "realtime" is "lan" with suspicions within tens
    /// of milliseconds. Default: "lan".
    pub profile: *const c_char,
    /// The maximum number of members in the cluster. Default: 1024.
    pub members: u32,
    /// Must be 0.
    pub reserved: u32,
    /// The path of a file with the keys with which all nodes encrypt their datagrams. `bruit keygen` makes one. Default:
    /// the user's default key, ~/.config/bruit/cluster.key. A node whose seeds are all on loopback makes that file if it
    /// is missing. Other hosts need a copy of it.
    pub key_file: *const c_char,
    /// A key as 64 hexadecimal digits, instead of a file. The library wipes its copies when it does not need them any
    /// more. Wipe your own when the node has started.
    pub key: *const c_char,
    /// The tags of the node, which all members can read: "KEY=VALUE", with a line break between two of them.
    pub tags: *const c_char,
    /// The tag of the members that vote on fences, as "KEY=VALUE". Default: all members vote.
    pub voter_tag: *const c_char,
    /// The number of voters that the cluster is meant to have. It should be the same at all nodes. Default: 0, and the
    /// node has no fence. See bruit_fence.
    pub voters: u32,
    /// How many milliseconds after the last answers of a majority the fence of a node expires. Default: 10000.
    pub fence_ttl_ms: u32,
    /// Must be null.
    // A released program sets this field to see that unknown settings are refused.
    pub unused: *const core::ffi::c_void,
    /// The folder in which the node keeps shared keys, tags and the addresses of members. It is created if necessary.
    /// Default: none, and a restart of all nodes loses every key. For a bruit_core, see bruit_core_restore.
    pub data_dir: *const c_char,
    /// 1 lets a bruit_core use the default key, as bruit_start does by itself. A core opens no file unasked.
    pub default_key: u32,
    /// 1 lets the node run without a key. Anybody who can send datagrams to it can then join, read and write.
    pub unsealed: u32,
}

const _: () = assert!(
    size_of::<bruit_config>() == offset_of!(bruit_config, unsealed) + size_of::<u32>(),
    "padding at the end would have random bytes, and a later setting may be there"
);

/// The settings as Rust values.
pub(crate) struct Settings<'a> {
    pub name: &'a str,
    pub cluster: &'a str,
    pub bind: Option<SocketAddr>,
    pub advertise: Option<SocketAddr>,
    pub seeds: Vec<SocketAddr>,
    pub zone: &'a str,
    pub tags: Vec<(&'a str, &'a str)>,
    pub params: Params,
    pub data_dir: Option<&'a str>,
    pub wants_default_key: bool,
}

/// Copies the settings. If the program was compiled with an older header, the settings that the older header lacks are
/// zero.
unsafe fn copied(config: *const bruit_config) -> Result<bruit_config, bruit_status> {
    const OWN: usize = size_of::<bruit_config>();
    if config.is_null() {
        return Err(fail(BRUIT_INVALID, "the config is missing: the pointer is null"));
    }
    // SAFETY: a config of any version begins with its size.
    let size = unsafe { config.cast::<usize>().read() };
    if size < offset_of!(bruit_config, cluster) || size > 4_096 {
        return Err(fail(BRUIT_INVALID, format_args!("config.size is {size}; set it to sizeof(bruit_config)")));
    }
    // SAFETY: the caller says that the config has `size` bytes.
    let later = unsafe { std::slice::from_raw_parts(config.cast::<u8>().add(size.min(OWN)), size.saturating_sub(OWN)) };
    let mut copy = MaybeUninit::<bruit_config>::zeroed();
    // SAFETY: `config` and `copy` both have at least `size.min(OWN)` bytes. All fields are numbers and pointers, for
    // which any bytes are valid.
    let copy = unsafe {
        std::ptr::copy_nonoverlapping(config.cast::<u8>(), copy.as_mut_ptr().cast::<u8>(), size.min(OWN));
        copy.assume_init()
    };
    if !copy.unused.is_null() || later.iter().any(|byte| *byte != 0) {
        return Err(fail(BRUIT_INVALID, "the config has settings that this version of the library does not know"));
    }
    Ok(copy)
}

/// Reads and checks the settings of a caller.
pub(crate) unsafe fn settings<'a>(config: *const bruit_config) -> Result<Settings<'a>, bruit_status> {
    // SAFETY: the pointer comes from the caller, and is null or valid.
    let config = unsafe { copied(config) }?;
    if config.reserved != 0 {
        return Err(fail(BRUIT_INVALID, "config.reserved is not 0; begin with a config that is all zeros"));
    }
    // SAFETY: all texts of a config are null or strings.
    let text = |what: &str, at: *const c_char| unsafe { optional_text(what, at) };
    let one = |what: &str, at| text(what, at)?.map(|text| address(what, text)).transpose();
    let seeds = text("config.seeds", config.seeds)?.unwrap_or_default();
    let seeds = seeds.split(',').map(str::trim).filter(|seed| !seed.is_empty());
    let profile = text("config.profile", config.profile)?;
    let is_realtime = profile == Some("realtime");
    let profile = profile.filter(|_| !is_realtime).map(str::parse::<Profile>).transpose();
    let profile =
        profile.map_err(|error| fail(BRUIT_INVALID, format_args!("{error} or realtime")))?.unwrap_or(Profile::Lan);
    let limits = if config.members == 0 { Limits::default() } else { Limits::for_members(config.members) };
    let invalid = |error| fail(BRUIT_INVALID, error);
    let mut params = Params::new(&Config::new(profile), &limits).map_err(invalid)?;
    if is_realtime {
        params = params.with_fast_suspicion(FastSuspicion::default()).map_err(invalid)?;
    }
    if let Some(sealing) = sealing(text("config.key_file", config.key_file)?, text("config.key", config.key)?)? {
        params = params.with_sealing(sealing).map_err(invalid)?;
    }
    if config.unsealed != 0 {
        if params.sealing().is_some() || config.default_key != 0 {
            return Err(fail(BRUIT_INVALID, "config.unsealed and a key are both set; set one"));
        }
        params = params.unsealed();
    }
    let voter_tag = if config.voters == 0 { None } else { text("config.voter_tag", config.voter_tag)? };
    if let Some(voters) = declared(config.voters, voter_tag.unwrap_or_default())? {
        let ttl = if config.fence_ttl_ms == 0 { FENCE_TTL_MS } else { config.fence_ttl_ms };
        params = params.with_fence(voters, Duration::from_millis(ttl.into())).map_err(invalid)?;
    }
    Ok(Settings {
        name: text("config.name", config.name)?.ok_or_else(|| fail(BRUIT_INVALID, "config.name is missing"))?,
        cluster: text("config.cluster", config.cluster)?.unwrap_or("default"),
        bind: one("config.bind", config.bind)?,
        advertise: one("config.advertise", config.advertise)?,
        seeds: seeds.map(|seed| address("config.seeds", seed)).collect::<Result<_, _>>()?,
        zone: text("config.zone", config.zone)?.unwrap_or_default(),
        tags: pairs(text("config.tags", config.tags)?.unwrap_or_default())?,
        params,
        wants_default_key: config.default_key != 0,
        data_dir: text("config.data_dir", config.data_dir)?.filter(|dir| !dir.is_empty()),
    })
}

fn address(what: &str, text: &str) -> Result<SocketAddr, bruit_status> {
    text.parse().map_err(|_| {
        fail(BRUIT_INVALID, format_args!("{what}: {text:?} is no IP address with a port, such as 10.0.0.7:4100"))
    })
}

/// Returns `count` voters with the tag in `tag`, which may be empty. `None` if `count` is 0.
pub(crate) fn declared(count: u32, tag: &str) -> Result<Option<Voters>, bruit_status> {
    let Some(voters) = Voters::new(count) else { return Ok(None) };
    Ok(Some(pairs(tag)?.into_iter().fold(voters, |voters, (key, value)| voters.with_tag(key, value))))
}

/// Returns the tags in a text.
pub(crate) fn pairs(text: &str) -> Result<Vec<(&str, &str)>, bruit_status> {
    let lines = text.lines().filter(|line| !line.is_empty());
    let pair = |line: &'_ str| fail(BRUIT_INVALID, format_args!("the tag {line:?} is not of the form KEY=VALUE"));
    lines.map(|line| line.split_once('=').ok_or_else(|| pair(line))).collect()
}
