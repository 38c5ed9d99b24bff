//! Methods for the common [`Input`]s, with their specific results. [`Node::handle_input`] takes the same inputs as values.

use core::fmt;
use core::net::SocketAddr;

use crate::node::{Input, Node};
use crate::rumors::{Order, Publication};
use crate::state::{SharedWrite, Stamp, Write};
use crate::types::{Instant, NodeId, Refusal, RumorId, Topic};

/// Each method processes its input before it returns. Afterwards, drain the datagrams and events that the input has
/// caused, as after [`Node::handle_input`].
impl Node {
    /// Processes a received datagram: its source address and its UDP payload. An invalid one is dropped and counted.
    pub fn receive(&mut self, now: Instant, from: SocketAddr, bytes: &[u8]) {
        self.accept(now, Input::Datagram { from, bytes });
    }

    /// Runs the timers that are due. Call this at the time that [`Node::poll_timeout`] returns, after
    /// [`Node::receive`] for all datagrams that have arrived by then.
    pub fn tick(&mut self, now: Instant) {
        self.accept(now, Input::Tick);
    }

    /// Joins the cluster through these addresses. The first call starts the node, and founds a new cluster if there are
    /// no addresses. Each later call adds more addresses.
    ///
    /// # Errors
    /// [`Refusal::TooManySeeds`] if there are more addresses than [`Limits::seeds`](crate::Limits::seeds), and
    /// [`Refusal::NotRunning`] if the node is leaving or has left.
    pub fn join(&mut self, now: Instant, seeds: &[SocketAddr]) -> Result<(), Refusal> {
        self.handle_input(now, Input::Join(seeds))
    }

    /// Leaves the cluster. The node first [hands its keys and rumors over](Node::hand_over), for at most 5 s, and takes no new
    /// ones. If that fails, it reports [`Notice::HandoverFailed`](crate::Notice::HandoverFailed). Drive it until
    /// [`Event::LeaveDone`](crate::Event::LeaveDone) reports that the other members know.
    ///
    /// # Errors
    /// [`Refusal::NotRunning`] if the node is leaving already or has left.
    pub fn leave(&mut self, now: Instant) -> Result<(), Refusal> {
        self.handle_input(now, Input::Leave)
    }

    /// Removes a member that is dead or in an unreachable zone. All members are told that it has left, and no
    /// [compaction of shared keys](Node::folding) waits for it any more.
    ///
    /// # Errors
    /// If there is no such member, if it is up, or if this node is no member.
    #[doc(hidden)]
    pub fn remove(&mut self, now: Instant, member: NodeId) -> Result<(), Refusal> {
        self.handle_input(now, Input::Remove(member))
    }

    /// Publishes a rumor to all members. Returns the id by which the whole cluster knows it.
    ///
    /// # Errors
    /// If this node is no member, if the payload is too long, or if earlier rumors still wait to be sent.
    pub fn publish(&mut self, now: Instant, publication: Publication<'_>) -> Result<RumorId, Refusal> {
        self.handle_input(now, Input::Publish(publication))?;
        Ok(self.published().expect("a rumor has just been published"))
    }

    /// Subscribes to a topic, or to all topics with `None`. The rumors arrive as
    /// [`Event::Rumor`](crate::Event::Rumor).
    ///
    /// # Errors
    /// [`Refusal::TooManyTopics`] if the list of topics is full.
    pub fn subscribe(&mut self, now: Instant, topic: Option<Topic>, order: Order) -> Result<(), Refusal> {
        self.handle_input(now, Input::Subscribe { topic, order })
    }

    /// Ends the subscription to a topic, or the one to all topics with `None`.
    pub fn unsubscribe(&mut self, now: Instant, topic: Option<Topic>) {
        self.accept(now, Input::Unsubscribe { topic });
    }

    /// Writes a key of this node's own map. All members hold a copy of the map. Returns the identity of the write, for
    /// [`Node::survey`].
    ///
    /// # Errors
    /// If this node is no member, if key or value are too long, or if there is no room.
    pub fn write(&mut self, now: Instant, write: Write<'_>) -> Result<Stamp, Refusal> {
        self.handle_input(now, Input::Write(write))?;
        Ok(self.last_stamp())
    }

    /// Writes a shared key, which every member can write. Returns the identity of the write, for [`Node::survey`].
    ///
    /// The removal of an element takes time for each member that has inserted it.
    ///
    /// The unset of a large key goes on in the next ticks, and meanwhile adds time to each datagram with keys. So between
    /// many such unsets, tick until [`Node::poll_timeout`] is in the future.
    ///
    /// # Errors
    /// If this node is no member, if the operation does not fit the rule of the key, if key or value are too long, or
    /// if there is no room.
    pub fn write_shared(&mut self, now: Instant, write: SharedWrite<'_>) -> Result<Stamp, Refusal> {
        self.handle_input(now, Input::WriteShared(write))?;
        Ok(self.last_stamp())
    }

