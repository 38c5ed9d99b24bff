//! Counts what a node has refused because senders asked for too much.

/// The numbers of requests that a node has refused to certain senders since its start. [`Counters`](crate::Counters) has everything else that it
/// refuses. Later versions may add fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Refused {
    /// Requests of non-members that got no answer because their network had used up its share of
    /// [`Config::strangers_per_second`](crate::Config::strangers_per_second), and others needed the rest. A network is
    /// the first 24 bits of an IPv4 address, or the first 48 bits of an IPv6 address.
    pub network_over_share: u64,
    /// Pages of the replicated state that were ignored because their versions were implausibly far ahead: their owner
    /// would have written a trillion keys since this node last heard of it.
    pub versions_implausible: u64,
    /// Sections of questions that got no response because their sender is no member, or counts as dead.
    pub questions_of_strangers: u64,
    /// Questions that were refused because the node does not answer their topic.
    pub questions_without_handler: u64,
    /// Offers of questions that were put off for lack of room. The asker repeats them until its deadline.
    pub questions_busy: u64,
    /// Questions to this node whose deadline came before the asker had confirmed an answer.
    pub questions_expired: u64,
    /// Sections of questions that arrived after their exchange had ended.
    pub question_sections_late: u64,
    /// Responses to sections of questions that were not sent because too many were waiting.
    pub question_statuses_dropped: u64,
}

impl Refused {
    /// Returns the counters with their names, in a fixed order.
    pub fn named(self) -> impl Iterator<Item = (&'static str, u64)> {
        [
            ("network_over_share", self.network_over_share),
            ("versions_implausible", self.versions_implausible),
            ("questions_of_strangers", self.questions_of_strangers),
            ("questions_without_handler", self.questions_without_handler),
            ("questions_busy", self.questions_busy),
            ("questions_expired", self.questions_expired),
            ("question_sections_late", self.question_sections_late),
            ("question_statuses_dropped", self.question_statuses_dropped),
        ]
        .into_iter()
    }
}
