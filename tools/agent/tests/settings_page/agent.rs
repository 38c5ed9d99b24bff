//! Reads from the source of the agent which keys have a flag, and which ones a reload applies.

use std::collections::BTreeMap;

use super::{key, source};

/// Returns the flag of each key that has one.
pub fn flags() -> BTreeMap<&'static str, String> {
    let code = source("tools/agent/src/running/lifecycle/args.rs");
    // Each call is `flag!(KEY, ... self.ARGUMENT ...)`, and clap names the flag after the argument.
    let flag = |call: &str| {
        let (path, value) = call.split_once(',').expect("two arguments");
        let (_, argument) = value.split_once("self.").expect("a field of the arguments");
        let argument: String = argument.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
        (key(path.trim()).path, format!("--{}", argument.replace('_', "-")))
    };
    let flags: BTreeMap<_, _> = code.split(" flag!(").skip(1).map(flag).collect();
    assert_eq!(
        flags.len() + 2,
        code.matches("#[arg(long").count(),
        "each flag but --config and --private sets one key"
    );
    flags
}

/// Returns the keys that a reload applies, each with its condition.
pub fn reloads() -> BTreeMap<&'static str, &'static str> {
    let code = source("tools/agent/src/running/lifecycle/reload.rs");
    let (_, decision) = code.split_once("fn can_change(").expect("the function that decides");
    let (decision, _) = decision.split_once("\n}").expect("its end");
    let (_, decision) = decision.split_once('{').expect("its body");
    let mut reloads = BTreeMap::new();
    for case in decision.split("||") {
        let (condition, list) = case.trim().rsplit_once(" && ").unwrap_or(("", case.trim()));
        let list = list.strip_suffix(".contains(&path)").expect("a list of keys");
        let applies = match (condition, list) {
            ("", "LABELS") => "yes, unless the change would split the cluster",
            ("", _) => "yes",
            ("has_keys(old, new)", _) => "yes, unless the agent is `unsealed` before or after",
            ("has_voters(old, new)", _) => "yes, if the agent has `voters` before and after",
            _ => panic!("describe the condition `{condition}` of a reload here"),
        };
        let (_, paths) = code.split_once(&format!("const {list}:")).expect("the list");
        let (paths, _) = paths.split_once("];").expect("its end");
        reloads.extend(paths.split('"').skip(1).step_by(2).map(|path| (key(path).path, applies)));
    }
    reloads
}
