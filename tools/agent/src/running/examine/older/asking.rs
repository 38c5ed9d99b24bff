//! Asks the older members for their settings, and tests whether a long value reaches them.
//!
//! The agent writes three values in turn into one attribute: the short question, the long value, and an empty value that
//! expires. Surveys show which members hold them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::{Member, fresh_boot};
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

use super::exchange::{QUESTION_KEY, Question};
use super::long_value::{self, Attribute, EMPTY_TTL};
use super::replying::replies;
use crate::protocol::examination::{Comparison, LongValue};
use crate::protocol::load::TTL;
use crate::running::clients::asker::Asker;
use crate::running::examine::examiner::Examiner;
use crate::running::examine::settings::Reply;
use crate::running::state::surveys::Holders;
use crate::running::{convert, load};

/// The interval for polling replies.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// One examination of the cluster. Dropping this value withdraws the question.
pub struct Asking<'a> {
    examiner: &'a Examiner,
    asker: Asker<'a>,
    /// The older members that are up, in the order of their names.
    others: &'a [Member],
    /// How long each step waits for the members.
    patience: Duration,
    is_withdrawn: bool,
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        if !self.is_withdrawn {
            // If this fails, the attribute expires by itself.
            let _ = self.write(&[], EMPTY_TTL);
        }
    }
}

impl<'a> Asking<'a> {
    /// Prepares an examination of the members `others`. Each step waits for them up to `patience`.
    pub const fn new(examiner: &'a Examiner, asker: Asker<'a>, others: &'a [Member], patience: Duration) -> Self {
        Self { examiner, asker, others, patience, is_withdrawn: true }
    }

    /// Asks for the settings. Also returns which members have received the question.
    pub fn compare(&mut self) -> Result<(Comparison, Holders), Failure> {
        let examiner = self.examiner;
        let nonce = fresh_boot().map_err(|error| Failure::new(Code::Failed, error))?.as_u64();
        let turn_ms = u32::try_from(examiner.turn.as_millis()).unwrap_or(u32::MAX);
        let question = Question::new(nonce, examiner.own().reply.settings, turn_ms, self.ids());
        let sample: BTreeSet<NodeId> = self.ids().filter(|id| question.turn(*id) == 0).collect();
        // Replies to earlier questions can make an agent skip its own reply. So collect them now, before they expire.
        let mut replied = Replies::before_question(replies(&self.examiner.handle));
        let began = Instant::now();
        let version = self.write(output::json(&question).as_bytes(), TTL)?;
        let reached = self.holders(version, &self.ids().collect(), self.patience)?;

        let turns = self.ids().map(|id| question.turn(id)).max().unwrap_or(0);
        // The reply of the last turn needs time to arrive as well.
        let turns_end = Instant::now() + if turns == 0 { Duration::ZERO } else { examiner.turn * (turns + 1) };
        loop {
            replied.by_owner.extend(replies(&self.examiner.handle));
            let is_settled =
                began.elapsed() >= self.patience || sample.iter().all(|id| replied.by_owner.contains_key(id));
            if is_settled && Instant::now() >= turns_end {
                break;
            }
            if self.asker.has_gone() {
                return Err(Failure::new(Code::Failed, "the client has closed its connection"));
            }
            std::thread::sleep(LOOK_EVERY);
        }
        let replied = replied.without_stale(&reached);
        Ok((self.comparison(&question, &sample, &replied, &reached), reached))
    }

    fn comparison(
        &self,
        question: &Question,
        sample: &BTreeSet<NodeId>,
        replied: &BTreeMap<NodeId, Reply>,
        reached: &Holders,
    ) -> Comparison {
        let examiner = self.examiner;
        let mut alike: BTreeMap<u64, (&Reply, Vec<String>)> = BTreeMap::new();
        for member in self.others {
            if let Some(reply) = replied.get(&member.id) {
                alike.entry(reply.settings).or_insert((reply, Vec::new())).1.push(member.name.to_string());
            }
        }
        let same = alike.remove(&question.settings).map_or(0, |(_, members)| members.len());
        let all: Vec<u64> = replied.values().map(|reply| reply.settings).collect();
        let is_sampled = sample.len() < self.others.len();
        let more_may_differ = is_sampled && alike.keys().any(|settings| question.has_enough(*settings, &all));
        let compare = |(reply, members): (&Reply, Vec<String>)| {
            reply.compare(members, &examiner.own().compared, self.examiner.profile)
        };
        let mut groups: Vec<_> = alike.into_values().map(compare).collect();
        groups.sort_by(|a, b| a.members.cmp(&b.members));
        Comparison {
            asked: sample.len() as u32,
            same: same as u32,
            silent: self.names(|id| sample.contains(id) && !replied.contains_key(id)),
            unreached: self.names(|id| !reached.hold.contains(id) && !replied.contains_key(id)),
            groups,
            more_may_differ,
        }
    }

