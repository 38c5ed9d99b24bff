//! Resolves host names on separate threads. The system's resolver may take half a minute and cannot be interrupted, and
//! neither the start nor the end of a node must wait for it.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

use super::name::Seed;
use crate::net::lock::Lock;

/// The longest time for which [`Resolver::resolve`] waits for answers if it knows at least one address.
pub const FIRST_IS_ENOUGH: Duration = Duration::from_secs(1);
/// The most names that are looked up at the same time. Further lookups fail.
const LOOKUPS_MAX: usize = 64;
/// The most names whose last answers are remembered.
const NAMES_MAX: usize = 256;

/// A function that looks up one name, however long that takes.
type Lookup = dyn Fn(&str, u16) -> Result<Vec<SocketAddr>, String> + Send + Sync;

/// The state of the lookups of one name.
#[derive(Clone, Debug, Default)]
struct Name {
    /// Whether a thread is looking the name up now.
    looked_up: bool,
    answer: Option<Result<Vec<SocketAddr>, String>>,
    /// When the present lookup began.
    began: Option<Instant>,
    /// The number of addresses that the last lookup has found, or its error. Unlike `answer`, it stays during the next
    /// lookup.
    last: Option<Result<usize, String>>,
    /// How long the last lookup took.
    took: Duration,
}

/// Looks up the addresses of host names. Cheap to clone.
#[derive(Clone)]
pub struct Resolver(Arc<Inner>);

struct Inner {
    lookup: AssertUnwindSafe<Box<Lookup>>,
    names: Mutex<BTreeMap<Seed, Name>>,
    answered: Condvar,
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

/// The result of resolving several names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The addresses, in the order of the names.
    pub addrs: Vec<SocketAddr>,
    /// The name that has led to each of `addrs`, in the same order.
    pub sources: Vec<Seed>,
    /// The names without an address, with the reason.
    pub failed: Vec<(Seed, String)>,
    /// The names for which the resolver has not answered yet.
    pub waiting: Vec<Seed>,
}

/// The result of the last lookup of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastLookup {
    /// The seed with this name.
    pub seed: Seed,
    /// The number of addresses that the lookup has found.
    pub addresses: usize,
    /// The reason why the lookup has failed. `None` if it has not, or if none has ended yet.
    pub error: Option<String>,
    /// How long the lookup took, or how long the present one has lasted if that is longer.
    pub took: Duration,
}

/// Starts a thread. Its stack is small because neither lookups nor joins need more.
pub(super) fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).stack_size(256 << 10).spawn(work).map(drop)
}

impl Resolver {
    /// Creates a resolver that asks the system.
    pub fn of_system() -> Self {
        Self::new(|host, port| {
            // The standard library wants the host name and the port separately.
            (host, port).to_socket_addrs().map(Iterator::collect).map_err(|error| error.to_string())
        })
    }

    /// Creates a resolver that calls `lookup`.
    pub fn new(lookup: impl Fn(&str, u16) -> Result<Vec<SocketAddr>, String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(Inner {
            lookup: AssertUnwindSafe(Box::new(lookup)),
            names: Mutex::default(),
            answered: Condvar::new(),
        }))
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<Seed, Name>> {
        self.0.names.locked()
    }

    /// Looks up all names at the same time. Waits up to `patience` for the answers, but only up to [`FIRST_IS_ENOUGH`]
    /// if at least one address is known. An answer that comes too late is used by the next call.
    pub fn resolve(&self, seeds: &[Seed], patience: Duration) -> Found {
        let named: Vec<&Seed> = seeds.iter().filter(|seed| seed.addr().is_none()).collect();
        let before: Vec<Option<Result<Vec<SocketAddr>, String>>> = named.iter().map(|seed| self.begin(seed)).collect();
        let has_addr = |answer: &Option<Result<Vec<SocketAddr>, String>>| matches!(answer, Some(Ok(_)));
        let literal = seeds.iter().any(|seed| matches!(seed.addr(), Some(Ok(_)))) || before.iter().any(has_addr);

        let began = Instant::now();
        let mut names = self.names();
        loop {
            let answers = || named.iter().filter_map(|seed| names.get(seed));
            let all = answers().all(|name| !name.looked_up);
            let any = literal || answers().any(|name| has_addr(&name.answer));
            let enough = if any { patience.min(FIRST_IS_ENOUGH) } else { patience };
            let left = enough.saturating_sub(began.elapsed());
            if all || left.is_zero() {
                break;
            }
            names = self.0.answered.wait_timeout(names, left).unwrap_or_else(PoisonError::into_inner).0;
        }

        let mut found = Found::default();
        let mut before = before.into_iter();
        for seed in seeds {
            let answer = match seed.addr() {
                Some(literal) => Some(literal.map(|addr| vec![addr])),
                None => {
                    let before = before.next().flatten();
                    names.get(seed).and_then(|name| name.answer.clone()).or(before)
                }
            };
            match answer {
                Some(Ok(addrs)) => {
                    found.addrs.extend(addrs);
                    found.sources.resize(found.addrs.len(), seed.clone());
                }
                Some(Err(why)) => found.failed.push((seed.clone(), why)),
                None => found.waiting.push(seed.clone()),
            }
        }
        found
    }

    /// Returns the results of the last lookups of those seeds that are not given by a usable address. Starts no lookup.
    pub fn report(&self, seeds: &[Seed]) -> Vec<LastLookup> {
        seeds.iter().filter_map(|seed| self.last_lookup(seed)).collect()
    }

