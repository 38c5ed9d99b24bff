//! Restarts all agents one after the other, as `docs/operations.md` says: each must answer `/readyz` with 200 before the
//! next one ends, and a voter must have run for 1.25 times `fence_ttl`.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use bruit_terminal::failure::Failure;
use nix::sched::{CloneFlags, setns};

use super::super::fleet::{FENCE_TTL, SEEDS};
use super::{Fault, Scene};

/// How long an agent may take to answer a health check.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct RollingRestart {
    /// The number of seeds that the agents have.
    seeds: usize,
    seat: usize,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Restart { at: Duration },
    AwaitReadiness,
}

/// Begins with the first agent, which is the only seed or one of several.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let seeds = [1, SEEDS][scene.rng.below(2) as usize];
    scene.record.act("rolling restart", format_args!("with {seeds} seeds"));
    Ok(Some(Box::new(RollingRestart { seeds, seat: 0, stage: Stage::Restart { at: Duration::ZERO } })))
}

impl Fault for RollingRestart {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        let Some((&seat, agent)) = scene.fleet.agents.range(self.seat..).next() else { return Ok(true) };
        let (now, pause) = (scene.record.now(), if agent.is_voter { FENCE_TTL * 5 / 4 } else { Duration::ZERO });
        match self.stage {
            Stage::Restart { .. } if scene.is_healing => return Ok(true),
            Stage::Restart { at } if at <= now && scene.fleet.process(seat).is_some() => {
                scene.record.count("restart");
                scene.fleet.restart(seat, self.seeds, scene.record)?;
                (self.seat, self.stage) = (seat, Stage::AwaitReadiness);
            }
            Stage::AwaitReadiness if is_ready(scene, seat)? => {
                (self.seat, self.stage) = (seat + 1, Stage::Restart { at: now + pause });
            }
            Stage::Restart { .. } | Stage::AwaitReadiness => {}
        }
        Ok(false)
    }
}

/// Whether an agent runs and is ready. An agent of a version without HTTP is ready when it has joined.
fn is_ready(scene: &mut Scene<'_, '_>, seat: usize) -> Result<bool, Failure> {
    let Some(http) = scene.fleet.process(seat).and_then(|process| process.http) else {
        return Ok(scene.fleet.info(seat)?.is_some_and(|info| info["phase"] == "joined"));
    };
    let namespace = scene.fleet.network.as_ref().map(|network| network.file(0));
    // A thread stays in the namespace that it has entered.
    let answer = std::thread::spawn(move || get_readyz(http, namespace.as_deref())).join();
    Ok(matches!(answer, Ok(Ok(answer)) if answer.split_whitespace().nth(1) == Some("200")))
}

fn get_readyz(http: SocketAddr, namespace: Option<&Path>) -> io::Result<String> {
    if let Some(namespace) = namespace {
        setns(File::open(namespace)?, CloneFlags::CLONE_NEWNET)?;
    }
    let mut stream = TcpStream::connect_timeout(&http, ANSWER_WITHIN)?;
    stream.set_read_timeout(Some(ANSWER_WITHIN))?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}
