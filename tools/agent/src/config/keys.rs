//! The table of all configuration keys: the path of each, its type, and how it is set and shown.

use toml::de::DeValue;

use super::Settings;
use super::values::Setting;

/// One key of the configuration.
#[derive(Debug)]
pub struct Key {
    /// The key's path in the configuration file: `table.key`, or just `key` if it belongs to no table.
    pub path: &'static str,
    /// The expected type of the value, in words.
    pub kind: &'static str,
    /// Sets this key in the settings to a value from the text of an environment variable.
    pub from_text: fn(&mut Settings, &str) -> Result<(), String>,
    /// Sets this key in the settings to a value from the configuration file.
    pub from_toml: fn(&mut Settings, &DeValue<'_>) -> Result<(), String>,
    /// Returns the value that this key has in the settings, as text.
    pub show: fn(&Settings) -> String,
}

impl Key {
    /// Returns the name of the environment variable that sets this key.
    pub fn variable(&self) -> String {
        format!("BRUIT_{}", self.path.to_uppercase().replace('.', "_"))
    }
}

/// Returns the description of the type of a field in [`Settings`]. The compiler infers the type from the function that
/// reads the field.
const fn kind_of<T: Setting>(_: fn(&Settings) -> &T) -> &'static str {
    T::KIND
}

macro_rules! key {
    ($path:expr, $($field:ident).+) => {
        Key {
            path: $path,
            kind: kind_of(|s| &s.$($field).+),
            from_text: |s, text| Setting::from_text(text).map(|value| s.$($field).+ = value),
            from_toml: |s, value| Setting::from_toml(value).map(|value| s.$($field).+ = value),
            show: |s| s.$($field).+.show(),
        }
    };
}

macro_rules! keys {
    (top: $($top:ident)+; protocol: $($protocol:ident)+; limits: $($limit:ident)+; net: $($net:ident)+;
        zones: $($zone:ident)+;) => {
        /// All keys, in the order in which they are shown.
        pub const KEYS: &[Key] = &[
            $(key!(stringify!($top), $top),)+
            $(key!(concat!("protocol.", stringify!($protocol)), protocol.$protocol),)+
            $(key!(concat!("limits.", stringify!($limit)), limits.$limit),)+
            $(key!(concat!("net.", stringify!($net)), net.$net),)+
            $(key!(concat!("zones.", stringify!($zone)), zones.$zone),)+
        ];

        /// Checks at compile time that every field of these structs can be set by a configuration key.
        const _: fn(Settings) = |Settings { $($top: _,)+ protocol, limits, net, zones }| {
            let bruit::Config { $($protocol: _,)+ } = protocol;
            let bruit::Limits { $($limit: _,)+ } = limits;
            // `bind` is a key at the top of the file, not in the table `net`.
            let bruit::net::Options { bind: _, $($net: _,)+ } = net;
            let super::ZoneSettings { $($zone: _,)+ } = zones;
        };
    };
}

keys! {
    top: name bind advertise join cluster zone tags profile control http on_event log_format leave_timeout leave_delay
        leave_on_term join_delay join_once voters voter_tag minority_writes fence_ttl key_file unsealed accept_unsealed
        send_unsealed accept_cluster data_dir in_memory loops pin_loops fast_suspicion fast_interval fast_silence
        realtime_priority lock_memory subscriber_buffer http_values http_local_page dscp;
    protocol: probe_interval helpers direct_pings helper_rounds helper_nacks ack_floor ack_prior ack_ceiling
        pause_to_forgive suspect_first suspicion_factor confirmations accusers volunteers loud_suspicions buddy any_proof
        health_max lag_tolerance lag_grace kernel_evidence gossip_interval fanout expected_loss_permille one_miss_in sends
        gossip_phase quiet_after rumor_rule rumor_digests rumor_retention rumor_start tombstone_retention state_mode claims_per_second
        eager_per_second strangers_per_second repair_per_second datagrams_per_second bytes_per_second down_retention
        revive_interval hello_interval cold_start_wait conflict_wait max_datagram;
    limits: members profile_bytes text_bytes suspects probes relays outbox events seeds book
        origins rumor_window rumors rumor_bytes rumor_payload topics state_owners state_keys state_bytes state_value averages
        watches;
    net: recv_buffer send_buffer spin batch mmsg events commands changes rumors publications;
    zones: interval fanout bytes_per_second down_after links;
}
