//! Formats notices: as fields for scripts, and as sentences for people.

use std::time::Duration;

use bruit::Notice;
use serde_json::Value;

use super::event::member;
use super::state::spelling;
use super::view::Stranded;

/// Returns the fields of a notice without its name.
pub fn fields(notice: &Notice) -> Vec<(&'static str, Value)> {
    match notice {
        Notice::NoSeedAnswers { asked, waited } => {
            vec![("asked", (*asked).into()), ("waited_ms", waited.as_millis().into())]
        }
        Notice::OtherCluster { at } | Notice::Unsealed { at } => vec![("at", at.to_string().into())],
        Notice::OtherProtocol { at, version } => vec![("at", at.to_string().into()), ("version", (*version).into())],
        Notice::UnknownKey { at, key } | Notice::KeyAdopted { at, key } | Notice::KeyRefused { at, key } => {
            vec![("at", at.to_string().into()), ("key", key.to_string().into())]
        }
        Notice::Unreachable { addr, seen, members } => vec![
            ("addr", addr.to_string().into()),
            ("seen", seen.map_or(Value::Null, |seen| seen.to_string().into())),
            ("members", (*members).into()),
        ],
        Notice::AddressChanged { from, to } => vec![("from", from.to_string().into()), ("to", to.to_string().into())],
        Notice::TagsChanged | Notice::StrandingEnded => Vec::new(),
        Notice::Stranded(it) => {
            vec![("up", it.up.into()), ("of", it.of.into()), ("counts_voters", it.counts_voters.into())]
        }
        Notice::SettingTooSmall { setting, ours, needed, member, name } => vec![
            ("setting", (*setting).into()),
            ("ours", (*ours).into()),
            ("needed", (*needed).into()),
            ("member", name.map_or_else(|| member.to_string(), |name| name.to_string()).into()),
        ],
        Notice::Implausible { what, sender, name, at } => vec![
            ("what", (*what).into()),
            ("member", name.map_or_else(|| sender.to_string(), |name| name.to_string()).into()),
            ("at", at.to_string().into()),
        ],
        Notice::NarrowPath { name, addr, arrives, configured, needed } => {
            let mut fields = vec![
                ("member", name.as_str().into()),
                ("addr", addr.to_string().into()),
                ("arrives", (*arrives).into()),
                ("max_datagram", (*configured).into()),
            ];
            fields.extend(needed.map(|needed| ("needed", needed.into())));
            fields
        }
        Notice::LeftBehind { name, is_self } => vec![("member", name.as_str().into()), ("self", (*is_self).into())],
        Notice::LossyLink { name, percent } => vec![("member", name.as_str().into()), ("percent", (*percent).into())],
        Notice::ZoneUnreachable { zone, members } => {
            vec![("zone", zone.as_str().into()), ("members", (*members).into())]
        }
        Notice::ZoneReachable { zone, after } => {
            vec![("zone", zone.as_str().into()), ("after_ms", after.as_millis().into())]
        }
        Notice::StateIncomplete { waited } => vec![("waited_ms", waited.as_millis().into())],
        Notice::ZoneDetour { zone, through, same_zone } => vec![
            ("zone", zone.as_str().into()),
            ("through", through.as_str().into()),
            ("same_zone", (*same_zone).into()),
        ],
        Notice::ZoneDirect { zone } => vec![("zone", zone.as_str().into())],
        Notice::Fence { valid } => vec![("valid", (*valid).into())],
        Notice::Released(released) => member(released),
        Notice::RestoredCopy { by } => vec![("by", by.to_string().into())],
        Notice::AdditionsRefused { key, writes, amount, .. } => {
            vec![("key", key.to_string().into()), ("writes", (*writes).into()), ("amount", (*amount).into())]
        }
        Notice::SlowCipher { lacks } => vec![("lacks", (*lacks).into())],
        Notice::NotPinned { event_loop, os_error } => {
            vec![("event_loop", (*event_loop).into()), ("os_error", (*os_error).into())]
        }
        Notice::LongRounds { count, longest, job } => {
            vec![("count", (*count).into()), ("longest_ms", longest.as_millis().into()), ("job", (*job).into())]
        }
        Notice::StoreFailed { os_error, failures } => {
            vec![("os_error", (*os_error).into()), ("failures", (*failures).into())]
        }
        Notice::StoreRecovered { failures } => vec![("failures", (*failures).into())],
        Notice::FileDamaged { file } => vec![("file", (*file).into())],
        Notice::MoreRumorsLost | Notice::MemoryDamaged => Vec::new(),
        Notice::WriteDropped { key, writer } => {
            let (key, hex) = spelling::said(key.as_bytes());
            let fields = [("key", key.into()), ("writer_id", writer.map(|id| id.to_string()).into())];
            fields.into_iter().chain(hex.map(|hex| ("key_hex", hex.into()))).collect()
        }
        Notice::NotAdmitted { by } | Notice::Replaced { by } => vec![("by", by.to_string().into())],
        Notice::MoreWritesDropped { count } | Notice::NoticesLost { count } => {
            vec![("count", (*count).into())]
        }
        Notice::FoldWaits { member, name } => {
            vec![("member", name.map_or_else(|| member.to_string(), |name| name.to_string()).into())]
        }
        other => vec![("notice", format!("{other:?}").into())],
    }
}

/// Returns a sentence that says what has happened and what to do about it. Most sentences come from the library. The
/// others are written here, because their advice names arguments of `bruit agent`.
pub fn sentence(notice: &Notice) -> String {
    match notice {
        Notice::NoSeedAnswers { asked, waited } => {
            let waited = humantime::format_duration(Duration::from_secs((*waited).as_millis() / 1_000));
            let who = match asked {
                1 => "the join address has not answered",
                // The number also counts addresses that the node has learned from others, so it is left out.
                _ => "no join address has answered",
            };
            format!(
                "still joining after {waited}: {who}; check that a node of the same cluster label runs there and that UDP passes in both \
                 directions"
            )
        }
        Notice::OtherCluster { at } => {
            format!(
                "the node at {at} belongs to another cluster; give this one the same --cluster label, or other seeds; if \
                 this host was moved to that cluster, restart it"
            )
        }
        Notice::UnknownKey { at, key } => format!(
            "the node at {at} seals its datagrams with the key {key}, which this one does not have; copy the key file \
             of that node to this host, by default ~/.config/bruit/cluster.key, and run this agent without --unsealed"
        ),
        Notice::Unsealed { at } => format!(
            "the node at {at} does not seal its datagrams, and this one accepts only sealed ones; give that node a \
             copy of the key file, by default ~/.config/bruit/cluster.key, and run it without --unsealed"
        ),
        Notice::Unreachable { addr, seen: Some(seen), .. } if seen != addr => {
            format!(
                "members cannot reach this node at {addr}, the address that it advertises; they see it at {seen}; if \
                 this notice is repeated, give a reachable address with --advertise"
            )
        }
        Notice::Unreachable { addr, .. } => format!(
            "members cannot reach this node at {addr}, the address that it advertises; let UDP through to it, or give \
             another address with --advertise"
        ),
        Notice::Stranded(stranded) => format!(
            "this agent is stranded: it sees {stranded}, so its keys may be old, and it does not fold them. {}",
            Stranded::from(*stranded).remedy()
        ),
        other => other.to_string(),
    }
}
