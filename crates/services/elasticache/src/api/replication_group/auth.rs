//! Authentication of a replication group's clients: none, an AUTH token, or a user group.

use quorate_base::UnixMillis;

use crate::api::engines::AvailableEngines;
use crate::api::{RequestContext, Result, invalid, refused, user, validation};
use crate::model::{CacheEngine, CacheSettings, ClientAuth, TokenHash};

/// The maximum number of AUTH tokens that a cache accepts at once, during a rotation.
const TOKENS_MAX: usize = 2;

/// Parses the client authentication that a request for a new replication group asks for: none, an AUTH token, or user groups.
pub(super) async fn of_new(
    context: &RequestContext<'_>,
    engine: CacheEngine,
    encrypted: bool,
) -> Result<ClientAuth> {
    let token = context.params.text("AuthToken");
    let groups = context.params.list("UserGroupIds", "member");
    if token.is_some() && !groups.is_empty() {
        return refused("AuthToken and UserGroupIds cannot both be specified.");
    }
    if (token.is_some() || !groups.is_empty()) && !encrypted {
        return refused(
            "The AUTH token and user groups are only supported when TransitEncryptionEnabled is set to true.",
        );
    }
    if let Some(token) = token {
        return Ok(ClientAuth::Token {
            accepted: vec![validation::secret("AuthToken", token)?],
            changed_at: UnixMillis::now(),
            is_optional: false,
        });
    }
    if groups.is_empty() {
        return Ok(ClientAuth::None);
    }
    Ok(ClientAuth::Users(
        check_groups(context, engine, groups).await?,
    ))
}

/// Applies a modify request's changes to authentication.
pub(super) async fn change(
    context: &RequestContext<'_>,
    settings: &mut CacheSettings,
) -> Result<()> {
    let params = &context.params;
    let strategy = params.text("AuthTokenUpdateStrategy");
    let token = params.text("AuthToken");
    let add = params.list("UserGroupIdsToAdd", "member");
    // Process removals first, so that one request can switch from user groups to an AUTH token.
    remove_groups(context, settings)?;
    match (strategy, token) {
        (None, None) => {}
        (Some("DELETE"), _) if add.is_empty() => {
            return refused(
                "AuthTokenUpdateStrategy DELETE is allowed only when changing to user groups: give UserGroupIdsToAdd too.",
            );
        }
        (Some("DELETE"), _) => delete_token(settings)?,
        (_, Some(_)) if !add.is_empty() => {
            return refused("AuthToken and UserGroupIdsToAdd cannot both be specified.");
        }
        (Some("SET" | "ROTATE") | None, Some(token)) => {
            let token = validation::secret("AuthToken", token)?;
            let rotate = strategy != Some("SET");
            if rotate && settings.auth == ClientAuth::None {
                AvailableEngines::read(context).await?.check_fronts()?;
            }
            set_token(settings, token, rotate)?;
        }
        (Some("SET" | "ROTATE"), None) => {
            return refused("AuthTokenUpdateStrategy needs an AuthToken.");
        }
        (Some(other), _) => {
            return invalid(format!(
                "Invalid value '{other}' for AuthTokenUpdateStrategy. Valid values are: SET, ROTATE, DELETE."
            ));
        }
    }
    add_groups(context, settings, add).await
}

fn set_token(settings: &mut CacheSettings, token: TokenHash, rotate: bool) -> Result<()> {
    if !settings.transit_encryption {
        return refused(
            "The AUTH token is only supported when encryption-in-transit is enabled for the group.",
        );
    }
    let mut accepted = vec![token];
    match &settings.auth {
        ClientAuth::Token { accepted: old, .. } if rotate => {
            let others = old.iter().filter(|old| **old != accepted[0]);
            let others: Vec<TokenHash> = others.cloned().collect();
            accepted.extend(others);
            accepted.truncate(TOKENS_MAX);
        }
        ClientAuth::Users(_) => {
            return refused("The group has user groups: remove them with RemoveUserGroups first.");
        }
        ClientAuth::Token { .. } | ClientAuth::None => {}
    }
    settings.auth = ClientAuth::Token {
        accepted,
        changed_at: UnixMillis::now(),
        // When rotation adds the first token, logins without a token stay valid until the next change.
        is_optional: rotate && settings.auth == ClientAuth::None,
    };
    Ok(())
}

fn delete_token(settings: &mut CacheSettings) -> Result<()> {
    match settings.auth {
        ClientAuth::Token { .. } => {
            settings.auth = ClientAuth::None;
            Ok(())
        }
        ClientAuth::None | ClientAuth::Users(_) => {
            refused("The group has no AUTH token to delete.")
        }
    }
}

/// Detaches the requested user groups. An AUTH token is unaffected; a cache that loses its last user group needs no
/// authentication.
fn remove_groups(context: &RequestContext<'_>, settings: &mut CacheSettings) -> Result<()> {
    let remove = context.params.list("UserGroupIdsToRemove", "member");
    let remove_all = context.params.flag("RemoveUserGroups")?;
    let mut groups = match &settings.auth {
        ClientAuth::Users(groups) => groups.clone(),
        ClientAuth::None | ClientAuth::Token { .. } => Vec::new(),
    };
    for name in &remove {
        let before = groups.len();
        groups.retain(|group| !group.eq_ignore_ascii_case(name));
        if groups.len() == before {
            return refused(format!(
                "User group {name} is not associated with the replication group."
            ));
        }
    }
    if matches!(settings.auth, ClientAuth::Users(_)) && (remove_all || groups.is_empty()) {
        settings.auth = ClientAuth::None;
    }
    Ok(())
}

async fn add_groups(
    context: &RequestContext<'_>,
    settings: &mut CacheSettings,
    add: Vec<&str>,
) -> Result<()> {
    if add.is_empty() {
        return Ok(());
    }
    if !settings.transit_encryption {
        return refused("User groups need TransitEncryptionEnabled.");
    }
    let mut groups = add;
    if let ClientAuth::Users(own) = &settings.auth {
        groups.extend(own.iter().map(String::as_str));
    }
    settings.auth = ClientAuth::Users(check_groups(context, settings.engine, groups).await?);
    Ok(())
}

/// Checks that there is only one user group, and that it suits the cache's engine.
pub(crate) async fn check_groups(
    context: &RequestContext<'_>,
    engine: CacheEngine,
    groups: Vec<&str>,
) -> Result<Vec<String>> {
    let [name] = groups.as_slice() else {
        return refused("A replication group has at most one user group.");
    };
    let group = user::find_group(context, name).await?;
    let fits = group.record.engine == engine || engine == CacheEngine::Valkey;
    if !fits {
        return refused(format!(
            "User group {} has engine {}, but the cache has engine {engine}.",
            group.id, group.record.engine
        ));
    }
    Ok(vec![group.id])
}
