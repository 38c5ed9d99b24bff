//! The [`View`] and its id.

use core::fmt;
use std::sync::{Arc, OnceLock};

use super::map::Map;
use super::member::ViewMember;
use super::value::ViewValue;
use crate::owners::Candidate;

/// The usable members with their tags and attributes, and the shared keys, as one node saw them at one moment.
/// [`Handle::view`](crate::net::Handle::view) returns it.
///
/// A view never changes, and is cheap to clone and to keep. Take a new one for each request that your program serves.
///
/// ```no_run
/// # fn list(node: &bruit::net::Handle) {
/// let view = node.view();
/// for member in view.members().iter().filter(|member| member.tag("role") == Some("web") && !member.is_leaving()) {
///     println!("{} has the load {:?}", member.name(), member.attribute("load"));
/// }
/// let replicas: u32 = view.get("replicas").and_then(|value| value.parse()).unwrap_or(3);
/// # }
/// ```
///
/// - The members are those that are alive or suspected, without those of an unreachable zone. The node itself is always
///   among them, even before it has joined.
/// - The attributes of a member change in the order in which it wrote them, and those of one
///   [`set_attributes`](crate::net::Handle::set_attributes) together. They stay while it changes its tags. After a
///   restart, only its durable ones remain.
/// - Keys that begin with `bruit.` are not shown: bruit uses them for itself.
#[derive(Clone)]
pub struct View {
    pub(super) roster: Arc<Roster>,
    pub(super) shared: Map<ViewValue>,
    /// The shared keys that begin with `bruit.`.
    pub(super) control: Map<ViewValue>,
    pub(super) is_ready: bool,
}

/// The members of a view. Views that differ only in shared keys have the same roster.
pub(super) struct Roster {
    pub id: ViewId,
    pub me: ViewMember,
    pub by_name: Map<ViewMember>,
    /// The same members in a list. The first reader that needs it makes it, so a change need not visit all members.
    list: OnceLock<Box<[ViewMember]>>,
    candidates: OnceLock<Candidates>,
}

/// The members of a view in flat arrays, from which owners are chosen.
pub(super) struct Candidates {
    /// All members, in the order of [`View::members`].
    pub all: Box<[Candidate]>,
    /// The positions of those that may own keys.
    pub eligible: Box<[u32]>,
}

impl Roster {
    pub(super) fn new(id: u64, me: ViewMember, by_name: Map<ViewMember>) -> Arc<Self> {
        Arc::new(Self { id: ViewId(id), me, by_name, list: OnceLock::new(), candidates: OnceLock::new() })
    }
}

impl View {
    /// Returns the usable members, this node included, sorted by name.
    #[must_use]
    pub fn members(&self) -> &[ViewMember] {
        let Roster { by_name, list, .. } = &*self.roster;
        list.get_or_init(|| by_name.with_prefix(b"").map(|(_, member)| member.clone()).collect())
    }

    pub(super) fn candidates(&self) -> &Candidates {
        self.roster.candidates.get_or_init(|| Candidates {
            all: self.members().iter().map(|member| Candidate::new(member.id(), member.zone())).collect(),
            eligible: (0..).zip(self.members()).filter(|(_, member)| member.may_own()).map(|(at, _)| at).collect(),
        })
    }

    /// Returns the member with this name, if it is usable.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&ViewMember> {
        self.roster.by_name.get(name.as_bytes())
    }

    /// Returns the node that has made the view.
    #[must_use]
    pub fn me(&self) -> &ViewMember {
        &self.roster.me
    }

    /// Whether the node was [ready](crate::net::Handle::is_ready). If not, shared keys may be absent or old, and members too.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Returns the value of a shared key.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&ViewValue> {
        self.shared.get(key.as_ref())
    }

    /// Returns the shared keys that begin with `prefix`, with their values, sorted by key.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> impl Iterator<Item = (&[u8], &ViewValue)> {
        self.shared.with_prefix(prefix.as_ref())
    }

    /// Like [`View::keys`], for the shared keys that begin with `bruit.`.
    pub(crate) fn control_keys(&self, prefix: &str) -> impl Iterator<Item = (&[u8], &ViewValue)> {
        self.control.with_prefix(prefix.as_bytes())
    }

    /// Returns the id by which two members can see that their views of the members differ.
    #[must_use]
    pub fn id(&self) -> ViewId {
        self.roster.id
    }
}

/// Prints one line, however many members and keys there are.
impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View")
            .field("id", &self.id())
            .field("me", &self.me().name())
            .field("members", &self.members().len())
            .finish_non_exhaustive()
    }
}

/// A hash of the members of a [`View`], with their zones, tags and attributes, and whether they are leaving. Members
/// whose views have the same id compute the same owners.
///
/// The id covers neither shared keys nor suspicions, which come and go at each member by itself. So members that skip
/// suspects may disagree in spite of equal ids. Ids have no order. `docs/protocol.md` specifies them.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ViewId(u64);

impl ViewId {
    /// Returns the id as a number, for example to send it with a request.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

/// Prints 16 hexadecimal digits.
impl fmt::Display for ViewId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ViewId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
