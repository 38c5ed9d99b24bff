//! Asks the other members which writes they hold. A node can run only one such survey at a time, so requests take
//! turns.

use std::sync::{Mutex, MutexGuard, TryLockError};
use std::time::{Duration, Instant};

use crate::terminal::failure::{Code, Failure};
use bruit::NodeId;
use bruit::net::{CommandError, Handle, Surveyed};

use crate::running::clients::asker::Asker;
use crate::running::convert;

/// The pause between two checks for new answers.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Ensures that only one request at a time asks all members about their data.
#[derive(Debug, Default)]
pub struct Surveys(Mutex<()>);

impl Surveys {
    /// Waits until no other survey runs. The next request can start when the returned guard is dropped.
    pub(super) fn turn<'a>(&'a self, handle: &'a Handle, asker: Asker<'a>, end: Instant) -> Result<Turn<'a>, Failure> {
        loop {
            let guard = match self.0.try_lock() {
                Ok(guard) => Some(guard),
                // The mutex protects no data, so a panic cannot have left it inconsistent.
                Err(TryLockError::Poisoned(guard)) => Some(guard.into_inner()),
                Err(TryLockError::WouldBlock) => None,
            };
            if let Some(guard) = guard {
                return Ok(Turn { handle, asker, end, _guard: guard });
            }
            if Instant::now() >= end {
                return Err(Failure::new(Code::NotMet, "another request to all members is still running").advise(
                    "an agent runs only one `set --wait`, `trace`, `views` or `reset-state` at a time; try again \
                     later",
                ));
            }
            wait(asker)?;
        }
    }
}

/// Returns the failure for a call about the survey. A program that embeds the node takes precedence with its own.
fn refused(error: CommandError) -> Failure {
    if error != CommandError::SurveyInUse {
        return convert::refused(error);
    }
    Failure::new(
        Code::NotMet,
        "the node is busy, or the program that runs it is waiting for the members to hold a write",
    )
    .advise("try again, or ask another member")
}

/// Sleeps until the next check. Fails if the client no longer waits for the answer.
pub(super) fn wait(asker: Asker<'_>) -> Result<(), Failure> {
    if asker.has_gone() {
        return Err(Failure::new(Code::Failed, "the client has closed its connection"));
    }
    std::thread::sleep(LOOK_EVERY);
    Ok(())
}

/// The lock that lets one client survey the members until `end`. Dropping it ends the survey.
pub(super) struct Turn<'a> {
    handle: &'a Handle,
    asker: Asker<'a>,
    end: Instant,
    _guard: MutexGuard<'a, ()>,
}

impl Turn<'_> {
    /// Asks all members whether they hold a write. `of` has the owner of the write, the owner's generation (which grows
    /// when it restarts), and the version of the write. With `None`, asks about this node's last write. Waits until
    /// `enough` accepts the answers, or until the time limit of the request has passed.
    pub(super) fn survey(
        &self,
        of: Option<(NodeId, u32, u64)>,
        enough: impl Fn(&Surveyed) -> bool,
    ) -> Result<Surveyed, Failure> {
        self.handle.survey(of).map_err(refused)?;
        self.answers(enough)
    }

    /// Asks all members whether they have this node's writes on disk, and waits as [`Turn::survey`] does.
    pub(super) fn survey_stored(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        self.handle.survey_stored(None).map_err(refused)?;
        self.answers(enough)
    }

    fn answers(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        loop {
            let surveyed = self.handle.surveyed().map_err(refused)?;
            let surveyed = surveyed.ok_or_else(|| Failure::new(Code::Failed, "the node has dropped this request"))?;
            if enough(&surveyed) || Instant::now() >= self.end {
                return Ok(surveyed);
            }
            wait(self.asker)?;
        }
    }

    /// Asks each member for the fingerprints of its data, which are part of every answer about a write. A survey asks a
    /// member again until it holds the write. This one is about version 0, which every member holds, so one answer is
    /// enough.
    pub(super) fn survey_views(&self, enough: impl Fn(&Surveyed) -> bool) -> Result<Surveyed, Failure> {
        self.survey(Some((self.handle.id(), 0, 0)), enough)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        // Ignore an error: this fails only if the node's loop has stopped, and then no survey runs.
        let _ = self.handle.end_survey();
    }
}
