//! `CreateUserGroup`, `DescribeUserGroups`, `ModifyUserGroup`, `DeleteUserGroup`.

use std::collections::BTreeSet;

use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::read_tags;
use quorate_wire::xml::XmlElement;

use crate::api::shared_cache_logic::CacheInventory;
use crate::api::user::status;
use crate::api::user::users::{DEFAULT_USER, default_user, minimum_version, status_word};
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, engines, invalid, refused,
    validation,
};
use crate::model::{Cache, CacheEngine, ClientAuth, User, UserGroup, UserStatus};

const USERS_MAX: usize = 100;

/// `CreateUserGroup`.
pub(crate) async fn create_group(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let id = validation::name("UserGroupId", params.required("UserGroupId")?)?;
    let engine = engines::engine(params.required("Engine")?)?;
    if engine == CacheEngine::Memcached {
        return invalid(
            "The engine of a user group must be redis or valkey: memcached has no user groups.",
        );
    }
    let group = UserGroup {
        engine,
        users: lower(context.params.list("UserIds", "member")),
        status: UserStatus::Active,
        tags: read_tags(params)?,
    };
    retry(|| async {
        if context.read::<UserGroup>(&id).await?.is_some() {
            return Err(ElastiCacheError::AlreadyExists(
                ErrorResourceKind::UserGroup,
                id.clone(),
            ));
        }
        let txn = hold_users(context, &group).await?.insert(&id, &group);
        context.commit(txn).await?;
        Ok(())
    })
    .await?;
    Ok(fields(context, &id, &group, &[]))
}

/// `DescribeUserGroups`.
pub(crate) async fn describe_groups(context: &RequestContext<'_>) -> Reply {
    let page = MarkerPageRequest::read(&context.params)?;
    let groups = match context.params.text("UserGroupId") {
        Some(name) => vec![find_group(context, name).await?],
        None => context.list().await?,
    };
    let caches = CacheInventory::read(context).await?;
    let page = page.cut(groups, |group| group.id.clone());
    Ok(page.into_result("UserGroups", |mut group| {
        group.record.status = status::status_at(&caches, &[&group.id], group.revision);
        let users = users_of(&caches, &group.id);
        XmlElement::new("member").with_all(fields(context, &group.id, &group.record, &users))
    }))
}

/// `ModifyUserGroup`.
pub(crate) async fn modify_group(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let add = lower(context.params.list("UserIdsToAdd", "member"));
    let remove = lower(context.params.list("UserIdsToRemove", "member"));
    if add.is_empty() && remove.is_empty() && params.text("Engine").is_none() {
        return refused("Give UserIdsToAdd, UserIdsToRemove or Engine.");
    }
    let (id, mut group) = retry(|| async {
        let stored = find_group(context, params.required("UserGroupId")?).await?;
        let mut group = stored.record.clone();
        for user in &remove {
            if !group.users.contains(user) {
                return Err(ElastiCacheError::NotFound(
                    ErrorResourceKind::User,
                    user.clone(),
                ));
            }
            group.users.retain(|member| member != user);
        }
        for user in &add {
            if group.users.contains(user) {
                return invalid(format!(
                    "User {user} is already in user group {}.",
                    stored.id
                ));
            }
            group.users.push(user.clone());
        }
        if let Some(engine) = params.text("Engine") {
            group.engine = engines::engine(engine)?;
        }
        let txn = hold_users(context, &group).await?.replace(&stored, &group);
        context.commit(txn).await?;
        Ok((stored.id, group))
    })
    .await?;
    let caches = CacheInventory::read(context).await?;
    group.status = status::status_after_change(&caches, &[&id]);
    Ok(fields(context, &id, &group, &users_of(&caches, &id)))
}

