//! The parameters of the protocol: [`Config`] as the user writes it, and [`Params`] after validation.
//!
//! Start with the [`Config`] of a [`Profile`], and change single fields. `Params::try_from` refuses values that are out
//! of range or contradict each other. The error names these values. A node only takes [`Params`], so the rest of the
//! code relies on valid parameters.

mod fast_suspicion;
mod limits;
mod params;
mod voters;
mod zone_links;

pub use crate::wire::sections::state_repair::Mode;
pub use fast_suspicion::FastSuspicion;
pub use limits::{
    ACCUSERS_MAX, DIRECT_PINGS_MAX, FANOUT_MAX, HELPER_ROUNDS_MAX, HELPERS_MAX, Limits, QUESTION_PAYLOAD_MAX,
    QuestionLimits, SENDS_MAX,
};
pub(crate) use limits::{DEGREE_MAX, PROFILE_BYTES_MAX};
#[cfg(feature = "net")]
pub(crate) use params::AdmitRule;
pub use params::{Applicant, FastParams, Params};
pub use voters::{SeenVoters, Standing, Voters, VotersError};
pub use zone_links::{ZoneLink, ZoneLinks};

use core::hash::{Hash, Hasher};
use core::net::SocketAddr;
use core::time::Duration;

use crate::types::{BootId, Name};
use crate::wire::MIN_MAX_DATAGRAM;

/// The kind of network on which the cluster runs. It selects the default parameters, which follow the profiles of
/// memberlist. The fields of [`Config`] say where the parameters differ from memberlist's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Profile {
    /// One site, with round trips of up to a few milliseconds.
    Lan,
    /// Several sites, with round trips of up to hundreds of milliseconds.
    Wan,
    /// A single host, for instance for tests on the loopback interface.
    Local,
}

impl Profile {
    /// All profiles.
    pub const ALL: [Self; 3] = [Self::Lan, Self::Wan, Self::Local];

    /// The name by which a configuration selects the profile.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Lan => "lan",
            Self::Wan => "wan",
            Self::Local => "local",
        }
    }

    /// Returns the profile with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|p| p.name() == name)
    }
}

/// The number of times that each node sends an update. An update is one statement about one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Sends {
    /// As many times as needed so that at most one update in [`Config::one_miss_in`] misses a member.
    Derived,
    /// This many times, whatever the size of the cluster: 1 to 63.
    Times(u32),
    /// The node sends an update for ever, until a newer one about the same member replaces it. The theory of epidemics
    /// assumes this. Meant for experiments.
    ///
    /// Gossip rounds then never stop, and a node that requests replicated state ([`Mode::Pull`]) does so in each round.
    /// The profiles of new members are an exception: they are sent only as often as under `Derived`, because a profile
    /// is several times as long as another update.
    Endless,
}

/// Decides whether a node also receives rumors that were published before it joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RumorStart {
    /// Rumors that were published after the node has joined. If an origin (a node that publishes) has sent more than 64
    /// rumors before the new node learns of this origin, the new node receives only the last 64. It does not report the
    /// earlier ones as lost.
    ///
    /// The age of a rumor is only an estimate. So a rumor that seems to be from up to one gossip interval before the
    /// node joined is delivered too.
    Now,
    /// All rumors that other members still retain, and all later ones.
    Retained,
}

impl RumorStart {
    /// The name by which a configuration selects this start.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Retained => "retained",
        }
    }
}

