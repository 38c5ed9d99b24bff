//! The records of a snapshot. `docs/spec/data-folder.md` specifies them, and every later version must read them.
//!
//! ```text
//!  0  kind u8       1  length of the body u32       5  body
//! ```
//! A reader skips an unknown kind from 128 on, and refuses a snapshot with an unknown kind below 128. It ignores bytes
//! after the fields of a record with a fixed layout.
//!
//! An *addition* is a list of further records, which also ends with [`Kind::End`]. Its records of the replicated state
//! apply on top of the earlier ones. It has either all members or none, and either all of the node's own records or
//! none. [`read`] skips the ones that these replace.

use core::fmt;

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::members::TagsError;
use crate::seal::KeyId;
use crate::types::{NAME_MAX, Name};
use crate::wire::{RawAddr, RawSequence, StatePage};

/// The length of a record's header: its kind and the length of its body.
pub(crate) const RECORD_HEAD: usize = 5;
/// The byte after [`RawBegin`]. A snapshot of format 1 has none.
pub(crate) const FORMAT: u8 = 2;
/// The lowest kind that a reader may skip if it does not know it.
const FIRST_OPTIONAL: u8 = 128;

/// The kinds of records, with their codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// [`RawBegin`] and [`FORMAT`]. It is the first record.
    Begin = 1,
    /// [`RawMember`]. If the member is absent, the wall clock at which that began follows, in milliseconds.
    Member = 2,
    /// The wall clock to which the ages in the following pages refer, in milliseconds.
    Clock = 3,
    /// The count of a state page section, and its body.
    Page = 4,
    /// [`RawLog`].
    Log = 5,
    /// [`RawRemoval`].
    Removal = 6,
    /// [`RawOwn`].
    Own = 7,
    /// The tags of the configuration, as in a profile.
    ConfiguredTags = 8,
    /// The present tags, as in a profile.
    Tags = 9,
    /// The state of a fold in format 1. It is ignored.
    Pledges = 10,
    /// The wall clock in milliseconds. It is the last record of a snapshot, and of each addition.
    End = 11,
    /// Nothing. The members that follow replace all earlier ones.
    NewMembers = 20,
    /// [`RawLastRumor`]. Of several records for one origin, the highest sequence number counts.
    LastRumor = 30,
    /// The number of missing members, and the members that are missing or gone, as in the section `departures`.
    Missing = 160,
    /// The seats of the voters in format 1, where they are names.
    NamedSeats = 161,
    /// The node's voter id and the seats, as in the section `seating`.
    Seating = 163,
    /// The name of a [`Kind::Member`] that is expected back.
    MemberName = 164,
    /// The fingerprints of the encryption keys, 8 bytes each.
    KeyFingerprints = 170,
}

impl Kind {
    const ALL: [Self; 18] = [
        Self::Begin,
        Self::Member,
        Self::MemberName,
        Self::Clock,
        Self::Page,
        Self::Log,
        Self::Removal,
        Self::Own,
        Self::ConfiguredTags,
        Self::Tags,
        Self::Pledges,
        Self::End,
        Self::NewMembers,
        Self::Missing,
        Self::NamedSeats,
        Self::Seating,
        Self::KeyFingerprints,
        Self::LastRumor,
    ];

    /// Whether this is a kind of the node's own records, which are replaced together.
    const fn is_own(self) -> bool {
        use Kind::{Begin, Clock, End, LastRumor, Log, Member, MemberName, NewMembers, Page, Removal};
        !matches!(self, Begin | Member | MemberName | NewMembers | Clock | Page | Log | Removal | LastRumor | End)
    }
}

/// Identifies the node and the cluster of a snapshot, and has the limits with which it was written.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawBegin {
    /// The cluster, and the one that is also accepted. They are equal if there is no second one.
    pub clusters: [U64; 2],
    /// The values of `state_keys`, `state_bytes`, `state_value` and `state_owners`.
    pub limits: [U32; 4],
    pub name_len: u8,
    pub name: [u8; NAME_MAX],
}

/// A member or former member.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawMember {
    pub id: U64,
    pub incarnation: U64,
    pub boot: U64,
    pub addr: RawAddr,
    /// The code of its [`Presence`](crate::members::away::former::Presence).
    pub presence: u8,
}

/// The metadata of a log whose entries precede this record: up to which version tombstones were forgotten.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawLog {
    pub owner: U64,
    pub generation: U32,
    pub floor: RawSequence,
    /// Written as 0, and ignored.
    pub partial: u8,
    /// Only in format 1: whether a memory error has destroyed an entry.
    pub lost: u8,
}

