//! Puts the faulty links into sentences. Senders that the same receivers miss share one sentence.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::picture::{Link, Part, Tested};
use crate::terminal::output::named;

/// Members, as ascending indices of the sample.
type Set = Vec<usize>;

struct Matrix<'a> {
    members: &'a [Tested],
    links: &'a [Vec<Link>],
}

/// A set of members in words.
struct Phrase {
    text: String,
    is_plural: bool,
    begins_with_zone: bool,
}

impl Phrase {
    /// Returns the beginning of a sentence, with the form of the verb that fits.
    fn with(&self, singular: &str, plural: &str) -> String {
        let subject = if self.begins_with_zone { self.text.replacen('z', "Z", 1) } else { self.text.clone() };
        format!("{subject} {}", if self.is_plural { plural } else { singular })
    }
}

/// Returns the faults as sentences. Those that concern the most links come first.
pub fn of(members: &[Tested], links: &[Vec<Link>]) -> Vec<String> {
    let (matrix, mut found) = (Matrix { members, links }, Vec::new());
    let deaf = matrix.groups(&[Link::Deaf]);
    for (receivers, senders) in &deaf {
        let is_mutual = deaf.get(senders) == Some(receivers);
        if !is_mutual || receivers < senders {
            found.push((receivers.len() * senders.len(), matrix.deaf(receivers, senders, is_mutual)));
        }
    }
    for (receivers, senders) in &matrix.groups(&[Link::NoAnswer, Link::OneWay]) {
        found.push((receivers.len() * senders.len(), matrix.unanswered(receivers, senders)));
    }
    found.sort_by_key(|(links, _)| Reverse(*links));
    found.into_iter().map(|(_, sentence)| sentence).chain(matrix.lossy()).chain(matrix.left_behind()).collect()
}