    /// Sends the long value. `reached` says which members have received the question.
    pub fn send_long_value(&mut self, reached: &Holders) -> Result<LongValue, Failure> {
        let (bytes, patience) = (self.examiner.long_bytes, self.patience);
        let long_value::Outcome { arrived, lost } = long_value::send(self, bytes, &reached.hold, patience)?;
        Ok(LongValue {
            bytes: bytes as u32,
            arrived: self.ids().filter(|id| arrived.contains(id)).count() as u32,
            lost: self.names(|id| lost.contains(id)),
            behind: self.names(|id| reached.lack.contains(id) && !arrived.contains(id)),
        })
    }

    fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.others.iter().map(|member| member.id)
    }

    fn names(&self, is_chosen: impl Fn(&NodeId) -> bool) -> Vec<String> {
        self.others.iter().filter(|member| is_chosen(&member.id)).map(|member| member.name.to_string()).collect()
    }
}

impl Attribute for Asking<'_> {
    fn write(&mut self, value: &[u8], ttl: Duration) -> Result<(u32, u64), Failure> {
        let handle = &self.examiner.handle;
        load::write(handle, QUESTION_KEY, value, ttl).map_err(convert::refused)?;
        self.is_withdrawn = value.is_empty();
        let written = handle.value(handle.id(), QUESTION_KEY.as_bytes()).map_err(convert::refused)?;
        let written = written.ok_or_else(|| Failure::new(Code::Failed, "the question has expired too early"))?;
        Ok((written.life, written.version))
    }

    fn holders(&self, write: (u32, u64), awaited: &BTreeSet<NodeId>, patience: Duration) -> Result<Holders, Failure> {
        self.examiner.surveys.holders(&self.examiner.handle, self.asker, write, awaited, patience)
    }
}

/// The replies that an examination has collected. A reply carries no id of its question, so an old one may be among
/// them.
struct Replies {
    by_owner: BTreeMap<NodeId, Reply>,
    /// The agents whose replies were there before the question was written.
    earlier: BTreeSet<NodeId>,
}

impl Replies {
    /// Begins with the replies to earlier questions.
    fn before_question(by_owner: BTreeMap<NodeId, Reply>) -> Self {
        Self { earlier: by_owner.keys().copied().collect(), by_owner }
    }

    /// Returns the replies that count. An agent that has not received this question may have been stopped since its
    /// earlier reply, so that reply is left out.
    fn without_stale(mut self, reached: &Holders) -> BTreeMap<NodeId, Reply> {
        self.by_owner.retain(|id, _| reached.hold.contains(id) || !self.earlier.contains(id));
        self.by_owner
    }
}

#[cfg(test)]
mod tests {
    use bruit::Profile;
    use bruit_config::compared_defaults;

    use super::*;

    #[test]
    fn stale_replies_are_ignored() {
        let id = NodeId::from_u64(1);
        let reply = || BTreeMap::from([(id, Reply::new(&compared_defaults(Profile::Lan), Profile::Lan.into(), 500))]);
        let holds = Holders { hold: [id].into(), ..Holders::default() };
        let lacks = Holders { lack: [id].into(), ..Holders::default() };
        let silent = Holders::default();
        let cases = [
            (true, &silent, 0, "the agent may have been stopped since its reply"),
            (true, &lacks, 0, "the agent has not received the question"),
            (true, &holds, 1, "the agent runs, and need not write the same reply again"),
            (false, &holds, 1, "the reply is new"),
            (false, &silent, 1, "the reply is new, although the survey has missed the agent"),
        ];
        for (is_earlier, reached, counted, reason) in cases {
            let mut replies = Replies::before_question(if is_earlier { reply() } else { BTreeMap::new() });
            // An earlier reply is found again at each look until it expires.
            replies.by_owner.extend(reply());
            assert_eq!(replies.without_stale(reached).len(), counted, "{reason}");
        }
    }
}
