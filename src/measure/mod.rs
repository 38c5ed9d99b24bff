//! Counters and histograms of a node. They are updated where an event happens, and can be read at any time without
//! stopping the node.

mod histograms;
#[cfg(feature = "net")]
mod ranges;

pub use histograms::{Histogram, NodeHistograms, Summary};
#[cfg(feature = "net")]
pub(crate) use ranges::{BOUNDS, Ranges};

use core::fmt;
use core::ops::AddAssign;

use crate::types::DropReason;
use crate::wire::Kind;

const KINDS: usize = Kind::ALL.len();

/// Returns the index of a kind of section in [`Counters::kinds`], which is in reverse order.
const fn index_of(kind: Kind) -> usize {
    KINDS - 1 - kind as usize
}

macro_rules! counters {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// Everything that a node counts since its start.
        ///
        /// The counters that each probe updates are adjacent in memory, so that they share cache lines. This is why
        /// `kinds` is in reverse order: the most frequent kinds are at its end, next to the first named counters.
        #[derive(Clone, PartialEq, Eq)]
        #[repr(C)]
        pub struct Counters {
            dropped: [u64; DropReason::ALL.len()],
            /// For each kind of section (part of a datagram), the numbers received and sent. The kinds are in reverse
            /// order.
            kinds: [[u64; 2]; KINDS],
            $($(#[doc = $doc])* pub $name: u64,)*
        }

        impl Default for Counters {
            fn default() -> Self {
                Self {
                    $($name: 0,)*
                    dropped: [0; DropReason::ALL.len()],
                    kinds: [[0; 2]; KINDS],
                }
            }
        }

        impl Counters {
            /// The comments of the named counters, in their order.
            #[cfg(feature = "metrics")]
            pub(crate) const COMMENTS: &'static [&'static str] = &[$(concat!($($doc),*),)*];

            /// Returns the named counters with their names, in a fixed order.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
                [$((stringify!($name), self.$name),)*].into_iter()
            }

            fn add_named(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

counters! {
    /// Datagrams received, including those that were dropped.
    datagrams_received,
    /// Bytes of UDP payload received.
    bytes_received,
    /// Datagrams sent.
    datagrams_sent,
    /// Bytes of UDP payload sent.
    bytes_sent,
    /// Sections (parts of a datagram) skipped because this build does not know their kind.
    unknown_sections,
    /// Probes started.
    probes,
    /// How often a probe sent its second ping and asked helpers, because no ack had come in time.
    second_pings,
    /// Ping-requests sent to helpers.
    ping_requests,
    /// Probes that the target answered, directly or through a helper.
    probes_answered,
    /// Probes that ended because another authentic datagram arrived from the target.
    probes_proved,
    /// Probes in which neither this node nor a helper got an answer.
    probes_failed,
    /// Failed last probes of a suspect that did not lead to a death verdict: no helper responded either, so this node
    /// itself may be cut off.
    probes_unheard,
    /// Probes that asked a second group of helpers, because some helpers of the first group did not respond.
    probes_repeated,
    /// Probes not started because as many as [`Limits::probes`](crate::Limits::probes) permits were in flight.
    probes_skipped,
    /// Pings relayed for other members.
    relays,
    /// Pings not relayed because as many relayed pings as [`Limits::relays`](crate::Limits::relays) permits were
    /// waiting for an answer.
    relays_refused,
    /// Reports of the kernel that no process listens on a member's port, used as evidence against that member.
    kernel_evidence,
    /// Suspicions that began, by this node's own probes or by claims of other members.
    suspicions,
    /// Suspicions whose timeout had to wait, because as many other timeouts as
    /// [`Limits::suspects`](crate::Limits::suspects) permits were running.
    suspicions_waiting,
    /// Accusations of members by this node, after its own probes had failed.
    accusations,
    /// Accusations of suspects by further members, which shorten the suspicion timeout.
    confirmations,
    /// Death verdicts postponed because a datagram of the suspect had arrived since the suspicion began.
    verdicts_put_off_by_life,
    /// Death verdicts postponed because there were too few accusers.
    verdicts_put_off_by_doubt,
    /// Last probes of suspects, which this node makes before it declares a suspect dead.
    last_questions,
    /// How often this node postponed its death verdicts because its own timers fired late.
    lag_extensions,
    /// Deaths declared by this node itself.
    deaths_declared,
    /// Deaths that this node learned from other members and believed at once.
    deaths_heard,
    /// How often this node raised its incarnation: to refute a claim that it was suspect or dead, after a long pause,
    /// or for a new address.
    refutations,
    /// Claims (statements about the state of a member) that were new to this node, including its own suspicions.
    claims_news,
    /// Claims (statements about the state of a member) that this node received although it already knew them.
    claims_known,
    /// Claims about the state of members that are not in the member table.
    claims_unknown_subject,
    /// Claims that a member has begun a new generation, for instance after a restart, while this node lacks its new
    /// profile.
    claims_need_profile,
    /// Profiles requested because a claim was about a member, or a new instance of a member, that this node does not
    /// know.
    profiles_wanted,
    /// Claims refused as corrupt: such a claim says that a member has begun more than 2^20 new generations since the
    /// last known one.
    claims_implausible,
    /// Outdated claims about members that were removed from the table. The incarnation in such a claim is not higher
    /// than the last known one of the member.
    claims_below_floor,
    /// Members refused because the table, or its memory for texts, was full, because they do not speak this node's
    /// protocol version, or by the [rule of the program](crate::Params::with_admit).
    members_refused,
    /// Profiles refused because name, zone and tags were too long.
    profiles_too_long,
    /// Members that were down, and were removed early to make room for others.
    down_evicted,
    /// Datagrams sent to push membership updates at once.
    eager_sends,
    /// Datagrams that were to push updates or keys at once, but were not sent because a budget was spent. Their content
    /// waits for a gossip round.
    eager_held,
    /// Gossip rounds.
    rounds,
    /// Datagrams not sent because a rate limit was reached or the outbox was full. Their content is sent later, or
    /// requested again.
    budget_held,
    /// Pings padded to find out how long a datagram to a member may be.
    padded_pings,
    /// How often this node could not send content to a member because datagrams of the necessary length do not reach
    /// the member.
    too_long_for_path,
    /// Hellos (messages that ask who is at an address) that this node answered, from joining nodes and from members.
    hellos_answered,
    /// Pages of the member list sent.
    pages_sent,
    /// Pages of the member list that this node requested and received.
    pages_received,
    /// Answers that arrived too late, when their request was already over.
    late_answers,
    /// How often this node sent bucket sums (fingerprints of parts of the member table) because membership fingerprints
    /// differed.
    repairs_begun,
    /// Lists of members received in comparisons of member tables.
    listings_received,
    /// Claims that were new to this node and came from a comparison of member tables.
    repaired,
    /// Attempts to reach dead members, forgotten members and seeds.
    revivals_tried,
    /// Events lost because the queue of unread events was full.
    events_lost,
    /// Messages of this node's own that were dropped because the outbox was full.
    outbox_full,
    /// Rumors published by this node.
    rumors_published,
    /// Rumors of other nodes that were new.
    rumors_new,
    /// Rumors received although they had already arrived, or had been reported as lost.
    rumors_known,
    /// Sections of rumors that were discarded, because all their rumors had already arrived and needed no feedback. These
    /// rumors count in `rumors_known`.
    duplicates_discarded,
    /// Rumors delivered to the program that embeds the node.
    rumors_delivered,
    /// Rumors that will never be delivered and were reported as lost.
    rumors_lost,
    /// Rumors pushed at once, counted once for each peer.
    rumors_pushed,
    /// Rumors sent in gossip rounds, counted once for each peer.
    rumors_told,
    /// How often the eager push of rumors had to wait because a budget was spent.
    rumors_held_back,
    /// How often this node has stopped waiting for a member that was too slow for a stream.
    members_left_behind,
    /// Rumors sent to members that asked for them.
    rumors_supplied,
    /// Requests for missing rumors. Each request is for the rumors of one node.
    rumors_asked,
    /// Rumors dropped to make room before they were sent as often as intended.
    rumors_evicted_early,
    /// Rumors dropped because they were older than the retention time.
    rumors_too_old,
    /// Rumors dropped because their payload was longer than this node accepts.
    rumors_too_long,
    /// Rumors and digests dropped because their sequence numbers were implausibly far ahead.
    rumors_implausible,
    /// How often a new origin (a node that publishes rumors) had to wait for room in the table of origins. Its rumors
    /// are fetched later, or reported as lost.
    origins_refused,
    /// Origins (nodes that have published rumors) of which only the last sequence number is kept, because they have gone
    /// or others need their room.
    origins_forgotten,
    /// How often this node asked a peer for a summary of all rumors that the peer has, because this node had just
    /// joined or the fingerprints of their rumors differed.
    rumor_walks,
    /// How often a peer asked this node for a summary of all its rumors, and this node declined because it had just
    /// joined and did not know all of them yet.
    rumor_walks_declined,
    /// Keys written or removed by this node.
    state_written,
    /// Entries of the replicated state that other members had written, and that were new to this node.
    state_new,
    /// Pages (consecutive entries that one member has written) and parts of long entries received that contained
    /// nothing new.
    state_known,
    /// Pages (consecutive entries that one member has written) received while this node lacked earlier entries of the
    /// same member. The pages were applied, and the missing entries were requested.
    state_gaps,
    /// Requests for missing entries of the replicated state.
    state_fetches,
    /// Datagrams with entries of the replicated state, sent to members that had requested them.
    state_served,
    /// Entries of the replicated state sent in gossip rounds or pushed at once, counted once for each peer.
    state_told,
    /// Datagrams sent to push urgent state changes at once.
    state_pushed,
    /// How often this node sent bucket sums (fingerprints of parts of the state) because state fingerprints differed.
    state_repairs,
    /// Requests for state changes, sent to members in gossip rounds.
    state_asks,
    /// How often this node and a peer held different entries of a member, although both had received the same writes of
    /// that member.
    state_diverged,
    /// Concurrent writes of shared keys that resulted in a conflict.
    state_conflicts,
    /// Contributions to shared keys that were dropped without a tombstone, because other writes had superseded them.
    state_obsolete,
    /// Pages that were ignored, because a checkpoint has replaced their log, or is about to.
    state_void,
    /// Writes to shared keys that were dropped and reported, because a checkpoint was made without them.
    state_writes_dropped,
    /// Tombstones dropped before their time because the store was full.
    state_removals_forgotten,
    /// Entries of the replicated state refused or evicted because the store was full, or refused as too long.
    state_refused,
    /// Pages (consecutive entries that one member has written) dropped because an entry in them was damaged.
    state_corrupt,
    /// How often this node dropped all entries of other members, because the replicated state of the cluster was reset
    /// by command. The members that wrote the entries then send them again.
    state_resets,
    /// Transfers of the whole replicated state that this node requested while it was joining.
    state_walks,
    /// How often this node refused a number to average, or a neighbour to average with, because it had no room.
    averages_refused,
    /// Votes that this node gave about [fences](crate::Params::with_fence): that a member may hold one, or that a dead
    /// member holds none.
    votes_given,
    /// Requests for votes about fences that this node refused, because the vote would contradict an earlier one or this
    /// node's own view of the members, or because this node was not a member.
    votes_refused,
    /// Pings that [fast suspicion](crate::FastSuspicion) has sent to the two neighbours.
    fast_pings,
    /// How often fast suspicion asked helpers, because a neighbour was silent.
    fast_silences,
    /// Suspicions that this node began by fast suspicion.
    fast_suspicions,
    /// How often a neighbour refuted a suspicion or answered only a helper, so that this node doubled its patience.
    fast_false_alarms,
    /// Datagrams sent by fast suspicion to forward suspicions and refutations at once.
    fast_pushes,
}

/// Prints only the counters that are not 0. There are some two hundred, and most of them never count anything.
impl fmt::Debug for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Counters");
        for (name, count) in self.named() {
            print_count(&mut fields, "", name, count);
        }
        for reason in DropReason::ALL {
            print_count(&mut fields, "dropped.", reason.name(), self.dropped(*reason));
        }
        for kind in Kind::ALL {
            print_count(&mut fields, "received.", kind.name(), self.received(*kind));
            print_count(&mut fields, "sent.", kind.name(), self.sent(*kind));
        }
        fields.finish_non_exhaustive()
    }
}

/// Prints a counter, unless it is zero.
fn print_count(fields: &mut fmt::DebugStruct<'_, '_>, prefix: &str, name: &str, count: u64) {
    if count > 0 {
        fields.field(&[prefix, name].concat(), &count);
    }
}

impl AddAssign<&Self> for Counters {
    /// Adds the counters of another node, or of another run of the same node.
    fn add_assign(&mut self, other: &Self) {
        self.add_named(other);
        add_each(&mut self.dropped, &other.dropped);
        add_each(self.kinds.as_flattened_mut(), other.kinds.as_flattened());
    }
}

fn add_each(sums: &mut [u64], counts: &[u64]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count;
    }
}