/// `DeleteUserGroup`.
pub(crate) async fn delete_group(context: &RequestContext<'_>) -> Reply {
    let (id, mut group) = retry(|| async {
        let stored = find_group(context, context.params.required("UserGroupId")?).await?;
        let caches = CacheInventory::read(context).await?;
        let users = users_of(&caches, &stored.id);
        if !users.is_empty() {
            return Err(ElastiCacheError::InvalidState(
                ErrorResourceKind::UserGroup,
                format!(
                    "User group {} is in use by the cache(s) {}.",
                    stored.id,
                    Vec::from_iter(users.iter().map(|cache| cache.id.as_str())).join(", ")
                ),
            ));
        }
        context.commit(Txn::new().remove(&stored)).await?;
        Ok((stored.id, stored.record))
    })
    .await?;
    group.status = UserStatus::Deleting;
    Ok(fields(context, &id, &group, &[]))
}

/// The group with this name.
pub(crate) async fn find_group(
    context: &RequestContext<'_>,
    name: &str,
) -> Result<StoredRecord<UserGroup>> {
    context.find(ErrorResourceKind::UserGroup, name).await
}

/// Rewrites a cache's user groups unchanged in the transaction, so that their concurrent deletion conflicts.
pub(crate) async fn hold_groups(
    context: &RequestContext<'_>,
    mut txn: Txn,
    auth: &ClientAuth,
) -> Result<Txn> {
    if let ClientAuth::Users(groups) = auth {
        for name in groups {
            txn = txn.hold(&find_group(context, name).await?);
        }
    }
    Ok(txn)
}

/// Validates a group's users, and rewrites them unchanged so that their concurrent deletion conflicts.
async fn hold_users(context: &RequestContext<'_>, group: &UserGroup) -> Result<Txn> {
    if group.users.len() > USERS_MAX {
        return invalid(format!("A user group has at most {USERS_MAX} users."));
    }
    let mut txn = Txn::new();
    let mut names = BTreeSet::new();
    for id in &group.users {
        let name = if id == DEFAULT_USER {
            default_user().name
        } else {
            let user: StoredRecord<User> = context.find(ErrorResourceKind::User, id).await?;
            txn = txn.hold(&user);
            user.record.name
        };
        if !names.insert(name.clone()) {
            return Err(ElastiCacheError::DuplicateUserName(format!(
                "Two users of a user group cannot have the same user name: {name}."
            )));
        }
    }
    if group.engine == CacheEngine::Redis && !names.contains(DEFAULT_USER) {
        return Err(ElastiCacheError::DefaultUserRequired);
    }
    Ok(txn)
}

fn lower(ids: Vec<&str>) -> Vec<String> {
    ids.iter().map(|id| id.to_ascii_lowercase()).collect()
}

/// The caches that use this user group.
fn users_of<'c>(caches: &'c CacheInventory, group: &str) -> Vec<&'c StoredRecord<Cache>> {
    let of = |auth: &ClientAuth| matches!(auth, ClientAuth::Users(groups) if groups.iter().any(|g| g == group));
    let caches = caches.all().filter(|cache| of(&cache.record.settings.auth));
    caches.collect()
}

fn fields(
    context: &RequestContext<'_>,
    id: &str,
    group: &UserGroup,
    caches: &[&StoredRecord<Cache>],
) -> Vec<XmlElement> {
    let ids = |serverless| {
        caches
            .iter()
            .filter(move |cache| cache.record.settings.is_serverless() == serverless)
            .map(|cache| &cache.id)
    };
    vec![
        XmlElement::text("UserGroupId", id),
        XmlElement::text("Status", status_word(group.status)),
        XmlElement::text("Engine", group.engine),
        XmlElement::texts("UserIds", "member", &group.users),
        XmlElement::text("MinimumEngineVersion", minimum_version(group.engine)),
        XmlElement::texts("ReplicationGroups", "member", ids(false)),
        XmlElement::texts("ServerlessCaches", "member", ids(true)),
        XmlElement::text("ARN", context.arn("usergroup", id)),
    ]
}
