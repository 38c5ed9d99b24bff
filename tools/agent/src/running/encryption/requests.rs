//! Answers the requests of `bruit keyring` that change keys. A request for all members is checked, and then written as
//! a shared key, which each agent follows.

use std::sync::mpsc::{Sender, sync_channel};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bruit::SharedOp;
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

use super::following::{Commands, Following, list};
use crate::protocol::keyring::{self, REMOVE, TTL, USE};
use crate::protocol::state::asked::Rule;
use crate::running::clients::asker::Asker;
use crate::running::inbox::Message;
use crate::running::state::replica::Replica;
use crate::running::{convert, state};

/// How long a command to all members waits until the agent is ready. The client waits longer for the answer.
const READY_WITHIN: Duration = Duration::from_secs(4);

/// Makes all members encrypt with a key, if all have it.
pub fn use_key(
    following: &Following,
    replica: &Replica,
    asker: Asker<'_>,
    key: &str,
) -> Result<keyring::Keyring, Failure> {
    let doc = list_when_ready(following, asker)?;
    let found = found(&doc, key)?;
    if let Some(lacking) = lacking(&doc, &found.missing) {
        let cause = format!("{} of {} members have the key {key}: {lacking}", found.held, doc.members);
        return Err(Failure::new(Code::NotMet, cause).advise("`bruit keyring install FILE` adds a key on their hosts"));
    }
    // The time makes each value different, so that agents follow the same command a second time.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    write(following, replica, USE, &format!("{key} {}", now.as_millis()))?;
    Ok(doc)
}

/// Makes all members forget a key, if none encrypts with it.
pub fn remove_key(
    following: &Following,
    replica: &Replica,
    asker: Asker<'_>,
    key: &str,
) -> Result<keyring::Keyring, Failure> {
    let doc = list_when_ready(following, asker)?;
    let found = found(&doc, key)?;
    if found.encrypting > 0 {
        let cause = format!("the key {key} is in use: {} encrypt with it", output::count(found.encrypting, "member"));
        return Err(Failure::new(Code::Failed, cause)
            .advise("`bruit keyring use ID` makes all members encrypt with another key"));
    }
    let commands = Commands::read(&following.cx.handle).map_err(convert::refused)?;
    if commands.first.is_some_and(|(_, id)| id.to_string() == key) {
        let cause = format!("the key {key} is in use: `bruit keyring use` has chosen it for all members");
        return Err(Failure::new(Code::Failed, cause).advise("choose another key with `bruit keyring use ID` first"));
    }
    if let Some(lacking) = lacking(&doc, &[]) {
        return Err(Failure::new(Code::NotMet, format!("the key {key} may be in use: {lacking}"))
            .advise("upgrade these members, or start them with a key file"));
    }
    write(following, replica, &format!("{REMOVE}{key}"), "1")?;
    Ok(doc)
}

/// Lists the keys for a command to all members. An agent that has just started may not know all of them yet.
fn list_when_ready(following: &Following, asker: Asker<'_>) -> Result<keyring::Keyring, Failure> {
    // An agent without a key file says so at once.
    list(following)?;
    state::require_ready(&following.cx.handle, asker, std::time::Instant::now() + READY_WITHIN)?;
    list(following)
}

/// Looks up a key in the document. The error lists the ids that exist.
fn found<'a>(doc: &'a keyring::Keyring, key: &str) -> Result<&'a keyring::Use, Failure> {
    keyring::given_id(key)?;
    doc.key(key).ok_or_else(|| {
        let ids: Vec<&str> = doc.keys.iter().map(|key| key.key.as_str()).collect();
        Failure::new(Code::Failed, format!("no member has a key with the id `{key}`"))
            .advise(format!("these keys exist: {}", ids.join(", ")))
    })
}

/// Names the members that do not have a key, and those that do not say which keys they have. Returns `None` if there are
/// neither.
fn lacking(doc: &keyring::Keyring, missing: &[String]) -> Option<String> {
    let missing = (!missing.is_empty()).then(|| format!("it is missing at {}", missing.join(", ")));
    let unknown = (!doc.unknown.is_empty()).then(|| format!("no answer from {}", doc.unknown.join(", ")));
    let all: Vec<String> = missing.into_iter().chain(unknown).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

/// Writes a command for all agents.
fn write(following: &Following, replica: &Replica, key: &str, value: &str) -> Result<(), Failure> {
    let (op, rule) = (SharedOp::Set(value.as_bytes()), (RumorClass::Urgent, Some(Rule::Latest)));
    state::write_shared(replica, key.as_bytes(), op, rule, Some(TTL.into()))?;
    following.wake(false);
    Ok(())
}

/// Makes the main thread read the key file again.
pub fn reload(following: &Following, main: &Sender<Message>) -> Result<keyring::Keyring, Failure> {
    list(following)?;
    let (reply, outcome) = sync_channel(1);
    let ending = || Failure::new(Code::Unreachable, "the agent is ending");
    main.send(Message::ReloadKeys(reply)).map_err(|_| ending())?;
    outcome.recv().map_err(|_| ending())??;
    list(following)
}