impl Counters {
    /// Counts a datagram or a section that was dropped.
    pub(crate) fn count_drop(&mut self, reason: DropReason) {
        self.dropped[reason as usize] += 1;
    }

    /// Counts a section that was received.
    pub(crate) fn received_one(&mut self, kind: Kind) {
        self.kinds[index_of(kind)][0] += 1;
    }

    /// Counts a section that was sent.
    pub(crate) fn sent_one(&mut self, kind: Kind) {
        self.sent_many(kind, 1);
    }

    /// Counts several sections or records that were sent.
    pub(crate) fn sent_many(&mut self, kind: Kind, count: u64) {
        self.kinds[index_of(kind)][1] += count;
    }

    /// Returns the number of datagrams dropped for a reason.
    #[must_use]
    pub const fn dropped(&self, reason: DropReason) -> u64 {
        self.dropped[reason as usize]
    }

    /// Returns the number of sections of a kind that were received.
    #[must_use]
    pub const fn received(&self, kind: Kind) -> u64 {
        self.kinds[index_of(kind)][0]
    }

    /// Returns the number of sections of a kind that were sent.
    #[must_use]
    pub const fn sent(&self, kind: Kind) -> u64 {
        self.kinds[index_of(kind)][1]
    }

    /// Returns the number of datagrams dropped, for all reasons together.
    #[must_use]
    pub fn dropped_total(&self) -> u64 {
        crate::DropReason::ALL.iter().map(|reason| self.dropped(*reason)).sum()
    }
}

