//! The state of the main thread.

use std::sync::Arc;
use std::sync::mpsc::Receiver;

use super::args::Args;
use super::default_folder::DefaultFolders;
use super::listening::Listening;
use crate::config::Settings;
use crate::running::inbox::Message;
use crate::running::log::Log;
use crate::running::responder::Responder;
use crate::running::shared::Shared;
use crate::running::system::event_program::EventProgram;

/// An agent whose node runs.
pub struct Agent {
    pub args: Args,
    pub settings: Settings,
    /// `None` unless the agent has its default data folder.
    pub default_folders: Option<DefaultFolders>,
    pub shared: Arc<Shared>,
    pub log: Log,
    pub inbox: Receiver<Message>,
    pub _responder: Responder,
    // The program may ask the agent until it has ended, so this field is dropped before the next one.
    pub _program: Option<EventProgram>,
    pub _listening: Listening,
}
