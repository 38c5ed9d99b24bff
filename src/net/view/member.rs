//! A member, as a view shows it.

use core::fmt;
use core::net::SocketAddr;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::map::{Key, Map};
use super::value::ViewValue;
use super::{DEPARTURE_KEY, is_control, is_reserved};
use crate::members::Tags;
use crate::net::channels::view_feed::MemberRecord;
use crate::types::{BootId, NodeId};
use crate::wire::State;

/// A usable member in a [`View`](crate::net::View). It is cheap to clone.
#[derive(Clone, PartialEq)]
pub struct ViewMember {
    id: NodeId,
    is_self: bool,
    /// False for the node itself until it joins.
    has_joined: bool,
    state: State,
    profile: Arc<MemberProfile>,
    pub(super) shown: ShownAttributes,
}

/// The properties of a member that change only with its generation.
#[derive(PartialEq, Eq)]
struct MemberProfile {
    boot: BootId,
    addr: SocketAddr,
    name: Box<str>,
    zone: Box<str>,
    raw_tags: Box<[u8]>,
}

/// The attributes of a member that a view shows.
#[derive(Clone, Default, PartialEq)]
pub(super) struct ShownAttributes {
    /// The sum of the hashes of the attributes, for the id of the view.
    sum: u64,
    has_announced: bool,
    pub map: Map<ViewValue>,
    /// The attributes that begin with `bruit.`.
    pub control: Map<ViewValue>,
}

impl ShownAttributes {
    /// Sets an attribute, or removes it.
    pub(super) fn put(&mut self, key: &Key, value: Option<ViewValue>) {
        if **key == *DEPARTURE_KEY.as_bytes() {
            self.has_announced = value.is_some();
        }
        if is_reserved(key) {
            self.control.put(key, if is_control(key) { value } else { None });
            return;
        }
        let hash = |value: &ViewValue| xxh3_64(&[&[key.len() as u8], &**key, value.as_bytes()].concat());
        self.sum =
            self.sum.wrapping_sub(self.map.get(key).map_or(0, hash)).wrapping_add(value.as_ref().map_or(0, hash));
        self.map.put(key, value);
    }
}

impl ViewMember {
    /// Makes a member without attributes.
    pub(super) fn new(record: &MemberRecord<&[u8]>, is_self: bool) -> Self {
        let [name, zone, tags] = record.texts;
        let [name, zone] = [name, zone].map(|text| String::from_utf8_lossy(text).into());
        let profile =
            Arc::new(MemberProfile { boot: record.boot, addr: record.addr, name, zone, raw_tags: tags.into() });
        Self {
            id: record.id,
            is_self,
            has_joined: !is_self || record.generation > 0,
            state: record.state,
            profile,
            shown: ShownAttributes::default(),
        }
    }

    /// Whether views have the member.
    pub(super) const fn is_usable(&self) -> bool {
        self.is_self || self.state.is_up()
    }

    /// Whether the member may own keys.
    pub(super) const fn may_own(&self) -> bool {
        self.has_joined && !self.is_leaving()
    }

    /// Returns the member's part of the [id of a view](crate::net::ViewId).
    pub(super) fn digest(&self) -> u64 {
        let (id, sum) = (self.id.as_u64().to_le_bytes(), self.shown.sum.to_le_bytes());
        let head = [u8::from(self.is_leaving()), self.zone().len() as u8];
        xxh3_64(&[&id[..], &sum, &head, self.zone().as_bytes(), &self.profile.raw_tags].concat())
    }

    /// The name of the member.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.profile.name
    }

    /// The id of the member: the hash of its name.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The boot id of the member. It changes when the member restarts.
    #[must_use]
    pub fn boot(&self) -> BootId {
        self.profile.boot
    }

    /// The address of the member's node.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.profile.addr
    }

    /// The zone of the member; may be empty.
    #[must_use]
    pub fn zone(&self) -> &str {
        &self.profile.zone
    }

    /// Returns the value of a tag.
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<&str> {
        self.tags().find_map(|(other, value)| (other == key).then_some(value))
    }

    /// Returns all tags, as pairs of key and value.
    pub fn tags(&self) -> impl Iterator<Item = (&str, &str)> {
        Tags::new(&self.profile.raw_tags)
    }

    /// Returns the value of an attribute.
    #[must_use]
    pub fn attribute(&self, key: impl AsRef<[u8]>) -> Option<&ViewValue> {
        self.shown.map.get(key.as_ref())
    }

    /// Returns all attributes, sorted by key.
    pub fn attributes(&self) -> impl Iterator<Item = (&[u8], &ViewValue)> {
        self.shown.map.with_prefix(b"")
    }

    /// Whether the member has not answered probes, and will be declared dead unless it refutes that.
    #[must_use]
    pub fn is_suspected(&self) -> bool {
        self.state == State::Suspect
    }

    /// Whether the member has [announced its departure](crate::net::Handle::announce_departure), so that it should get
    /// no new work. The node itself also counts as leaving once it has begun to leave.
    #[must_use]
    pub const fn is_leaving(&self) -> bool {
        self.shown.has_announced || !self.state.is_up()
    }

    /// Whether this is the node that has made the view.
    #[must_use]
    pub const fn is_self(&self) -> bool {
        self.is_self
    }
}

/// Prints the name and the address, for example `web-1 at 10.0.0.7:4100 (leaving)`.
impl fmt::Display for ViewMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name(), self.addr())?;
        let flags = [(self.is_suspected(), " (suspected)"), (self.is_leaving(), " (leaving)")];
        flags.into_iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, text)| f.write_str(text))
    }
}

impl fmt::Debug for ViewMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ViewMember")
            .field("name", &self.name())
            .field("addr", &self.addr())
            .field("zone", &self.zone())
            .field("is_suspected", &self.is_suspected())
            .field("is_leaving", &self.is_leaving())
            .finish_non_exhaustive()
    }
}
