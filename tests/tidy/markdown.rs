//! Checks the Markdown files: their links lead somewhere, and the code in the guide is the code that a test runs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Returns the lines of a page that are outside of blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    page.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// Returns the anchors that GitHub gives to the headings of a page. A repeated one gets a number.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for title in prose(page).filter_map(|line| line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' ')) {
        let kept = title.trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        let plain = kept.collect::<String>().to_lowercase().replace(' ', "-");
        let mut candidates = [plain.clone()].into_iter().chain((1..).map(|nth| format!("{plain}-{nth}")));
        let free = candidates.find(|anchor| !all.contains(anchor)).expect("there are enough numbers");
        all.insert(free);
    }
    all
}

/// Returns the targets of the relative links and pictures in a page.
fn links(page: &str) -> Vec<&str> {
    let targets = prose(page).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains(':')).collect()
}

/// Whether a link in the page at `from` leads to a file, and to a heading if it names one.
pub fn leads_somewhere(from: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').map_or((link, None), |(file, anchor)| (file, Some(anchor)));
    let target = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
    match anchor {
        Some(anchor) => fs::read_to_string(target).is_ok_and(|page| anchors(&page).contains(anchor)),
        None => target.exists(),
    }
}

#[test]
fn links_lead_somewhere() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pages = Vec::new();
    super::files(root, "md", &mut pages);
    // The template of `docs/spec/experiments.md` has the links of that page.
    pages.retain(|path| !(path.starts_with(root.join("tools")) && path.ends_with("experiments.md")));
    let (mut checked, mut broken) = (0, Vec::new());
    for path in &pages {
        for link in links(&fs::read_to_string(path).expect("UTF-8")) {
            checked += 1;
            if !leads_somewhere(path, link) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these links lead nowhere: {broken:#?}");
    assert!(checked > 300, "only {checked} links were found");
}

/// Returns the pages, with their anchors, that a text names in the form `docs/page.md#anchor`.
fn named_pages(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/#-_.".contains(c));
    let paths = words.filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches('.')));
    paths.filter(|path| path.split('#').next().is_some_and(|file| file.ends_with(".md")))
}

#[test]
fn programs_and_alerts_name_pages_that_exist() {
    let (root, mut paths) = (Path::new(env!("CARGO_MANIFEST_DIR")), Vec::new());
    for folder in ["c", "contrib", "examples", "python/bruit", "src", "tokio", "tools"] {
        for ending in ["h", "html", "js", "json", "py", "rs", "service", "sh", "toml", "yaml", "yml"] {
            super::files(&root.join(folder), ending, &mut paths);
        }
    }
    let (mut checked, mut broken) = (0, Vec::new());
    for path in &paths {
        for page in named_pages(&fs::read_to_string(path).expect("UTF-8")) {
            checked += 1;
            if !leads_somewhere(&root.join("README.md"), page) {
                broken.push(format!("{}: {page}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "these pages or headings do not exist: {broken:#?}");
    assert!(checked > 50, "only {checked} pages are named");
}

#[test]
fn the_index_has_each_page() {
    let (docs, mut pages) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("docs"), Vec::new());
    super::files(&docs, "md", &mut pages);
    let index = fs::read_to_string(docs.join("README.md")).expect("the index");
    let listed: Vec<_> = links(&index).into_iter().chain(["README.md"]).map(|link| docs.join(link)).collect();
    pages.retain(|page| !listed.contains(page));
    assert!(pages.is_empty(), "docs/README.md lacks {pages:#?}");
}

#[test]
fn broken_links_are_found() {
    let page =
        "# A `b`, c\n```sh\n# code [x](y)\n```\n## A b c\n[one](a.md#b), ![two](c.svg), [far](https://a.example)";
    assert_eq!(Vec::from_iter(anchors(page)), ["a-b-c", "a-b-c-1"]);
    assert_eq!(links(page), ["a.md#b", "c.svg"]);
    assert_eq!(Vec::from_iter(named_pages("see `docs/a.md#b`, docs/c.md. Not docs/d")), ["docs/a.md#b", "docs/c.md"]);
    let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    let cases = [
        ("#bruit", true),
        ("#no-heading", false),
        ("docs/guide.md", true),
        ("docs/guide.md#drain-and-shut-down", true),
        ("docs/guide.md#bruit", false),
        ("docs/no-page.md", false),
    ];
    for (link, leads) in cases {
        assert_eq!(leads_somewhere(&readme, link), leads, "{link}");
    }
}

/// `examples/guide.rs` is compiled and run as a test. It has the blocks of the guide in their order, and only a frame
/// around them.
#[test]
fn the_guide_shows_its_example() {
    fn code(text: &str) -> impl Iterator<Item = &str> {
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//"))
    }
    let blocks = include_str!("../../docs/guide.md").split("```rust").skip(1);
    let shown: Vec<&str> = blocks.filter_map(|rest| rest.split("```").next()).flat_map(code).collect();
    let (program, _) = include_str!("../../examples/guide.rs").split_once("println!").expect("its last message");
    let run: Vec<&str> = code(program).filter(|line| !line.starts_with("fn main()")).collect();
    assert_eq!(shown, run);
}