impl Matrix<'_> {
    fn all(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    fn between<'a>(&'a self, receivers: &'a [usize], senders: &'a [usize]) -> impl Iterator<Item = Link> + 'a {
        receivers.iter().flat_map(move |receiver| senders.iter().map(move |sender| self.links[*receiver][*sender]))
    }

    /// Returns the senders of the links with these faults, by their receivers.
    fn groups(&self, faults: &[Link]) -> BTreeMap<Set, Set> {
        let mut groups = BTreeMap::<Set, Set>::new();
        for sender in self.all() {
            let receivers: Set = self.all().filter(|at| faults.contains(&self.links[*at][sender])).collect();
            if !receivers.is_empty() {
                groups.entry(receivers).or_default().push(sender);
            }
        }
        groups
    }

    fn deaf(&self, receivers: &Set, senders: &Set, is_mutual: bool) -> String {
        let (subject, object) = self.phrases(receivers, senders);
        if is_mutual {
            return format!("No datagram passes between {} and {}", subject.text, object.text);
        }
        let is_one_way = self.between(senders, receivers).all(|link| link == Link::Hears);
        let end = if is_one_way { ": a one-way link, since the other direction works" } else { "" };
        format!("{} not hear {}{end}", subject.with("does", "do"), object.text)
    }

    fn unanswered(&self, receivers: &Set, senders: &Set) -> String {
        let (subject, object) = self.phrases(receivers, senders);
        let reported = self.members.iter().filter(|member| member.part == Part::Reported).count();
        let is_all = receivers.len() > 1 && receivers.len() == reported && !object.begins_with_zone;
        let start = if is_all { "No member that was asked gets an".into() } else { subject.with("gets no", "get no") };
        let is_one_way = self.between(receivers, senders).any(|link| link == Link::OneWay);
        let end =
            if is_one_way { ": a one-way link, since datagrams from there have arrived within a minute" } else { "" };
        format!("{start} answer from {}{end}", object.text)
    }

    /// Names the lossy links by the fewest members that have them all, since one bad host makes many.
    fn lossy(&self) -> Vec<String> {
        let pairs = self.all().flat_map(|receiver| self.all().map(move |sender| (receiver, sender)));
        let mut left: Vec<_> =
            pairs.filter(|(receiver, sender)| self.links[*receiver][*sender] == Link::Lossy).collect();
        let mut sentences = Vec::new();
        while !left.is_empty() {
            let links_of = |at: &usize| left.iter().filter(|(receiver, sender)| receiver == at || sender == at).count();
            let host = self.all().rev().max_by_key(links_of).expect("a link has members");
            let name = |at: usize| self.members[at].name.to_string();
            let from: Vec<String> = left.extract_if(.., |(to, _)| *to == host).map(|(_, from)| name(from)).collect();
            let to: Vec<String> = left.extract_if(.., |(_, from)| *from == host).map(|(to, _)| name(to)).collect();
            let inward = (!from.is_empty()).then(|| format!("from {} to {}", named(&from), name(host)));
            let outward = (!to.is_empty()).then(|| format!("from {} to {}", name(host), named(&to)));
            let ways = if from == to {
                format!("between {} and {}", name(host), named(&to))
            } else {
                inward.into_iter().chain(outward).collect::<Vec<_>>().join(", and ")
            };
            sentences.push(format!("5 % of the packets or more are lost {ways}"));
        }
        sentences
    }

    fn left_behind(&self) -> Option<String> {
        let slow: Vec<String> =
            self.members.iter().filter(|it| it.is_left_behind).map(|it| it.name.to_string()).collect();
        let has = if slow.len() == 1 { "has" } else { "have" };
        (!slow.is_empty()).then(|| format!("{} {has} been too slow for a stream, and may lose rumors", named(&slow)))
    }

    fn phrases(&self, receivers: &Set, senders: &Set) -> (Phrase, Phrase) {
        let works =
            |receivers: &[usize], senders: &[usize]| self.between(receivers, senders).any(|it| it == Link::Hears);
        (self.phrase(receivers, |at| works(&[at], senders)), self.phrase(senders, |at| works(receivers, &[at])))
    }

    /// Names a set. A zone stands for its members if most of them are in the set, and none is known to be spared.
    fn phrase(&self, set: &Set, is_spared: impl Fn(usize) -> bool) -> Phrase {
        let (mut zones, mut names) = (Vec::new(), Vec::new());
        for inside in set.chunk_by(|a, b| self.members[*a].zone == self.members[*b].zone) {
            let zone = &self.members[inside[0]].zone;
            let all: Set = self.all().filter(|at| self.members[*at].zone == *zone).collect();
            let is_most = inside.len() > 1 && 2 * inside.len() > all.len();
            if !zone.is_empty() && is_most && !all.into_iter().any(&is_spared) {
                zones.push(zone.clone());
            } else {
                names.extend(inside.iter().map(|at| self.members[*at].name.to_string()));
            }
        }
        let text = match (zones.len(), names.len()) {
            (0, _) => named(&names),
            (count, others) => {
                let rest = if others == 0 { String::new() } else { format!(" and {}", named(&names)) };
                format!("{} {}{rest}", if count == 1 { "zone" } else { "zones" }, named(&zones))
            }
        };
        Phrase { text, is_plural: zones.len() + names.len() > 1, begins_with_zone: !zones.is_empty() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_named_by_member_or_by_zone() {
        let link = |sign| match sign {
            '=' => Link::Same,
            '.' => Link::Hears,
            'x' => Link::Deaf,
            '-' => Link::NoAnswer,
            '>' => Link::OneWay,
            '~' => Link::Lossy,
            _ => Link::Unknown,
        };
        let one_way = ": a one-way link, since the other direction works";
        let cases = [
            ("=... .=.. ..=? ..?=", 4, vec![]),
            ("=... x=.. ..=. ...=", 4, vec![format!("eu2 does not hear eu1{one_way}")]),
            ("=... .=.. xx=. xx.=", 4, vec![format!("Zone us does not hear zone eu{one_way}")]),
            ("=.?? .=?? x?=? ???=", 4, vec!["us1 does not hear eu1".into()]),
            ("=..x .=.x ..=x ???=", 4, vec!["Zone eu and us1 do not hear us2".into()]),
            ("=..x .=.x ..=. ???=", 4, vec!["Zone eu does not hear us2".into()]),
            ("=.xx .=xx xx=. xx.=", 4, vec!["No datagram passes between zone eu and zone us".into()]),
            ("=..~ .=.~ ..=~ ~~~=", 4, vec!["5 % of the packets or more are lost between us2 and eu1, eu2, us1".into()]),
            ("=... .=.. ..=. ~~.=", 4, vec!["5 % of the packets or more are lost from eu1, eu2 to us2".into()]),
            ("=.-- .=-- ??=? ???=", 2, vec!["Zone eu gets no answer from zone us".into()]),
            (
                "=.-> .=-- ??=? ???=",
                2,
                vec!["Zone eu gets no answer from zone us: a one-way link, since datagrams from there have arrived within a minute".into()],
            ),
            (
                "=x.- x=.- ..=- ???=",
                3,
                vec![
                    "No member that was asked gets an answer from us2".into(),
                    "No datagram passes between eu1 and eu2".into(),
                ],
            ),
        ];
        for (rows, reported, expected) in cases {
            let links: Vec<Vec<Link>> = rows.split(' ').map(|row| row.chars().map(link).collect()).collect();
            assert_eq!(of(&Tested::all("eu1 eu2 us1 us2", reported), &links), expected, "{rows}");
        }
    }
}
