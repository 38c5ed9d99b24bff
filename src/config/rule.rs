//! The setting that decides when a node stops sending a rumor in gossip rounds (Demers et al., 1987, §1.4).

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
