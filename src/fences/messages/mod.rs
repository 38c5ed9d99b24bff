//! The [extensions](crate::internals::extensions) with votes and seats.

pub mod seating;
pub mod vote;
pub mod vote_request;
