//! Derives the settings of an agent from a node that a program has started, so that tools can describe and compare them.

use bruit::internals::net::Setup;
use bruit::net::{Handle, Loops};
use bruit::{Profile, ZoneLink};

use super::{AgentProfile, Setting as _, Settings, ZoneSettings, compared, compared_defaults};

impl Settings {
    /// Returns the settings with which an agent would run this node. The profile is the one that needs the fewest changes.
    #[must_use]
    pub fn of_node(node: &Handle) -> Self {
        let (info, setup) = (node.info(), node.setup());
        let fast = setup.fast_suspicion.unwrap_or_default();
        let mut settings = Self {
            name: info.name.to_string(),
            bind: info.local_addr,
            advertise: Some(info.addr),
            cluster: info.cluster,
            zone: info.zone,
            voters: setup.voters.as_ref().map(bruit::Voters::count),
            voter_tag: setup.voter_tag().map(|(key, value)| format!("{key}={value}")),
            fence_ttl: setup.fence_ttl,
            loops: Loops::new(setup.loops).unwrap_or(Loops::ONE),
            fast_suspicion: setup.fast_suspicion.is_some(),
            fast_interval: fast.interval,
            fast_silence: fast.silence,
            zones: zones(&setup),
            protocol: setup.config,
            limits: setup.limits,
            net: setup.options,
            ..Self::of(Profile::Lan)
        };
        let own = compared(&settings);
        let changes = |profile: &Profile| {
            compared_defaults(*profile).iter().filter(|(key, value)| *key != "profile" && own[*key] != **value).count()
        };
        settings.profile = match Profile::ALL.into_iter().min_by_key(changes).unwrap_or(Profile::Lan) {
            Profile::Lan if settings.fast_suspicion => AgentProfile::Realtime,
            profile @ (Profile::Lan | Profile::Wan | Profile::Local) => profile.into(),
        };
        settings
    }
}

fn zones(setup: &Setup) -> ZoneSettings {
    // No pair has a zone without a name.
    let every = setup.zone_links.between("", "");
    let differences = |link: &ZoneLink| -> String {
        let values = |link: &ZoneLink| [link.interval.show(), link.fanout.show(), link.bytes_per_second.show()];
        let all = ["interval", "fanout", "bytes_per_second"].into_iter().zip(values(link)).zip(values(&every));
        let differing = all.filter(|((_, value), usual)| value != usual);
        differing.map(|((key, value), _)| format!(" {key}={}", value.replace(' ', ""))).collect()
    };
    ZoneSettings {
        interval: every.interval,
        fanout: every.fanout,
        bytes_per_second: every.bytes_per_second,
        down_after: setup.zone_links.down_after(),
        links: setup.zone_pairs().iter().map(|(a, b, link)| format!("{a} {b}{}", differences(link))).collect(),
    }
}
