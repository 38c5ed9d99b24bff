//! Protocol parameters on a command line. They have the same names as in the configuration, as in `fanout=3`.

use bruit::{Config, Profile};

use super::{KEYS, Key, Settings, key_value, nearest};

/// The prefix of the protocol's parameters in the configuration.
const TABLE: &str = "protocol.";

/// A parameter of the protocol and its value, such as `fanout=3`. The value has been parsed successfully.
#[derive(Clone, Debug)]
pub struct Parameter {
    key: &'static Key,
    value: String,
}

impl Parameter {
    /// Parses `NAME=VALUE`. The name may begin with `protocol.`, as in the configuration.
    ///
    /// # Errors
    /// A message for people that says what is wrong. If the name is unknown, it suggests the nearest one.
    pub fn read(text: &str) -> Result<Self, String> {
        let (name, value) = key_value(text)?;
        let name = name.strip_prefix(TABLE).unwrap_or(&name);
        let named = |key: &&Key| key.path.strip_prefix(TABLE) == Some(name);
        let Some(key) = KEYS.iter().find(named) else {
            let near = nearest(name, KEYS.iter().filter_map(|key| key.path.strip_prefix(TABLE)));
            let advice = near.map_or_else(String::new, |near| format!("; the nearest is `{near}`"));
            return Err(format!("there is no parameter `{name}`{advice}"));
        };
        (key.from_text)(&mut Settings::of(Profile::Lan), &value).map_err(|wrong| format!("{}: {wrong}", key.path))?;
        Ok(Self { key, value })
    }

    /// Sets the parameter in `config`.
    pub fn apply(&self, config: &mut Config) {
        let mut settings = Settings { protocol: config.clone(), ..Settings::of(Profile::Lan) };
        (self.key.from_text)(&mut settings, &self.value).expect("it could be read before");
        *config = settings.protocol;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_read_like_configuration_keys() {
        let mut config = Config::new(Profile::Wan);
        for text in ["fanout=7", "protocol.probe_interval=350ms"] {
            Parameter::read(text).expect("it is one").apply(&mut config);
        }
        let expected =
            Config { fanout: 7, probe_interval: std::time::Duration::from_millis(350), ..Config::new(Profile::Wan) };
        assert_eq!(config, expected);
    }

    #[test]
    fn invalid_parameters_are_explained() {
        let refusal = |text| Parameter::read(text).expect_err("it is none");
        assert_eq!(refusal("fanuot=7"), "there is no parameter `fanuot`; the nearest is `fanout`");
        assert!(refusal("limits.members=7").starts_with("there is no parameter"));
        assert!(refusal("fanout").contains("key=value"));
        assert!(refusal("fanout=many").starts_with("protocol.fanout: "));
    }
}
