//! Checks that the agents are one cluster at the end, and that it has kept its shared keys.

use std::collections::BTreeMap;

use serde_json::Value;

/// One agent's report about itself and the cluster.
#[derive(Clone, Debug)]
pub struct View {
    pub name: String,
    /// The value of the agent's tag `round`.
    pub round: u32,
    /// Its documents `members` and `info`.
    pub members: Value,
    pub info: Value,
    /// Its document `keys`, with the shared keys that are written only once.
    pub keys: Value,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns a sentence for each difference between the views of all agents. Each must hold the shared keys in `kept`,
/// whose values are their names.
pub fn differences(views: &[View], kept: &[String]) -> Vec<String> {
    let expected: BTreeMap<String, String> = views.iter().map(|v| (v.name.clone(), v.round.to_string())).collect();
    let mut differences = Vec::new();
    for View { name, members, info, keys, .. } in views {
        let first = &views[0];
        let alive = list(&members["members"]).filter(|m| m["state"] == "alive" && m["unreachable"] != true);
        let seen: BTreeMap<String, String> = alive.map(|m| (text(&m["name"]), text(&m["tags"]["round"]))).collect();
        let mut wrong = expected.keys().chain(seen.keys()).filter(|name| seen.get(*name) != expected.get(*name));
        if let Some(wrong) = wrong.next() {
            differences.push(format!("{name} sees {} members alive, and {wrong} not as it is", seen.len()));
        }
        if info["fingerprints"] != first.info["fingerprints"] {
            differences.push(format!("{name} and {} have different fingerprints", first.name));
        }
        if info["seal"]["keys"] != first.info["seal"]["keys"] {
            differences.push(format!("{name} and {} have different encryption keys", first.name));
        }
        if info["fence"]["valid"] == false {
            differences.push(format!("{name} has no valid fence; its voters are {}", info["voters"]));
        }
        let held: BTreeMap<String, String> =
            list(&keys["keys"]).map(|k| (text(&k["key"]), text(&k["value"]))).collect();
        let lost: Vec<&String> = kept.iter().filter(|key| held.get(*key) != Some(key)).collect();
        if let Some(example) = lost.first() {
            differences.push(format!("{name} lacks {} of {} shared keys, such as {example}", lost.len(), kept.len()));
        }
    }
    differences
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn view(name: &str) -> View {
        let member = |name| json!({ "name": name, "state": "alive", "unreachable": false, "tags": { "round": "1" } });
        View {
            name: name.to_owned(),
            round: 1,
            members: json!({ "members": [member("a"), member("b")] }),
            info: json!({ "fingerprints": { "state": "1" }, "seal": { "keys": ["7a"] }, "fence": { "valid": true } }),
            keys: json!({ "keys": [{ "key": "k", "value": "k" }] }),
        }
    }

    #[test]
    fn each_planted_difference_is_found() {
        let kept = ["k".to_owned()];
        assert_eq!(differences(&[view("a"), view("b")], &kept), [""; 0]);
        type Plant = fn(&mut View);
        let cases: [(Plant, &str); 7] = [
            (|b| b.members["members"][0]["state"] = json!("dead"), "a not as it is"),
            (|b| b.members["members"][0]["unreachable"] = json!(true), "a not as it is"),
            (|b| b.members["members"][0]["tags"]["round"] = json!("0"), "a not as it is"),
            (|b| b.info["fingerprints"]["state"] = json!("2"), "different fingerprints"),
            (|b| b.info["seal"]["keys"] = json!(["3f", "7a"]), "different encryption keys"),
            (|b| b.info["fence"]["valid"] = json!(false), "no valid fence"),
            (|b| b.keys["keys"] = json!([]), "lacks 1 of 1 shared keys"),
        ];
        for (plant, expected) in cases {
            let mut b = view("b");
            plant(&mut b);
            let found = differences(&[view("a"), b], &kept);
            assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
        }
    }
}