    fn last_lookup(&self, seed: &Seed) -> Option<LastLookup> {
        let name = match seed.addr() {
            Some(Ok(_)) => return None,
            Some(Err(why)) => Name { last: Some(Err(why)), ..Name::default() },
            None => self.names().get(seed).cloned().unwrap_or_default(),
        };
        let took = name.began.map_or(name.took, |began| began.elapsed().max(name.took));
        let (addresses, error) = match name.last {
            Some(Ok(addresses)) => (addresses, None),
            Some(Err(why)) => (0, Some(why)),
            None => (0, None),
        };
        Some(LastLookup { seed: seed.clone(), addresses, error, took })
    }

    /// Starts a lookup unless one is already running for this name. Returns the answer of the previous lookup, if there
    /// was one.
    fn begin(&self, seed: &Seed) -> Option<Result<Vec<SocketAddr>, String>> {
        let mut names = self.names();
        if names.len() >= NAMES_MAX {
            names.retain(|_, name| name.looked_up);
        }
        let under_way = names.values().filter(|name| name.looked_up).count();
        let name = names.entry(seed.clone()).or_default();
        if name.looked_up {
            return name.answer.clone();
        }
        let before = name.answer.take();
        if under_way >= LOOKUPS_MAX {
            name.answer = Some(Err(format!("{LOOKUPS_MAX} names are being looked up already")));
            return before;
        }
        (name.looked_up, name.began) = (true, Some(Instant::now()));
        drop(names);
        let (resolver, asked) = (self.clone(), seed.clone());
        if let Err(error) = thread("resolver", move || resolver.look_up(&asked)) {
            self.answer(seed, Err(format!("cannot start a thread: {error}")));
        }
        before
    }

    fn look_up(&self, seed: &Seed) {
        let answer = match (self.0.lookup.0)(&seed.host, seed.port) {
            Ok(addrs) if addrs.is_empty() => Err("it has no address".to_owned()),
            answer => answer,
        };
        self.answer(seed, answer);
    }

    fn answer(&self, seed: &Seed, answer: Result<Vec<SocketAddr>, String>) {
        let mut names = self.names();
        let took = names.get(seed).and_then(|name| name.began).map_or(Duration::ZERO, |began| began.elapsed());
        let last = Some(answer.as_ref().map(Vec::len).map_err(String::clone));
        names.insert(seed.clone(), Name { looked_up: false, answer: Some(answer), began: None, last, took });
        drop(names);
        self.0.answered.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    fn seed(text: &str) -> Seed {
        text.parse().expect("a seed")
    }

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn slow_lookups_do_not_block_others() {
        let (release, held) = channel::<()>();
        let held = Mutex::new(held);
        let resolver = Resolver::new(move |host, port| match host {
            "slow" => {
                held.lock().expect("no panic").recv().expect("it is released");
                Ok(vec![([10, 0, 0, 2], port).into()])
            }
            "quick" => Ok(vec![([10, 0, 0, 1], port).into()]),
            _ => Err("no such name".to_owned()),
        });
        let asked = [seed("slow:7"), seed("quick"), seed("wrong"), seed("127.0.0.1:9")];
        // On a busy machine, even the quick lookups may take longer than 50 ms. So ask again until they have answered.
        let mut tries = (0..1_000).map(|_| resolver.resolve(&asked, Duration::from_millis(50)));
        let first = tries.find(|found| found.waiting.len() == 1).expect("the others answer");
        assert_eq!(first.addrs, [at("10.0.0.1:4100"), at("127.0.0.1:9")]);
        assert_eq!(first.failed, [(seed("wrong"), "no such name".to_owned())]);
        assert_eq!(first.waiting, [seed("slow:7")]);

        release.send(()).expect("it waits");
        let under_way = |names: &mut BTreeMap<Seed, Name>| names[&seed("slow:7")].looked_up;
        drop(resolver.0.answered.wait_while(resolver.names(), under_way).expect("no panic"));
        // The second lookup hangs as well, so the late answer to the first one is used.
        let second = resolver.resolve(&asked[..1], Duration::from_millis(50));
        assert_eq!(second, Found { addrs: vec![at("10.0.0.2:7")], sources: vec![seed("slow:7")], ..Found::default() });
        release.send(()).expect("it waits");
    }

    #[test]
    fn names_are_looked_up_each_time() {
        let answers = Mutex::new(vec![Ok(vec![at("10.0.0.2:1")]), Ok(vec![]), Err("gone".to_owned())]);
        let resolver = Resolver::new(move |_, _| answers.lock().expect("no panic").remove(0));
        let asked = [seed("peers")];
        let patience = Duration::from_secs(60);
        assert_eq!(resolver.resolve(&asked, patience).addrs, [at("10.0.0.2:1")]);
        assert_eq!(resolver.resolve(&asked, patience).failed, [(seed("peers"), "it has no address".to_owned())]);
        assert_eq!(resolver.resolve(&asked, patience).failed, [(seed("peers"), "gone".to_owned())]);
        let report = resolver.report(&[seed("10.0.0.1:1"), seed("peers")]);
        assert_eq!(report.len(), 1, "an address needs no lookup");
        assert_eq!((&report[0].seed, report[0].error.as_deref()), (&seed("peers:4100"), Some("gone")));
    }
}