    /// Asks all members whether they hold a write and all earlier writes of the same owner. Replaces the previous
    /// survey. [`Node::coverage`] counts the answers.
    ///
    /// A survey of this node's last write covers all its writes, to attributes and to shared keys. A member confirms
    /// what it has in memory. To confirm a write to a user, take [`Node::survey_kept`].
    ///
    /// # Errors
    /// If this node is no member.
    pub fn survey(&mut self, now: Instant, write: Stamp) -> Result<(), Refusal> {
        let Stamp { owner, life: generation, version } = write;
        self.handle_input(now, Input::Survey { owner, life: generation, version })
    }

    /// Like [`Node::survey`], but a member counts only when it has the write on disk, see [`Node::keep_snapshots`].
    /// Members that hold the write store it at once. [`Node::unable_to_store`] returns those that cannot.
    ///
    /// # Errors
    /// If this node is no member.
    #[doc(hidden)]
    pub fn survey_stored(&mut self, now: Instant, write: Stamp) -> Result<(), Refusal> {
        self.survey_disks(now, write, false)
    }

    /// Like [`Node::survey`], but a member that [keeps snapshots](Node::keep_snapshots) counts only when it has the write
    /// on disk. So the write outlasts a restart of all members wherever anything does.
    ///
    /// # Errors
    /// If this node is no member.
    pub fn survey_kept(&mut self, now: Instant, write: Stamp) -> Result<(), Refusal> {
        self.survey_disks(now, write, true)
    }

    fn survey_disks(&mut self, now: Instant, write: Stamp, counts_memory: bool) -> Result<(), Refusal> {
        self.set_now(now);
        self.states.on_survey_command(&mut self.cx, &self.members, write, true)?;
        self.states.survey.counts_memory = counts_memory;
        Ok(())
    }

    /// Ends the survey that [`Node::survey`] began: this node stops asking members whether they hold the write.
    #[doc(hidden)]
    pub fn end_survey(&mut self, now: Instant) {
        self.accept(now, Input::EndSurvey);
    }

    /// Rebuilds the replicated state of the whole cluster; see [`Input::ResetState`].
    ///
    /// # Errors
    /// If this node is no member.
    #[doc(hidden)]
    pub fn reset_state(&mut self, now: Instant) -> Result<(), Refusal> {
        self.handle_input(now, Input::ResetState)
    }

    /// Contributes a number to an average over all members, or withdraws it with `None`. [`Node::estimate`] returns the
    /// result.
    ///
    /// # Errors
    /// If this node is no member, if the name is too long, if the number is not finite, or if there are too many
    /// averages.
    #[doc(hidden)]
    pub fn contribute(&mut self, now: Instant, name: &[u8], value: Option<f64>) -> Result<(), Refusal> {
        self.handle_input(now, Input::Contribute { name, value })
    }

    /// Reports changes of all keys with this prefix, as [`Event::Changed`](crate::Event::Changed). The empty prefix
    /// stands for all keys.
    ///
    /// # Errors
    /// [`Refusal::KeyLength`] if the prefix is longer than any key, and [`Refusal::TooManyWatches`] if the list of
    /// watches is full.
    pub fn watch_prefix(&mut self, now: Instant, prefix: &[u8]) -> Result<(), Refusal> {
        self.handle_input(now, Input::Watch(prefix))
    }

    /// Ends the reports for a prefix that [`Node::watch_prefix`] began.
    pub fn unwatch_prefix(&mut self, now: Instant, prefix: &[u8]) {
        self.accept(now, Input::Unwatch(prefix));
    }

    /// Handles an input that cannot fail.
    fn accept(&mut self, now: Instant, input: Input<'_>) {
        let taken = self.handle_input(now, input);
        debug_assert!(taken.is_ok(), "this input is never refused: {taken:?}");
    }

    fn last_stamp(&self) -> Stamp {
        let (owner, generation, version) = self.last_write();
        Stamp { owner, life: generation, version }
    }
}

/// Prints one line, however many members and keys there are.
impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let me = self.me();
        f.debug_struct("Node")
            .field("name", &me.name)
            .field("addr", &me.addr)
            .field("phase", &self.phase())
            .field("members", &self.members().count())
            .finish_non_exhaustive()
    }
}
