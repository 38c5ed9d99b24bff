//! Writes a shared key without waiting for the event loop, so that a future can poll for the result.

use core::time::Duration;
use std::sync::Arc;

use super::Handle;
use super::keys::SharedJob;
use crate::net::channels::calls::Call;
use crate::net::error::CommandError;
use crate::net::view::is_reserved;
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, Refusal};

/// A write that is queued for the event loop. The loop makes it also if this is dropped.
#[doc(hidden)]
pub struct PendingWrite {
    handle: Handle,
    /// The call, until it is answered.
    call: Option<Arc<Call<SharedJob>>>,
    result: Result<(), CommandError>,
    /// The request for the view that shows the write, if the writer has to wait for it.
    request: Option<u64>,
}

impl Handle {
    /// Begins [`Handle::set`], [`Handle::unset`], [`Handle::add`] or [`Handle::insert`], and never waits. Returns `None`, and
    /// does nothing, if the caller has to use that method instead.
    #[doc(hidden)]
    #[must_use]
    pub fn begin_write(&self, key: &[u8], op: SharedOp<'_>) -> Option<PendingWrite> {
        if !self.is_ready() || is_reserved(key) || matches!(op, SharedOp::Remove(_)) {
            return None;
        }
        let write = SharedWrite { key, op, rule: None, class: Class::Urgent, wall_ms: 0 };
        let call = self.0.state.prepare(&self.0.shared_jobs, |job| job.fill(&self.0.viewer, &write, None, false));
        if !self.0.state.try_send(Arc::clone(&call) as _) {
            return self.0.shared_jobs.take_back(call, |_| None);
        }
        Some(PendingWrite { handle: self.clone(), call: Some(call), result: Ok(()), request: None })
    }

    /// Waits until the event loop has made the writes that have begun.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn wait_for_writes(&self) -> Result<(), CommandError> {
        self.0.state.call(|_| ())
    }
}

impl PendingWrite {
    /// Returns the result, if the write has ended and later views show it.
    pub fn try_end(&mut self) -> Option<Result<(), CommandError>> {
        if let Some(call) = self.call.take_if(|call| call.take_answer()) {
            self.note_answer(call);
        }
        let is_shown = self.request.is_none_or(|request| self.handle.0.viewer.shows(request, Duration::ZERO));
        (self.call.is_none() && is_shown).then_some(self.result)
    }

    /// Waits for the result.
    ///
    /// # Errors
    /// As [`Handle::set`].
    pub fn wait(mut self) -> Result<(), CommandError> {
        if let Some(call) = self.call.take() {
            self.handle.0.state.wait(&call)?;
            self.note_answer(call);
        }
        if let Some(request) = self.request {
            self.handle.0.viewer.wait_for(request);
        }
        self.result
    }

    fn note_answer(&mut self, call: Arc<Call<SharedJob>>) {
        let (done, request) = self.handle.0.shared_jobs.take_back(call, SharedJob::outcome);
        self.request = request;
        if request.is_none() {
            self.handle.0.viewer.note_change();
        }
        self.result = match done {
            None | Some(Ok(()) | Err(Refusal::NoSuchKey)) => Ok(()),
            Some(Err(refusal)) => Err(CommandError::Refused(refusal)),
        };
    }
}
