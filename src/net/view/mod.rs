//! Views: the usable members with their attributes, and the shared keys, as one immutable value.
//!
//! ```text
//!  event loop --changed slots--> thread (viewer, mirror) --View--> latest --> Handle::view, Worker, Views, Watch
//! ```
//! Successive views share all that has not changed (`map.rs`), so a change costs the same in a large store as in a
//! small one, and so does the difference of two views.

pub(crate) mod early;
#[cfg(feature = "sim-hooks")]
pub(crate) mod follower;
#[cfg(feature = "serde")]
pub(crate) mod json;
pub(crate) mod latest;
mod map;
pub(crate) mod member;
pub(crate) mod merge;
mod mirror;
mod positions;
pub(crate) mod readers;
pub(crate) mod value;
pub(crate) mod viewer;

use core::fmt;
use core::iter::repeat_n;
use std::sync::{Arc, OnceLock};

use smallvec::SmallVec;

use self::map::Map;
use self::member::ViewMember;
use self::positions::Positions;
use self::value::ViewValue;
use crate::owners::{Candidate, Moves, Owner, Shards, choose};
use crate::state::is_control;
use crate::types::Refusal;

/// The attribute by which a member announces that it will leave. Any value counts.
#[doc(hidden)]
pub const DEPARTURE_KEY: &str = crate::owners::LEAVING;

/// Whether bruit uses a key for itself. Views do not show such keys.
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(&[0]) || is_control(key)
}

/// Refuses a key that views do not show.
pub(crate) fn check_visible(key: &[u8]) -> Result<(), Refusal> {
    if is_reserved(key) { Err(Refusal::ReservedKey) } else { Ok(()) }
}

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
    contents: Arc<Contents>,
    /// Whether the contents are ready, and the node has not ended.
    is_ready: bool,
}

struct Contents {
    roster: Arc<Roster>,
    shared: Map<ViewValue>,
    /// The shared keys that begin with `bruit.`.
    control: Map<ViewValue>,
    is_ready: bool,
}

impl fmt::Debug for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.roster.id.fmt(f)
    }
}

/// The members of a view. Views that differ only in shared keys have the same roster.
struct Roster {
    id: ViewId,
    me: ViewMember,
    by_name: Map<ViewMember>,
    /// The same members in a list. It is built only if the program reads views, since that visits all members.
    list: OnceLock<Box<[ViewMember]>>,
    candidates: OnceLock<Candidates>,
}

/// The members of a view in flat arrays, from which owners are chosen.
struct Candidates {
    /// All members, in the order of [`View::members`].
    all: Box<[Candidate]>,
    /// Those that may own keys.
    eligible: Positions,
}

impl Roster {
    fn new(id: u64, me: ViewMember, by_name: Map<ViewMember>) -> Arc<Self> {
        Arc::new(Self { id: ViewId(id), me, by_name, list: OnceLock::new(), candidates: OnceLock::new() })
    }
}

impl View {
    fn of(contents: Arc<Contents>) -> Self {
        Self { is_ready: contents.is_ready, contents }
    }

    /// Builds all that a reader would otherwise have to allocate.
    fn build_lists(&self) {
        self.candidates();
    }

    /// Returns the usable members, this node included, sorted by name.
    #[must_use]
    pub fn members(&self) -> &[ViewMember] {
        let Roster { by_name, list, .. } = &*self.contents.roster;
        list.get_or_init(|| by_name.with_prefix(b"").map(|(_, member)| member.clone()).collect())
    }

    fn candidates(&self) -> &Candidates {
        self.contents.roster.candidates.get_or_init(|| Candidates {
            all: self.members().iter().map(|member| Candidate::new(member.id(), member.zone())).collect(),
            eligible: Positions::of(self.members(), ViewMember::may_own),
        })
    }

