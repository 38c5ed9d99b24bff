//! The sections with which members ask and answer questions.

pub mod question_offer;
pub mod question_piece;
pub mod question_status;
