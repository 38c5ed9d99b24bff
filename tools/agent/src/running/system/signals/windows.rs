//! The signals of Windows: Ctrl-C and Ctrl-Break end the agent. There is no signal that reloads the configuration.

use std::sync::mpsc;

use crate::running::inbox::{Message, Signal};
use crate::terminal::failure::{Code, Failure};

/// Has each signal passed to the main thread.
pub fn listen(main: mpsc::Sender<Message>, _is_private: bool) -> Result<(), Failure> {
    // Ignore an error in the handler: if the main thread has ended, so does the process.
    ctrlc::set_handler(move || drop(main.send(Message::Signal(Signal::End))))
        .map_err(|error| Failure::new(Code::Failed, format_args!("cannot listen for signals: {error}")))
}