macro_rules! refused {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// The numbers of requests that a node has refused to certain senders since its start. [`Counters`] has everything else that it
        /// refuses. Later versions may add fields.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize))]
        #[non_exhaustive]
        pub struct Refused {
            $($(#[doc = $doc])* pub $name: u64,)*
        }

        impl Refused {
            /// The comments of the counters, in their order.
            #[cfg(feature = "metrics")]
            pub(crate) const COMMENTS: &'static [&'static str] = &[$(concat!($($doc),*),)*];

            /// Returns the counters with their names, in a fixed order.
            pub fn named(self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name),)*].into_iter()
            }
        }
    };
}

refused! {
    /// Requests of non-members that got no answer because their network had used up its share of
    /// [`Config::strangers_per_second`](crate::Config::strangers_per_second), and others needed the rest. A network is
    /// the first 24 bits of an IPv4 address, or the first 48 bits of an IPv6 address.
    network_over_share,
    /// Pages of the replicated state that were ignored because their versions were implausibly far ahead: their owner
    /// would have written a trillion keys since this node last heard of it.
    versions_implausible,
    /// Sections of questions that got no response because their sender is no member, or counts as dead.
    questions_of_strangers,
    /// Questions that were refused because the node does not answer their topic.
    questions_without_handler,
    /// Offers of questions that were put off for lack of room. The asker repeats them until its deadline.
    questions_busy,
    /// Questions to this node whose deadline came before the asker had confirmed an answer.
    questions_expired,
    /// Sections of questions that arrived after their exchange had ended.
    question_sections_late,
    /// Responses to sections of questions that were not sent because too many were waiting.
    question_statuses_dropped,
}