/// Removes an entry of an earlier page or, with the version 0, an empty log.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawRemoval {
    pub owner: U64,
    pub generation: U32,
    pub version: RawSequence,
    pub key_hash: U64,
}

/// The last rumor of an origin that the node knew of.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawLastRumor {
    pub origin: U64,
    /// The lower half of the origin's boot id.
    pub boot: U32,
    pub sequence: RawSequence,
    /// The wall clock by which the rumor was published, in milliseconds.
    pub wall_ms: U64,
}

/// The node's own generation, key ids and recent boot ids.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct RawOwn {
    pub generation: U32,
    /// Written as 0, and ignored.
    pub reserved: u8,
    /// The id of the encryption key that was configured for sending when the node started, or 0.
    pub configured_key: u8,
    /// The id of the encryption key that the node used for sending at the time of the snapshot, or 0.
    pub key: u8,
    pub instance_count: u8,
    /// The short boot ids of the last instances of the node, the latest last. Members recognize it by them.
    pub instances: [U16; 4],
}

const _: () = {
    assert!(size_of::<RawBegin>() == 97 && size_of::<RawMember>() == 43 && size_of::<RawLog>() == 20);
    assert!(size_of::<RawRemoval>() == 26 && size_of::<RawOwn>() == 16 && size_of::<RawLastRumor>() == 26);
};

/// Appends a record whose body consists of these parts.
pub(crate) fn put(out: &mut Vec<u8>, kind: Kind, parts: &[&[u8]]) {
    put_with(out, kind, |out| parts.iter().for_each(|part| out.extend_from_slice(part)));
}

/// Appends a record whose body `write` appends.
pub(crate) fn put_with(out: &mut Vec<u8>, kind: Kind, write: impl FnOnce(&mut Vec<u8>)) {
    let begin = out.len();
    out.extend_from_slice(&[kind as u8, 0, 0, 0, 0]);
    write(out);
    close(out, begin);
}

/// Sets the length of the record at the offset `begin`, so that it extends to the end of `out`.
pub(crate) fn close(out: &mut [u8], begin: usize) {
    let len = (out.len() - begin - RECORD_HEAD) as u32;
    out[begin + 1..begin + RECORD_HEAD].copy_from_slice(&len.to_le_bytes());
}

/// A record of a known kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record<'a> {
    pub kind: Kind,
    pub body: &'a [u8],
    /// The offset of the record in the snapshot.
    pub at: usize,
}

impl Record<'_> {
    /// Returns the error that says that this record is not valid.
    pub fn malformed(&self) -> RestoreError {
        RestoreError::Malformed { at: self.at }
    }

    /// Returns the fields of a record with a fixed layout.
    pub fn fields<T: FromBytes>(&self) -> Result<T, RestoreError> {
        T::read_from_prefix(self.body).map(|(fields, _)| fields).map_err(|_| self.malformed())
    }
}

/// Calls `visit` with each record of a known kind that no addition has replaced, until it fails.
pub(crate) fn read<'a>(
    snapshot: &'a [u8],
    mut visit: impl FnMut(Record<'a>) -> Result<(), RestoreError>,
) -> Result<(), RestoreError> {
    let (mut last_end, mut members_from, mut own_from) = (0, 0, 0);
    read_all(snapshot, |record| {
        if record.kind == Kind::End {
            last_end = record.at;
        } else if record.kind == Kind::NewMembers {
            members_from = record.at;
        } else if record.kind == Kind::Own {
            own_from = last_end;
        }
        Ok(())
    })?;
    read_all(snapshot, |record| {
        let is_of_member = matches!(record.kind, Kind::Member | Kind::MemberName);
        let is_replaced = is_of_member && record.at < members_from || record.kind.is_own() && record.at < own_from;
        if is_replaced { Ok(()) } else { visit(record) }
    })
}

fn read_all<'a>(
    snapshot: &'a [u8],
    mut visit: impl FnMut(Record<'a>) -> Result<(), RestoreError>,
) -> Result<(), RestoreError> {
    let mut rest = snapshot;
    loop {
        let at = snapshot.len() - rest.len();
        let malformed = RestoreError::Malformed { at };
        let (&[code, len @ ..], after) = rest.split_first_chunk::<RECORD_HEAD>().ok_or(malformed)?;
        let (body, after) = after.split_at_checked(u32::from_le_bytes(len) as usize).ok_or(malformed)?;
        rest = after;
        if (at == 0) != (code == Kind::Begin as u8) || rest.is_empty() && code != Kind::End as u8 {
            return Err(malformed);
        }
        match Kind::ALL.into_iter().find(|kind| *kind as u8 == code) {
            Some(kind) => visit(Record { kind, body, at })?,
            None if code >= FIRST_OPTIONAL => {}
            None => return Err(RestoreError::NewerFormat { kind: code }),
        }
        if rest.is_empty() {
            return Ok(());
        }
    }
}