/// All parameters of the protocol.
///
/// You may want to change five of them: [`probe_interval`](Self::probe_interval) and
/// [`pause_to_forgive`](Self::pause_to_forgive) for the time in which a failure is detected,
/// [`rumor_retention`](Self::rumor_retention) and [`down_retention`](Self::down_retention) for the time that a member
/// may be away, and [`bytes_per_second`](Self::bytes_per_second) for the traffic. The rest mainly serves experiments.
///
/// Some defaults depend on the [`Profile`]: LAN, WAN or local. All other defaults are the same in the three profiles.
///
/// Nodes of one cluster may have different parameters, with three exceptions. `gossip_interval`, `fanout` and
/// `expected_loss_permille` should be equal at all nodes. From them, each node computes when a change has reached all
/// members. If the results differ, no data is lost. But as long as members write keys, the nodes compare their state
/// again and again. No notice reports this, but `bruit doctor` lists the settings that differ.
///
/// With the feature `serde`, missing fields get the defaults of [`Profile::Lan`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
pub struct Config {
    /// The interval at which a node probes other members (SWIM's T). Default: 1 s (LAN), 5 s (WAN), 500 ms (local);
    /// memberlist has 1 s, 5 s and 1 s. With a longer interval, failures are detected later, and idle nodes send fewer
    /// datagrams, both in proportion.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub probe_interval: Duration,
    /// The number of helpers: members that a probe asks to ping a target that does not answer (SWIM's k). Default: 3
    /// (SWIM §4.1). More helpers mean fewer false suspicions where single links fail, and more datagrams for each
    /// failure. If more than 10 % of the datagrams are lost, the second direct ping achieves more than further helpers
    /// do.
    pub helpers: u32,
    /// The number of pings that a probe sends to its target itself: 1 to 3. Default: 3 (SWIM §4.1: 1). The second one
    /// is sent together with the requests to the helpers, the third while their answers are on the way. If the probe
    /// asks helpers a second time ([`Config::helper_rounds`]), it also sends the second and the third ping again. With
    /// 1, helpers also ping only once.
    ///
    /// More pings mean far fewer false suspicions where datagrams are lost, at one more datagram for each probe of a
    /// silent member.
    pub direct_pings: u32,
    /// The number of times that a probe asks helpers before it accuses its target: 1 or 2. Default: 2 (SWIM §4.1: 1).
    /// The helpers are chosen anew for the second time. A probe does not ask a second time if all of its first helpers
    /// have reported that the target is silent. With 2, there are fewer false suspicions where many datagrams are lost,
    /// but suspicions begin later.
    pub helper_rounds: u32,
    /// Whether a helper that gets no answer from the target reports this to the prober with a nack. Default: yes
    /// (Lifeguard §III.A). If no helper responds at all, neither with an ack nor with a nack, the fault may be the
    /// prober's own. So the prober raises its health score (see [`Config::health_max`]).
    ///
    /// If switched off, each failure costs fewer datagrams. The prober then raises its health score after each failed
    /// probe, and never learns that all helpers found the target silent.
    pub helper_nacks: bool,
    /// The shortest wait for an ack. Default: 50 ms (LAN), 200 ms (WAN), 20 ms (local), which is above the pauses of a
    /// healthy scheduler. Between this and [`Config::ack_ceiling`], the wait follows the measured round-trip times.
    /// With a higher value, failures are detected later on fast links.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub ack_floor: Duration,
    /// The wait for an ack from a peer whose round-trip time is not known yet. Default: 200 ms (LAN), 1 s (WAN), 50 ms
    /// (local), which is above the round trips that each profile is meant for. With a higher value, it takes longer to
    /// detect the failure of a peer that has never answered.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub ack_prior: Duration,
    /// The longest wait for an ack. Default: 500 ms (LAN), 3 s (WAN), 200 ms (local), as in memberlist, where the wait
    /// is fixed. With a higher value, peers on slow or jittery links are accused less often, and later. A node that may
    /// be unhealthy itself waits longer, see [`Config::health_max`]. The wait for a member of another zone can be longer
    /// too: it follows the round-trip time to that zone, up to 4 s.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub ack_ceiling: Duration,
    /// A process that pauses for no longer than this is not declared dead. Default: 1 s (LAN), 4 s (WAN), 300 ms
    /// (local). This is the fixed part of the shortest suspicion timeout. The rest is twice the time in which an update
    /// reaches all members. With a higher value, fewer paused processes are declared dead, and detection takes longer
    /// by the same amount.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub pause_to_forgive: Duration,
    /// Whether a member that does not answer is suspected before it is declared dead. Default: yes (SWIM §4.2). If
    /// switched off, a failed probe declares its target dead at once. If the target is alive, it learns of this, and
    /// refutes it with a higher incarnation. Meant for experiments.
    pub suspect_first: bool,
    /// The timeout of a suspicion that no other member confirms, as a multiple of the shortest suspicion timeout (see
    /// [`Config::pause_to_forgive`]). Default: 3 (Lifeguard's β: 6). With a higher value, failures that no other member
    /// confirms are detected later.
    pub suspicion_factor: u32,
    /// The number of independent confirmations after which a suspicion has its shortest timeout: 0 to 7. Default: 3
    /// (Lifeguard's K). A small cluster needs fewer: as many as it has members that could confirm. With a higher value,
    /// detection is slower and more certain.
    pub confirmations: u32,
    /// The number of living members that must accuse a member before it is declared dead, in clusters of four or more
    /// members: 0 to 2. Default: 2. With 2, a single member with a faulty network does not declare live members dead.
    ///
    /// With 1 or 2, five more rules hold:
    ///
    /// - Each member is watched by its two neighbours in the order of ids, so that the first ping after a crash comes
    ///   within one `probe_interval`. With 0, members are probed in random order.
    /// - Helpers that got no answer count as accusers.
    /// - A node probes the suspect once more before it declares it dead. If no helper responds to this last probe, the
    ///   node may be cut off itself, so the failed probe does not count, unless the node has received nothing from any
    ///   member for a long time.
    /// - A death that is reported by a member which is itself suspected or dead counts only as a suspicion.
    /// - With fewer accusers than required, the verdict waits for three times the longest suspicion timeout. Then one
    ///   accuser is enough.
    ///
    /// With 0, the timer alone decides, as in SWIM.
    pub accusers: u32,
    /// The average number of members that probe a suspect themselves because they have heard of the suspicion, whatever
    /// the size of the cluster. Default: 0, because helpers that got no answer have already confirmed the suspicion. A
    /// higher value costs that many more probes for each suspicion. In return, suspicions that few helpers have
    /// confirmed are confirmed sooner.
    pub volunteers: u32,
    /// Whether suspicions are pushed eagerly and sent in gossip rounds, as deaths are. Default: no. If switched off,
    /// suspicions and the refutations that suspects send are only piggybacked on pings and acks. Members that receive
    /// such a refutation forward it in gossip rounds. If switched on, all members hear of each suspicion sooner, and
    /// every member sends several more datagrams for each suspicion.
    pub loud_suspicions: bool,
    /// Whether each datagram that can carry updates informs a suspected receiver of the suspicion. Default: yes
    /// (Lifeguard §III.C, the buddy system). If switched off, the suspect hears of it like every other member, and
    /// refutes later.
    pub buddy: bool,
    /// Whether any authentic datagram from a member proves that the member is alive. Such a datagram then ends a probe
    /// of the member, and postpones a death verdict. Default: yes. If switched off, only the requested ack ends a
    /// probe, and only a refutation prevents a death verdict, as in SWIM.
    pub any_proof: bool,
    /// The maximum of the local health score: 0 to 64. Default: 8 (Lifeguard's S). A node raises its score when it may
    /// be unhealthy itself, for example because its timers fire late. It multiplies its probe interval and its waits
    /// for acks by the score plus one. With a higher maximum, such a node slows down further. 0 switches this off.
    /// The score of a node that is joining or alone is 0.
    pub health_max: u32,
    /// The longest delay with which a timer of the node may fire. If one fires later, the node is short of CPU time,
    /// see [`Config::lag_grace`]. Default: 20 ms (LAN), 100 ms (WAN), 20 ms (local). With a higher value, a node that
    /// is short of CPU time declares live members dead more often.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub lag_tolerance: Duration,
    /// Whether a node whose timers fire late postpones its death verdicts by this delay, repeats its probes, and raises
    /// its health score. Pauses below [`Config::pause_to_forgive`] postpone each probe and verdict only once. Default: yes. If switched off, a node that is short of CPU time declares others dead although
    /// their answers wait in its socket.
    pub lag_grace: bool,
    /// Whether the kernel's report that no process listens on a port (ICMP port unreachable) starts a probe at once.
    /// Default: yes. The report is evidence, never a verdict, because it can be forged. If switched off, the end of a
    /// process is detected no faster than the failure of a whole host.
    pub kernel_evidence: bool,
    /// The time between two gossip rounds while there are updates to send. Default: 100 ms (LAN), 500 ms (WAN), 50 ms
    /// (local); memberlist has 200 ms, 500 ms and 100 ms. It should be the same at all nodes. There are no rounds while
    /// there is nothing to send. If more rumors wait than fit into one round, the next rounds come sooner, as far as
    /// the limits on datagrams and bytes a second allow. With a longer interval, members that the eager push has missed
    /// are reached later.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub gossip_interval: Duration,
    /// The number of peers to which a gossip round, or an eager push, sends: 1 to 16. Default: 4 (LAN and WAN), 3
    /// (local). It should be the same at all nodes. A higher value means fewer hops and more copies. If each member
    /// forwards an update once to 4 others, 98 % of the members receive it.
    pub fanout: u32,
    /// The expected share of lost datagrams, in thousandths. Default: 100 (LAN), 200 (WAN), 20 (local). It should be
    /// the same at all nodes. A higher value means that each update is sent more often, and that suspicions last
    /// longer.
    pub expected_loss_permille: u32,
    /// One update in this many may miss a member. Default: 1,000. Members that have missed an update receive it later,
    /// when they compare fingerprints with others. A higher value means more copies of every update.
    ///
    /// Each node sends an update `⌈ln(N · one_miss_in) / (1 - loss)⌉` times, where `N` is the number of members, and
    /// `loss` the expected share of lost datagrams.
    pub one_miss_in: u32,
    /// The number of times that each node sends an update. Default: derived. `derived` computes it from the size of the
    /// cluster and `one_miss_in`, and `endless` is meant for experiments. With more sends, there are more copies of
    /// every update. With fewer, more members miss an update and have to request it later.
    pub sends: Sends,
    /// The time from the node's start to its first gossip round, which must be less than `gossip_interval`. Further
    /// rounds are due at whole multiples of `gossip_interval` after the first. Rounds without updates to send are left
    /// out.
    ///
    /// Default: `None`. Without a phase, rounds have no fixed times. When there was nothing to send, the next round
    /// comes at most one interval after a new update. Updates reach the nodes at different times, so their rounds are
    /// spread over the interval anyway. If each node has a random phase instead, that round comes half an interval
    /// sooner on average.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration::optional"))]
    pub gossip_phase: Option<Duration>,
    /// The factor that determines when a node stops sending a refutation in gossip rounds: 0 to 10. Default: 2. The
    /// node counts each copy of the refutation that it has sent or received. After `quiet_after * ln N` copies, it only
    /// piggybacks the refutation on pings and acks. N is the number of members, or 100 if there are fewer. The node
    /// stops piggybacking too when the number of copies is a quarter higher than the limit for other updates.
    ///
    /// - For the refutation of a suspicion, half as many copies are enough.
    /// - For the refutation of a death, received copies count only up to the number that is enough among 100 members.
    ///   In larger clusters, each node has to send the remaining copies itself.
    /// - Deaths are not affected: gossip rounds send them up to the limit, however many copies arrive.
    ///
    /// With 2, each member sends and receives about ln N copies, and on average one member receives none. With a higher
    /// value, the last few members hear of the refutation sooner, but each member sends more datagrams. With 0, gossip
    /// rounds send refutations as often as other updates, and received copies do not count.
    pub quiet_after: u32,
    /// The rule by which a node stops sending a normal or bulk rumor in gossip rounds. Whatever the rule, a rumor is
    /// sent at most as often as an update. Default: each node sends a rumor six times (a [`Rule`] with k = 6, without
    /// feedback and without a coin). With a counter, the node stops after k copies. With a coin, it stops after each
    /// copy with a probability of 1/k. A blind rule counts every copy, and a rule with feedback only those that the
    /// receiver had already. Members that still miss the rumor find out from digests, and request it.
    ///
    /// Measured with `bruit sim rumors`: the number of members missed depends on the number of copies sent, not on the
    /// rule for stopping. With feedback, a receiver replies if it had the rumor already. This reply costs half as many
    /// bytes as a copy of 64 bytes, so rules with feedback need more bytes for the same result. At 10 % loss and k = 6,
    /// all of 1,000 members have a rumor at most one gossip interval later than with the rules that send the most
    /// copies. With k = 4, it takes longer. With a higher k, fewer members have to request the rumor, and more payloads
    /// are sent.
    pub rumor_rule: Rule,
    /// Whether nodes exchange digests of their rumors in gossip rounds and request missing ones. Default: yes. If
    /// switched off, a member that gets no copy of a rumor never receives it. Meant for experiments.
    pub rumor_digests: bool,
    /// The time for which members can request a rumor that they miss. Default: 60 s (LAN), 5 min (WAN), 30 s (local). A
    /// rumor that is missing for longer is reported as lost. With a higher value, a member still receives all missed
    /// rumors after a longer absence, as far as [`Limits::rumors`] and
    /// [`Limits::rumor_bytes`] allow. Give all members the same value: after a longer absence, one with a lower value
    /// also reports younger rumors as lost.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub rumor_retention: Duration,
    /// The first rumors that the node receives after it has joined: those that are published from then on (`now`), or
    /// also those that other members still retain (`retained`). Default: now.
    pub rumor_start: RumorStart,
    /// The lifetime of a tombstone, which marks a removed key. Default: 10 min (LAN), 1 h (WAN), 1 min (local). It
    /// should be the same at all nodes. If the store is full, the older half of the tombstones is forgotten earlier.
    ///
    /// A member that was away for longer receives all remaining keys of each owner (the member that wrote them), and
    /// drops all others that it holds. So a removed key stays removed. With a higher value, tombstones use up
    /// [`Limits::state_keys`] for longer, and fewer owners are compared in full after a partition.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub tombstone_retention: Duration,
    /// Whether a node sends changes of the replicated state without being asked, requests them, or both (Demers et al.,
    /// PODC 1987 §1.3). Default: push-pull.
    ///
    /// - *Push*: the node sends changes in its gossip rounds, and urgent ones at once. If its state differs from a
    ///   peer's, it sends the entries that the peer lacks. It requests changes only if it has received later changes of
    ///   the same owner.
    /// - *Pull*: the node sends changes only in answers to pings and requests. When its state differs from a peer's, it
    ///   asks `fanout` members in each gossip round for changes, until its state equals that of one of them. So even an
    ///   urgent change waits until another member pings this node or asks it. Changes that no member has received are
    ///   lost when the node leaves or dies.
    /// - *Push-pull*: both, except that gossip rounds only send changes, and do not ask for them.
    ///
    /// All nodes answer requests and accept changes, whatever their mode, so a cluster may mix modes. Only a pushing
    /// and a pulling node could miss each other: the first does not ask, the second does not send. When two such nodes
    /// compare their state, each of them also does what its mode leaves out. Thus every change reaches every member in
    /// any mixture.
    ///
    /// The mode concerns replicated state only. Membership updates and rumors are always both sent and requested,
    /// because all dissemination depends on the member list.
    pub state_mode: Mode,
    /// The number of datagrams a second that the node may send for no other purpose than to spread suspicions, deaths
    /// and refutations of suspicions. Default: 5 (LAN), 2 (WAN), 10 (local). A burst of four times the fanout is
    /// permitted on top. The defaults were measured under lasting churn and need fewer datagrams than SWIM. Departures,
    /// restarts of members and refutations of deaths are not held back.
    ///
    /// If very many members fail at once, the datagrams about them are full, and this limit does not hold them back.
    /// Otherwise a higher value informs all members of the last failures sooner, but every member sends more datagrams
    /// in proportion.
    pub claims_per_second: u32,
    /// The number of datagrams a second for the eager push of membership updates and urgent keys, in addition to the
    /// gossip rounds. Default: 400 (LAN), 200 (WAN), 400 (local). With a higher value, larger storms of updates are
    /// pushed at once instead of in rounds. 0 leaves all of them to the rounds. Urgent rumors have a budget of their
    /// own, which is three quarters of `datagrams_per_second` and `bytes_per_second`.
    pub eager_per_second: u32,
    /// The number of datagrams a second for answers to nodes that are not members: cookies, parts of the member list,
    /// and requests to introduce themselves. Default: 4,000 (LAN), 1,000 (WAN), 8,000 (local). With a higher value,
    /// larger join storms are served at once, and a flood from strangers causes more work. If a flood from some
    /// networks uses up this rate, nodes of other networks can still join. With 0, no node can join through this one.
    pub strangers_per_second: u32,
    /// The number of datagrams a second for repair: nodes compare their member tables and their state, and request
    /// missing data. Default: 200 (LAN), 50 (WAN), 200 (local). With a higher value, repair after a partition is faster
    /// and causes more traffic. With 0, what gossip has missed stays missing.
    pub repair_per_second: u32,
    /// The budget of datagrams a second: at least 100. It does not hold back probes, their answers, the acks of rumors, the messages of
    /// [fences](Params::with_fence), answers to old packet counters, and those by which a node leaves. Default: 20,000 (LAN and local), 2,000 (WAN). A
    /// core can send about 100,000 a second. With a higher value, storms end sooner and take more of the link. A stream
    /// of rumors may exceed the default, see [`bytes_per_second`](Self::bytes_per_second).
    pub datagrams_per_second: u32,
    /// The budget of bytes a second: at least 100,000. It does not hold back probes, their answers, the acks of rumors, votes for
    /// [fences](Params::with_fence), answers to old packet counters, and the messages by which a node leaves. Default: 16 MB (LAN and local), 1 MB
    /// (WAN), which is an eighth of a link of 1 Gb/s, and a twelfth of one of 100 Mb/s. With a higher value, storms end
    /// sooner and take more of the link.
    ///
    /// The limit keeps a flood of rumors from filling the link, where it would displace probes and the traffic of other
    /// programs. While this limit and `datagrams_per_second` have the defaults of a LAN, they do not apply to a stream of
    /// rumors, whose links control their congestion. Any other value is a ceiling for streams too.
    pub bytes_per_second: u32,
    /// The time for which a dead or departed member stays in the member table. Default: 10 min (LAN), 1 h (WAN), 1 min
    /// (local). With a higher value, dead members use up the table for longer. Afterwards the node still remembers the
    /// member's address and incarnation, see [`Limits::book`].
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub down_retention: Duration,
    /// The time between two attempts to reach missing nodes: in turn a dead member, a forgotten member and a seed.
    /// Default: 2 s (LAN), 10 s (WAN), 1 s (local). The attempts never end. While no node is missing, the time between
    /// them is eight times as long. With a longer interval, a partition heals later, and fewer datagrams are sent in
    /// vain.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub revive_interval: Duration,
    /// The time between two hellos of a joining node to a seed that does not answer. Default: 100 ms (LAN), 500 ms
    /// (WAN), 50 ms (local). After the first ten hellos, the time doubles with each further one, up to 50 times this
    /// value. With a longer interval, joining takes longer where the first hello is lost, and waiting nodes cause less
    /// traffic.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub hello_interval: Duration,
    /// The time that a joining node waits for all of its seeds to answer, before it founds a cluster together with
    /// other joining nodes. Default: 2 s (LAN), 10 s (WAN), 500 ms (local). While any seed is the address of another
    /// node, the joining node never founds a cluster alone. With a longer wait, a cold start with a dead seed takes
    /// longer, and is less likely to found two clusters.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub cold_start_wait: Duration,
    /// The time for which a joining node waits for an answer from the address where its name was last in use, before it
    /// takes over the name. Default: 500 ms (LAN), 3 s (WAN), 200 ms (local), like `ack_ceiling`. With a higher value,
    /// a node that restarts at another address joins later.
    #[cfg_attr(feature = "serde", serde(with = "crate::types::human_duration"))]
    pub conflict_wait: Duration,
    /// The length of the largest datagram that this node sends, in bytes of UDP payload: 1,200 to 8,900. Default:
    /// 1,200. Every node accepts up to 8,900 bytes, whatever its own setting. A higher value means fewer and larger
    /// datagrams for bulk updates, and permits longer rumors. Datagrams of more than 1,200 bytes are only sent to a
    /// member once padded pings have shown that datagrams of this length arrive.
    pub max_datagram: u32,
}

