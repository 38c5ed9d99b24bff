//! Chooses the owners of keys and shards among the members of a view.

use core::fmt;
use core::iter::repeat_n;

use smallvec::SmallVec;

use super::member::ViewMember;
use super::snapshot::View;
use crate::owners::{Moves, Owner, Shards, choose};

/// The members of a [`View`] that may own keys. [`View::select`] returns all of them, and each method keeps some.
///
/// Selecting looks at every member, and allocates only for more than 128. Keep the selection to look up many keys.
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
    /// The positions of the selected members in [`View::members`].
    positions: SmallVec<u32, 128>,
}

impl View {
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
        Selection { view: self, positions: SmallVec::from(&self.candidates().eligible[..]) }
    }

    fn owners_among(&self, positions: &[u32], key: &[u8], count: usize) -> SmallVec<&ViewMember, 4> {
        let (members, all) = (self.members(), &self.candidates().all);
        let mut room = SmallVec::<Owner, 4>::from_iter(repeat_n(Owner::default(), count.min(positions.len())));
        let owners = choose(key, positions.iter().map(|at| all[*at as usize]), &mut room);
        owners.iter().map(|owner| &members[positions[owner.index()] as usize]).collect()
    }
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
        self.positions.retain(|at| keep(&members[*at as usize]));
        self
    }

    /// Returns the selected members, sorted by name.
    pub fn members(&self) -> impl Iterator<Item = &'a ViewMember> {
        let members = self.view.members();
        self.positions.iter().map(move |at| &members[*at as usize])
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
