//! Accounts and their permissions: the ACL file of a server.
//!
//! Invariants
//! - The ACL file holds no passwords, only their SHA-256 digests.
//! - No client may change configuration, replication or accounts, whatever its access string says.

use std::fmt::Write;

use sha2::{Digest, Sha256};

use super::acl_version_compat::{SupportedAclCommands, rules_for};
use super::{AGENT_ACCOUNT, REPLICA_ACCOUNT, SENTINEL_ACCOUNT};
use crate::cache_installs::{RedisFlavour, RedisInstall, numbers};

/// Commands that ElastiCache keeps from clients, as they would change configuration, replication or accounts behind the service's
/// back ("Restricted commands" in AWS's user guide). These rules come last for each user and each selector, so they override all
/// others.
const RESTRICTED: &str = "-acl|deluser -acl|load -acl|save -acl|setuser -bgrewriteaof -bgsave -config -debug -failover \
    -migrate -module -psync -replconf -replicaof -save -shutdown -slaveof -sync -cluster|addslots \
    -cluster|addslotsrange -cluster|bumpepoch -cluster|delslots -cluster|delslotsrange -cluster|failover \
    -cluster|flushslots -cluster|forget -cluster|meet -cluster|replicate -cluster|reset -cluster|saveconfig \
    -cluster|set-config-epoch -cluster|setslot";

/// Further commands that clients may not run in later versions, because they migrate hash slots. They are listed by version, since
/// a server refuses names that it does not know.
const RESTRICTED_SINCE: [(RedisFlavour, [u32; 2], &str); 2] = [
    (
        RedisFlavour::Redis,
        [8, 4],
        " -cluster|migration -cluster|syncslots",
    ),
    (
        RedisFlavour::Valkey,
        [9, 0],
        " -cluster|cancelslotmigrations -cluster|migrateslots -cluster|syncslots",
    ),
];

/// The permissions that Redis's documentation lists for Sentinel, but for PUBLISH: clients that subscribe to `*` would see
/// Sentinel's messages.
const SENTINEL_PERMISSIONS: &str = "allchannels +multi +slaveof +replicaof +ping +exec +subscribe +config|rewrite +role \
    +info +client|setname +client|kill +script|kill";

/// An ACL user that clients log in as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAclUser {
    /// The name that AUTH takes.
    pub name: String,
    /// The user's permissions, in Redis's ACL language, without passwords.
    pub access: String,
    /// SHA-256 digests of the user's passwords, in hexadecimal.
    pub password_digests: Vec<String>,
    /// Whether the user logs in without a password.
    pub no_password: bool,
}

/// The ACL users of a Redis server. The user `default` is disabled unless it is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisAclUsers {
    /// The password of Quorate's internal Redis accounts: those of the node, of replicas and of Sentinels.
    pub inner_password: String,
    /// The ACL users that applications log in as.
    pub users: Vec<ClientAclUser>,
    /// Commands that no user may run, besides those that the service keeps for itself.
    pub blocked: Vec<String>,
}

impl RedisAclUsers {
    /// Renders the ACL file for this server version. `has_json`: the server runs with a JSON module.
    #[must_use]
    pub(crate) fn file(&self, install: &RedisInstall, has_json: bool) -> String {
        let server = SupportedAclCommands { install, has_json };
        let digest = digest_of(&self.inner_password);
        let mut restricted = restricted(install);
        restricted.extend(self.blocked.iter().map(|command| format!(" -{command}")));
        let mut file = String::new();
        let mut line = |name: &str, rest: &str| {
            // Writing to a string cannot fail.
            let _ = writeln!(file, "user {name} reset {rest}");
        };
        line(AGENT_ACCOUNT, &format!("on #{digest} ~* &* +@all"));
        line(
            REPLICA_ACCOUNT,
            &format!("on #{digest} +psync +replconf +ping"),
        );
        line(
            SENTINEL_ACCOUNT,
            &format!("on #{digest} {SENTINEL_PERMISSIONS}"),
        );
        if !self.users.iter().any(|user| user.name == "default") {
            line("default", "off");
        }
        for user in &self.users {
            let mut permissions = String::from("on ");
            if user.no_password {
                permissions.push_str("nopass ");
            }
            for digest in &user.password_digests {
                let _ = write!(permissions, "#{digest} ");
            }
            permissions.push_str(&rules_for(server, &user.access, &restricted));
            line(&user.name, &permissions);
        }
        file
    }
}

/// The ACL rules that deny restricted commands to clients, for this server version.
fn restricted(install: &RedisInstall) -> String {
    let mut all = RESTRICTED.to_owned();
    for (flavour, since, commands) in RESTRICTED_SINCE {
        if install.flavour == flavour && numbers(&install.version).as_slice() >= since.as_slice() {
            all.push_str(commands);
        }
    }
    all
}

