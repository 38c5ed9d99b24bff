//! Runs the fuzz targets for files and requests on the inputs that are stored in the repository, without a fuzzer.

use std::path::Path;

#[path = "../../../../fuzz/src/capture.rs"]
mod capture;
#[path = "../../../../fuzz/src/config.rs"]
mod config;
#[path = "../../../../fuzz/src/http.rs"]
mod http;
#[path = "../../../../fuzz/src/requests.rs"]
mod requests;

/// Runs a fuzz target on each of its stored inputs.
fn replay<T>(target: &str, run: fn(&[u8]) -> T) -> Vec<T> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus").join(target);
    let files = std::fs::read_dir(&folder).expect("a corpus").map(|file| file.expect("a file").path());
    let replayed = files.map(|file| {
        println!("{}", file.display());
        run(&std::fs::read(file).expect("a readable file"))
    });
    replayed.collect()
}

#[test]
fn capture_corpus_passes() {
    let (found, whole): (Vec<usize>, Vec<bool>) = replay("capture", capture::run).into_iter().unzip();
    assert!(found.iter().sum::<usize>() > 20 && whole.contains(&true) && whole.contains(&false));
}

#[test]
fn config_corpus_passes() {
    let valid = replay("config", config::run);
    assert!(valid.contains(&true) && valid.contains(&false));
}

#[test]
fn http_corpus_passes() {
    let statuses = replay("http", http::run);
    for status in [None, Some(200), Some(400), Some(405), Some(431)] {
        assert!(statuses.contains(&status), "{status:?}");
    }
}

#[test]
fn request_corpus_passes() {
    let (valid, refused): (Vec<usize>, Vec<usize>) = replay("requests", requests::run).into_iter().unzip();
    assert!(valid.iter().sum::<usize>() > 30 && refused.iter().sum::<usize>() > 4);
}
