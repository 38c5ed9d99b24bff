//! The formats of the values in the logs of shared keys: contributions, the elements of sets, and the entries that
//! describe a checkpoint.

mod checkpoint;
mod contribution;
mod elements;
mod greater;

pub(crate) use checkpoint::{Checkpoint, Fate, Line, SEAL_KEY, Seal, manifest_key};
pub(crate) use contribution::{AccountCopy, Contribution, ContributionHead, ContributionWriter, LOGICAL_BITS, Target};
pub(crate) use elements::{Dot, ElementsWriter, Removals, element_len_max, elements_of};
pub(crate) use greater::greater;
