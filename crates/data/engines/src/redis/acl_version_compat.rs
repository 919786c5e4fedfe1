//! Adapts an access string to the ACL rules that one server version accepts.
//!
//! A server refuses its whole ACL file for one rule that it does not like: no user changes then, and it does not start again.
//! A user belongs to no engine version, so the API cannot refuse such rules. They are left out where they have no effect.

use crate::cache_installs::{RedisFlavour, RedisInstall, numbers};

/// A version above all real ones, for commands that Redis or Valkey never got.
const NEVER: [u32; 2] = [u32::MAX, 0];

/// Commands that Redis 7.0 lacks, with the first Redis and the first Valkey that have them.
const LATER: [(&[&str], [u32; 2], [u32; 2]); 9] = [
    (
        &[
            "client|no-touch",
            "client|setinfo",
            "cluster|myshardid",
            "waitaof",
        ],
        [7, 2],
        [7, 2],
    ),
    (
        &[
            "hexpire",
            "hexpireat",
            "hexpiretime",
            "hpersist",
            "hpexpire",
            "hpexpireat",
            "hpexpiretime",
            "hpttl",
            "httl",
        ],
        [7, 4],
        [9, 0],
    ),
    (&["cluster|slot-stats"], [8, 2], [8, 0]),
    (&["client|capa", "script|show"], NEVER, [8, 0]),
    (&["client|import-source", "commandlog"], NEVER, [8, 1]),
    (&["delifeq"], NEVER, [9, 0]),
    (&["hgetex", "hsetex"], [8, 0], [9, 0]),
    (&["hgetdel"], [8, 0], [9, 1]),
    (&["msetex"], [8, 4], [9, 1]),
];

/// The commands of AWS's category `@json`. A server has them only with a module.
#[rustfmt::skip]
pub const JSON_COMMANDS: &[&str] = &[
    "json.arrappend", "json.arrindex", "json.arrinsert", "json.arrlen", "json.arrpop", "json.arrtrim", "json.clear",
    "json.debug", "json.del", "json.forget", "json.get", "json.mget", "json.mset", "json.numincrby", "json.nummultby",
    "json.objkeys", "json.objlen", "json.resp", "json.set", "json.strappend", "json.strlen", "json.toggle", "json.type",
];

/// The ACL commands and categories that one server version knows.
#[derive(Clone, Copy)]
pub(super) struct SupportedAclCommands<'a> {
    pub(super) install: &'a RedisInstall,
    /// Whether the server was started with a JSON module. A module installed after its start does not count.
    pub(super) has_json: bool,
}

impl SupportedAclCommands<'_> {
    fn is_at_least(self, version: [u32; 2]) -> bool {
        numbers(&self.install.version).as_slice() >= version.as_slice()
    }

    /// Whether the Redis server lacks an ACL category or a command. A command may be followed by `|` and a subcommand.
    fn lacks(self, name: &str) -> bool {
        if name == "@json" || name.starts_with("json.") {
            return !self.has_json;
        }
        let is_named = |command: &str| name == command || name.split('|').next() == Some(command);
        LATER.iter().any(|(commands, redis, valkey)| {
            let since = match self.install.flavour {
                RedisFlavour::Redis => redis,
                RedisFlavour::Valkey => valkey,
            };
            commands.iter().copied().any(is_named) && !self.is_at_least(*since)
        })
    }
}

/// Translates an access string into ACL rules that this server accepts, without passwords. Appends `restricted` to the user's
/// rules and to each selector.
pub(super) fn rules_for(
    server: SupportedAclCommands<'_>,
    access: &str,
    restricted: &str,
) -> String {
    let mut user = AclRuleSet::default();
    let mut selector = None::<AclRuleSet>;
    for mut word in access.split_whitespace() {
        if let Some(rest) = word.strip_prefix('(').filter(|_| selector.is_none()) {
            (word, selector) = (rest, Some(AclRuleSet::default()));
        }
        let Some(open) = &mut selector else {
            user.add(server, word);
            continue;
        };
        let last = word.strip_suffix(')');
        match last.unwrap_or(word) {
            // Drop the payload sanitization flags, which are valid on a user but not inside a selector.
            rule if rule.ends_with("sanitize-payload") && rule.starts_with('s') => {}
            // Escape a pattern's trailing `)`, which the server would read as the end of the selector.
            rule if rule.ends_with(')') => {
                open.add(server, &format!("{}[)]", &rule[..rule.len() - 1]))
            }
            rule => open.add(server, rule),
        }
        if let Some(closed) = selector.take_if(|_| last.is_some()) {
            user.rules.push(format!("({})", closed.end(restricted)));
        }
    }
    user.end(restricted)
}

/// The ACL rules of a user, or of one of its selectors.
#[derive(Default)]
struct AclRuleSet {
    rules: Vec<String>,
    has_all_keys: bool,
    /// Whether the ACL rules allow all Pub/Sub channels. None until a rule names channels: `acl-pubsub-default` then decides.
    has_all_channels: Option<bool>,
}

impl AclRuleSet {
    /// Adds an ACL rule, unless it concerns passwords or the server would refuse it, such as a pattern after one that matches
    /// everything.
    fn add(&mut self, server: SupportedAclCommands<'_>, rule: &str) {
        match rule.to_lowercase().as_str() {
            "" | "nopass" | "resetpass" | "reset" => return,
            secret if secret.starts_with(['>', '<', '#', '!']) => return,
            "~*" | "allkeys" => self.has_all_keys = true,
            "resetkeys" => self.has_all_keys = false,
            keys if keys.starts_with(['~', '%']) && self.has_all_keys => return,
            "&*" | "allchannels" => self.has_all_channels = Some(true),
            "resetchannels" => self.has_all_channels = Some(false),
            channels if channels.starts_with('&') => match self.has_all_channels {
                Some(true) => return,
                Some(false) => {}
                None => self.add(server, "resetchannels"),
            },
            other if other.starts_with(['+', '-']) => {
                let (sign, name) = other.split_at(1);
                if server.lacks(name) {
                    return;
                }
                // Before version 8 the JSON module has no ACL category of its own.
                if name == "@json" && !server.is_at_least([8, 0]) {
                    let each = JSON_COMMANDS.iter().map(|name| format!("{sign}{name}"));
                    return self.rules.extend(each);
                }
            }
            _ => {}
        }
        self.rules.push(rule.to_owned());
    }

    fn end(mut self, restricted: &str) -> String {
        self.rules.push(restricted.to_owned());
        self.rules.join(" ")
    }
}