impl Config {
    /// Returns the parameters of a profile.
    #[must_use]
    pub const fn new(profile: Profile) -> Self {
        match profile {
            Profile::Lan => Self::lan(),
            Profile::Wan => Self::wan(),
            Profile::Local => Self::local(),
        }
    }

    const fn lan() -> Self {
        Self {
            probe_interval: Duration::from_secs(1),
            helpers: 3,
            direct_pings: 3,
            helper_rounds: 2,
            helper_nacks: true,
            ack_floor: Duration::from_millis(50),
            ack_prior: Duration::from_millis(200),
            ack_ceiling: Duration::from_millis(500),
            pause_to_forgive: Duration::from_secs(1),
            suspect_first: true,
            suspicion_factor: 3,
            confirmations: 3,
            accusers: 2,
            volunteers: 0,
            loud_suspicions: false,
            buddy: true,
            any_proof: true,
            health_max: 8,
            lag_tolerance: Duration::from_millis(20),
            lag_grace: true,
            kernel_evidence: true,
            gossip_interval: Duration::from_millis(100),
            fanout: 4,
            expected_loss_permille: 100,
            one_miss_in: 1_000,
            sends: Sends::Derived,
            gossip_phase: None,
            quiet_after: 2,
            rumor_rule: Rule { feedback: false, coin: false, k: 6 },
            rumor_digests: true,
            rumor_retention: Duration::from_secs(60),
            rumor_start: RumorStart::Now,
            tombstone_retention: Duration::from_secs(600),
            state_mode: Mode::PushPull,
            claims_per_second: 5,
            eager_per_second: 400,
            strangers_per_second: 4_000,
            repair_per_second: 200,
            datagrams_per_second: 20_000,
            bytes_per_second: 16_000_000,
            down_retention: Duration::from_secs(600),
            revive_interval: Duration::from_secs(2),
            hello_interval: Duration::from_millis(100),
            cold_start_wait: Duration::from_secs(2),
            conflict_wait: Duration::from_millis(500),
            max_datagram: MIN_MAX_DATAGRAM as u32,
        }
    }

