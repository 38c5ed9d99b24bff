//! Makes the writes that a client has sent together, and then waits once until all are kept.

use serde::Serialize;

use super::replica::Replica;
use super::writing::{Made, make_set, make_unset, write_all};
use crate::protocol::Request;
use crate::protocol::state::asked;
use crate::protocol::state::documents::{Unset, Written};
use crate::running::clients::asker::Asker;
use crate::running::keeping::{Kept, keep};
use crate::terminal::failure::Failure;

/// A request that needs nothing but the node: it binds nothing, and waits for no share of the members.
#[derive(Debug)]
pub enum PlainWrite {
    Set(Box<asked::Set>),
    Unset(asked::Unset),
}

/// The answer to a [`PlainWrite`].
#[derive(Serialize)]
#[serde(untagged)]
pub enum Answer {
    Set(Written),
    Unset(Unset),
}

impl PlainWrite {
    /// Returns `None` for any other request.
    pub fn of(request: &Request) -> Option<Self> {
        match request {
            Request::Set(set) if !set.bound && !set.stored && set.wait.is_none() => {
                Some(Self::Set(Box::new(set.clone())))
            }
            Request::Unset(unset) if !unset.stored && unset.wait.is_none() => Some(Self::Unset(unset.clone())),
            _ => None,
        }
    }

    /// Returns the request if it sets a shared key. The node takes many of these in one call.
    fn shared_set(&self) -> Option<&asked::Set> {
        match self {
            Self::Set(set) if !set.mine => Some(set),
            Self::Set(_) | Self::Unset(_) => None,
        }
    }

    /// Returns the time limit of the wait until the write is kept, or `None` if the client does not want to wait.
    fn patience(&self) -> Option<Patience> {
        let (is_quick, timeout_ms) = match self {
            Self::Set(set) => (set.quick, set.timeout_ms),
            Self::Unset(unset) => (unset.quick, unset.timeout_ms),
        };
        (!is_quick).then_some(Patience(timeout_ms))
    }
}

/// The `timeout_ms` of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Patience(Option<u64>);

/// Makes the writes in their order, and then waits once until all are kept. Returns the answer to each request.
pub fn write_together(replica: &Replica, asker: Asker<'_>, requests: &[PlainWrite]) -> Vec<Result<Answer, Failure>> {
    let made = make_all(replica, asker, requests);
    let patience = |(request, made): (&PlainWrite, &Result<Made<Answer>, Failure>)| {
        request.patience().filter(|_| made.as_ref().is_ok_and(|made| made.outlives_agent))
    };
    let waits: Vec<Option<Patience>> = requests.iter().zip(&made).map(patience).collect();
    let kept = waits.iter().flatten().max().map(|longest| keep(&replica.handle, longest.0));
    let answer = |(made, wait): (Result<Made<Answer>, Failure>, Option<Patience>)| {
        let mut answer = made?.answer;
        match (wait.and(kept.as_ref()), &mut answer) {
            (None, _) => {}
            (
                Some(Ok(kept)),
                Answer::Set(Written { only_in_memory, .. }) | Answer::Unset(Unset { only_in_memory, .. }),
            ) => {
                *only_in_memory = *kept == Kept::OnlyInMemory;
            }
            (Some(Err(no)), _) => {
                return Err(Failure { code: no.code, cause: no.cause.clone(), advice: no.advice.clone() });
            }
        }
        Ok(answer)
    };
    made.into_iter().zip(waits).map(answer).collect()
}

fn make_all(replica: &Replica, asker: Asker<'_>, requests: &[PlainWrite]) -> Vec<Result<Made<Answer>, Failure>> {
    let mut made = Vec::with_capacity(requests.len());
    for run in requests.chunk_by(|one, next| one.shared_set().is_some() && next.shared_set().is_some()) {
        match run {
            [PlainWrite::Unset(asked)] => {
                made.push(make_unset(replica, &asked.named()).map(|it| it.map(Answer::Unset)))
            }
            [PlainWrite::Set(asked)] => made.push(make_set(replica, asker, asked).map(|it| it.map(Answer::Set))),
            sets => {
                let sets: Vec<&asked::Set> = sets.iter().filter_map(PlainWrite::shared_set).collect();
                let lasting = |written| Made { answer: Answer::Set(written), outlives_agent: true };
                made.extend(write_all(replica, &sets).into_iter().map(|written| written.map(lasting)));
            }
        }
    }
    made
}
