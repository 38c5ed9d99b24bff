//! Makes sure, on request, that this node's writes survive its crash. They are *kept* once they are on its disk, or at
//! another member.
//!
//! A node with a data folder stores them. If it has none, or the disk fails or is slow, it sends them to one member and
//! asks that member. So this costs the same in a cluster of any size, and never waits for the node's survey.
//!
//! Requests are numbered. An addition to the folder or a question serves all requests before it.

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::state::messages::survey_of_logs::{Logs, RawLogsSurveyed};
use crate::state::shared::writer_logs::WriterLogs;
use crate::state::store::{Stamp, Store};
use crate::state::surveys::survey::{Receipt, SurveyOfOne};
use crate::types::{BootId, Instant, Span};
use crate::wire::StateWant;

/// A member is asked too if the disk has not stored the writes within this time.
const DISK_PATIENCE: Span = Span::millis(500);
/// The pause before a member that lacks writes is asked again. It doubles up to a gossip interval.
const FIRST_PAUSE: Span = Span::millis(1);
/// The time for which a member is asked doubles at most this many times while none confirms.
const DOUBLINGS_MAX: u32 = 4;

/// The parts of the replicated state that the questions are about.
#[derive(Clone, Copy)]
pub(crate) struct OwnLogs<'a> {
    pub store: &'a Store,
    pub writers: &'a WriterLogs,
    /// The number of writes that this node has made.
    pub writes: u64,
}

/// The questions to one member.
#[derive(Clone, Copy, Debug)]
struct Asking {
    /// The last request that a confirmation serves, and the number of writes up to then.
    request: u64,
    writes: u64,
    /// The time at which another member is chosen.
    until: Instant,
    pause: Span,
    /// The entries that precede the next question.
    lacking: Option<Stamp>,
}

/// The requests, and the progress of serving them.
#[derive(Debug)]
pub(crate) struct Keeping {
    /// The number of the last request, and that of the last one that is served.
    requested: u64,
    kept: u64,
    /// The last request that is served once the snapshot or addition that has ended last is stored.
    in_snapshot: u64,
    /// The time after which nobody waits any more.
    until: Instant,
    /// The member that is asked, or has confirmed last.
    member: Option<(MemberSlot, BootId)>,
    /// The number of writes that a member has confirmed.
    confirmed_writes: u64,
    /// The number of members in succession that have not confirmed in time.
    failures: u32,
    asking: Option<Asking>,
    pub survey: SurveyOfOne,
}

impl Keeping {
    pub fn new() -> Self {
        Self {
            requested: 0,
            kept: 0,
            in_snapshot: 0,
            until: Instant::ZERO,
            member: None,
            confirmed_writes: 0,
            failures: 0,
            asking: None,
            survey: SurveyOfOne::new(),
        }
    }

    /// Returns the number of the last request that is served.
    pub const fn kept(&self) -> u64 {
        self.kept
    }

    /// Takes a request that is given up after `within`, and returns its number. `has_disk` says whether the caller has
    /// asked a working disk to store the writes.
    pub fn request(&mut self, cx: &mut Context, within: Span, has_disk: bool) -> u64 {
        (self.requested, self.until) = (self.requested + 1, self.until.max(cx.now() + within));
        if !cx.is_armed(Timer::Keeping) {
            cx.arm(Timer::Keeping, cx.now() + if has_disk { DISK_PATIENCE } else { Span::ZERO });
        }
        self.requested
    }

    /// Notes that a snapshot or an addition has ended.
    pub const fn note_snapshot_end(&mut self) {
        self.in_snapshot = self.requested;
    }

    /// Notes that the snapshot or addition that has ended last is on disk.
    pub fn note_stored(&mut self, cx: &mut Context) {
        if self.in_snapshot > self.kept {
            self.note_kept(cx, self.in_snapshot, DISK_PATIENCE);
        }
    }

    /// Notes that the requests up to this one are served. If there are more, a member is asked after `wait`.
    fn note_kept(&mut self, cx: &mut Context, request: u64, wait: Span) {
        (self.kept, self.asking, self.failures) = (self.kept.max(request), None, 0);
        cx.disarm(Timer::Keeping);
        if self.kept < self.requested {
            cx.arm(Timer::Keeping, cx.now() + wait);
        }
    }