    const fn wan() -> Self {
        Self {
            probe_interval: Duration::from_secs(5),
            ack_floor: Duration::from_millis(200),
            ack_prior: Duration::from_secs(1),
            ack_ceiling: Duration::from_secs(3),
            pause_to_forgive: Duration::from_secs(4),
            lag_tolerance: Duration::from_millis(100),
            gossip_interval: Duration::from_millis(500),
            expected_loss_permille: 200,
            claims_per_second: 2,
            eager_per_second: 200,
            strangers_per_second: 1_000,
            repair_per_second: 50,
            datagrams_per_second: 2_000,
            bytes_per_second: 1_000_000,
            down_retention: Duration::from_secs(3_600),
            revive_interval: Duration::from_secs(10),
            hello_interval: Duration::from_millis(500),
            cold_start_wait: Duration::from_secs(10),
            conflict_wait: Duration::from_secs(3),
            rumor_retention: Duration::from_secs(300),
            tombstone_retention: Duration::from_secs(3_600),
            ..Self::lan()
        }
    }

    const fn local() -> Self {
        Self {
            probe_interval: Duration::from_millis(500),
            ack_floor: Duration::from_millis(20),
            ack_prior: Duration::from_millis(50),
            ack_ceiling: Duration::from_millis(200),
            pause_to_forgive: Duration::from_millis(300),
            gossip_interval: Duration::from_millis(50),
            fanout: 3,
            expected_loss_permille: 20,
            rumor_retention: Duration::from_secs(30),
            tombstone_retention: Duration::from_secs(60),
            claims_per_second: 10,
            strangers_per_second: 8_000,
            down_retention: Duration::from_secs(60),
            revive_interval: Duration::from_secs(1),
            hello_interval: Duration::from_millis(50),
            cold_start_wait: Duration::from_millis(500),
            conflict_wait: Duration::from_millis(200),
            ..Self::lan()
        }
    }
}