/// Whether a snapshot is valid, and has neither an entry nor a tag that was changed while running.
pub(crate) fn holds_nothing(snapshot: &[u8]) -> bool {
    let (mut has_entries, mut configured_tags, mut tags) = (false, None, None);
    let result = read(snapshot, |record| {
        if record.kind == Kind::Page {
            let page = record.body.split_first().and_then(|(count, body)| StatePage::checked(*count, body));
            has_entries |= page.ok_or(record.malformed())?.drafts().next().is_some();
        } else if record.kind == Kind::ConfiguredTags {
            configured_tags = Some(record.body);
        } else if record.kind == Kind::Tags {
            tags = Some(record.body);
        }
        Ok(())
    });
    result.is_ok() && !has_entries && tags == configured_tags
}

/// Returns a length that no snapshot with this beginning reaches with its additions, or `None` if no snapshot begins so.
///
/// It follows from the limits of the writer, which may be higher than those of the reader. The factor covers a store
/// that holds three times its limits, and is copied three times because it keeps changing. Its additions are as long,
/// and then comes a last one.
#[cfg(feature = "net")]
pub(crate) fn len_max(beginning: &[u8]) -> Option<u64> {
    use zerocopy::FromBytes;

    /// Room for three lists of 700,000 members.
    const MEMBER_BYTES: u64 = 3 * (32 << 20);
    /// More than the headers of an entry, of a page and a log of its own, and of its removal.
    const BYTES_PER_ENTRY: u64 = 192;
    const FACTOR: u64 = 3 * 16;

    let (begin, _) = RawBegin::read_from_prefix(beginning.get(RECORD_HEAD..)?).ok()?;
    let [keys, bytes, _, owners] = begin.limits.map(|limit| u64::from(limit.get()));
    (beginning[0] == Kind::Begin as u8).then_some(MEMBER_BYTES + FACTOR * (bytes + BYTES_PER_ENTRY * (keys + owners)))
}

/// The reason why a node could not be restored from a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RestoreError {
    /// The node has begun to join, or was restored before.
    Started,
    /// The snapshot is damaged or incomplete.
    Malformed {
        /// The offset of the first record that is not valid.
        at: usize,
    },
    /// A later version has written a record that this version does not know and must not skip.
    NewerFormat {
        /// The kind of the record.
        kind: u8,
    },
    /// The snapshot is of a node with another name.
    OtherName {
        /// The name in the snapshot.
        stored: Name,
    },
    /// The snapshot is of a cluster with another label.
    OtherCluster,
    /// The snapshot shows that all encryption keys of the node were removed from the cluster.
    KeyRemoved {
        /// The id of the first one.
        key: KeyId,
    },
    /// The keys do not fit, because a limit is lower than when they were stored.
    TooLarge {
        /// The name of the setting as in the configuration, such as `limits.state_keys`.
        setting: &'static str,
        /// The value of the setting at this node.
        ours: u32,
        /// The value with which the snapshot was written.
        needed: u32,
    },
    /// The tags that were set while running do not fit beside the configured ones.
    Tags(TagsError),
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started => f.write_str("the node has started already; restore it once, before it joins"),
            Self::Malformed { at } => write!(f, "the stored state is damaged at byte {at}; use a backup"),
            Self::NewerFormat { kind } => write!(
                f,
                "the stored state has a newer format (a record of kind {kind}); run the version of bruit that wrote it"
            ),
            Self::OtherName { stored } => write!(
                f,
                "the stored state belongs to a node with another name, {stored}; start with that name, or give each \
                 node a folder of its own"
            ),
            Self::OtherCluster => f.write_str(
                "the stored state belongs to another cluster; start with the label of that cluster, also accept that \
                 label if it is being changed, or use an empty folder",
            ),
            Self::KeyRemoved { key } => write!(
                f,
                "the stored state shows that the encryption key {key} was removed from this cluster; start with the key \
                 that has replaced it"
            ),
            Self::TooLarge { setting, ours, needed } => write!(
                f,
                "the stored keys do not fit, because {setting} is {ours} and was {needed} when they were stored; raise \
                 it again, and remove keys before lowering it"
            ),
            Self::Tags(error) => write!(f, "the tags that were set while running cannot be restored: {error}"),
        }
    }
}

impl core::error::Error for RestoreError {}
