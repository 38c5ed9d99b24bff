//! The profiles that an agent can have: those of the library, and `realtime`.

use bruit::Profile;

/// The profile of an agent, which provides the defaults of its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentProfile {
    /// A profile of the library.
    Of(Profile),
    /// [`Profile::Lan`] with fast suspicion.
    Realtime,
}

impl AgentProfile {
    /// All profiles.
    pub const ALL: [Self; 4] =
        [Self::Of(Profile::Lan), Self::Of(Profile::Wan), Self::Of(Profile::Local), Self::Realtime];

    /// Returns the name by which a configuration selects the profile.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Of(profile) => profile.name(),
            Self::Realtime => "realtime",
        }
    }

    /// Returns the profile with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|profile| profile.name() == name)
    }

    /// Returns the profile of the library that has the parameters of the protocol.
    #[must_use]
    pub const fn base(self) -> Profile {
        match self {
            Self::Of(profile) => profile,
            Self::Realtime => Profile::Lan,
        }
    }
}

impl From<Profile> for AgentProfile {
    fn from(profile: Profile) -> Self {
        Self::Of(profile)
    }
}
