//! Limits a load test to the agents whose control sockets are given. All of them must take part to its end.

use std::path::PathBuf;

use bruit_agent::protocol::view::{Info, Members};
use bruit_agent::protocol::{Client, Request};
use bruit_agent::terminal::failure::{Code, Failure};

use super::member::{Participant, joined};

/// Agents of one host and one cluster.
pub struct Listed {
    /// All but the first agent, which publishes.
    pub others: Vec<Participant>,
    /// A connection to each agent.
    clients: Vec<Client>,
}

impl Listed {
    /// Connects to the agents.
    ///
    /// # Errors
    /// Unless they are different members of one cluster.
    pub fn connect(paths: &[PathBuf]) -> Result<Self, Failure> {
        let (mut clients, mut infos) = (Vec::new(), Vec::<Info>::new());
        for path in paths {
            let mut client = Client::open(path.clone())?;
            let info = joined(&mut client)?;
            if let Some(twin) = infos.iter().position(|known| known.boot_id == info.boot_id) {
                let (path, twin) = (path.display(), paths[twin].display());
                let cause = format!("{path} and {twin} belong to the same agent, `{}`", info.name);
                return Err(Failure::new(Code::Usage, cause).advise("give each agent only once"));
            }
            clients.push(client);
            infos.push(info);
        }
        let Members { own, members, .. } = clients[0].ask(&Request::Members {})?;
        let participant = |info: &Info| {
            members.iter().find(|member| member.boot_id == info.boot_id).and_then(Participant::new).ok_or_else(|| {
                Failure::because(format_args!("`{own}` does not see `{}` among its living members", info.name))
                    .advise("give agents of one cluster; `bruit members` lists them")
            })
        };
        Ok(Self { others: infos[1..].iter().map(participant).collect::<Result<_, _>>()?, clients })
    }

    /// Returns how many allocations the event loops of the agents have made, or `None` if one of them does not count.
    ///
    /// # Errors
    /// If an agent has gone or does not answer.
    pub fn allocations(&mut self) -> Result<Option<u64>, Failure> {
        let mut sum = Some(0);
        for client in &mut self.clients {
            let info: Info = client.ask(&Request::Info {})?;
            sum = sum.zip(info.allocations_after_start).map(|(sum, one)| sum + one);
        }
        Ok(sum)
    }
}
