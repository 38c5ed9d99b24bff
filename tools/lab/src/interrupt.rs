//! Handles Ctrl-C with a flag. Every wait checks the flag, so that everything is ended properly before the program
//! exits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

/// The longest time between two checks whether the user has asked the program to end. A person hardly notices this
/// delay, and so few checks do not affect the measurements.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Whether the user has asked the program to end. This flag is global, because a signal handler cannot reach anything
/// else.
static INTERRUPTED: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// Makes SIGINT, SIGTERM and SIGHUP set a flag instead of ending the process. As soon as the flag is set, [`check`] and
/// [`sleep`] return an error.
///
/// # Errors
/// If the system accepts no signal handler.
pub fn listen() -> Result<(), Failure> {
    let flag = INTERRUPTED.get_or_init(Arc::default);
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, Arc::clone(flag)).map_err(Failure::doing("listening for signals"))?;
    }
    Ok(())
}

/// Returns an error if the user has asked the program to end.
///
/// # Errors
/// In that case.
pub fn check() -> Result<(), Failure> {
    if INTERRUPTED.get().is_some_and(|flag| flag.load(Ordering::Relaxed)) {
        return Err(Failure::because("interrupted; everything that was started has been ended"));
    }
    Ok(())
}

/// Sleeps for `time`, or until the user asks the program to end. Calls `passed` a few times a second with the time
/// slept so far.
///
/// # Errors
/// If the user asks the program to end.
pub fn sleep(time: Duration, mut passed: impl FnMut(Duration)) -> Result<(), Failure> {
    let began = Instant::now();
    loop {
        check()?;
        let elapsed = began.elapsed();
        passed(elapsed);
        let left = time.saturating_sub(elapsed);
        if left.is_zero() {
            return Ok(());
        }
        std::thread::sleep(left.min(CHECK_EVERY));
    }
}
