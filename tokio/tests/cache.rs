//! Tests the example `cache` on a network in memory: of five instances, one crashes, one is cut off, and one drains.

#[path = "../examples/cache.rs"]
#[expect(dead_code, reason = "the test calls the cache directly, and not over HTTP")]
mod example;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use bruit::testing::Network;
use example::{Cache, Outcome};

/// The time limit for each condition.
const PATIENCE: Duration = Duration::from_secs(120);

fn keys() -> impl Iterator<Item = String> {
    (0..100).map(|nth| format!("user:{nth}"))
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "waited in vain until {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until each of the caches spreads the keys over exactly these instances.
async fn until_owners(caches: &[&Cache], names: &str) {
    let expected: BTreeSet<_> = names.chars().map(|name| Some(name.to_string())).collect();
    let agrees = |cache: &&Cache| keys().map(|key| cache.owner(&key)).collect::<BTreeSet<_>>() == expected;
    until(&format!("the owners are {names}"), || caches.iter().all(agrees)).await;
}

fn keys_of(cache: &Cache, owner: &str) -> Vec<String> {
    keys().filter(|key| cache.owner(key).as_deref() == Some(owner)).collect()
}

/// Returns the keys that a cache does not find.
async fn misses(cache: &Cache) -> Outcome<Vec<String>> {
    let mut missed = Vec::new();
    for key in keys() {
        match cache.get(key.clone()).await? {
            Some(value) => assert_eq!(value, key.to_uppercase()),
            None => missed.push(key),
        }
    }
    Ok(missed)
}

async fn fill(cache: &Cache) -> Outcome<()> {
    for key in keys() {
        cache.put(key.clone(), key.to_uppercase()).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_cache_survives_a_crash_a_cut_and_a_departure() -> Outcome<()> {
    let network = Network::new();
    let start = |name| Cache::start(network.builder(name));
    let [a, b, c, d, e] =
        [start("a").await?, start("b").await?, start("c").await?, start("d").await?, start("e").await?];
    until_owners(&[&a, &b, &c, &d, &e], "abcde").await;
    a.set_ttl(3_600).await?;
    until("b has the setting", || b.ttl() == 3_600).await;
    fill(&b).await?;
    assert!(misses(&c).await?.is_empty());

    let of_e = keys_of(&a, "e");
    network.crash("e");
    until_owners(&[&a, &b, &c, &d], "abcd").await;
    assert_eq!(misses(&c).await?, of_e, "only the keys of the crashed instance are lost");
    fill(&b).await?;

    let of_d = keys_of(&a, "d");
    network.isolate("d");
    until_owners(&[&a, &b, &c], "abc").await;
    assert_eq!(misses(&a).await?, of_d);
    a.set_ttl(7_200).await?;
    network.heal();
    until_owners(&[&a, &b, &c, &d], "abcd").await;
    until("d has the setting from the time of the cut", || d.ttl() == 7_200).await;
    assert!(misses(&d).await?.is_empty(), "the instance is back with its entries");

    c.drain().await?;
    until_owners(&[&a, &b, &d], "abd").await;
    assert!(misses(&a).await?.is_empty(), "a departure loses nothing");
    Ok(())
}