/// SHA-256 in hexadecimal digits, as ACL files have it.
pub(crate) fn digest_of(password: &str) -> String {
    hex::encode(Sha256::digest(password.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn install(flavour: RedisFlavour, version: &str) -> RedisInstall {
        RedisInstall {
            flavour,
            version: version.to_owned(),
            program: "/usr/bin/redis-server".into(),
            place: Default::default(),
        }
    }

    fn file(inner_password: &str, user: ClientAclUser) -> String {
        let accounts = RedisAclUsers {
            blocked: Vec::new(),
            inner_password: inner_password.to_owned(),
            users: vec![user],
        };
        accounts.file(&install(RedisFlavour::Redis, "7.0.15"), false)
    }

    fn bare(install: &RedisInstall) -> SupportedAclCommands<'_> {
        SupportedAclCommands {
            install,
            has_json: false,
        }
    }

    #[test]
    fn json_rules_reach_only_a_server_with_the_module() {
        let rules = |version, has_json| {
            let install = &install(RedisFlavour::Redis, version);
            rules_for(
                SupportedAclCommands { install, has_json },
                "-@JSON +json.get",
                "-x",
            )
        };
        assert_eq!(rules("8.0.2", false), "-x");
        assert_eq!(rules("8.0.2", true), "-@JSON +json.get -x");
        assert!(rules("7.2.5", true).ends_with("-json.toggle -json.type +json.get -x"));
    }

    #[test]
    fn an_acl_file_has_no_password_and_keeps_default_out() {
        let user = ClientAclUser {
            name: String::from("app"),
            access: String::from("~app:* +@all"),
            password_digests: vec![digest_of("client secret")],
            no_password: false,
        };
        let file = file("inner secret", user);
        assert!(!file.contains("secret"), "{file}");
        assert!(file.contains("user default reset off\n"));
        assert!(file.contains("user app reset on #"));
    }

    #[test]
    fn an_open_group_lets_default_in_and_inner_accounts_keep_their_password() {
        let open = ClientAclUser {
            name: String::from("default"),
            access: String::from("~* &* +@all"),
            password_digests: Vec::new(),
            no_password: true,
        };
        let file = file("inner", open);
        let inner = file.lines().filter(|l| !l.starts_with("user default"));
        assert!(inner.clone().count() == 3 && inner.clone().all(|l| l.contains(" #")));
        assert!(!inner.clone().any(|l| l.contains("nopass")));
    }

    #[test]
    fn no_word_of_an_access_string_gives_a_restricted_right_or_a_password() {
        let restricted = rules_for(
            bare(&install(RedisFlavour::Redis, "7.0.15")),
            "on >hunter2 nopass reset +@all ~* (+@all ~x:*) +config",
            RESTRICTED,
        );
        assert!(restricted.ends_with("-cluster|setslot"), "{restricted}");
        assert!(!restricted.contains("hunter2") && !restricted.contains("nopass"));
        let selector = &restricted[restricted.find('(').unwrap()..=restricted.find(')').unwrap()];
        assert!(selector.starts_with("(+@all ~x:* -acl|deluser"));
        assert!(selector.ends_with("-cluster|setslot)"));
    }

    #[test]
    fn rules_that_a_server_would_refuse_are_left_out_or_rewritten() {
        let rules =
            |flavour, version, access| rules_for(bare(&install(flavour, version)), access, "-x");
        for (access, kept) in [
            ("+@read +CLIENT|SETINFO -waitaof +hexpire|k", "+@read -x"),
            ("~* ~a %R~b resetkeys ~c", "~* resetkeys ~c -x"),
            ("allchannels &a", "allchannels -x"),
            ("&a &b", "resetchannels &a &b -x"),
            (
                "~* (~a &b sanitize-payload) ~c",
                "~* (~a resetchannels &b -x) -x",
            ),
            ("~a(b) ( ~(c)) +get", "~a(b) (~(c[)] -x) +get -x"),
        ] {
            assert_eq!(rules(RedisFlavour::Redis, "7.0.15", access), kept);
        }
        let later = "+client|setinfo +hexpire +client|capa";
        assert_eq!(
            rules(RedisFlavour::Redis, "8.0.2", later),
            "+client|setinfo +hexpire -x"
        );
        assert_eq!(
            rules(RedisFlavour::Valkey, "8.1.1", later),
            "+client|setinfo +client|capa -x"
        );
    }

    #[test]
    fn what_later_versions_can_do_to_a_cluster_is_closed_where_they_know_it() {
        for (flavour, version, closed) in [
            (RedisFlavour::Redis, "8.2.1", false),
            (RedisFlavour::Redis, "8.4.0", true),
            (RedisFlavour::Valkey, "8.1.4", false),
            (RedisFlavour::Valkey, "9.0.0", true),
        ] {
            let restricted = restricted(&install(flavour, version));
            assert_eq!(
                restricted.contains("-cluster|syncslots"),
                closed,
                "{version}"
            );
        }
    }
}
