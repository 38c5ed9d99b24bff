//! The agents that take part in a load test, and the reasons why one does not report.

use bruit_agent::protocol::view::{Info, Member, Members};
use bruit_agent::protocol::{Client, Request};
use bruit_agent::terminal::failure::Failure;

/// An agent that takes part in the run.
#[derive(Clone, Debug)]
pub struct Participant {
    /// The agent's name.
    pub name: String,
    boot: String,
}

impl Participant {
    /// Returns the participant for a member, if that is up.
    pub fn new(member: &Member) -> Option<Self> {
        is_up(member).then(|| Self { name: member.name.clone(), boot: member.boot_id.clone() })
    }

    /// Returns the reason why the agent has not replied, as far as the list of members shows it.
    pub fn why_silent(&self, members: &Members) -> String {
        match members.members.iter().find(|member| member.name == self.name) {
            None => "it is no member any more".to_owned(),
            Some(member) if member.unreachable => "its zone is unreachable".to_owned(),
            Some(member) if !is_up(member) => format!("it is {}", member.state),
            Some(member) if member.boot_id != self.boot => "it was restarted during the run".to_owned(),
            Some(_) => "no answer; it is stopped, or a program without an agent".to_owned(),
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

/// Returns the description of an agent.
///
/// # Errors
/// If it is no member of a cluster.
pub fn joined(client: &mut Client) -> Result<Info, Failure> {
    let info: Info = client.ask(&Request::Info {})?;
    if info.phase != "joined" {
        let cause = format!("`{}` has not joined the cluster yet: it is {}", info.name, info.phase);
        return Err(Failure::because(cause).advise("use `bruit wait --members N` to wait for it"));
    }
    Ok(info)
}

fn is_up(member: &Member) -> bool {
    matches!(&member.state[..], "alive" | "suspect") && !member.unreachable
}
