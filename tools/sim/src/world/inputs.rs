//! The calls that a program makes on its node.

use bruit::seal::Sealing;
use bruit::{Input, Node, NodeId, Order, Publication, Refusal, RumorId, SharedWrite, Span, Topic, Write};

use super::World;
use crate::observe::{Observer, Written};
use crate::spec::HostId;

impl<O: Observer> World<O> {
    /// Passes any input to a node. Unlike the calls for writes, this does not tell the observer what is written.
    ///
    /// # Errors
    /// If the node refuses the input.
    pub fn input(&mut self, host: HostId, input: Input<'_>) -> Result<(), Refusal> {
        self.erased().command(host, input)
    }

    /// Lets a node leave the cluster, without a [handover](Self::hand_over).
    ///
    /// # Errors
    /// If the node refuses.
    pub fn leave(&mut self, host: HostId) -> Result<(), Refusal> {
        self.erased().command(host, Input::LeaveAtOnce)
    }

    /// Lets a node remove a member that is dead or in an unreachable zone.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn remove(&mut self, host: HostId, member: NodeId) -> Result<(), Refusal> {
        self.erased().command(host, Input::Remove(member)).map(|()| self.observer.removed())
    }

    /// Lets a node remove all members of a lost zone, and returns their number; see [`Node::remove_zone`].
    ///
    /// # Errors
    /// If the node refuses.
    pub fn remove_zone(&mut self, host: HostId, zone: &str) -> Result<u32, Refusal> {
        let host_now = self.hosts[host.index()].clock_time(self.now);
        let node = self.hosts[host.index()].node.as_mut().ok_or(Refusal::NotRunning)?;
        let removed = node.remove_zone(host_now, zone)?;
        self.observer.removed();
        self.erased().command(host, Input::Tick).map(|()| removed)
    }

    /// Lets a node accept the smaller cluster; see [`Node::remove_missing`].
    ///
    /// # Errors
    /// If the node refuses.
    pub fn remove_missing(&mut self, host: HostId) -> Result<(), Refusal> {
        let host_now = self.hosts[host.index()].clock_time(self.now);
        self.hosts[host.index()].node.as_mut().ok_or(Refusal::NotRunning)?.remove_missing(host_now)?;
        self.observer.removed();
        self.erased().command(host, Input::Tick)
    }

    /// Lets a node go on without the voters that it does not see; see [`Node::force_voters_gone`].
    ///
    /// # Errors
    /// If the node refuses.
    pub fn force_voters_gone(&mut self, host: HostId) -> Result<(), Refusal> {
        let host_now = self.hosts[host.index()].clock_time(self.now);
        self.hosts[host.index()].node.as_mut().ok_or(Refusal::NotRunning)?.force_voters_gone(host_now)?;
        self.observer.removed();
        self.erased().command(host, Input::Tick)
    }

    /// Lets a node publish a rumor.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn publish(&mut self, host: HostId, publication: Publication<'_>) -> Result<RumorId, Refusal> {
        self.erased().command(host, Input::Publish(publication))?;
        let published = self.node(host).and_then(Node::published);
        Ok(published.expect("the node has accepted the rumor"))
    }

    /// Makes several calls on a node before it sends anything, as one round of an event loop does. So rumors form batches.
    pub fn in_one_round<T>(&mut self, host: HostId, calls: impl FnOnce(&mut Self) -> T) -> T {
        self.is_amid_round = true;
        let result = calls(self);
        self.is_amid_round = false;
        self.input(host, Input::Tick).expect("a tick is never refused");
        result
    }

    /// Lets a node subscribe to a topic, or to all topics.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn subscribe(&mut self, host: HostId, topic: Option<Topic>, order: Order) -> Result<(), Refusal> {
        self.erased().command(host, Input::Subscribe { topic, order })
    }

    /// Lets a node write a key of its own.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn write(&mut self, host: HostId, write: Write<'_>) -> Result<(), Refusal> {
        let wall_ms = self.wall_clock_ms(host);
        self.hosts[host.index()].node.iter_mut().for_each(|node| node.set_wall_clock(wall_ms));
        self.erased().write_observed(host, &Written::Own(&write), Input::Write(write))
    }

    /// Lets a node write a key that all members may write.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn write_shared(&mut self, host: HostId, write: SharedWrite<'_>) -> Result<(), Refusal> {
        self.erased().write_observed(host, &Written::Shared(&write), Input::WriteShared(write))
    }

    /// Lets a node write a shared key that expires; see
    /// [`Node::write_shared_with_ttl`].
    ///
    /// # Errors
    /// If the node refuses.
    ///
    /// # Panics
    /// If the process is down.
    pub fn write_shared_with_ttl(&mut self, host: HostId, write: &SharedWrite<'_>, ttl: Span) -> Result<(), Refusal> {
        let local = self.hosts[host.index()].clock_time(self.now);
        let node = self.hosts[host.index()].node.as_mut().expect("the process is not down");
        Observer::writing(&mut self.observer, self.now, host, node, &Written::Shared(write));
        self.observer.expiring(ttl);
        node.write_shared_with_ttl(local, write, ttl)?;
        Observer::wrote(&mut self.observer, self.now, host, node);
        // Let the node send the write.
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
        Ok(())
    }

    /// Gives a node other encryption keys, and sets whether it seals its datagrams and accepts unsealed ones; see
    /// [`Node::set_sealing`].
    ///
    /// # Panics
    /// If the node was created without keys, or does not run.
    pub fn set_sealing(&mut self, host: HostId, sealing: Sealing) {
        self.rekey(host, sealing);
        // The node may have set a timer, for which this call schedules the host.
        self.erased().drive(host, Input::Tick).expect("a tick is never refused");
    }

    /// Gives a node other encryption keys without running it.
    pub(crate) fn rekey(&mut self, host: HostId, sealing: Sealing) {
        let h = &mut self.hosts[host.index()];
        h.set_sealing(self.now, sealing);
        self.observer.rekeyed(host, h.node.as_ref().expect("it runs"));
    }

    /// Lets a node rebuild the replicated state of the whole cluster: every member forgets the keys of the others, and
    /// every owner sends its own keys again.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn reset_state(&mut self, host: HostId) -> Result<(), Refusal> {
        self.erased().command(host, Input::ResetState)
    }

    /// Lets a node ask all members whether they hold the writes of one owner up to a version; see [`Input::Survey`].
    ///
    /// # Errors
    /// If the node refuses.
    pub fn survey(&mut self, host: HostId, (owner, generation, version): (NodeId, u32, u64)) -> Result<(), Refusal> {
        self.erased().command(host, Input::Survey { owner, life: generation, version })
    }

    /// Ends a survey that [`World::survey`] has begun.
    ///
    /// # Errors
    /// Never. Returns a `Result` like the other inputs.
    pub fn end_survey(&mut self, host: HostId) -> Result<(), Refusal> {
        self.erased().command(host, Input::EndSurvey)
    }

    /// Sets the number that a node contributes to the average `name` over all members; `None` removes it.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn contribute(&mut self, host: HostId, name: &[u8], value: Option<f64>) -> Result<(), Refusal> {
        self.erased().command(host, Input::Contribute { name, value })
    }

    /// Makes a node report changes of all keys that begin with `prefix`, as [`Event::Changed`](bruit::Event::Changed).
    ///
    /// # Errors
    /// If the node refuses.
    pub fn watch(&mut self, host: HostId, prefix: &[u8]) -> Result<(), Refusal> {
        self.erased().command(host, Input::Watch(prefix))
    }
}
