//! Tests how the tags of a running agent change: by command, and when its configuration is reloaded.

use serde_json::{Value, json};

use crate::support::{Agent, scratch, until};

#[test]
fn running_agents_take_new_tags() {
    let dir = scratch("tags");
    let file = dir.join("b.toml");
    let configured = |tags: &str| {
        std::fs::write(&file, format!("tags = {{ {tags} }}")).expect("a file");
    };
    configured("role = \"web\", rack = \"7\"");
    let a = Agent::start(&dir, "a", &[]);
    let mut b = Agent::start_with(&dir, "b", &[&a.addr], &["--config", file.to_str().expect("a path")]);
    a.wait(&["--members", "2"]);
    assert_eq!(b.ask(&["tags"]).stdout, "rack=7\nrole=web\n");
    let seen_by_a = |tags: Value| {
        until("the other agent sees the tags", || a.ask(&["members", "--json"]).json()["members"][1]["tags"] == tags);
    };

    let changed = b.ask(&["tags", "--set", "state=draining", "--set", "spare=1", "--unset", "rack", "--json"]);
    let tags = json!({"role": "web", "spare": "1", "state": "draining"});
    assert_eq!(changed.json(), json!({"schema": 1, "self": "b", "tags": tags}));
    assert_eq!(b.log("tags_changed")["tags"], tags);
    seen_by_a(tags.clone());

    let long = format!("note={}", "x".repeat(250));
    for (args, said) in [
        (["--unset", "rack"], "this agent has no tag `rack`"),
        (["--set", &long], "there is no room for the tag \"note\": name, zone and tags would have"),
    ] {
        let refused = b.ask(&["tags", args[0], args[1]]);
        assert!(refused.code == 1 && refused.stderr.contains(said), "{refused:?}");
    }
    assert_eq!(b.ask(&["tags", "--json"]).json()["tags"], tags, "refused changes have no effect");

    configured("role = \"db\"");
    b.signal("HUP");
    let tags = json!({"role": "db", "spare": "1", "state": "draining"});
    assert_eq!(b.log("tags_changed")["tags"], tags, "tags that the command has set remain");
    seen_by_a(tags);
}
