//! The configuration that a member's engine should have: settings and accounts, as the record says them.

use std::collections::BTreeMap;

use quorate_base::Revision;
use quorate_control::{CatalogError, View};
use quorate_engines::redis::{ClientAclUser, RedisAclUsers};

use crate::agent::proxy_checked_logins::{digest, iam_password};
use crate::decide::memory_fit::resharding_limit;
use crate::model::{
    Cache, ClientAuth, InstalledCacheVersion, ParameterGroup, TokenHash, User, UserGroup,
};
use crate::offerings::{ConfigDirective, effective_parameters, find_node_type};
use crate::offerings::{blocked_commands, parameters_without_effect, serverless_parameters};

/// The permissions of the user `default` where no others are set.
const EVERYTHING: &str = "~* &* +@all";
const INPUT_LIMITS: [&str; 2] = ["client-query-buffer-limit", "proto-max-bulk-len"];
const MOVED_KEY_BYTES_MAX: u64 = 1 << 40;

/// The settings of a cache's parameter group.
pub(crate) fn group_settings(
    view: &View,
    cache: &Cache,
) -> Result<BTreeMap<String, String>, CatalogError> {
    let group = view.read::<ParameterGroup>(&cache.settings.parameter_group)?;
    Ok(group.map(|group| group.record.settings).unwrap_or_default())
}

/// The engine configuration directives of a cache whose parameter group has these settings.
pub(crate) fn directives(cache: &Cache, set: &BTreeMap<String, String>) -> Vec<ConfigDirective> {
    if cache.settings.is_serverless() {
        return serverless_parameters(&engine_of(cache));
    }
    let node_type = find_node_type(&cache.settings.node_type);
    let mut directives = node_type.map_or_else(Vec::new, |node_type| {
        effective_parameters(
            &engine_of(cache),
            node_type,
            cache.settings.cluster_mode,
            set,
        )
    });
    let mut shards = cache.topology.shards.values();
    if shards.any(|shard| shard.slots_wanted.is_some()) {
        for limit in &mut directives {
            if INPUT_LIMITS.contains(&limit.name.as_str()) {
                // A key moves in one command, which may be larger than any that clients may send.
                limit.value = MOVED_KEY_BYTES_MAX.to_string();
            } else if let ("maxmemory", Ok(bytes)) = (limit.name.as_str(), limit.value.parse()) {
                limit.value = resharding_limit(cache, bytes).to_string();
            }
        }
    }
    directives
}

/// The parameter group's settings that the cache's engines ignore, with the reasons.
pub(crate) fn without_effect(
    cache: &Cache,
    set: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    parameters_without_effect(&engine_of(cache), set)
}

fn engine_of(cache: &Cache) -> InstalledCacheVersion {
    InstalledCacheVersion {
        engine: cache.settings.engine,
        version: cache.settings.engine_version.clone(),
    }
}

/// The newest revision among a cache's user group and its users.
pub(crate) fn users_revision(view: &View, cache: &Cache) -> Result<Option<Revision>, CatalogError> {
    let ClientAuth::Users(groups) = &cache.settings.auth else {
        return Ok(None);
    };
    let mut newest = None;
    for group in groups {
        let group = view.read::<UserGroup>(group)?;
        for id in group.iter().flat_map(|group| &group.record.users) {
            newest = newest.max(view.read::<User>(id)?.map(|user| user.revision));
        }
        newest = newest.max(group.map(|group| group.revision));
    }
    Ok(newest)
}

/// Reads the catalog records of the users in a cache's user group.
pub(crate) fn users(view: &View, cache: &Cache) -> Result<Vec<User>, CatalogError> {
    let ids = user_ids(view, cache)?.into_iter();
    let stored = ids.filter_map(|id| view.read::<User>(&id).transpose());
    stored.map(|user| Ok(user?.record)).collect()
}

fn user_ids(view: &View, cache: &Cache) -> Result<Vec<String>, CatalogError> {
    let mut ids = Vec::new();
    if let ClientAuth::Users(groups) = &cache.settings.auth {
        for group in groups {
            let group = view.read::<UserGroup>(group)?;
            ids.extend(group.into_iter().flat_map(|group| group.record.users));
        }
    }
    Ok(ids)
}

/// The accounts that may log in to a cache's engines.
pub(crate) fn accounts(view: &View, cache: &Cache) -> Result<RedisAclUsers, CatalogError> {
    let default = |digests: &[TokenHash]| ClientAclUser {
        name: String::from("default"),
        access: EVERYTHING.to_owned(),
        password_digests: digests.iter().map(|hash| hash.0.clone()).collect(),
        no_password: digests.is_empty(),
    };
    let users = match &cache.settings.auth {
        ClientAuth::None
        | ClientAuth::Token {
            is_optional: true, ..
        } => vec![default(&[])],
        ClientAuth::Token { accepted, .. } => vec![default(accepted)],
        ClientAuth::Users(_) => {
            let mut users: Vec<ClientAclUser> = Vec::new();
            for id in user_ids(view, cache)? {
                let user = match view.read::<User>(&id)? {
                    Some(user) => client_user(user.record, &cache.inner_password),
                    None if id == "default" => default(&[]),
                    None => continue,
                };
                if !users.iter().any(|known| known.name == user.name) {
                    users.push(user);
                }
            }
            users
        }
    };
    let renamed = group_settings(view, cache)?.remove("rename-commands");
    Ok(RedisAclUsers {
        blocked: renamed
            .as_deref()
            .and_then(blocked_commands)
            .unwrap_or_default(),
        inner_password: cache.inner_password.clone(),
        users,
    })
}

fn client_user(user: User, inner_password: &str) -> ClientAclUser {
    let own = user.passwords.into_iter().map(|hash| hash.0);
    let inner = digest(iam_password(inner_password, &user.name).as_bytes());
    ClientAclUser {
        name: user.name,
        access: user.access_string,
        password_digests: own.chain(user.by_iam.then_some(inner)).collect(),
        no_password: user.no_password,
    }
}
