//! Extension messages: sections of kinds above 30. A member skips the kinds that it does not know.
//!
//! Each message has a file in the folder `messages` of its component, with its code, its layout and its check. To add a
//! message, write its file, and add an entry to the table in this file. `src/fences/messages/vote_request.rs` is a
//! short example for records of fixed length, `src/state/messages/state_piece.rs` for content of any length. Later
//! versions may add variants to [`ExtensionKind`], so programs that match on it need a wildcard arm.

pub use crate::fences::messages::{seating, vote, vote_request};
pub use crate::members::messages::{counter_seen, keys_kept, padding};
pub use crate::questions::messages::{question_offer, question_piece, question_status};
pub use crate::rumors::messages::{loops, polls, rumor_ends, rumor_start};
pub use crate::state::messages::{fold_notes, fold_request, fold_vote, state_fetch, state_piece, survey_of_logs};

use zerocopy::{Immutable, IntoBytes};

use super::Node;
use crate::context::{Extension, Sender};
use crate::members::messages::departures;
use crate::types::DropReason;
use crate::wire::{Body, Kind, RawExtension, Sections, Writer};

/// Generates [`ExtensionKind`] and its dispatch from a table. Each entry has the variant, the type that parses the
/// section, its wire code and printed name, and the handler for `body`. A section that is sent as a message of its own
/// also has the type of its outbox entry, and the call that writes this `content`.
macro_rules! extensions {
    (
        |$node:ident, $sender:ident, $body:ident, $code:ident, $content:ident, $writer:ident|
        $($(#[$doc:meta])* $name:ident($type:ty) = ($value:expr, $text:literal) => $process:expr
            $(, $queued:ty => $write:expr)?;)*
    ) => {
        /// The kinds of sections above 30 that this build knows, with their codes on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        #[repr(u8)]
        pub enum ExtensionKind { $($(#[$doc])* $name = $value,)* }

        impl ExtensionKind {
            /// All kinds.
            pub const ALL: [Self; [$($text),*].len()] = [$(Self::$name),*];

            /// Returns the name under which the kind is printed.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// Checks the length of a section and every value in it.
            fn check<'a>(self, count: u8, body: &'a [u8]) -> Result<(), DropReason> {
                let is_valid = match self {
                    $(Self::$name => <$type>::read(count, body).ok_or(DropReason::BadSection)?.check(),)*
                };
                if is_valid { Ok(()) } else { Err(DropReason::BadRecord) }
            }

            /// Processes a section that has been checked. The sender is not always a member.
            #[expect(unused_variables, reason = "some sections have no content")]
            fn process<'a>(self, count: u8, bytes: &'a [u8], $node: &mut Node, $sender: Sender) {
                match self { $(Self::$name => if let Some($body) = <$type>::read(count, bytes) { $process },)* }
            }
        }

        impl Node {
            /// Writes a queued extension into an empty datagram.
            #[expect(unused_variables, reason = "some messages have no content")]
            pub(super) fn write_extension(&mut self, extension: &Extension, $writer: &mut Writer<'_>) {
                let ($node, $code) = (self, extension.code);
                $($(if let Some($content) = extension.content::<$queued>() {
                    $write
                })?)*
            }
        }
    };
}

extensions! {
    |node, sender, body, code, content, writer|

    /// A fragment of a page of the replicated state that is too long for one datagram.
    StatePiece(state_piece::StatePiece<'a>) = (state_piece::CODE, "state_piece")
        => node.on_state_piece(sender, &body);
    /// Requests entries of the replicated state: for each listed owner, those in a range of versions. The request also
    /// says how many datagrams the answer may have.
    StateFetch(state_fetch::StateFetch<'a>) = (state_fetch::CODE, "state_fetch")
        => node.states.on_state_fetch(&mut node.cx, &node.members, sender, &body),
        state_fetch::MissingState => node.states.write_state_fetch(writer);
    /// Padding that makes a ping longer, for path MTU discovery.
    Padding(padding::Padding) = (padding::CODE, "padding")
        => ();
    /// Asks a voter to vote that a member may hold a [fence](crate::Params::with_fence), or that it holds none.
    VoteRequest(&'a vote_request::RawVoteRequest) = (vote_request::CODE, "vote_request")
        => node.with_fences(|fences, cx, members| fences.on_vote_request(cx, members, sender, body)),
        vote_request::RawVoteRequest => write_record(writer, code, content);
    /// The vote of a voter, in answer to a vote request.
    Vote(&'a vote::RawVote) = (vote::CODE, "vote")
        => node.with_fences(|fences, cx, members| fences.on_vote(cx, members, sender, body)),
        vote::OwnVote => node.with_fences(|fences, _, _| fences.write_vote(content, writer));
    /// The number of event loops of the sender. The receiver can send rumors straight to the one that handles them.
    Loops(&'a loops::RawLoops) = (loops::CODE, "loops")
        => node.rumors.on_loops(&mut node.cx, sender, *body),
        loops::RawLoops => write_record(writer, code, content);
    /// Asks for an ack of the rumors that were sent on a link, and for the progress of streams.
    Poll(polls::Poll<'a>) = (polls::POLL_CODE, "poll")
        => node.rumors.on_poll(&mut node.cx, &node.members, sender, &body);
    /// The ack of a link, and the progress of streams.
    Report(polls::Report<'a>) = (polls::REPORT_CODE, "report")
        => node.rumors.flow.on_report(&node.rumors.origins, &mut node.cx, &node.members, sender, &body);
    /// The agreed list of voters, and the state of the Paxos instance that decides the next list.
    Seating(seating::SeatingSection<'a>) = (seating::CODE, "seating")
        => node.with_fences(|fences, cx, members| fences.on_seating(cx, members, sender, &body)),
        seating::OwnSeating => node.with_fences(|fences, cx, _| fences.write_seating(cx.now(), content.asks, writer));
    /// Asks how many rumors an origin had published when the sender joined.
    RumorStartRequest(&'a rumor_start::RawRumorStartRequest) = (rumor_start::REQUEST_CODE, "rumor_start_request")
        => node.rumors.on_start_request(&mut node.cx, sender, body),
        rumor_start::StartRequest => node.rumors.write_start_request(&node.cx, &node.members, &content, writer);
    /// The sequence number up to which an origin's rumors were published before the receiver joined.
    RumorStart(&'a rumor_start::RawRumorStart) = (rumor_start::ANSWER_CODE, "rumor_start")
        => node.rumors.on_start_answer(&mut node.cx, &node.members, sender, body),
        rumor_start::RawRumorStart => write_record(writer, code, content);
    /// The last rumors of origins that have died, left or restarted.
    RumorEnds(&'a [rumor_ends::RawRumorEnd]) = (rumor_ends::CODE, "rumor_ends")
        => node.on_ends(sender, body),
        rumor_ends::Ends => node.rumors.write_ends(&node.cx, &content, writer);
    /// Requests the next page of those last rumors.
    RumorEndsRequest(&'a rumor_ends::RawEndsRequest) = (rumor_ends::REQUEST_CODE, "rumor_ends_request")
        => node.rumors.on_ends_request(&mut node.cx, &node.members, sender, body),
        rumor_ends::RawEndsRequest => write_record(writer, code, content);
    /// Asks whether the receiver holds the writes of several owners, or has them on disk.
    SurveyOfLogs(survey_of_logs::SurveyOfLogs<'a>) = (survey_of_logs::QUESTION_CODE, "survey_of_logs")
        => node.states.on_survey_of_logs(&mut node.cx, &node.members, sender, &body),
        survey_of_logs::Question => {
            node.states.survey.write_question_of_logs(&node.states.store, content, writer);
            node.states.keeping.survey.write_question(&node.states.store, content, writer);
        };
    /// Says whether the sender holds the writes of several owners, in answer to a survey of logs.
    LogsSurveyed(&'a survey_of_logs::RawLogsSurveyed) = (survey_of_logs::ANSWER_CODE, "logs_surveyed")
        => if !node.states.keeping.on_answer(&mut node.cx, &node.states.store, sender, body) {
            node.states.on_logs_surveyed(&mut node.cx, &node.members, sender, body);
        },
        survey_of_logs::Answer => {
            let roots = [node.members.fingerprint.root(), node.rumors.root(), node.states.root()];
            write_record(writer, code, content.record(roots));
        };
    /// Asks a member whether it has the same logs as the leader of a fold.
    FoldRequest(&'a fold_request::RawFoldRequest) = (fold_request::CODE, "fold_request")
        => if node.minority().is_none() {
            node.states.fold_steps(&mut node.cx, &node.members).on_fold_request(sender, body);
        },
        fold_request::Asking => if let Some(request) = node.states.folds.request(&node.cx) {
            write_record(writer, code, request);
        };
    /// Answers the leader of a fold.
    FoldVote(&'a fold_vote::RawFoldVote) = (fold_vote::CODE, "fold_vote")
        => node.states.folds.on_vote(&mut node.cx, &node.members, sender, body),
        fold_vote::RawFoldVote => write_record(writer, code, content);
    /// Tells a joining node which checkpoint its seed has, and whether its ages are estimates.
    FoldNotes(&'a fold_notes::RawFoldNotes) = (fold_notes::CODE, "fold_notes")
        => node.on_fold_notes(sender, body);
    /// Says that the sender leaves with shared keys on its disk that no member has confirmed.
    KeysKept(keys_kept::KeysKept) = (keys_kept::CODE, "keys_kept")
        => node.members.on_keys_kept(&node.cx, sender);
    /// Announces a question, and asks the receiver to fetch its payload.
    QuestionOffer(&'a question_offer::RawOffer) = (question_offer::CODE, "question_offer")
        => node.questions.on_offer(&mut node.cx, &node.members, sender, body),
        question_offer::RawOffer => write_record(writer, code, content);
    /// A part of the payload of a question or an answer.
    QuestionPiece(question_piece::Piece<'a>) = (question_piece::CODE, "question_piece")
        => node.questions.on_piece(&mut node.cx, &node.members, sender, &body),
        question_piece::NextPiece => node.questions.write_piece(&content, writer);
    /// Requests pieces of a question or an answer, confirms them, refuses a question, or ends the exchange.
    QuestionStatus(&'a question_status::RawStatus) = (question_status::CODE, "question_status")
        => node.questions.on_status(&mut node.cx, &node.members, sender, body),
        question_status::RawStatus => write_record(writer, code, content);
    /// Lists members that the sender misses, or that it knows to be gone.
    Departures(departures::Departures<'a>) = (departures::CODE, "departures")
        => node.members.on_departures(&mut node.cx, sender, body),
        departures::OwnDepartures => node.members.write_departures(content, writer);
    /// The highest packet counter that the sender has had from the receiver, in answer to a lower one.
    CounterSeen(&'a counter_seen::RawCounterSeen) = (counter_seen::CODE, "counter_seen")
        => if body.shows_copy(&node.cx, sender) {
            node.stop_as_copy(sender.addr);
        },
        counter_seen::RawCounterSeen => write_record(writer, code, content);
}

/// Writes a section with one record into an empty datagram.
pub(super) fn write_record(writer: &mut Writer<'_>, code: u8, record: impl IntoBytes + Immutable) {
    let written = writer.push_extension(code, &(), core::iter::once(record));
    debug_assert_eq!(written, 1, "the datagram is still empty");
}

impl ExtensionKind {
    /// Returns the code on the wire.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// Whether event loops that handle only rumors process sections of this kind.
    const fn is_about_rumors(self) -> bool {
        matches!(
            self,
            Self::Loops
                | Self::Poll
                | Self::Report
                | Self::RumorStartRequest
                | Self::RumorStart
                | Self::RumorEnds
                | Self::RumorEndsRequest
        )
    }

    /// Returns the kind with this code.
    #[must_use]
    pub fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

const _: () = {
    let mut nth = 0;
    while nth < ExtensionKind::ALL.len() {
        assert!(ExtensionKind::ALL[nth].code() as usize > Kind::ALL.len(), "each code has one meaning");
        nth += 1;
    }
};

/// Checks the length of every section of a kind above 30 that this build knows, and every value in it.
/// [`Datagram::open`] has only checked the sections of the kinds up to 30.
///
/// # Errors
/// Returns [`DropReason::BadSection`] if the length of a section does not match its kind and its number of records, and
/// [`DropReason::BadRecord`] if a value is out of range. The datagram is then dropped as a whole.
///
/// [`Datagram::open`]: crate::internals::wire::Datagram::open
pub fn check(sections: Sections<'_>) -> Result<(), DropReason> {
    sections.extensions().try_for_each(check_one)
}

/// Checks one section of a kind above 30. Unknown kinds pass.
pub(super) fn check_one(section: RawExtension<'_>) -> Result<(), DropReason> {
    let kind = ExtensionKind::from_code(section.code);
    kind.map_or(Ok(()), |kind| kind.check(section.count, section.body))
}

impl Node {
    /// Processes the sections of kinds above 30 in a datagram. Those that this build does not know are only counted.
    pub(super) fn on_extensions(&mut self, sender: Sender, sections: Sections<'_>) {
        for section in sections.extensions() {
            if self.is_copy {
                return;
            }
            match ExtensionKind::from_code(section.code) {
                Some(kind) if !self.cx.division.only_rumors || kind.is_about_rumors() => {
                    kind.process(section.count, section.body, self, sender);
                }
                Some(_) => {}
                None => self.cx.counters.unknown_sections += u64::from(!self.cx.division.only_rumors),
            }
            self.cx.report_implausible(sender.addr, || self.members.table.named(sender.id));
        }
    }
}
