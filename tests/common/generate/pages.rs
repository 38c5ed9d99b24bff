//! Generates pages of the logs that hold shared keys, in the formats of `docs/spec/wire.md`, and the sections of folds and
//! surveys about them. Their checks are valid. Logs, keys and versions come from small sets, so that the entries often
//! concern each other.

use arbitrary::{Result, Unstructured};
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{Nature, RawSequence, StateHead};
use bruit::{Class, MergeRule, Node, NodeId, Stamp};

use super::extensions::section;
use crate::common::cast::Actor;
use crate::common::record::{Record, Written};

/// The keys, in the order of the merge rules that they usually have.
pub const KEYS: [&[u8]; 7] = [b"conflict", b"latest", b"max", b"min", b"counter", b"set", &[b'k'; 64]];
/// The first generations of the logs of values, of totals and of checkpoints.
const VALUES: u32 = 0xf8000;
const TOTALS: u32 = 0xfa000;
const CHECKPOINTS: u32 = 0xfc000;
/// The number of recent writes that are remembered.
const RECENT: usize = 12;

/// The writes that a script has seen lately.
pub struct Pages {
    pub cast: Vec<Actor>,
    recent: Vec<Stamp>,
    /// Whether ids and versions may be extreme. That often ends all folding, so other scripts go without.
    is_wild: bool,
}

/// Returns the 12 bytes of the id of a log.
fn id_bytes(log: Stamp) -> Vec<u8> {
    log.to_bytes()[..12].to_vec()
}

/// Chooses a key, and mostly its usual rule.
pub fn key_and_rule(u: &mut Unstructured<'_>) -> Result<(&'static [u8], MergeRule)> {
    let nth = u.choose_index(KEYS.len())?;
    let usual = u.ratio(15, 16)?.then(|| MergeRule::ALL.get(nth)).flatten();
    Ok((KEYS[nth], *usual.unwrap_or(u.choose(MergeRule::ALL)?)))
}

impl Pages {
    pub fn new(cast: &[Actor], is_wild: bool) -> Self {
        Self { cast: cast.to_vec(), recent: Vec::new(), is_wild }
    }

    pub fn note(&mut self, write: Stamp) {
        if self.recent.len() == RECENT {
            self.recent.remove(0);
        }
        self.recent.extend((write.life > 0).then_some(write));
    }

    fn log(&self, u: &mut Unstructured<'_>, first_generation: u32) -> Result<Stamp> {
        let era = if self.is_wild && u.ratio(1, 16)? { *u.choose(&[0, u32::MAX])? } else { u.int_in_range(1..=12)? };
        let owner = NodeId::from_u64(u.int_in_range(0..=7_u64)? << 61 | u64::from(era));
        Ok(Stamp { owner, life: first_generation + u.int_in_range(0..=1)?, version: u.int_in_range(1..=6)? })
    }

    fn checkpoint(&self, u: &mut Unstructured<'_>) -> Result<Stamp> {
        self.log(u, CHECKPOINTS)
    }

    /// Chooses a write, which may not exist.
    pub fn stamp(&self, u: &mut Unstructured<'_>) -> Result<Stamp> {
        let stamp = match u.int_in_range(0..=15)? {
            0..=8 if !self.recent.is_empty() => *u.choose(&self.recent)?,
            0..=9 => self.log(u, VALUES)?,
            10..=12 => self.log(u, TOTALS)?,
            13 => self.checkpoint(u)?,
            _ => Stamp { owner: u.choose(&self.cast)?.id(), life: u.int_in_range(1..=3)?, version: 1 },
        };
        let version = match u.int_in_range(0..=15)? {
            0 => 0,
            1 => RawSequence::MAX,
            2..=4 => u.int_in_range(1..=20)?,
            _ => stamp.version,
        };
        Ok(Stamp { version, ..stamp })
    }

