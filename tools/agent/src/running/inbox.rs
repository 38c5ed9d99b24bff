//! The messages that other threads send to the main thread.

use std::io;
use std::sync::mpsc::{Sender, SyncSender, sync_channel};
use std::time::Duration;

use bruit::Event;
use bruit::internals::net::seeds::Found;

use crate::protocol::reloaded::Reloaded;
use crate::protocol::view::Left;
use crate::terminal::failure::{Code, Failure};

/// A message to the main thread.
pub enum Message {
    /// The operating system or a user asks the agent to do this.
    Signal(Signal),
    /// A client asks the agent to announce its departure, and to leave the cluster after `delay`. The main thread
    /// replies with the result and a token. The thread that serves the client drops the token after it has written the
    /// answer, and the agent does not exit before that.
    Leave { timeout: Option<Duration>, delay: Option<Duration>, reply: LeaveReply },
    /// The resolver has looked up the names of the seeds, which are the nodes to join through. Only an agent that has
    /// not started its node yet receives this message.
    Resolved(Found),
    /// A client asks the agent to read its key file again, and waits for the result.
    ReloadKeys(SyncSender<Result<(), Failure>>),
    /// A client asks the agent to read its configuration again, and waits for the result.
    Reload(SyncSender<Result<Reloaded, Failure>>),
    /// The node emitted an event that the main thread may act on.
    Event(Event),
    /// The node's loop has ended.
    Ended(io::Result<()>),
}

/// A request to the agent that the operating system or a user makes by a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Read the configuration again.
    #[cfg_attr(windows, allow(dead_code, reason = "Windows has no signal for this"))]
    Reload,
    /// End, and leave the cluster if the settings say so.
    End,
}

/// The channel on which a client's thread receives the result of leaving, and a token that [`Message::Leave`] explains.
pub type LeaveReply = SyncSender<(Left, SyncSender<()>)>;

/// Makes the main thread reload the configuration, and waits for the result.
pub fn reload(main: &Sender<Message>) -> Result<Reloaded, Failure> {
    let (reply, outcome) = sync_channel(1);
    let ending = || Failure::new(Code::Unreachable, "the agent is ending");
    main.send(Message::Reload(reply)).map_err(|_| ending())?;
    outcome.recv().map_err(|_| ending())?
}
