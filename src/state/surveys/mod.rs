//! Finds out which members hold a write.

pub(crate) mod survey;
mod survey_answers;