    /// Returns a section of a fold or of a survey of logs. `request` is the receiver's last request for a fold, and
    /// `nonce` that of its last survey.
    pub fn fold_section(&self, u: &mut Unstructured<'_>, mut request: [u8; 32], nonce: [u8; 4]) -> Result<Vec<u8>> {
        let number = |u: &mut Unstructured<'_>| u.choose(&[0, 1, 2, 5_000, u32::MAX]).map(|n| n.to_le_bytes());
        let member = if u.arbitrary()? { [0; 8] } else { u.choose(&self.cast)?.id().as_u64().to_le_bytes() };
        let checkpoint = id_bytes(self.checkpoint(u)?);
        Ok(match u.int_in_range(0..=7)? {
            0..=2 => {
                // The digest stays right if the request keeps its era.
                let era = if u.ratio(3, 4)? { [request[4], request[5], request[6], request[7]] } else { number(u)? };
                request[..8].copy_from_slice([number(u)?, era].as_flattened());
                request[16..].copy_from_slice(&[&number(u)?[..], &number(u)?, &member].concat());
                section(ExtensionKind::FoldRequest, 1, &[&request])
            }
            3 => {
                let nonce = if u.ratio(3, 4)? { &request[..4] } else { &checkpoint[..4] };
                section(ExtensionKind::FoldVote, 1, &[nonce, &number(u)?, &member, &[u.int_in_range(0..=1)?]])
            }
            4 | 5 => section(ExtensionKind::FoldNotes, 1, &[&checkpoint, &[u.int_in_range(0..=1)?]]),
            6 => {
                let (flags, logs) = ([u.int_in_range(0..=1)?, 0, 0, 0], [self.stamp(u)?, self.stamp(u)?]);
                section(
                    ExtensionKind::SurveyOfLogs,
                    2,
                    &[&number(u)?, &flags, logs.map(Stamp::to_bytes).as_flattened()],
                )
            }
            _ => {
                let rest = [u.int_in_range(0..=4)?, u.int_in_range(0..=17)?, u.int_in_range(0..=9)?, 0, 0, 0, 0, 0];
                section(ExtensionKind::LogsSurveyed, 1, &[&nonce, &[0; 32], &rest])
            }
        })
    }

    /// Returns a page. Mostly it continues what the node holds of its log.
    pub fn page(&mut self, u: &mut Unstructured<'_>, node: &Node) -> Result<Record> {
        let Stamp { owner, life: generation, .. } = self.stamp(u)?;
        let held = node.watermark(owner, generation);
        let base = match u.int_in_range(0..=15)? {
            0 | 1 => 0,
            2 | 3 => held + u.int_in_range(1..=3)?,
            4 if self.is_wild => RawSequence::MAX - u.int_in_range(0..=20)?,
            _ => held,
        };
        let base = base.min(RawSequence::MAX - 9);
        let mut contents = Vec::new();
        if base == 0 && (VALUES..CHECKPOINTS).contains(&generation) && u.ratio(7, 8)? {
            let writer = if u.ratio(1, 8)? { self.cast[0] } else { *u.choose(&self.cast[1..])? };
            let boot = if writer == self.cast[0] { node.me().boot } else { writer.boot };
            let header = [&writer.id().as_u64().to_le_bytes()[..], &boot.as_u64().to_le_bytes(), &[1, 0, 0, 0]];
            contents.push((b"\0writer".to_vec(), header.concat(), false));
        }
        for _ in 0..u.int_in_range(0..=4)? {
            let (key, rule) = key_and_rule(u)?;
            let is_total = matches!(rule, MergeRule::Counter | MergeRule::Max | MergeRule::Min);
            if generation < VALUES || is_total == (generation >= TOTALS) || u.ratio(1, 4)? {
                contents.push((key.to_vec(), self.contribution(u, rule)?, u.ratio(31, 32)?));
            }
        }
        if generation >= CHECKPOINTS && u.ratio(2, 3)? {
            contents.extend(self.manifest_and_seal(u)?.map(|(key, value)| (key.to_vec(), value, false)));
        } else if self.is_wild && u.ratio(1, 32)? {
            contents.push((b"\0reset".to_vec(), vec![1], u.arbitrary()?));
        }
        let mut entries = Vec::new();
        for (version, (key, value, shared)) in (base + 1..).zip(contents) {
            let is_odd = shared || self.is_wild;
            let (class, removed) = (*u.choose(Class::ALL)?, is_odd && u.ratio(1, 12)?);
            let nature = Nature { class, durable: !(self.is_wild && u.ratio(1, 12)?), shared, removed };
            let ttl_ms = if is_odd && u.ratio(1, 6)? { 1 << u.int_in_range(0..=13)? } else { 0 };
            let age_ms = if ttl_ms > 0 || removed || u.arbitrary()? { Some(u.int_in_range(0..=200)?) } else { None };
            let value = if removed { Vec::new() } else { value };
            let entry = Written { version, check: 0, nature, ttl_ms, age_ms, key, value };
            entries.push(Written { check: entry.entry().draft.hash(owner, generation), ..entry });
        }
        let upto = base + (entries.len() as u64 + u64::from(u.ratio(1, 8)?)).max(1);
        let floor = if u.ratio(1, 4)? { (upto + 1).saturating_sub(u.int_in_range(0..=4)?).min(upto) } else { 0 };
        self.note(Stamp { owner, life: generation, version: upto });
        Ok(Record::StatePage { head: StateHead { owner, life: generation, base, upto, floor, beyond: 0 }, entries })
    }