    /// Asks a member whether it holds the writes. Chooses another one if the present one has had its time.
    pub fn on_timer(&mut self, cx: &mut Context, members: &Members, own: OwnLogs<'_>) {
        let now = cx.now();
        if now >= self.until {
            self.asking = None;
            return;
        }
        if self.asking.take_if(|asking| now >= asking.until).is_some() {
            self.failures += 1;
            self.choose_member(cx, members);
        } else if !self.member.is_some_and(|member| is_usable(members, member)) {
            self.asking = None;
            self.choose_member(cx, members);
        }
        // An unset that is in progress has yet to make some of its writes.
        let may_ask = cx.is_member() && !own.store.has_marks();
        let Some((slot, _)) = self.member.filter(|_| may_ask) else {
            let pause = if own.store.has_marks() { FIRST_PAUSE } else { cx.params.gossip_interval };
            return cx.arm(Timer::Keeping, now + pause);
        };
        let Some(mut asking) = self.asking.or_else(|| self.begin_asking(cx, members, own)) else {
            return self.note_kept(cx, self.requested, Span::ZERO);
        };
        if let Some(Stamp { owner, life: generation, version }) = asking.lacking.take() {
            let want = StateWant { owner, life: generation, after: version };
            let _is_fetched_otherwise = cx.try_push(members.table.outgoing(slot, Message::OwnWrites { want }));
        }
        if let Some(question) = self.survey.question() {
            let _is_repeated_otherwise = cx.try_push(members.table.outgoing(slot, question.into()));
        }
        self.asking = Some(asking);
        cx.arm(Timer::Keeping, now + cx.params.gossip_interval);
    }

    /// Chooses another member than the present one, if there is any. Members of this zone come first.
    fn choose_member(&mut self, cx: &mut Context, members: &Members) {
        let (present, mut found) = (self.member.map(|(slot, _)| slot), [MemberSlot::NONE]);
        let is_other = |slot| Some(slot) != present && members.is_reachable(slot);
        if self.failures < 2 && members.roster.sample(&mut cx.rng, &mut found, is_other) == 1
            || members.roster.sample_all(&mut cx.rng, &mut found, is_other) == 1
            || members.roster.sample_all(&mut cx.rng, &mut found, |_| true) == 1
        {
            let member = Some((found[0], members.table.get(found[0]).boot));
            if core::mem::replace(&mut self.member, member) != member {
                self.survey.forget_member();
            }
        } else {
            self.member = None;
        }
    }

    /// Begins the questions about all writes so far. Returns `None` if this node has no log with a write.
    fn begin_asking(&mut self, cx: &mut Context, members: &Members, own: OwnLogs<'_>) -> Option<Asking> {
        let logs: Logs = own.writers.last_writes(cx, members, own.store).filter(|last| last.version > 0).collect();
        let last = logs.iter().find(|log| Some(log.log()) == own.writers.last).or(logs.first()).copied()?;
        // The new writes are usually the last ones of one log. The answer shows if the member lacks more.
        let version = last.version.saturating_sub(own.writes - self.confirmed_writes);
        self.survey.begin(cx.rng.next_u32(), logs, cx.me.id, own.writers.archived);
        let patience =
            (cx.params.gossip_interval * 2).max(cx.params.ack_prior) * (1 << self.failures.min(DOUBLINGS_MAX));
        let (request, until, lacking) = (self.requested, cx.now() + patience, Some(Stamp { version, ..last }));
        Some(Asking { request, writes: own.writes, until, pause: FIRST_PAUSE, lacking })
    }

    /// Takes an answer to a survey of logs. Returns `false` if it answers another question.
    pub fn on_answer(&mut self, cx: &mut Context, store: &Store, sender: Sender, raw: &RawLogsSurveyed) -> bool {
        let is_asked = self.member.is_some_and(|(slot, boot)| sender.slot == Some(slot) && sender.boot == boot);
        let Some(asking) = self.asking.as_mut().filter(|_| is_asked) else { return false };
        let pause = match self.survey.on_answer(store, raw) {
            Receipt::Other => return false,
            Receipt::All => {
                let request = asking.request;
                self.confirmed_writes = asking.writes;
                self.note_kept(cx, request, Span::ZERO);
                return true;
            }
            Receipt::Part => Span::ZERO,
            Receipt::Lacks(held) => {
                let longer = (asking.pause * 2).min(cx.params.gossip_interval);
                asking.lacking = Some(held);
                core::mem::replace(&mut asking.pause, longer)
            }
        };
        cx.disarm(Timer::Keeping);
        cx.arm(Timer::Keeping, cx.now() + pause);
        true
    }
}

/// Whether this instance of a member is still up.
fn is_usable(members: &Members, (slot, boot): (MemberSlot, BootId)) -> bool {
    members.table.at(slot).is_some_and(|member| member.boot == boot) && members.roster.is_up(slot)
}
