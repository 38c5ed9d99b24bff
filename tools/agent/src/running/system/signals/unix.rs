//! Receives the signals of Unix and interprets them by their sender.
//!
//! The kernel sends SIGHUP when the agent's terminal is closed; a person or a script sends it to have the configuration
//! read again. The sender of the signal tells the two cases apart. This module learns the sender only on Linux. On
//! other systems, SIGHUP always has the configuration read again.

use std::sync::mpsc;

use nix::sys::signal::SigSet;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::iterator::SignalsInfo;

use crate::running::inbox::{Message, Signal};
use crate::running::threads::{no_thread, thread};
use crate::terminal::failure::{Code, Failure};

/// The information about a received signal: on Linux its number and sender, on other systems only its number.
#[cfg(target_os = "linux")]
type Known = signal_hook::iterator::exfiltrator::WithOrigin;
#[cfg(not(target_os = "linux"))]
type Known = signal_hook::iterator::exfiltrator::SignalOnly;

/// Starts a thread that passes each signal to the main thread. No signal ends a private agent: a service manager sends
/// it to the program too, which still needs its node.
pub fn listen(main: mpsc::Sender<Message>, is_private: bool) -> Result<(), Failure> {
    // `nohup` starts a program with SIGHUP ignored. Check this before our own handler replaces that setting.
    let outlives_terminal = std::fs::read_to_string("/proc/self/status").is_ok_and(|status| ignores_hangup(&status));
    let mut signals = SignalsInfo::<Known>::new([SIGINT, SIGTERM, SIGHUP, SIGXFSZ])
        .map_err(|error| Failure::new(Code::Failed, format_args!("cannot listen for signals: {error}")))?;
    // A process inherits the blocked signals of its parent, and would pass them on to the programs of `on_event`.
    SigSet::empty()
        .thread_set_mask()
        .map_err(|error| Failure::because(format_args!("cannot unblock signals: {error}")))?;
    let work = move || {
        for received in signals.forever() {
            let (signal, sender) = number_and_sender(received);
            // A file has reached the size of `ulimit -f`. The write fails as on a full disk, and the agent goes on.
            if signal == SIGXFSZ {
                continue;
            }
            let Some(signal) = meaning(signal, sender, outlives_terminal) else { continue };
            if is_private && signal == Signal::End {
                continue;
            }
            if main.send(Message::Signal(signal)).is_err() {
                // The main thread has ended, so the process is ending too.
                return;
            }
        }
    };
    thread("signals", work).map(drop).map_err(no_thread)
}

/// The sender of a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sender {
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "other systems do not report the sender"))]
    Kernel,
    /// A process, or a sender that the system does not report.
    Other,
}

#[cfg(target_os = "linux")]
fn number_and_sender(received: signal_hook::low_level::siginfo::Origin) -> (i32, Sender) {
    use signal_hook::low_level::siginfo::Cause;

    (received.signal, if received.cause == Cause::Kernel { Sender::Kernel } else { Sender::Other })
}

#[cfg(not(target_os = "linux"))]
fn number_and_sender(signal: i32) -> (i32, Sender) {
    (signal, Sender::Other)
}

/// Returns what a signal asks for, or `None` if the signal is to be ignored.
fn meaning(signal: i32, sender: Sender, outlives_terminal: bool) -> Option<Signal> {
    match (signal, sender) {
        (SIGHUP, Sender::Kernel) if outlives_terminal => None,
        (SIGHUP, Sender::Other) => Some(Signal::Reload),
        _ => Some(Signal::End),
    }
}

/// Whether SIGHUP was ignored when the process started. `status` is the text of `/proc/self/status`.
fn ignores_hangup(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (SIGHUP - 1)) != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kernel_hangups_end_the_agent() {
        let cases = [
            (SIGHUP, Sender::Kernel, false, Some(Signal::End)),
            (SIGHUP, Sender::Kernel, true, None),
            (SIGHUP, Sender::Other, false, Some(Signal::Reload)),
            (SIGHUP, Sender::Other, true, Some(Signal::Reload)),
            (SIGTERM, Sender::Other, true, Some(Signal::End)),
            // The kernel's terminal driver sends this signal after Ctrl-C.
            (SIGINT, Sender::Kernel, true, Some(Signal::End)),
        ];
        for (signal, sender, outlives_terminal, expected) in cases {
            assert_eq!(meaning(signal, sender, outlives_terminal), expected, "signal {signal}, {sender:?}");
        }
    }

    #[test]
    fn ignored_hangups_are_detected() {
        for (status, ignored) in [
            ("SigBlk:\t0000000000000001\nSigIgn:\t0000000000001001\n", true),
            ("SigIgn:\t0000000000001000\n", false),
            ("Name:\tbruit\n", false),
        ] {
            assert_eq!(ignores_hangup(status), ignored, "{status}");
        }
    }
}