    /// Returns the member with this name, if it is usable.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&ViewMember> {
        self.contents.roster.by_name.get(name.as_bytes())
    }

    /// Returns the node that has made the view.
    #[must_use]
    pub fn me(&self) -> &ViewMember {
        &self.contents.roster.me
    }

    /// Whether the node was [ready](crate::net::Handle::is_ready). If not, shared keys may be absent or old, and members too.
    /// A node that has ended is not ready.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Returns the value of a shared key.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&ViewValue> {
        self.contents.shared.get(key.as_ref())
    }

    /// Returns the shared keys that begin with `prefix`, with their values, sorted by key.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> impl Iterator<Item = (&[u8], &ViewValue)> {
        self.contents.shared.with_prefix(prefix.as_ref())
    }

    /// Like [`View::keys`], for the shared keys that begin with `bruit.`.
    pub(crate) fn control_keys(&self, prefix: &str) -> impl Iterator<Item = (&[u8], &ViewValue)> {
        self.contents.control.with_prefix(prefix.as_bytes())
    }

    /// Returns the id by which two members can see that their views of the members differ.
    #[must_use]
    pub fn id(&self) -> ViewId {
        self.contents.roster.id
    }

    /// Returns the `count` [owners](crate::owners) of a key, the first owner first, or fewer if there are not so many
    /// members. They are in different zones while there are any. Members that are leaving own nothing, and neither does
    /// this node before it has joined. Up to four owners are returned without an allocation.
    ///
    /// All members with the same [view](View::id) get the same answer. Views differ while a change spreads and during a
    /// partition, so **two members can own a key for a moment**. `docs/owners.md` says what a fence does about that.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> SmallVec<&ViewMember, 4> {
        self.owners_among(&self.candidates().eligible, key.as_ref(), count)
    }

    /// Returns the members that may own keys, so that you can restrict them further.
    pub fn select(&self) -> Selection<'_> {
        Selection { view: self, positions: self.candidates().eligible.clone() }
    }

    fn owners_among(&self, positions: &Positions, key: &[u8], count: usize) -> SmallVec<&ViewMember, 4> {
        let (members, all) = (self.members(), &self.candidates().all);
        let mut room = SmallVec::<Owner, 4>::from_iter(repeat_n(Owner::default(), count.min(positions.len())));
        let owners = choose(key, positions.iter().map(|at| all[at]), &mut room);
        owners.iter().filter_map(|owner| Some(&members[positions.nth(owner.index())?])).collect()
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
/// suspects may disagree in spite of equal ids. Ids have no order. `docs/spec/protocol.md` specifies them.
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

/// The members of a [`View`] that may own keys. [`View::select`] returns all of them, and each method keeps some.
///
/// Selecting looks at every member, and allocates only for more than 4,096. Keep the selection to look up many keys.
///
/// ```no_run
/// # fn route(node: &bruit::net::Handle) {
/// let view = node.view();
/// for owner in view.select().with_tag("role", "cache").with_attribute("ready", "true").owners("user:42", 2) {
///     println!("{owner}");
/// }
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct Selection<'a> {
    view: &'a View,
    positions: Positions,
}

impl<'a> Selection<'a> {
    /// Keeps the members that have this tag.
    pub fn with_tag(self, key: &str, value: &str) -> Self {
        self.filter(|member| member.tags().any(|tag| tag == (key, value)))
    }

    /// Keeps the members whose attribute has this value.
    pub fn with_attribute(self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Self {
        self.filter(|member| member.attribute(key.as_ref()).is_some_and(|held| held.as_bytes() == value.as_ref()))
    }

    /// Skips suspected members. Their keys then move sooner after a crash, but also after each false suspicion.
    pub fn without_suspects(self) -> Self {
        self.filter(|member| !member.is_suspected())
    }

    /// Keeps the members for which `keep` returns `true`. It must give the same answers at every member.
    pub fn filter(mut self, mut keep: impl FnMut(&ViewMember) -> bool) -> Self {
        let members = self.view.members();
        self.positions.retain(|at| keep(&members[at]));
        self
    }

    /// Returns the selected members, sorted by name.
    pub fn members(&self) -> impl Iterator<Item = &'a ViewMember> {
        let members = self.view.members();
        self.positions.iter().map(move |at| &members[at])
    }

    /// Returns the owners of a key among the selected members, as [`View::owners`] does among all.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> SmallVec<&'a ViewMember, 4> {
        self.view.owners_among(&self.positions, key.as_ref(), count)
    }

    /// Returns the selected member that owns a shard in the table, or `None` if there is none.
    #[must_use]
    pub fn owner_of_shard(&self, shards: &Shards, shard: u32) -> Option<&'a ViewMember> {
        let id = shards.owner(shard)?;
        self.members().find(|member| member.id() == id)
    }
}

impl fmt::Debug for Selection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.members().map(ViewMember::name)).finish()
    }
}

impl Shards {
    /// Divides the shards among the selected members, and returns what the node that has made the view has gained and
    /// lost. Call this with each new view.
    pub fn update(&mut self, selection: &Selection<'_>) -> Moves {
        self.assign(selection.view.me().id(), selection.members().map(ViewMember::id))
    }
}
