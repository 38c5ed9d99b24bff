//! The events and notices that a node reports to its program, and the values that they contain.

mod event;
mod key;
mod notice;
mod refusals;
mod rumor_ref;
mod state_ref;
mod stranded;

pub use event::{Event, MemberRef};
pub use key::Key;
pub use notice::Notice;
pub use refusals::{Capacity, JoinRefusal};
pub use rumor_ref::RumorRef;
pub use state_ref::StateRef;
pub use stranded::Stranded;
