//! Passes each ack and nack to the mechanism that has sent the request, which the [nonce] shows.

use crate::context::{Context, Sender};
use crate::members::Members;
use crate::members::probes::nonce;
use crate::members::probes::nonce::{Nonce, ProbeStep};
use crate::wire::RawNack;

impl Members {
    /// Handles an ack. Its nonce shows which ping, ping request or leave message it answers. Returns whether it
    /// belongs to fast suspicion.
    pub(crate) fn take_ack(&mut self, cx: &mut Context, sender: Sender, nonce: u32) -> bool {
        let Some(slot) = sender.slot else { return false };
        self.note_answer_from(cx, slot);
        if self.on_leave_ack(cx, slot, nonce) {
            return false;
        }
        if nonce == nonce::FOR_UPDATES {
            // The ping with this nonce was sent only to fetch updates, which have arrived with this ack.
            return false;
        }
        match nonce::decode(nonce) {
            Nonce::Probe(index, step) => self.on_probe_ack(cx, slot, index, step, nonce),
            Nonce::Relay(index) => self.on_relay_ack(cx, slot, index, nonce),
            Nonce::SelfPing(index) => self.reachability.on_answer(cx, &self.table, sender, index, Ok(())),
            Nonce::PaddedPing(number) => self.on_path_ack(cx, slot, number),
            Nonce::Fast => self.on_fast_ack(cx, slot, nonce),
        }
        nonce::is_fast(nonce)
    }

    /// Handles the nack of a helper, or of a member that was asked to ping this node itself.
    pub(crate) fn on_nack(&mut self, cx: &mut Context, sender: Sender, raw: &RawNack) {
        let nonce = raw.nonce.get();
        let (Some(slot), Some(reason)) = (sender.slot, raw.reason()) else { return };
        match nonce::decode(nonce) {
            Nonce::Probe(index, ProbeStep::Helpers) => self.on_probe_nack(cx, slot, index, nonce, reason),
            Nonce::SelfPing(index) => self.reachability.on_answer(cx, &self.table, sender, index, Err(reason)),
            Nonce::Fast => self.on_fast_nack(cx, nonce, reason),
            Nonce::Probe(_, ProbeStep::Direct(_)) | Nonce::Relay(_) | Nonce::PaddedPing(_) => {}
        }
    }
}
