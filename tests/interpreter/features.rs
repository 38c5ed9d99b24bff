//! The commands of test scripts that concern the features of a cluster: keys, voters, programs and background traffic.

use bruit::seal::Sealing;
use bruit::{ConfigError, Params, Span, Voters, ZoneLinks};
use bruit_histories::check::Checks;
use bruit_histories::swarm::{Chore, Load, Stage, tagged_voters};
use bruit_sim::Build;
use bruit_sim::numbered_keys;

use super::{Interpreter, Printed, after, class_named, number, span};

/// The settings of the nodes that start next, beyond their configuration and limits.
#[derive(Default)]
pub struct Features {
    down_after: Option<Span>,
    fence: Option<(Voters, Option<Span>)>,
    keys: Option<Sealing>,
}

impl Features {
    pub fn apply(&self, mut params: Params) -> Result<Params, ConfigError> {
        if let Some(after) = self.down_after {
            params = params.with_zone_links(ZoneLinks::default().with_down_after(after.into()))?;
        }
        if let Some((voters, ttl)) = &self.fence {
            params = match *ttl {
                Some(ttl) => params.with_fence(voters.clone(), ttl.into())?,
                None => params.with_voters(voters.clone()),
            };
        }
        match &self.keys {
            Some(keys) => params.with_sealing(keys.clone()),
            None => Ok(params),
        }
    }
}

impl Interpreter {
    /// Chooses the checks, and the features of nodes.
    pub(super) fn equip(&mut self, verb: &str, rest: &[&str]) -> Printed {
        match (verb, rest) {
            ("check", ["undisturbed"]) if self.stage.is_none() => {
                self.stage = Some(Stage::new(self.seed, Checks::default().undisturbed()));
            }
            ("check", ["promises"]) => self.stage().check_promises(),
            ("down-after", [time]) => self.features.down_after = Some(span(time)?),
            ("fence", [count, "none"]) => self.features.fence = Some((voters(count)?, None)),
            ("fence", [count, ttl]) => self.features.fence = Some((voters(count)?, Some(span(ttl)?))),
            ("voters", [count]) => self.stage().declare_voters(&voters(count)?),
            ("keyfile", [keys]) => self.features.keys = Some(sealing(keys)?),
            ("keyfile", [keys, _]) => {
                let host = self.host(rest, 1)?;
                self.world().set_key_file(host, sealing(keys)?);
            }
            _ => return Err("these words do not fit here".to_owned()),
        }
        Ok(vec![])
    }

    /// Changes the program or the clock of a host, or gives it work.
    pub(super) fn operate(&mut self, verb: &str, rest: &[&str]) -> Printed {
        let host = self.host(rest, 0)?;
        match (verb, &rest[1..]) {
            ("install", options) => self.world().install(host, build(options)?),
            ("retag", [value]) => self.stage().retag(host, value),
            ("disk", ["full"]) => self.world().set_disk_full(host, true),
            ("disk", ["free"]) => self.world().set_disk_full(host, false),
            ("disk", ["back-up"]) => self.world().back_up(host),
            ("disk", ["restore"]) => self.world().restore_backup(host).then_some(()).ok_or("no backup, or it runs")?,
            ("disk", ["damage"]) => self.world().damage_folder(host).then_some(()).ok_or("no two files, or it runs")?,
            ("disk", ["read-error", file @ ("a" | "b")]) => self.world().fail_next_read(host, *file == "b"),
            ("ask-disks", []) => {
                let refusal = self.stage().ask_disks(host).err();
                return Ok(refusal.map(|refusal| format!("refused: {refusal}")).into_iter().collect());
            }
            ("trust-disks", []) => self.stage().trust_disks(host),
            ("hand-over", [within]) => self.world().hand_over(host, span(within)?),
            ("remove-zone", [zone]) => {
                let refusal = self.world().remove_zone(host, zone).err();
                return Ok(refusal.map(|refusal| format!("refused: {refusal}")).into_iter().collect());
            }
            ("remove-missing", []) => {
                let refusal = self.world().remove_missing(host).err();
                return Ok(refusal.map(|refusal| format!("refused: {refusal}")).into_iter().collect());
            }
            ("force-voters-gone", []) => {
                let refusal = self.world().force_voters_gone(host).err();
                return Ok(refusal.map(|refusal| format!("refused: {refusal}")).into_iter().collect());
            }
            ("drift", [ppm]) => self.world().set_clock_rate(host, ppm.parse().map_err(|_| "how many millionths?")?),
            ("traffic", ["questions", every, count]) => {
                self.stage().add_traffic(host, Load::Questions, span(every)?, number(count)?);
            }
            ("traffic", [name, every, count]) => {
                let (chore, _) = Chore::ALL.into_iter().find(|(_, known)| known == name).ok_or("which chore?")?;
                self.stage().add_traffic(host, Load::Churn(chore), span(every)?, number(count)?);
            }
            ("traffic", [kind, class, every, count]) => {
                let load = match *kind {
                    "rumors" => Load::Rumors(class_named(class)?),
                    "writes" => Load::Writes(class_named(class)?),
                    "many-writes" => Load::ManyWrites(class_named(class)?),
                    _ => return Err("rumors, writes or many-writes?".to_owned()),
                };
                self.stage().add_traffic(host, load, span(every)?, number(count)?);
            }
            ("fill", [first, count]) => _ = self.stage().fill(host, number(first)?, number(count)?),
            ("tally", [count]) => _ = self.stage().tally(host, number(count)?),
            _ => return Err("a word is missing".to_owned()),
        }
        Ok(vec![])
    }
}

/// Returns the program that the options `loops`, `folder`, `fast`, `step` and `sent` describe.
pub fn build(words: &[&str]) -> Result<Build, String> {
    let build = Build::default().with_folder(words.contains(&"folder"));
    let build = build.with_fast_interval(after(words, "fast").map(span).transpose()?);
    let build = build.with_step(after(words, "step").map(number).transpose()?);
    let sent = after(words, "sent").map_or(Ok(0), str::parse).map_err(|_| "`sent` needs a number")?;
    let build = build.with_packets_sent(sent);
    Ok(build.with_loops(after(words, "loops").map_or(Ok(1), small_number)?))
}

fn voters(count: &str) -> Result<Voters, String> {
    Ok(tagged_voters(number(count)?).ok_or("there must be a voter")?)
}

fn sealing(list: &str) -> Result<Sealing, String> {
    let numbers = list.split(',').map(small_number).collect::<Result<Vec<_>, _>>()?;
    numbered_keys(&numbers).ok_or_else(|| format!("{list} is no keyring"))
}

fn small_number(text: &str) -> Result<u8, String> {
    text.parse().map_err(|_| format!("{text} is not a number up to 255"))
}
