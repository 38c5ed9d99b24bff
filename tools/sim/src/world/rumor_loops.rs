//! Runs the further event loops of a node that has several. They are connected as `src/net/channels/loop_group.rs` connects
//! them, but take turns instead of running in parallel, and pass datagrams on without delay or loss.

use core::net::SocketAddr;
use core::sync::atomic::AtomicU64;
use std::sync::Arc;

use bruit::internals::{NodeHooks, ParamsHooks, Rng, event_loop_of};
use bruit::seal::Sealing;
use bruit::{ConfigError, Input, Instant, MemberView, Node, NodeId, Params, Phase, Refusal};

use super::World;
use crate::observe::AnyObserver;
use crate::{HostId, Spec};

/// All event loops of a node except the first one.
#[derive(Debug)]
pub(crate) struct RumorLoops {
    /// The event loops with the indexes from 1 on.
    pub(super) nodes: Vec<Node>,
    /// The member in each slot of the first event loop, when it was last copied.
    copied: Vec<Option<NodeId>>,
}

impl RumorLoops {
    /// Creates the other event loops for `first`, so that there are `count` in all.
    pub fn beside(first: &mut Node, spec: &Spec, count: u8, rng: &mut Rng, now: Instant) -> Result<Self, ConfigError> {
        let mut params: Params = first.params().clone();
        params.handle_only_rumors();
        let (params, packet_counter) = (Arc::new(params), Arc::new(AtomicU64::new(0)));
        first.divide(0, count, Arc::clone(&packet_counter));
        let mut nodes = Vec::new();
        for index in 1..count {
            let (addr, boot) = (first.me().addr, first.me().boot);
            let mut node = *spec.create_node(Arc::clone(&params), addr, boot, rng.next_u64(), now)?;
            node.divide(index, count, Arc::clone(&packet_counter));
            nodes.push(node);
        }
        Ok(Self { nodes, copied: vec![None; params.limits().members as usize] })
    }

    /// Returns the time of the next timer of any of these event loops.
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.nodes.iter().filter_map(Node::poll_timeout).min()
    }

    pub fn set_sealing(&mut self, now: Instant, sealing: &Sealing) {
        for node in &mut self.nodes {
            assert!(node.set_sealing(now, sealing.clone()), "it was created with keys");
        }
    }

    fn copy_member(&mut self, now: Instant, slot: u32, record: Option<&(MemberView<'_>, u64)>) {
        let member = record.map(|(member, counter)| (member, (counter >> 32) as u32));
        let before = core::mem::replace(&mut self.copied[slot as usize], member.map(|(member, _)| member.id));
        self.nodes.iter_mut().for_each(|node| node.copy_member(now, before, member));
    }

    /// Lets all event loops learn what the others know, except for the members.
    fn exchange(&mut self, now: Instant, first: &mut Node) {
        let root = self.nodes.iter().map(Node::rumor_root_of_part).fold(first.rumor_root_of_part(), u64::wrapping_add);
        first.set_rumor_root_of_others(now, root.wrapping_sub(first.rumor_root_of_part()));
        for node in &mut self.nodes {
            node.follow(now, first.phase(), (first.membership_fingerprint(), first.state_root()));
            node.follow_key(first.adopted_key());
            node.set_rumor_root_of_others(now, root.wrapping_sub(node.rumor_root_of_part()));
            if let Some(member) = node.take_unmeasured() {
                first.measure(member);
            }
        }
    }
}

impl World<dyn AnyObserver + '_> {
    /// Passes an input to the event loops that it concerns, and takes their output.
    pub(crate) fn drive_loops(
        &mut self,
        id: HostId,
        (first, others): (&mut Node, &mut RumorLoops),
        local: Instant,
        input: Input<'_>,
    ) -> Result<(), Refusal> {
        if let Input::Datagram { from, bytes } = input {
            self.receive_in_loops(id, (first, others), local, (from, bytes));
            return Ok(());
        }
        let result = self.observe_input(id, first, local, input);
        self.take_output_of(id, 0, (first, others), local);
        for index in 1..=others.nodes.len() {
            let node = &mut others.nodes[index - 1];
            let is_concerned = matches!(input, Input::Subscribe { .. } | Input::Unsubscribe { .. })
                || matches!(input, Input::Tick) && node.poll_timeout().is_some_and(|due| due <= local);
            if is_concerned {
                self.observe_call(id, || node.handle_input(local, input))?;
            }
            self.take_output_of(id, index, (first, others), local);
        }
        result
    }

    /// Passes a datagram to the event loop that its header names, as the kernel does, and then to those that need it.
    fn receive_in_loops(
        &mut self,
        id: HostId,
        (first, others): (&mut Node, &mut RumorLoops),
        local: Instant,
        (from, bytes): (SocketAddr, &[u8]),
    ) {
        let count = others.nodes.len() + 1;
        let named = event_loop_of(bytes, count as u8).map_or(0, usize::from);
        let node = nth(named, first, others);
        self.observe_call(id, || node.receive(local, from, bytes));
        let needed_by = node.take_needed_by();
        self.take_output_of(id, named, (first, others), local);
        for index in (0..count).filter(|index| needed_by >> index & 1 == 1) {
            let node = nth(index, first, others);
            self.observe_call(id, || node.on_passed_datagram(local, from, bytes));
            self.take_output_of(id, index, (first, others), local);
        }
        // If the datagram has ended a leave, no timer will make the others report their last rumors.
        if first.phase() == Phase::Left {
            (1..count).for_each(|index| self.take_output_of(id, index, (first, others), local));
        }
    }

    /// Takes the datagrams and events of one event loop, and lets the others learn what has changed.
    fn take_output_of(
        &mut self,
        id: HostId,
        index: usize,
        (first, others): (&mut Node, &mut RumorLoops),
        local: Instant,
    ) {
        let node = nth(index, first, others);
        self.take_output(id, node, local);
        self.observer.loop_stepped(self.now, id, index as u8, node);
        while let Some((slot, entry)) = first.poll_changed_entry() {
            let record = entry.map(|entry| (entry.member, entry.counter));
            if self.observer.wants_changes() {
                self.note_member(id, slot, entry.as_ref());
            }
            self.observe_call(id, || others.copy_member(local, slot, record.as_ref()));
        }
        self.observe_call(id, || others.exchange(local, first));
    }
}

/// Returns the event loop with this index.
fn nth<'a>(index: usize, first: &'a mut Node, others: &'a mut RumorLoops) -> &'a mut Node {
    index.checked_sub(1).map_or(first, |index| &mut others.nodes[index])
}
