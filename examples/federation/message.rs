//! A message with the cluster that it comes from, its encoding between clusters, and the filter for duplicates.

use std::collections::{HashSet, VecDeque};

use bruit::{NodeId, RumorId, Topic};

/// The number of messages that a member remembers. A copy that comes after so many others is delivered again.
const REMEMBERED: usize = 65_536;

/// A rumor of any cluster of the federation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The cluster in which it was published.
    pub cluster: String,
    /// Its id there. All relays see the same one, so receivers can recognize duplicates.
    pub id: RumorId,
    pub topic: Topic,
    pub payload: Vec<u8>,
}

impl Message {
    /// Returns the payload of a rumor that carries this message. It has 29 bytes and the cluster's name more.
    pub fn encode(&self) -> Vec<u8> {
        let name_len = u8::try_from(self.cluster.len()).expect("the name of a cluster is short");
        [
            &self.topic.as_u64().to_le_bytes()[..],
            &self.id.origin.as_u64().to_le_bytes(),
            &self.id.boot.to_le_bytes(),
            &self.id.sequence.to_le_bytes(),
            &[name_len],
            self.cluster.as_bytes(),
            &self.payload,
        ]
        .concat()
    }

    /// Returns `None` if the bytes are no encoded message.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (topic, rest) = bytes.split_first_chunk()?;
        let (origin, rest) = rest.split_first_chunk()?;
        let (boot, rest) = rest.split_first_chunk()?;
        let (sequence, rest) = rest.split_first_chunk()?;
        let (name_len, rest) = rest.split_first()?;
        let (cluster, payload) = rest.split_at_checked(usize::from(*name_len))?;
        Some(Self {
            cluster: String::from_utf8(cluster.to_vec()).ok()?,
            id: RumorId {
                origin: NodeId::from_u64(u64::from_le_bytes(*origin)),
                boot: u32::from_le_bytes(*boot),
                sequence: u64::from_le_bytes(*sequence),
            },
            topic: Topic::from_u64(u64::from_le_bytes(*topic)),
            payload: payload.to_vec(),
        })
    }
}

/// The ids of the last messages. The names of members, and so these ids, are unique in the whole federation.
#[derive(Default)]
pub struct Seen {
    ids: HashSet<RumorId>,
    oldest_first: VecDeque<RumorId>,
}

impl Seen {
    /// Notes an id, and returns whether it is new.
    pub fn insert(&mut self, id: RumorId) -> bool {
        if !self.ids.insert(id) {
            return false;
        }
        if self.oldest_first.len() == REMEMBERED {
            self.ids.remove(&self.oldest_first.pop_front().expect("the queue is full"));
        }
        self.oldest_first.push_back(id);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(sequence: u64) -> RumorId {
        RumorId { origin: NodeId::from_name("a"), boot: 7, sequence }
    }

    #[test]
    fn only_whole_messages_are_decoded() {
        let message = Message { cluster: "east".into(), id: id(1), topic: Topic::new("t"), payload: b"x".to_vec() };
        let bytes = message.encode();
        assert_eq!(Message::decode(&bytes), Some(message));
        assert_eq!(bytes.len(), 29 + "east".len() + 1);
        assert!((0..bytes.len() - 1).all(|len| Message::decode(&bytes[..len]).is_none()));
    }

    #[test]
    fn only_the_last_ids_are_remembered() {
        let mut seen = Seen::default();
        assert!((0..=REMEMBERED as u64).all(|sequence| seen.insert(id(sequence))));
        assert!(!seen.insert(id(1)));
        assert!(seen.insert(id(0)));
    }
}
