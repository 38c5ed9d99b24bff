//! The calls that change the settings of a running node: tags, label, address, keys and voters.

use core::net::SocketAddr;
use std::sync::MutexGuard;

use super::Handle;
use crate::config::{SeenVoters, Voters};
use crate::net::channels::vitals;
use crate::net::error::{CommandError, SetAddrError, SetSealingError, SetTagsError, SetVotersError};
use crate::net::lock::Lock;
use crate::net::values::Setup;
use crate::seal::{KeyId, Sealing};
use crate::types::{ClusterKey, Refusal};

/// # Changing the settings of a running node
impl Handle {
    /// Replaces all tags of the node while it runs. The node begins a new generation, as after a restart, and the other
    /// members report that it is up; see [`Node::set_tags`](crate::Node::set_tags). When this call returns,
    /// [`Handle::view`] and [`Handle::members`] have the new tags.
    ///
    /// ```no_run
    /// # fn drain(node: &bruit::net::Handle) -> Result<(), bruit::net::SetTagsError> {
    /// node.set_tags([("role", "db"), ("state", "draining")])
    /// # }
    /// ```
    ///
    /// # Errors
    /// When the node refuses the tags, or the event loop does not accept or answer the request.
    pub fn set_tags<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<(), SetTagsError> {
        self.pass_tags(tags, false).inspect(|()| self.0.viewer.show_write())
    }

    /// Tells a node with a data folder with which tags it will be started next time; see
    /// [`Node::set_configured_tags`](crate::Node::set_configured_tags). Its present tags stay.
    ///
    /// # Errors
    /// When the node refuses the tags, or the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn set_configured_tags<'a>(
        &self,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), SetTagsError> {
        self.pass_tags(tags, true)
    }

    fn pass_tags<'a>(
        &self,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
        are_configured: bool,
    ) -> Result<(), SetTagsError> {
        let tags: Vec<_> = tags.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let set = self.0.commands.call(move |turn| {
            let tags = tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            if are_configured { turn.node.set_configured_tags(tags) } else { turn.node.set_tags(turn.now, tags) }
        });
        set.map_err(SetTagsError::Command)?.map_err(SetTagsError::Tags)
    }

    /// Makes the node send with the cluster label `label`, and also accept datagrams with the label `also_accepted`.
    /// [`Node::set_cluster`](crate::Node::set_cluster) has the steps that change the label of a running cluster.
    ///
    /// # Errors
    /// [`Refusal::BadLabel`] if `label` has a control character. Other errors mean that an event loop does not accept
    /// or answer the request. Call this again then.
    pub fn set_cluster(&self, label: &str, also_accepted: Option<&str>) -> Result<(), CommandError> {
        if label.contains(char::is_control) {
            return Err(CommandError::Refused(Refusal::BadLabel));
        }
        // The lock also keeps two calls from reaching the event loops in different orders.
        let mut shown = self.0.shared.fixed.cluster.locked();
        let (cluster, also_accepted) = (ClusterKey::from_label(label), also_accepted.map(ClusterKey::from_label));
        self.command_all(move |turn| {
            turn.node.set_cluster(turn.now, cluster, also_accepted);
            Ok(())
        })?;
        label.clone_into(&mut shown);
        Ok(())
    }

    /// Changes the address that the node advertises, for example because the host has a new one. The node begins a new
    /// generation, as after a restart, and the other members see it come up at the new address; see
    /// [`Node::set_addr`](crate::Node::set_addr). The socket stays bound to the same address.
    ///
    /// # Errors
    /// When the address cannot be used, or the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn set_addr(&self, addr: SocketAddr) -> Result<(), SetAddrError> {
        vitals::check(addr, self.local_addr())?;
        let set = self.0.commands.call(move |turn| {
            let set = turn.node.set_addr(turn.now, addr);
            debug_assert!(set.is_ok(), "the address has been checked");
            turn.shared.advertised.set(turn.node.me().addr);
        });
        set.map_err(SetAddrError::Command)?;
        self.0.viewer.show_write();
        Ok(())
    }

    /// Replaces the encryption keys of the node. `sealing` also decides whether the node encrypts its datagrams, and
    /// whether it refuses unencrypted ones; see [`Node::set_sealing`](crate::Node::set_sealing).
    ///
    /// Keys that were [removed](crate::net::ClusterKeys::remove) from the cluster are left out. After a call of
    /// [`Handle::keyring`], the key in use stays first unless `sealing` begins with another key than the program has stored.
    ///
    /// # Errors
    /// When the node was started without keys, all of these were removed, or the event loop does not accept or answer
    /// the request.
    pub fn set_sealing(&self, sealing: Sealing) -> Result<(), SetSealingError> {
        let keys = self.0.keys.get().ok_or(SetSealingError::NoKeys)?;
        keys.replace(self, &sealing)
    }

    /// Returns the encryption key that the node has switched to by itself, after it missed a key rotation; see
    /// [`Node::adopted_key`](crate::Node::adopted_key).
    #[doc(hidden)]
    #[must_use]
    pub fn adopted_key(&self) -> Option<KeyId> {
        self.0.shared.vitals.adopted_key()
    }

    /// Returns the id of the encryption key that the node lacks, if it is locked out of its cluster; see
    /// [`Node::missing_key`](crate::Node::missing_key).
    #[doc(hidden)]
    #[must_use]
    pub fn missing_key(&self) -> Option<KeyId> {
        self.0.shared.vitals.missing_key()
    }

    /// Returns how many voters there are, and how many of them the node sees; see
    /// [`Node::seen_voters`](crate::Node::seen_voters). `None` if its parameters declare no voters. Takes no lock.
    #[doc(hidden)]
    #[must_use]
    pub fn seen_voters(&self) -> Option<SeenVoters> {
        self.0.shared.vitals.voters.load()
    }

    /// Changes how many voters there are, or which tag marks a member as a voter, while the node runs; see
    /// [`Node::set_voters`](crate::Node::set_voters).
    ///
    /// # Errors
    /// When the node refuses the voters, or the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn set_voters(&self, voters: Voters) -> Result<(), SetVotersError> {
        let new = voters.clone();
        let set = self.0.commands.call(move |turn| {
            let set = turn.node.set_voters(turn.now, &new);
            turn.shared.vitals.voters.store(turn.node);
            set
        });
        set.map_err(SetVotersError::Command)?.map_err(SetVotersError::Voters)?;
        self.locked_setup().voters = Some(voters);
        Ok(())
    }

    /// Returns the present settings of the node. This is for the crate `bruit-agent`.
    #[doc(hidden)]
    #[must_use]
    pub fn setup(&self) -> Setup {
        Setup { loops: 1 + self.0.rumor_loops().len(), ..self.locked_setup().clone() }
    }

    fn locked_setup(&self) -> MutexGuard<'_, Setup> {
        self.0.shared.fixed.setup.locked()
    }
}
