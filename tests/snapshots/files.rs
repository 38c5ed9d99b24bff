//! Tests the choice between the two files of a folder.

use bruit::folder::{FILES, Folder, FolderError};
use bruit::internals::Rng;
use bruit::{Node, Notice, RestoreError, Write};

use super::support::{Files, START, Setup, WALL_MS, attribute, durable};

/// Writes a key and a snapshot in small parts. Returns whether it is stored.
fn store(node: &mut Node, folder: &mut Folder<Files>, value: &str) -> bool {
    node.write(START, durable("k", value)).expect("room");
    store_as_it_is(node, folder)
}

fn store_as_it_is(node: &mut Node, folder: &mut Folder<Files>) -> bool {
    node.request_last_snapshot();
    let mut buf = [0; 100];
    while let Some(part) = node.poll_snapshot(START, WALL_MS, &mut buf) {
        if folder.write(part, &buf).is_err() {
            return false;
        }
    }
    true
}

fn open(files: &Files) -> Result<(Node, Folder<Files>), FolderError> {
    open_as(&Setup::of(0), files)
}

fn open_as(setup: &Setup, files: &Files) -> Result<(Node, Folder<Files>), FolderError> {
    let mut node = setup.node(1, START);
    let folder = Folder::open(files.clone(), &mut node, START, WALL_MS)?;
    node.note_new_address();
    node.join(START, &[]).expect("it is new");
    Ok((node, folder))
}

/// Returns a folder whose first file has the value `old`, and whose second one has `new`.
fn two_files() -> Files {
    let (mut node, mut folder) = open(&Files::default()).expect("an empty folder");
    assert!(store(&mut node, &mut folder, "old") && store(&mut node, &mut folder, "new"));
    folder.into_disk()
}

fn held(node: &Node) -> String {
    attribute(node, START, "n0", "k").expect("the key is held")
}

#[test]
fn a_crash_at_any_step_leaves_an_intact_folder() {
    let mut seen = Vec::new();
    for calls in 0..30 {
        let (mut node, mut folder) = open(&two_files()).expect("a good folder");
        folder.disk_mut().calls_left = Some(calls);
        let is_stored = store(&mut node, &mut folder, "third");
        let (mut node, _) = open(&Files { calls_left: None, ..folder.into_disk() }).expect("a good folder");
        assert_eq!(node.poll_notice(), None, "a torn write is no damage");
        seen.push((is_stored, held(&node)));
    }
    seen.dedup();
    assert_eq!(
        seen,
        [(false, "new"), (false, "third"), (true, "third")].map(|(stored, held)| (stored, held.to_owned()))
    );
}

#[test]
fn a_damaged_file_is_kept_and_the_other_one_used() {
    let good = two_files();
    for seed in 0..300 {
        let (mut rng, mut files, index) = (Rng::from_seed(seed), good.clone(), seed as usize % 2);
        let file = files.all.get_mut(FILES[index]).expect("it was written");
        let at = if seed < 100 { seed as usize / 6 } else { rng.below(file.len() as u32) as usize };
        match seed % 3 {
            0 => file.truncate(at),
            1 => file[at] ^= 1 << rng.below(8),
            _ => file.insert(at, 0xee),
        }
        let damaged = file.clone();
        let (mut node, mut folder) = open(&files).expect("one file is intact");
        assert_eq!(held(&node), ["new", "old"][index], "seed {seed}");
        assert_eq!(node.poll_notice(), Some(Notice::FileDamaged { file: FILES[index] }));
        assert!(store(&mut node, &mut folder, "next"));
        let all = &folder.disk().all;
        assert_eq!((all.len(), &all[&*format!("{}.damaged", FILES[index])]), (3, &damaged));
        assert_eq!(all[FILES[1 - index]], good.all[FILES[1 - index]], "the intact file is not the next to go");
        assert_eq!(held(&open(folder.disk()).expect("a good folder").0), "next");
    }
}

#[test]
fn a_damaged_file_on_a_read_only_disk_is_kept_later() {
    let mut files = Files { calls_left: Some(0), ..two_files() };
    files.all.insert(FILES[1], b"junk".to_vec());
    let (mut node, mut folder) = open(&files).expect("one file is intact");
    assert!(!store(&mut node, &mut folder, "refused"));
    folder.disk_mut().calls_left = None;
    assert!(store(&mut node, &mut folder, "next"));
    assert_eq!(folder.disk().all["state-b.damaged"], b"junk");
}

#[test]
fn a_folder_without_an_intact_file_is_refused() {
    for names in [&FILES[..], &FILES[..1], &FILES[1..]] {
        let mut files = Files::default();
        files.all.extend(names.iter().map(|name| (*name, Vec::new())));
        assert!(matches!(open(&files), Err(FolderError::Damaged)), "{names:?}");
    }
}

#[test]
fn a_newer_format_is_refused_even_beside_an_intact_file() {
    let mut files = two_files();
    let file = files.all.get_mut(FILES[0]).expect("it was written");
    file[8] = 3;
    let check = xxhash_rust::xxh3::xxh3_64(&file[..12]) as u32;
    file[12..16].copy_from_slice(&check.to_le_bytes());
    assert!(matches!(open(&files), Err(FolderError::NewerFormat { version: 3 })));
}

#[test]
fn an_error_in_reading_is_no_damage() {
    // EIO, ENFILE, EMFILE, and ESTALE of Linux.
    for (file, code) in FILES.into_iter().flat_map(|file| [5, 23, 24, 116].map(|code| (file, code))) {
        let refusal = open(&Files { unreadable: Some((file, code)), ..two_files() }).expect_err("it may be the newer");
        assert!(matches!(refusal, FolderError::Io(_)) && refusal.to_string().contains(file), "{code}: {refusal}");
    }
}

#[test]
fn only_a_folder_that_holds_nothing_is_taken_over() {
    let folder_after = |change: fn(&mut Node)| {
        let (mut node, mut folder) = open(&Files::default()).expect("an empty folder");
        change(&mut node);
        assert!(store_as_it_is(&mut node, &mut folder) && store_as_it_is(&mut node, &mut folder));
        folder.into_disk()
    };
    // An ephemeral attribute leaves only an empty log.
    let unused =
        folder_after(|node| _ = node.write(START, Write { durable: false, ..durable("load", "1") }).expect("room"));
    let other = Setup::of(1);
    let (mut node, mut folder) = open_as(&other, &unused).expect("it holds nothing");
    assert!(store(&mut node, &mut folder, "taken"));
    let (node, _) = open_as(&other, folder.disk()).expect("its own folder");
    assert_eq!(attribute(&node, START, "n1", "k").as_deref(), Some("taken"));

    let tagged = folder_after(|node| node.set_tags(START, [("state", "draining")]).expect("room"));
    let mut damaged = unused.clone();
    damaged.all.insert(FILES[1], b"junk".to_vec());
    for (files, why) in [(two_files(), "a key"), (tagged, "a tag"), (damaged, "a file that may have had keys")] {
        let opened = open_as(&other, &files);
        assert!(matches!(opened, Err(FolderError::Restore(RestoreError::OtherName { .. }))), "{why}");
    }
    let opened = open_as(&Setup { cluster: "other", ..other }, &unused);
    assert!(matches!(opened, Err(FolderError::Restore(RestoreError::OtherCluster))));
}
