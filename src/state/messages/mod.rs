//! The [extensions](crate::internals::extensions) about replicated state. `src/wire/sections` has the other sections.

pub mod fold_notes;
pub mod fold_request;
pub mod fold_vote;
pub mod state_fetch;
pub mod state_piece;
pub mod survey_of_logs;
