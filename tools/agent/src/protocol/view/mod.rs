//! The JSON documents that `--json` prints, each with `"schema": 1`. The tables that people see are made from these
//! documents.

mod info;
mod members;
mod outcomes;
mod pairs;
mod route;
mod stat;

pub use info::{
    Clients, Fence, Fingerprints, Folding, ForcedSeats, Info, Seal, Socket, Storage, Stranded, Usage, Voters,
};
pub use members::{Counts, Member, Members, Tags, Zone, Zones};
pub use outcomes::{Asked, FenceOfMember, Left, Published, Removed, RemovedMissing, RemovedZone};
pub use pairs::Pairs;
pub use route::{Link, Route};
pub use stat::{Distribution, Stat};
