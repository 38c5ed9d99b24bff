//! Answers the requests of `bruit keyring` through the library's [`ClusterKeys`], in the words of the command.

use std::sync::mpsc::{Sender, sync_channel};
use std::time::{Duration, Instant};

use bruit::Refusal;
use bruit::net::{ClusterKeys, ClusterKeysError, CommandError, KeyReport, MemberKeys};
use bruit::seal::KeyId;

use super::following::Following;
use crate::keys::key_file;
use crate::protocol::keyring::{self, Held, Keyring};
use crate::running::clients::asker::Asker;
use crate::running::inbox::Message;
use crate::running::state::replica::Replica;
use crate::running::{convert, state};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// How long a command to all members waits until the agent is ready. The client waits for that and for the members.
const READY_WITHIN: Duration = Duration::from_millis(2_500);
/// The advice about members that do not say which keys they have.
const NO_ANSWER: &str = "an agent answers only if it has a key file, and a program if it calls `Handle::keyring`; \
                         `bruit doctor` tests the links between the members";

/// Says which members have which keys.
pub fn list(following: &Following) -> Result<Keyring, Failure> {
    Ok(document(following, &following.cluster_keys()?.list().map_err(failed)?))
}

/// Makes all members encrypt with a key, if all have it.
pub fn use_key(following: &Following, replica: &Replica, asker: Asker<'_>, key: &str) -> Result<Keyring, Failure> {
    let (doc, found, ordered) = order(following, replica, asker, key, ClusterKeys::order_use)?;
    match ordered {
        Ok(()) => Ok(doc),
        Err(ClusterKeysError::Missing(_) | ClusterKeysError::Unknown(_)) => {
            let lacking = lacking(&doc, &found.missing);
            let cause = format!("{} of {} members have the key {key}: {lacking}", found.held, doc.members);
            let install = if following.path().is_some_and(|path| key_file::is_in_secret(&path)) {
                "add the key to the Secret; Kubernetes passes it to the pods within about a minute"
            } else {
                "`bruit keyring install FILE` adds a key on their hosts"
            };
            let advice =
                [(!found.missing.is_empty()).then_some(install), (!doc.unknown.is_empty()).then_some(NO_ANSWER)];
            Err(Failure::new(Code::NotMet, cause).advise(advice.into_iter().flatten().collect::<Vec<_>>().join("; ")))
        }
        Err(error) => Err(failed(error)),
    }
}

/// Makes all members forget a key, if none encrypts with it.
pub fn remove_key(following: &Following, replica: &Replica, asker: Asker<'_>, key: &str) -> Result<Keyring, Failure> {
    let (doc, found, ordered) = order(following, replica, asker, key, ClusterKeys::order_remove)?;
    let in_use = |why: String| Failure::new(Code::Failed, format!("the key {key} is in use: {why}"));
    match ordered {
        Ok(()) => Ok(doc),
        Err(ClusterKeysError::InUse(_)) if found.encrypting > 0 => {
            Err(in_use(format!("{} encrypt with it", output::count(found.encrypting, "member")))
                .advise("`bruit keyring use ID` makes all members encrypt with another key"))
        }
        Err(ClusterKeysError::InUse(_)) => Err(in_use("`bruit keyring use` has chosen it for all members".to_owned())
            .advise("choose another key with `bruit keyring use ID` first")),
        Err(ClusterKeysError::Unknown(_)) => {
            Err(Failure::new(Code::NotMet, format!("the key {key} may be in use: {}", lacking(&doc, &[])))
                .advise(NO_ANSWER))
        }
        Err(error) => Err(failed(error)),
    }
}

/// The result of giving an order.
type Ordered = Result<(), ClusterKeysError>;

/// Asks the members, and gives an order about `key`. Returns their keys before the order, and the use of that key.
fn order(
    following: &Following,
    replica: &Replica,
    asker: Asker<'_>,
    key: &str,
    give: fn(&ClusterKeys, KeyId, &KeyReport) -> Ordered,
) -> Result<(Keyring, keyring::Use, Ordered), Failure> {
    let (keys, id) = (following.cluster_keys()?, keyring::given_id(key)?);
    // An agent that has just started may not know all members yet.
    state::require_ready(&replica.handle, asker, Instant::now() + READY_WITHIN)?;
    let report = keys.list().map_err(failed)?;
    let doc = document(following, &report);
    let found = doc.key(key).cloned().ok_or_else(|| {
        let ids: Vec<&str> = doc.keys.iter().map(|key| key.key.as_str()).collect();
        Failure::new(Code::Failed, format!("no member has a key with the id `{key}`"))
            .advise(format!("these keys exist: {}", ids.join(", ")))
    })?;
    replica.standings.permit_write(&replica.handle)?;
    Ok((doc, found, give(&keys, id, &report)))
}

fn document(following: &Following, report: &KeyReport) -> Keyring {
    let held = |member: &MemberKeys| {
        let (keys, file) = (texts(&member.keys), texts(&member.stored));
        (member.name.to_string(), Some(Held { keys, unsealed: member.sends_unsealed, file }))
    };
    let unknown = report.unknown.iter().map(|name| (name.to_string(), None));
    let members: Vec<_> = report.members.iter().map(held).chain(unknown).collect();
    let path = following.path().unwrap_or_default().display().to_string();
    let mut doc = Keyring::new(following.cx.handle.name().to_string(), path, &members, texts(&report.removed));
    doc.removed_fingerprints = texts(&report.removed_fingerprints);
    doc.file_is_default = following.path().is_some_and(|path| key_file::is_default(&path));
    doc.unreachable = texts(&report.unreachable);
    let sealing = following.sealing();
    for key in &mut doc.keys {
        let own = keyring::id(&key.key).and_then(|id| sealing.as_ref()?.keys().get(id));
        key.cipher = own.map(|key| key.cipher().name().to_owned());
    }
    doc
}

fn texts(items: &[impl ToString]) -> Vec<String> {
    items.iter().map(ToString::to_string).collect()
}

fn failed(error: ClusterKeysError) -> Failure {
    match error {
        // The usual advice, to remove keys, would be read as one about encryption keys.
        ClusterKeysError::Command(CommandError::Refused(Refusal::StateFull { what, max })) => {
            let cause = format!("this command is stored among the shared keys, whose store is full: {what} is {max}");
            Failure::new(Code::Failed, cause)
                .advise("make room with `bruit unset`, or raise this limit at every agent; then run the command again")
        }
        ClusterKeysError::Command(error) => convert::refused(error),
        error => Failure::new(Code::Failed, error),
    }
}

/// Names the members that do not have a key, and those that do not say which keys they have.
fn lacking(doc: &Keyring, missing: &[String]) -> String {
    let missing = (!missing.is_empty()).then(|| format!("it is missing at {}", missing.join(", ")));
    let unknown = (!doc.unknown.is_empty()).then(|| format!("no answer from {}", doc.unknown.join(", ")));
    missing.into_iter().chain(unknown).collect::<Vec<_>>().join("; ")
}

/// Makes the main thread read the key file again.
pub fn reload(following: &Following, main: &Sender<Message>) -> Result<Keyring, Failure> {
    following.cluster_keys()?;
    let (reply, outcome) = sync_channel(1);
    let ending = || Failure::new(Code::Unreachable, "the agent is ending");
    main.send(Message::ReloadKeys(reply)).map_err(|_| ending())?;
    outcome.recv().map_err(|_| ending())??;
    list(following)
}