    fn contribution(&self, u: &mut Unstructured<'_>, rule: MergeRule) -> Result<Vec<u8>> {
        let (flags, stamps) = (*u.choose(&[0, 0, 0, 0, 1, 1, 3])?, *u.choose(&[0, 0, 0, 1, 1, 2, 5])?);
        let clock = if rule == MergeRule::Latest { *u.choose(&[0, 1, 3_000 << 16, u64::MAX])? } else { 0 };
        let mut bytes = [&[rule as u8, flags, stamps, 0][..], &clock.to_le_bytes()].concat();
        for _ in 0..stamps {
            // A mark with the total of the account that the next stamp names.
            let mark = Stamp { owner: NodeId::from_u64(2 | 1 << 32), life: *u.choose(&[0, 1 << 31])?, version: 0 };
            bytes.extend(if u.ratio(1, 6)? { mark } else { self.stamp(u)? }.to_bytes());
        }
        match rule {
            _ if flags > 0 => {}
            MergeRule::Counter => {
                bytes.extend(u.choose(&[1, -7, i64::MAX, i64::MIN])?.to_le_bytes());
                bytes.extend(u.choose(&[1, 2, 4, i64::MIN])?.to_le_bytes());
            }
            MergeRule::Set => bytes.extend(self.elements(u)?),
            MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => {
                bytes.extend(vec![u.int_in_range(0..=3)?; *u.choose(&[0, 1, 1, 60, 180])?]);
            }
        }
        if u.ratio(1, 32)? {
            bytes.truncate(u.choose_index(bytes.len())?);
        }
        Ok(bytes)
    }

    fn elements(&self, u: &mut Unstructured<'_>) -> Result<Vec<u8>> {
        let (elements, removals) = (u.int_in_range(0..=2)?, u.int_in_range(0..=2)?);
        let mut bytes = vec![elements, removals];
        for _ in 0..elements {
            bytes.extend(&self.stamp(u)?.to_bytes()[8..16]);
            bytes.extend([1, u.int_in_range(0..=3)?]);
        }
        for _ in 0..removals {
            bytes.extend(&self.stamp(u)?.to_bytes()[..16]);
        }
        if u.ratio(1, 8)? {
            bytes.extend(self.stamp(u)?.owner.as_u64().to_le_bytes());
        }
        bytes.extend(u.ratio(7, 8)?.then_some(1));
        Ok(bytes)
    }

    fn manifest_and_seal(&self, u: &mut Unstructured<'_>) -> Result<[(&'static [u8], Vec<u8>); 2]> {
        let mut logs = (0..u.int_in_range(0..=8)?).map(|_| self.stamp(u)).collect::<Result<Vec<_>>>()?;
        if u.ratio(7, 8)? {
            logs.sort_unstable();
        }
        let mut manifest = Vec::new();
        for log in &logs {
            manifest.extend(log.to_bytes().into_iter().chain([u.int_in_range(0..=1)?]));
            // The lines of old data folders lack the totals.
            if logs.len() % 2 == 1 {
                manifest.extend((log.version as u32).to_le_bytes());
            }
        }
        let mut seal = if u.arbitrary()? { vec![0; 12] } else { id_bytes(self.stamp(u)?) };
        for number in [logs.len(), logs.iter().filter(|log| log.life < VALUES).count(), 8] {
            let number = if u.ratio(1, 16)? { *u.choose(&[0, 1, u32::MAX])? } else { number as u32 };
            seal.extend(number.to_le_bytes());
        }
        Ok([(b"\0m\0\0\0\0", manifest), (b"\0seal", seal)])
    }
}
