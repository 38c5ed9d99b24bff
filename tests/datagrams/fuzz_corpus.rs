//! Runs the fuzz targets for datagrams on the inputs that are stored in the repository, without a fuzzer.

use std::path::Path;
use std::sync::LazyLock;

use bruit::seal::SealDrop;
use bruit::wire::Kind;
use bruit::{Counters, DropReason};

use super::decode;
use super::node::{self, Reached};

/// The results of the corpus `node`. Its scripts are valid for a node with keys too.
static PLAIN: LazyLock<Vec<Reached>> = LazyLock::new(|| replay("node", 30, |input| node::run(input, false)));
static PLAIN_WITH_KEYS: LazyLock<Vec<Reached>> = LazyLock::new(|| replay("node", 30, |input| node::run(input, true)));
/// The results of the corpus `sealed_node`.
static SEALED: LazyLock<Vec<Reached>> = LazyLock::new(|| replay("sealed_node", 8, |input| node::run(input, true)));

/// Runs a fuzz target on each of its stored inputs, in the order of the file names. Fails if there are fewer than
/// `least`.
fn replay<T>(target: &str, least: usize, run: fn(&[u8]) -> T) -> Vec<T> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus").join(target);
    let files = std::fs::read_dir(&folder).expect("a corpus").map(|file| file.expect("a file").path());
    let mut files: Vec<_> = files.collect();
    files.sort();
    assert!(files.len() >= least, "{} holds {} inputs", folder.display(), files.len());
    let replayed = files.into_iter().map(|file| {
        println!("{}", file.display());
        run(&std::fs::read(file).expect("a readable file"))
    });
    replayed.collect()
}

#[test]
fn decoder_corpus_passes() {
    replay("decode", 30, decode::run);
}

#[test]
fn node_corpus_covers_everything() {
    let total = |count: &dyn Fn(&Counters) -> u64| PLAIN.iter().map(|input| count(&input.counters)).sum::<u64>();
    for &kind in Kind::ALL {
        assert!(total(&|c| c.received(kind)) > 0, "{} is never received", kind.name());
        assert!(total(&|c| c.sent(kind)) > 0, "{} is never sent", kind.name());
    }
    for &reason in DropReason::ALL {
        assert!(total(&|c| c.dropped(reason)) > 0, "nothing is dropped as {}", reason.name());
    }
}

#[test]
fn node_corpora_reach_questions_and_answers() {
    for corpus in [&PLAIN, &SEALED] {
        let reached = Vec::from_iter(corpus.iter().map(|input| input.questions));
        assert!((0..2).all(|what| reached.iter().any(|counts| counts[what] > 0)), "{reached:?}");
    }
}

#[test]
fn node_corpus_reaches_fast_suspicion() {
    for corpus in [&PLAIN, &PLAIN_WITH_KEYS] {
        let total = |count: fn(&Counters) -> u64| corpus.iter().map(|input| count(&input.fast)).sum::<u64>();
        let totals = [
            total(|c| c.fast_pings),
            total(|c| c.fast_pushes),
            total(|c| c.fast_silences),
            total(|c| c.fast_suspicions),
        ];
        assert!(!totals.contains(&0), "{totals:?}");
    }
}

#[test]
fn sealed_corpus_covers_all_seals() {
    let reached = Vec::from_iter(SEALED.iter().chain(PLAIN_WITH_KEYS.iter()));
    let dropped = |reason| reached.iter().map(|input| input.seal_drops.of(reason)).sum::<u64>();
    for &reason in SealDrop::ALL {
        assert!(dropped(reason) > 0, "nothing is dropped as {}", reason.name());
    }
    let opened = |kind| reached.iter().map(|input| input.counters.received(kind)).sum::<u64>();
    assert!(Kind::ALL.iter().filter(|kind| opened(**kind) > 0).count() > Kind::ALL.len() / 2);
}
