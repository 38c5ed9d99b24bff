//! The result of a round, as the page gets it.

use bruit::{BootId, Name};
use serde::{Serialize, Serializer};

use crate::protocol::examination::TestedLinks;

/// The links between the members of a sample.
#[derive(Clone, Debug, Serialize)]
pub struct Picture {
    /// The number of members from which the sample was chosen.
    pub total: usize,
    /// The sample, by zone and name.
    pub members: Vec<Tested>,
    /// `links[receiver][sender]`, with the indices of `members`.
    pub links: Vec<Vec<Link>>,
    /// The faults as sentences, the largest first.
    pub findings: Vec<String>,
}

impl Picture {
    /// Returns the findings, and the numbers of links.
    pub fn summary(&self) -> TestedLinks {
        let (members, findings) = (self.members.len() as u32, self.findings.clone());
        let mut summary = TestedLinks { members, findings, ..TestedLinks::default() };
        for (receiver, row) in self.members.iter().zip(&self.links) {
            for (sender, link) in self.members.iter().zip(row) {
                match link {
                    Link::Hears | Link::Lossy => summary.working += 1,
                    Link::Deaf | Link::NoAnswer | Link::OneWay => {
                        summary.broken += u32::from(receiver.is_alive && sender.is_alive);
                    }
                    Link::Same | Link::Unknown => {}
                }
            }
        }
        summary
    }
}

/// A member of the sample.
#[derive(Clone, Debug, Serialize)]
pub struct Tested {
    #[serde(serialize_with = "as_text")]
    pub name: Name,
    pub zone: String,
    pub part: Part,
    #[serde(skip)]
    pub boot: BootId,
    /// Whether this agent counts the member as alive, and not even suspects it.
    #[serde(skip)]
    pub is_alive: bool,
    /// Whether it says that a stream has left it behind within the last minute.
    #[serde(skip)]
    pub is_left_behind: bool,
}

fn as_text<S: Serializer>(name: &Name, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(name.as_str())
}

/// The part that a member has taken in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// It has called the others, and reported the results.
    Reported,
    /// It is a program without the agent's parts. Its node answers calls, but makes none.
    NoAgent,
    /// It is dead, or its zone is unreachable.
    Down,
    /// It has not answered, not even through other members.
    Silent,
    /// It has left, restarted or come back, during the round or since.
    Changed,
}

/// The state of the link from a sender to a receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Link {
    /// The sender is the receiver.
    Same,
    /// A datagram of the sender has arrived.
    Hears,
    /// Its datagrams arrive, but 5 % or more are lost.
    Lossy,
    /// The sender has called the receiver, and nothing has arrived.
    Deaf,
    /// The receiver gets no answer from the sender, which has made no call itself. The sender is down, or at least one
    /// direction is broken.
    NoAnswer,
    /// Like `NoAnswer`, but other datagrams of the sender have arrived lately. So the opposite direction is broken.
    OneWay,
    /// There is no evidence.
    Unknown,
}

#[cfg(test)]
impl Tested {
    /// Returns members from names such as `eu1`, whose letters are the zone. The first `reported` ones have reported,
    /// and the others are down.
    pub fn all(names: &str, reported: usize) -> Vec<Self> {
        let member = |(at, name): (usize, &str)| Self {
            name: Name::new(name).expect("a name"),
            zone: name.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned(),
            part: if at < reported { Part::Reported } else { Part::Down },
            boot: BootId::from_u64(at as u64),
            is_alive: at < reported,
            is_left_behind: false,
        };
        names.split(' ').enumerate().map(member).collect()
    }
}
