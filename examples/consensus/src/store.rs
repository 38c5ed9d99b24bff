//! The data of a node: the log of the consensus group, and the settings that result from it.
//!
//! Both are in memory, to keep the example short. A real store writes votes and entries to disk before it confirms
//! them. A node that has lost its log must not return under its old name, because its votes are forgotten.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Display};
use std::io::Result;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, LogState, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{
    EntryPayload, LogIdOptionExt, OptionalSend, RaftLogReader, RaftSnapshotBuilder, SnapshotMeta, StoredMembership,
};

/// All settings, by key.
pub type Settings = BTreeMap<String, String>;
pub type Snapshot = SnapshotOf<Types, Settings>;
pub type Raft = openraft::Raft<Types, Machine>;

/// A command in the log: gives a setting a new value.
#[derive(Clone, Debug)]
pub struct Put {
    pub key: String,
    pub value: String,
}

impl Display for Put {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", self.key, self.value)
    }
}

openraft::declare_raft_types!(
    /// The types with which this program uses openraft. The id of a node is that of its bruit member, and the address
    /// in `BasicNode` is its name.
    pub Types: D = Put, R = ()
);

/// Locks a mutex, even if a thread has panicked while it held the lock.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Default)]
struct LogData {
    entries: BTreeMap<u64, EntryOf<Types>>,
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
}

/// The log and the last vote.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<LogData>>);

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<EntryOf<Types>>> {
        Ok(lock(&self.0).entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>> {
        Ok(lock(&self.0).vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        let log = lock(&self.0);
        let last = log.entries.last_key_value().map(|(_, entry)| entry.log_id);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: last.or(log.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<()> {
        lock(&self.0).vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        lock(&self.0).entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<()> {
        lock(&self.0).entries.split_off(&last.next_index());
        Ok(())
    }

    async fn purge(&mut self, up_to: LogIdOf<Types>) -> Result<()> {
        let mut log = lock(&self.0);
        log.entries = log.entries.split_off(&(up_to.index + 1));
        log.purged = Some(up_to);
        Ok(())
    }
}

#[derive(Default)]
struct MachineData {
    settings: Settings,
    applied: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    snapshot: Option<Snapshot>,
}

/// The settings that result from all committed commands.
#[derive(Clone, Default)]
pub struct Machine(Arc<Mutex<MachineData>>);

impl Machine {
    pub fn settings(&self) -> Settings {
        lock(&self.0).settings.clone()
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Settings;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let machine = lock(&self.0);
        Ok((machine.applied, machine.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut machine = lock(&self.0);
            machine.applied = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(Put { key, value }) => drop(machine.settings.insert(key, value)),
                EntryPayload::Membership(members) => {
                    machine.membership = StoredMembership::new(Some(entry.log_id), members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, settings: Settings) -> Result<()> {
        let mut machine = lock(&self.0);
        machine.settings = settings.clone();
        (machine.applied, machine.membership) = (meta.last_log_id, meta.last_membership.clone());
        machine.snapshot = Some(Snapshot { meta: meta.clone(), snapshot: settings });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>> {
        Ok(lock(&self.0).snapshot.clone())
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Settings;

    async fn build_snapshot(&mut self) -> Result<Snapshot> {
        let mut machine = lock(&self.0);
        let meta = SnapshotMeta { last_log_id: machine.applied, last_membership: machine.membership.clone() };
        let snapshot = Snapshot { meta, snapshot: machine.settings.clone() };
        machine.snapshot = Some(snapshot.clone());
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use openraft::StorageError;
    use openraft::testing::log::{StoreBuilder, Suite};

    use super::*;

    struct Builder;

    impl StoreBuilder<Types, Log, Machine> for Builder {
        async fn build(&self) -> std::result::Result<((), Log, Machine), StorageError<Types>> {
            Ok(((), Log::default(), Machine::default()))
        }
    }

    #[test]
    fn store_passes_the_suite_of_openraft() {
        tokio::runtime::Runtime::new().expect("a runtime").block_on(Suite::test_all(Builder)).expect("a correct store");
    }
}