impl Hash for Rule {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { feedback, coin, k } = self;
        (feedback, coin, k).hash(state);
    }
}

impl Default for Config {
    /// Returns the parameters of the `lan` profile.
    fn default() -> Self {
        Self::new(Profile::Lan)
    }
}

/// The rule that decides when a node stops sending a rumor in gossip rounds. It applies to rumors of the classes normal
/// and bulk. However the rule decides, a rumor is sent at most as often as [`Config::sends`](crate::Config::sends)
/// permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether only useless transmissions count towards stopping. A transmission is useless if its receiver replied
    /// that it had the rumor already. If `false`, all transmissions count (the paper's *blind*).
    pub feedback: bool,
    /// Whether a node stops by chance. If `true`, it stops after each counted transmission with a probability of one in
    /// `k`. If `false`, it stops after `k` counted transmissions (the paper's *counter*). With `feedback`, these must
    /// be `k` useless transmissions in a row.
    pub coin: bool,
    /// The parameter `k` of the rule, from 1 to 63. With a larger `k`, a node sends a rumor more often.
    pub k: u32,
}

/// The identity of a node, and the data about it that all members can read.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// The name of the node. It must be unique in the cluster and the same at each start.
    pub name: Name,
    /// The label of the cluster. Datagrams of clusters with another label are dropped.
    pub cluster: &'a str,
    /// The address and port at which the other members reach the node.
    pub addr: SocketAddr,
    /// The id of this instance, which is one run of the process. Take a new one from [`BootId::random`] for each node.
    ///
    /// **Never use one twice**, not even after a restart: it is the nonce of the cipher if the node has keys.
    pub boot: BootId,
    /// The zone of the node; may be empty.
    pub zone: &'a str,
    /// Pairs of key and value that all members can read.
    pub tags: &'a [(&'a str, &'a str)],
}
