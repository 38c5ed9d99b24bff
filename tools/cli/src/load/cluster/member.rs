//! The agents that take part in a load test, and the reasons why one does not report.

use bruit_agent::protocol::load::Reply;
use bruit_agent::protocol::view::{Member, Members};

/// An agent that takes part in the run.
#[derive(Clone, Debug)]
pub struct Host {
    /// The agent's name.
    pub name: String,
    boot: String,
}

impl Host {
    /// Returns the host for a member, if that is up.
    pub fn new(member: &Member) -> Option<Self> {
        is_up(member).then(|| Self { name: member.name.clone(), boot: member.boot_id.clone() })
    }

    /// Returns the reason why the agent cannot reply any more, if the list of members shows one.
    pub fn gone(&self, members: &Members) -> Option<String> {
        match members.members.iter().find(|member| member.name == self.name) {
            None => Some("it is no member any more".to_owned()),
            Some(member) if member.unreachable => Some("its zone is unreachable".to_owned()),
            Some(member) if !is_up(member) => Some(format!("it is {}", member.state)),
            Some(member) if member.boot_id != self.boot => Some("it was restarted during the run".to_owned()),
            Some(_) => None,
        }
    }
}

/// An agent that has not reported, and the reason.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Silent {
    /// The agent's name.
    pub name: String,
    /// The reason why the agent has not reported.
    pub why: String,
}

/// An agent, its reply, and an encoded summary ([`bruit::Sketch`]) of the ages of the rumors that it received.
pub type Answer = (Host, Reply, Vec<u8>);

/// The outcome of asking some agents.
#[derive(Default)]
pub struct Replies {
    /// The agents that have replied.
    pub answers: Vec<Answer>,
    /// The agents without a usable reply.
    pub silent: Vec<Silent>,
}

impl Replies {
    /// Notes the reply of an agent.
    pub fn add(&mut self, host: Host, reply: Reply, ages: Vec<u8>) {
        match &reply.cannot {
            Some(why) => self.silent.push(Silent { name: host.name, why: why.clone() }),
            None => self.answers.push((host, reply, ages)),
        }
    }
}

fn is_up(member: &Member) -> bool {
    matches!(&member.state[..], "alive" | "suspect") && !member.unreachable
}

/// Returns the reason for an agent of which nothing else is known.
pub fn no_answer() -> String {
    "no answer; it is stopped, or a program without an agent".to_owned()
}
