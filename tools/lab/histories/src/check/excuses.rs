//! The list of all cases in which a checker lets a broken rule pass, and the counts of how often it did.
//!
//! An excuse needs a fault or a setting that was played. The state of a node may narrow an excuse, but never grants one,
//! since a defective node would then excuse itself. Each excuse names the section of the manual that states the limit.
//!
//! To add one, write a line into the table, and pass it to [`Judgements::judge`], or to `Verdicts::judge_unless` for a
//! promise. It is counted only if the rule is really broken.

use std::collections::BTreeMap;

use crate::check::Coverage;

/// A limit of the protocol, because of which a checker lets a broken rule pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Excuse {
    /// The name under which a [`Coverage`] counts it, in the group `excuse`.
    pub name: &'static str,
    /// The name under which the judgements of the rule are counted, in the group `promise` or `judged`.
    pub rule: &'static str,
    /// The page in `docs` that states the limit, with the anchor of the section.
    pub page: &'static str,
}

macro_rules! excuses {
    ($($(#[$doc:meta])* $constant:ident = $name:literal for $rule:literal in $page:literal,)*) => {
        impl Excuse {
            $($(#[$doc])*
            pub(crate) const $constant: Self = Self { name: $name, rule: $rule, page: $page };)*

            /// All excuses.
            pub const ALL: &'static [Self] = &[$(Self::$constant,)*];
        }
    };
}

excuses! {
    /// A member with a small store has refused an entry, and says that it is not ready.
    ROOTS_OF_FULL_STORE = "roots_of_full_store" for "state_root" in "spec/exceptions.md#a-full-store",
    /// The same, for the value of a shared key.
    SHARED_KEY_IN_FULL_STORE = "shared_key_in_full_store" for "shared_value" in "spec/exceptions.md#a-full-store",
    /// The write or its removal was at risk while the cluster was divided, and a notice has then named its key and its writer.
    REPORTED_DROP = "reported_drop" for "shared_value" in "limits.md#dropped-writes",
    /// Each surviving copy of a write with a time to live was read from a folder with a clock that had jumped ahead.
    ALL_CLOCKS_AHEAD = "all_clocks_ahead" for "shared_value" in "spec/exceptions.md#clocks-and-expiry",
    /// One copy was read in this way while some members lacked the write, and there was an accident such as a long absence.
    TRUE_AGE_TOO_LATE = "true_age_too_late" for "shared_value" in "spec/exceptions.md#clocks-and-expiry",
    /// A write had no room to list all concurrent values, and its writer crashed before it had settled. No survivor has replaced the value.
    OVERWRITE_CUT_SHORT = "overwrite_cut_short" for "shared_value" in "spec/exceptions.md#concurrent-and-partial-writes",
    /// Writers have named different rules for the key, which then shows a conflict.
    SEVERAL_RULES = "several_rules" for "shared_value" in "spec/exceptions.md#concurrent-and-partial-writes",

    /// A fault has kept a process or a data folder apart from the others for `down_retention`.
    LONG_ABSENCE = "long_absence" for "drop" in "limits.md#dropped-writes",
    /// An operator has removed a member that could come back.
    REMOVED_MEMBER = "removed_member" for "drop" in "limits.md#dropped-writes",
    /// Two hosts have had the writer's name, and one of them has had to give it up as a member.
    REPLACED_MEMBER = "replaced_member" for "drop" in "spec/exceptions.md#dropped-writes",
    /// The host that reports is not a member, and another host has its name.
    COPY_OF_REFUSED_JOINER = "copy_of_refused_joiner" for "drop" in "spec/exceptions.md#dropped-writes",
    /// A data folder was restored, cloned or damaged, or its last snapshot had failed.
    OLD_FOLDER = "old_folder" for "drop" in "limits.md#dropped-writes",
    /// A process has started without a snapshot, and has founded a second cluster.
    FOUNDED_APART = "founded_apart" for "drop" in "limits.md#dropped-writes",

    /// A notice has named a key that was written only once. The notice itself is judged as a `drop`.
    KEY_REPORTED_AS_DROPPED = "key_reported_as_dropped" for "keys_survive" in "limits.md#dropped-writes",
    /// A member with a small store has said that it lacks room, and is not ready.
    KEY_WITHOUT_ROOM = "key_without_room" for "keys_survive" in "spec/exceptions.md#a-full-store",

    /// Since the start of the process, a link was cut, a process was slow, or all its greetings may have been lost.
    READY_ALONE = "ready_alone" for "ready_holds_state" in "spec/exceptions.md#ready-without-the-keys",
    /// The whole zone of the process has crashed so recently that the other zones do not look for its seeds yet.
    READY_IN_LOST_ZONE = "ready_in_lost_zone" for "ready_holds_state" in "spec/exceptions.md#ready-without-the-keys",

    /// A member says that it lacks room. It must still hold all that it claims to be complete.
    ATTRIBUTE_IN_FULL_STORE = "attribute_in_full_store" for "attribute" in "spec/exceptions.md#a-full-store",

    /// A small queue of events has overflowed since the publication, and the node has said so.
    FULL_EVENT_QUEUE = "full_event_queue" for "rumor_arrival" in "limits.md#lost-rumors",
    /// The rumor was published within two gossip intervals after the process founded a cluster apart.
    RUMOR_AT_FOUNDING = "rumor_at_founding" for "rumor_arrival" in "spec/exceptions.md#rumors-around-a-join",
    /// The rumor is closer to the join than fast or slow clocks have drifted apart since.
    RUMOR_AT_JOIN_WITH_DRIFT = "rumor_at_join_with_drift" for "rumor_arrival" in "spec/exceptions.md#rumors-around-a-join",
    /// The limits for rumors are small, so that a rumor is evicted before its event is read.
    EVICTED_BEFORE_READ = "evicted_before_read" for "rumor_payload" in "limits.md#lost-rumors",
    /// The limits for rumors are small, so that members evict rumors early.
    SMALL_RUMOR_STORE = "small_rumor_store" for "loss_report" in "limits.md#lost-rumors",
    /// A fault makes the origin seem dead, and a newcomer lacks the rumor too.
    ORIGIN_SEEMS_DEAD = "origin_seems_dead" for "loss_report" in "limits.md#lost-rumors",
    /// The process was told to leave, and has left while the rumor was missing.
    LOSS_AT_LEAVE = "loss_at_leave" for "loss_report" in "limits.md#lost-rumors",
    /// The process lacks the rumor before this one, which is judged by itself.
    HELD_BACK_FOR_ORDER = "held_back_for_order" for "rumor_repaired" in "limits.md#lost-rumors",
    /// The limits for rumors are small, so that members evict rumors early.
    EVICTED_BEFORE_REPAIR = "evicted_before_repair" for "rumor_repaired" in "limits.md#lost-rumors",
    /// A small queue of events has overflowed since the publication, and the node has said so.
    REPAIRED_INTO_FULL_QUEUE = "repaired_into_full_queue" for "rumor_repaired" in "limits.md#lost-rumors",
    /// The rumor is closer to the start than fast or slow clocks may have drifted apart since.
    EARLY_LOSS_WITH_DRIFT = "early_loss_with_drift" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",
    /// The origin has gone, so it cannot say which of its rumors are older than the process.
    EARLY_LOSS_OF_GONE_ORIGIN = "early_loss_of_gone_origin" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",
    /// A fault makes the origin seem dead.
    EARLY_LOSS_OF_CUT_OFF_ORIGIN = "early_loss_of_cut_off_origin" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",
    /// The process has had the time for all its questions. A fault still lasts and answers have come too late, or more hosts have run than the origin has slots.
    EARLY_LOSS_WITHOUT_ANSWER = "early_loss_without_answer" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",
    /// The process was told to leave, and has left before an answer came.
    EARLY_LOSS_AT_LEAVE = "early_loss_at_leave" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",
    /// A fault such as a pause has held up an even earlier rumor of that origin, which the process has then received as a new one.
    EARLY_LOSS_AFTER_STALE_RUMOR = "early_loss_after_stale_rumor" for "no_early_loss" in "spec/exceptions.md#rumors-around-a-join",

    /// An operator has forced new seats, and one of the two members has not had them for long.
    FENCES_AFTER_FORCE = "fences_after_force" for "one_fence" in "spec/exceptions.md#standing-and-fences",
    /// Like [`Self::FENCES_AFTER_FORCE`].
    RELEASE_AFTER_FORCE = "release_after_force" for "released" in "spec/exceptions.md#standing-and-fences",
    /// Voters have ended or were cut off, and those that run hold no majority of the seats, or have founded theirs apart.
    SEATS_LOST = "seats_lost" for "fence_held" in "spec/exceptions.md#standing-and-fences",
    /// The member is alone in its zone, and was cut off from members of two others.
    TWO_BAD_ROUTES = "two_bad_routes" for "bad_route" in "spec/exceptions.md#false-failures",
    /// Three quarters of the member's zone have just crashed. They are ten or more, or links have lost datagrams.
    SURVIVOR_OF_ZONE = "survivor_of_zone" for "bad_route" in "spec/exceptions.md#false-failures",


    /// A member says that it is stranded, and half of the voters or of all members no longer run, or have lost their seats.
    FOLD_WHILE_STRANDED = "fold_while_stranded" for "room" in "limits.md#delayed-folds",
    /// A member holds three times `limits.state_keys`, so that it lacks entries which a fold needs.
    FOLD_IN_FULL_STORE = "fold_in_full_store" for "room" in "spec/exceptions.md#a-full-store",
    /// The history ends before `down_retention` does, and a node names the member that holds up the fold.
    FOLD_AWAITS_ABSENT = "fold_awaits_absent" for "room" in "limits.md#delayed-folds",

    /// An operator has removed members, and a partition has followed or gone on.
    SMALLER_SIDE_REMOVES = "smaller_side_removes" for "larger_side_keeps" in "spec/exceptions.md#folds-on-the-smaller-side",
    /// New members have made the smaller side larger than the other.
    SMALLER_SIDE_GROWS = "smaller_side_grows" for "larger_side_keeps" in "spec/exceptions.md#folds-on-the-smaller-side",
    /// No process or data folder on the smaller side has known the cluster.
    SMALLER_SIDE_FORGETS = "smaller_side_forgets" for "larger_side_keeps" in "spec/exceptions.md#folds-on-the-smaller-side",

    /// A member has declared the replaced process dead only after its successor had started, or a seed within reach has not yet. The replaced one has then defended its name in time.
    SUCCESSOR_STARTED_EARLY = "successor_started_early" for "successor_stays" in "spec/exceptions.md#names-and-labels",

    /// The key file of a process has lacked the key with which another one encrypts.
    QUESTION_WITHOUT_KEY = "question_without_key" for "questions" in "spec/exceptions.md#questions",

    /// A node is told to leave while one of its unsets has steps left.
    LEAVE_AMID_UNSET = "leave_amid_unset" for "call_work" in "spec/exceptions.md#long-calls",
}

impl Excuse {
    /// Returns how often this excuse was used, and how often its rule was judged.
    #[must_use]
    pub fn counts(self, coverage: &Coverage) -> (u64, u64) {
        (coverage.of("excuse", self.name), coverage.of("promise", self.rule) + coverage.of("judged", self.rule))
    }
}

/// Returns the first of these excuses that applies.
pub(crate) fn first_of<const N: usize>(excuses: [(Excuse, bool); N]) -> Option<Excuse> {
    all_of(excuses).next()
}

/// Returns those of these excuses that apply.
pub(crate) fn all_of<const N: usize>(excuses: [(Excuse, bool); N]) -> impl Iterator<Item = Excuse> {
    excuses.into_iter().filter(|(_, applies)| *applies).map(|(excuse, _)| excuse)
}

/// Counts how often rules were judged, and how often a broken one was excused.
#[derive(Debug, Default)]
pub(crate) struct Judgements {
    judged: BTreeMap<&'static str, u64>,
    excused: BTreeMap<&'static str, u64>,
}

impl Judgements {
    /// Counts a judgement of `rule`. `wrong` says how the rule is broken, if it is. Returns that, unless it is excused.
    pub fn judge<T>(&mut self, rule: &'static str, wrong: Option<T>, excuse: Option<Excuse>) -> Option<T> {
        debug_assert!(excuse.is_none_or(|excuse| excuse.rule == rule), "{excuse:?} is no excuse for {rule}");
        *self.judged.entry(rule).or_default() += 1;
        self.unless(wrong, excuse)
    }

    /// Does the same as [`Judgements::judge`] for a promise, whose judgements are counted elsewhere.
    pub fn unless<T>(&mut self, wrong: Option<T>, excuse: Option<Excuse>) -> Option<T> {
        let (Some(_), Some(excuse)) = (&wrong, excuse) else { return wrong };
        *self.excused.entry(excuse.name).or_default() += 1;
        None
    }

    /// Adds the counts to the groups `judged` and `excuse`.
    pub fn add_to(&self, coverage: &mut Coverage) {
        self.judged.iter().for_each(|(rule, times)| coverage.count_many("judged", rule, *times));
        self.excused.iter().for_each(|(name, times)| coverage.count_many("excuse", name, *times));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_broken_rule_uses_its_excuse() {
        let (mut judgements, mut coverage) = (Judgements::default(), Coverage::default());
        let excuse = Excuse::FOLD_AWAITS_ABSENT;
        assert_eq!(judgements.judge("room", None::<()>, Some(excuse)), None);
        assert_eq!(judgements.judge("room", Some(()), Some(excuse)), None);
        assert_eq!(judgements.judge("room", Some(()), None), Some(()));
        judgements.add_to(&mut coverage);
        assert_eq!(excuse.counts(&coverage), (1, 3));
    }
}
