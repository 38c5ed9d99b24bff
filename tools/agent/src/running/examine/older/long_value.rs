//! Tests whether a long value reaches the members.
//!
//! If a member has received the question and the empty value, but not the long value between them, the long and the
//! empty value are written again. If the result is the same, the member does not receive long datagrams.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit::NodeId;
use bruit_terminal::failure::Failure;

use crate::protocol::load::TTL;
use crate::running::state::surveys::Holders;

/// The time to live of the empty value that ends an examination.
pub const EMPTY_TTL: Duration = Duration::from_secs(1);

/// The attribute into which an examination writes its values.
pub trait Attribute {
    /// Replaces the value of the attribute. Returns the generation and the version of the write.
    fn write(&mut self, value: &[u8], ttl: Duration) -> Result<(u32, u64), Failure>;

    /// Asks the members whether they hold a write. Waits up to `patience` until all of `awaited` do.
    fn holders(&self, write: (u32, u64), awaited: &BTreeSet<NodeId>, patience: Duration) -> Result<Holders, Failure>;
}

/// The result of sending a long value.
pub struct Outcome {
    /// The members that have received the long value.
    pub arrived: BTreeSet<NodeId>,
    /// The members that have received only the empty value after it.
    pub lost: BTreeSet<NodeId>,
}

/// Sends a value of `bytes` bytes to the members `awaited`, and once more if some of them lose it.
pub fn send(
    attribute: &mut impl Attribute,
    bytes: usize,
    awaited: &BTreeSet<NodeId>,
    patience: Duration,
) -> Result<Outcome, Failure> {
    let value = vec![b'.'; bytes];
    let first = send_once(attribute, &value, awaited, patience)?;
    if first.lost.is_empty() {
        return Ok(first);
    }
    // Ordinary packet loss can also cause one miss, so try again.
    let mut second = send_once(attribute, &value, &first.lost, patience)?;
    second.arrived.extend(first.arrived);
    Ok(second)
}

/// Writes the long value once, and waits for the members `awaited`.
fn send_once(
    attribute: &mut impl Attribute,
    value: &[u8],
    awaited: &BTreeSet<NodeId>,
    patience: Duration,
) -> Result<Outcome, Failure> {
    let long = attribute.write(value, TTL)?;
    let mut arrived = attribute.holders(long, awaited, patience)?.hold;
    let mut lost: BTreeSet<NodeId> = awaited.difference(&arrived).copied().collect();
    if lost.is_empty() {
        return Ok(Outcome { arrived, lost });
    }
    // Ask again: a member may have answered at the beginning, and have been stopped since then.
    let again = attribute.holders(long, &lost, patience / 4)?;
    arrived.extend(again.hold);
    lost.retain(|id| again.lack.contains(id));
    let empty = attribute.write(&[], EMPTY_TTL)?;
    let have_empty = attribute.holders(empty, &lost, patience / 2)?.hold;
    lost.retain(|id| have_empty.contains(id));
    Ok(Outcome { arrived, lost })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOUND: NodeId = NodeId::from_u64(1);
    const TROUBLED: NodeId = NodeId::from_u64(2);

    /// The trouble of the member [`TROUBLED`].
    #[derive(Clone, Copy)]
    enum Trouble {
        /// It loses this many long values, and receives all others.
        LosesLong(usize),
        /// It answers surveys, but receives no value.
        LosesAll,
        /// It answers nothing.
        Stopped,
    }

    /// A cluster in which [`SOUND`] receives everything.
    struct Cluster {
        trouble: Trouble,
        /// The lengths of the values that were written.
        written: Vec<usize>,
    }

    impl Attribute for Cluster {
        fn write(&mut self, value: &[u8], _: Duration) -> Result<(u32, u64), Failure> {
            self.written.push(value.len());
            Ok((1, self.written.len() as u64))
        }

        fn holders(&self, (_, version): (u32, u64), _: &BTreeSet<NodeId>, _: Duration) -> Result<Holders, Failure> {
            let written = &self.written[..version as usize];
            let long_values = written.iter().filter(|len| **len > 0).count();
            let mut holders = Holders { hold: [SOUND].into(), ..Holders::default() };
            match self.trouble {
                Trouble::LosesLong(lost) if written.ends_with(&[0]) || long_values > lost => {
                    holders.hold.insert(TROUBLED);
                }
                Trouble::LosesLong(_) | Trouble::LosesAll => holders.lack = [TROUBLED].into(),
                Trouble::Stopped => {}
            }
            Ok(holders)
        }
    }

    #[test]
    fn a_long_value_is_lost_only_if_its_repetition_is() {
        let cases: [(_, &[usize], &[NodeId], &[NodeId], _); 5] = [
            (Trouble::LosesLong(0), &[9], &[SOUND, TROUBLED], &[], "nothing is repeated without loss"),
            (Trouble::LosesLong(1), &[9, 0, 9], &[SOUND, TROUBLED], &[], "one loss is ordinary"),
            (Trouble::LosesLong(2), &[9, 0, 9, 0], &[SOUND], &[TROUBLED], "there is no third try"),
            (Trouble::LosesAll, &[9, 0], &[SOUND], &[], "the length is not the cause"),
            (Trouble::Stopped, &[9, 0], &[SOUND], &[], "silence proves nothing"),
        ];
        for (trouble, written, arrived, lost, reason) in cases {
            let mut cluster = Cluster { trouble, written: Vec::new() };
            let outcome = send(&mut cluster, 9, &[SOUND, TROUBLED].into(), Duration::ZERO).expect(reason);
            assert_eq!(cluster.written, written, "{reason}");
            assert_eq!(Vec::from_iter(outcome.arrived), arrived, "{reason}");
            assert_eq!(Vec::from_iter(outcome.lost), lost, "{reason}");
        }
    }
}
