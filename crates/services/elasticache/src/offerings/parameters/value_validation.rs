//! Validates the values of cache parameters, and describes the allowed ones.

use crate::offerings::acl_commands::blocked_commands;
use crate::offerings::parameters::{
    CacheParameterValueType, ParameterChangeType, ParameterDefinition,
};

impl ParameterDefinition {
    /// Validates a value that a user sets for this cache parameter.
    ///
    /// # Errors
    /// A message that says which values are allowed, or that the parameter cannot be modified.
    pub fn check(&self, value: &str) -> Result<(), String> {
        if !self.modifiable {
            return Err(format!(
                "The parameter {} cannot be modified: the cache's configuration determines its value.",
                self.name
            ));
        }
        if self.kind.takes(value) {
            return Ok(());
        }
        Err(format!(
            "The value '{value}' of parameter {} is invalid. Allowed values are: {}",
            self.name,
            self.allowed()
        ))
    }

    /// The cache parameter's `AllowedValues`, as the API reports them.
    #[must_use]
    pub fn allowed(&self) -> String {
        match self.kind {
            CacheParameterValueType::YesNo => String::from("yes,no"),
            CacheParameterValueType::Bit => String::from("0,1"),
            CacheParameterValueType::Integer(first, last) => format!("{first}-{last}"),
            CacheParameterValueType::ZeroOr(first, last) => format!("0,{first}-{last}"),
            CacheParameterValueType::Factor => String::from("1.01-10.0"),
            CacheParameterValueType::Words(words) => words.join(","),
            CacheParameterValueType::Letters(letters) => format!("any of the letters {letters}"),
            CacheParameterValueType::Blocked => String::from(
                "commands of Redis 6.0, each followed by the word blocked; other new names are not offered",
            ),
            CacheParameterValueType::Owned => String::new(),
        }
    }

    /// `DataType`.
    #[must_use]
    pub fn data_type(&self) -> &'static str {
        match self.kind {
            CacheParameterValueType::Bit => "boolean",
            CacheParameterValueType::Integer(..) | CacheParameterValueType::ZeroOr(..) => "integer",
            CacheParameterValueType::Factor => "float",
            _ => "string",
        }
    }
}

impl CacheParameterValueType {
    fn takes(self, value: &str) -> bool {
        let number = || {
            let digits = value.strip_prefix('-').unwrap_or(value);
            let plain = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
            value.parse::<i64>().ok().filter(|_| plain)
        };
        match self {
            CacheParameterValueType::YesNo => matches!(value, "yes" | "no"),
            CacheParameterValueType::Bit => matches!(value, "0" | "1"),
            CacheParameterValueType::Integer(first, last) => {
                number().is_some_and(|n| (first..=last).contains(&n))
            }
            CacheParameterValueType::ZeroOr(first, last) => {
                number().is_some_and(|n| n == 0 || (first..=last).contains(&n))
            }
            CacheParameterValueType::Factor => value
                .parse::<f64>()
                .is_ok_and(|factor| (1.01..=10.0).contains(&factor)),
            CacheParameterValueType::Words(words) => words.contains(&value),
            CacheParameterValueType::Letters(letters) => {
                let mut seen = Vec::new();
                value.chars().all(|c| {
                    let fits = letters.contains(c) && !seen.contains(&c);
                    seen.push(c);
                    fits
                })
            }
            CacheParameterValueType::Blocked => blocked_commands(value).is_some(),
            CacheParameterValueType::Owned => false,
        }
    }
}

impl ParameterChangeType {
    /// The parameter's `ChangeType`, as AWS's API spells it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            ParameterChangeType::Immediate => "immediate",
            ParameterChangeType::RequiresReboot => "requires-reboot",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::offerings::find_parameter;

    #[test]
    fn values_are_held_against_the_parameter() {
        for (name, value, fits) in [
            ("maxmemory-policy", "allkeys-lru", true),
            ("maxmemory-policy", "sometimes", false),
            ("timeout", "0", true),
            ("timeout", "5", false),
            ("timeout", "20", true),
            ("timeout", "+20", false),
            ("notify-keyspace-events", "", true),
            ("notify-keyspace-events", "KEA", true),
            ("notify-keyspace-events", "KK", false),
            ("notify-keyspace-events", "K\nsave 1 1", false),
            ("activedefrag", "maybe", false),
            ("reserved-memory-percent", "101", false),
            ("maxmemory", "1", false),
            ("cluster-enabled", "yes", true),
            ("rename-commands", "FLUSHALL blocked keys blocked", true),
            ("rename-commands", "flushall wipe", false),
            ("rename-commands", "hexpire blocked", false),
            ("rename-commands", "keys", false),
        ] {
            let parameter = find_parameter("redis7", name).unwrap();
            assert_eq!(parameter.check(value).is_ok(), fits, "{name} = {value}");
        }
        let factor = find_parameter("memcached1.6", "chunk_size_growth_factor").unwrap();
        assert!(factor.check("1.25").is_ok() && factor.check("NaN").is_err());
    }
}
