//! Finds the owners of a key among the members.

use crate::members::MemberView;
use crate::node::Node;
use crate::owners::{Among, Candidate, LEAVING, Owner, choose};
use crate::types::Phase;
use crate::wire::State;

impl Node {
    /// Returns the [owners](crate::owners) of a key, the first owner first: as many as `room` holds, or all
    /// [candidates](Node::candidates) if they are fewer. Does not allocate.
    ///
    /// Nodes that know the same candidates return the same owners. Two members can own a key for a moment, because
    /// they learn of a change at different times.
    ///
    /// ```
    /// use bruit::owners::{Among, Owner};
    /// # fn print(node: &bruit::Node) {
    /// let mut room = [Owner::default(); 2];
    /// for owner in node.owners("user:42", Among::ALL.with_tag("role", "cache"), &mut room) {
    ///     println!("{:?}", node.member(owner.id()).map(|member| member.addr));
    /// }
    /// # }
    /// ```
    pub fn owners<'r>(&self, key: impl AsRef<[u8]>, among: Among<'_>, room: &'r mut [Owner]) -> &'r [Owner] {
        choose(key, self.candidates(among), room)
    }

    /// Returns the members that may own keys: those of `among` that are up and reachable, and have not announced their
    /// departure with the attribute `bruit.leaving`. This node is one of them only while its phase is
    /// [`Phase::Joined`].
    ///
    /// To look up many keys, keep the candidates until a member changes, and call [`choose`] with them.
    pub fn candidates(&self, among: Among<'_>) -> impl Iterator<Item = Candidate> {
        let candidates = self.members().filter(move |member| self.may_own(member, among));
        candidates.map(|member| Candidate::new(member.id, member.zone))
    }

    fn may_own(&self, member: &MemberView<'_>, among: Among<'_>) -> bool {
        member.state.is_up()
            && !(among.skips_suspects && member.state == State::Suspect)
            && (!member.is_self || self.cx.phase() == Phase::Joined)
            && among.tag.is_none_or(|wanted| member.tags().any(|tag| tag == wanted))
            && self.state(self.cx.now(), member.id, LEAVING.as_bytes()).is_none()
    }
}
