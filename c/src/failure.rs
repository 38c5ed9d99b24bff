//! Turns errors and panics into status codes. The message of the last failure is kept for the thread that called.

use std::cell::UnsafeCell;
use std::ffi::c_char;
use std::fmt::{Display, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use engine::Refusal;
use engine::net::CommandError;

use crate::room::Room;

/// The result of a call. Everything but BRUIT_OK means that the call has not done what it is for.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum bruit_status {
    /// The call has succeeded.
    BRUIT_OK = 0,
    /// Nothing has come in time, or nothing is waiting.
    BRUIT_TIMEOUT = 1,
    /// A signal handler has run while the function waited. Call it again, unless the program shall end.
    BRUIT_INTERRUPTED = 2,
    /// The node has ended.
    BRUIT_ENDED = 3,
    /// An argument is wrong.
    BRUIT_INVALID = 4,
    /// The node refuses this now, for example because it has not joined yet, or because a table is full.
    BRUIT_REFUSED = 5,
    /// Too many requests wait for the node. Try again later.
    BRUIT_BUSY = 6,
    /// The node has not answered within a second. It may still do what was asked for.
    BRUIT_NO_ANSWER = 7,
    /// There is no such key.
    BRUIT_NOT_FOUND = 8,
    /// Members have written the key at the same time, so it has several values. Write it again to settle that.
    BRUIT_CONFLICT = 9,
    /// The operating system has refused something.
    BRUIT_SYSTEM = 10,
    /// There is a bug in bruit. Only the free functions may still be called with this node.
    BRUIT_BUG = 11,
    /// The value does not fit into the buffer.
    BRUIT_TOO_SMALL = 12,
    /// The node has left, but no member has confirmed its keys and messages, so they may be lost.
    BRUIT_UNCONFIRMED = 13,
}

use bruit_status::{BRUIT_BUG, BRUIT_BUSY, BRUIT_ENDED, BRUIT_INVALID, BRUIT_NO_ANSWER, BRUIT_OK, BRUIT_REFUSED};

/// The size of the buffer for an error message, in bytes.
const MESSAGE: usize = 512;

thread_local! {
    /// The message of the last failure, which ends with a zero byte. It has a constant initial value and no destructor,
    /// so no thread allocates memory for it.
    static LAST: UnsafeCell<[u8; MESSAGE]> = const { UnsafeCell::new([0; MESSAGE]) };
}

/// Returns why the last failed call of this thread has failed, in a sentence. The text is valid until the next call
/// that fails on this thread.
#[unsafe(no_mangle)]
pub extern "C" fn bruit_error() -> *const c_char {
    // While a thread ends, its thread-local variables may be gone already.
    LAST.try_with(|last| last.get().cast_const().cast()).unwrap_or(c"the thread is ending".as_ptr())
}

/// Keeps the message for [`bruit_error`], and returns the status.
pub(crate) fn fail(status: bruit_status, message: impl Display) -> bruit_status {
    let _ = LAST.try_with(|last| {
        // SAFETY: the array belongs to this thread, and nothing else writes to it during this call, because printing a
        // message never calls `fail`.
        let mut room = unsafe { Room::new(last.get().cast(), MESSAGE) };
        // Writing to a `Room` never fails: text that does not fit is cut off.
        let _ = write!(room, "{message}");
        room.end();
    });
    status
}

/// Does the work of an exported function. A panic becomes an error, and does not reach the caller.
pub(crate) fn caught<T>(work: impl FnOnce() -> Result<T, bruit_status>) -> Result<T, bruit_status> {
    // `AssertUnwindSafe` is correct here: a `Handle` stays usable after a panic in one of its methods, and a
    // `bruit_core` does not run its node again after a panic.
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        // Dropping the value of the panic could panic again.
        std::mem::forget(panic);
        Err(fail(BRUIT_BUG, "a bug in bruit: the panic message on the standard error has the place; please report it"))
    })
}

/// Like [`caught`], for functions that return only a status.
pub(crate) fn status(work: impl FnOnce() -> Result<(), bruit_status>) -> bruit_status {
    caught(work).err().unwrap_or(BRUIT_OK)
}

/// Returns the status for a command that a node has refused.
pub(crate) fn refused(refusal: Refusal) -> bruit_status {
    let status = match refusal {
        Refusal::PayloadTooLong { .. }
        | Refusal::KeyLength { .. }
        | Refusal::ReservedKey
        | Refusal::BadLabel
        | Refusal::ValueTooLong { .. } => BRUIT_INVALID,
        Refusal::NoSuchKey => bruit_status::BRUIT_NOT_FOUND,
        Refusal::NotRunning
        | Refusal::UnknownMember
        | Refusal::StillAlive
        | Refusal::NotDeadYet
        | Refusal::NoneMissing
        | Refusal::SeatsNotLost
        | Refusal::NoVoterIsUp
        | Refusal::TooManySeeds { .. }
        | Refusal::NotJoined
        | Refusal::NotReady
        | Refusal::BehindFold
        | Refusal::RumorsWait { .. }
        | Refusal::TooManySubscribers { .. }
        | Refusal::TooManyWorkers { .. }
        | Refusal::TooManyTopics { .. }
        | Refusal::StateFull { .. }
        | Refusal::OtherRule { .. }
        | Refusal::CounterOverflow
        | Refusal::NotANumber
        | Refusal::TooManyAverages { .. }
        | Refusal::TooManyWatches { .. } => BRUIT_REFUSED,
    };
    fail(status, refusal)
}

/// Returns the status for a command that a running node has not carried out.
pub(crate) fn not_done(error: CommandError) -> bruit_status {
    match error {
        CommandError::Refused(refusal) => refused(refusal),
        CommandError::Stranded => fail(bruit_status::BRUIT_TIMEOUT, error),
        CommandError::QueueFull | CommandError::TooManyRereads | CommandError::SurveyInUse => fail(BRUIT_BUSY, error),
        CommandError::NoAnswer => fail(BRUIT_NO_ANSWER, error),
        CommandError::Stopped => fail(BRUIT_ENDED, error),
    }
}
