//! The questions of a round, and their answers. All numbers have 8 bytes, in little endian.
//!
//! | question | answer |
//! |---|---|
//! | 0, then ids | the packet counter of each of these members |
//! | 1, then ids | a [`Call`] for each of them, as one byte |
//! | 2, an id, then one of the above | the answer of that member |

use bruit::NodeId;

/// The topic of the questions.
pub const TOPIC: &str = "bruit.links";
/// The topic of a call. No member has a handler for it, so the event loop itself responds, after one round trip.
pub const CALL_TOPIC: &str = "bruit.links.call";
/// The most members in a round. The number of calls is the square of it.
pub const MEMBERS_MAX: usize = 24;

const COUNT: u8 = 0;
const CALL: u8 = 1;
const RELAY: u8 = 2;

/// A question of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Read the packet counters of these members.
    Count(Vec<NodeId>),
    /// Call these members.
    Call(Vec<NodeId>),
    /// Pass a request on to a member that the asker cannot reach.
    Relay(NodeId, Box<Request>),
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// The call was not made, or may not have been sent.
    Unsure = 0,
    /// The member has responded, so both directions work.
    Answered = 1,
    /// The call was sent again and again, without a response.
    Silent = 2,
    /// The caller counts the member as down, and so does not call it.
    Down = 3,
}

impl Request {
    pub fn to_bytes(&self) -> Vec<u8> {
        let with = |kind, ids: &[NodeId]| [vec![kind], write_numbers(ids.iter().map(|id| id.as_u64()))].concat();
        match self {
            Self::Count(ids) => with(COUNT, ids),
            Self::Call(ids) => with(CALL, ids),
            Self::Relay(to, request) => [with(RELAY, &[*to]), request.to_bytes()].concat(),
        }
    }

    /// Returns `None` for a request that is malformed, too long, or relayed twice.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let ids = |bytes| Some(read_numbers(bytes)?.into_iter().map(NodeId::from_u64).collect());
        match bytes.split_first()? {
            (&COUNT, rest) => ids(rest).map(Self::Count),
            (&CALL, rest) => ids(rest).map(Self::Call),
            (&RELAY, rest) => {
                let (to, inner) = rest.split_first_chunk().filter(|(_, inner)| inner.first() != Some(&RELAY))?;
                Some(Self::Relay(NodeId::from_u64(u64::from_le_bytes(*to)), Box::new(Self::parse(inner)?)))
            }
            _ => None,
        }
    }
}

pub fn write_numbers(numbers: impl IntoIterator<Item = u64>) -> Vec<u8> {
    numbers.into_iter().flat_map(u64::to_le_bytes).collect()
}

/// Reads one number for each member of a round.
pub fn read_numbers(bytes: &[u8]) -> Option<Vec<u64>> {
    if bytes.len() > 8 * MEMBERS_MAX {
        return None;
    }
    bytes.chunks(8).map(|number| number.try_into().ok().map(u64::from_le_bytes)).collect()
}

pub fn read_calls(bytes: &[u8]) -> Vec<Call> {
    let known = [Call::Answered, Call::Silent, Call::Down];
    bytes.iter().map(|byte| known.into_iter().find(|call| *call as u8 == *byte).unwrap_or(Call::Unsure)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bounded_requests_are_accepted() {
        let ids = |count| (0..count as u64).map(NodeId::from_u64).collect::<Vec<_>>();
        let relayed = |request| Request::Relay(NodeId::from_u64(7), Box::new(request));
        for request in [Request::Count(ids(0)), Request::Call(ids(MEMBERS_MAX)), relayed(Request::Count(ids(2)))] {
            assert_eq!(Request::parse(&request.to_bytes()), Some(request));
        }
        let cases = [
            (Request::Call(ids(MEMBERS_MAX + 1)).to_bytes(), "too many members"),
            (relayed(relayed(Request::Count(ids(1)))).to_bytes(), "relayed twice"),
            (vec![], "empty"),
            (vec![COUNT, 1, 2], "a part of an id"),
            (vec![RELAY; 9], "nothing to relay"),
            (vec![3], "an unknown kind"),
        ];
        for (bytes, why) in cases {
            assert_eq!(Request::parse(&bytes), None, "{why}");
        }
    }
}
