//! `CreateUser`, `DescribeUsers`, `ModifyUser`, `DeleteUser`.

use quorate_control::{StoredRecord, Txn, retry};
use quorate_wire::marker_pagination::MarkerPageRequest;
use quorate_wire::tags::read_tags;
use quorate_wire::xml::XmlElement;

use crate::api::shared_cache_logic::CacheInventory;
use crate::api::user::{access_string, authentication, status};
use crate::api::{
    ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, engines, invalid, refused,
    validation,
};
use crate::model::{CacheEngine, User, UserGroup, UserStatus};

/// The name of the built-in user, which always exists and cannot be modified.
pub(super) const DEFAULT_USER: &str = "default";
const NAME_CHARS_MAX: usize = 120;
/// Accounts that engines have for agents, replicas and Sentinels.
const RESERVED_NAMES: [&str; 4] = ["quorate", "replica", "sentinel", "client"];

/// `CreateUser`.
pub(crate) async fn create(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let id = validation::name("UserId", params.required("UserId")?)?;
    let engine = engines::engine(params.required("Engine")?)?;
    if engine == CacheEngine::Memcached {
        return invalid("The engine of a user must be redis or valkey: memcached has no users.");
    }
    let mut user = User {
        name: user_name(params.required("UserName")?)?,
        engine,
        access_string: access_string::check(params.required("AccessString")?)?,
        no_password: false,
        by_iam: false,
        passwords: Vec::new(),
        status: UserStatus::Active,
        tags: read_tags(params)?,
    };
    if !authentication::apply(context, &id, &mut user).await? {
        return refused("Input validation failed: give Passwords, or NoPasswordRequired as true.");
    }
    if id == DEFAULT_USER {
        return Err(ElastiCacheError::AlreadyExists(ErrorResourceKind::User, id));
    }
    context.insert(&id, &user, ErrorResourceKind::User).await?;
    Ok(fields(context, &id, &user, &[]))
}

/// `DescribeUsers`.
pub(crate) async fn describe(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let page = MarkerPageRequest::read(params)?;
    let groups: Vec<StoredRecord<UserGroup>> = context.list().await?;
    let users: Vec<StoredRecord<User>> = context.list().await?;
    let caches = CacheInventory::read(context).await?;
    let users = users.into_iter().map(|mut stored| {
        let own = groups_of(&groups, &stored.id);
        stored.record.status = status::status_at(&caches, &own, stored.revision);
        (stored.id, stored.record)
    });
    let mut users: Vec<(String, User)> = users.collect();
    users.push((DEFAULT_USER.to_owned(), default_user()));
    if let Some(requested) = params.text("UserId") {
        users.retain(|(id, _)| id.eq_ignore_ascii_case(requested));
        if users.is_empty() {
            return Err(ElastiCacheError::NotFound(
                ErrorResourceKind::User,
                requested.to_owned(),
            ));
        }
    }
    if let Some(requested) = params.text("Engine") {
        let requested = engines::engine(requested)?;
        users.retain(|(_, user)| user.engine == requested);
    }
    for filter in params.structures("Filters", "member") {
        let name = filter.required("Name")?;
        let values = filter.list("Values", "member");
        if !matches!(name, "user-id" | "user-name" | "user-group-id") {
            return refused(format!(
                "Unrecognized filter name: {name}. Valid names are: user-id, user-name, user-group-id."
            ));
        }
        users.retain(|(id, user)| match name {
            "user-id" => values.contains(&id.as_str()),
            "user-name" => values.contains(&user.name.as_str()),
            _ => groups_of(&groups, id)
                .iter()
                .any(|group| values.contains(group)),
        });
    }
    let page = page.cut(users, |(id, _)| id.clone());
    Ok(page.into_result("Users", |(id, user)| {
        let groups = groups_of(&groups, &id);
        XmlElement::new("member").with_all(fields(context, &id, &user, &groups))
    }))
}

/// `ModifyUser`.
pub(crate) async fn modify(context: &RequestContext<'_>) -> Reply {
    let params = &context.params;
    let replaced = params.text("AccessString");
    let appended = params.text("AppendAccessString");
    if replaced.is_some() && appended.is_some() {
        return refused("Give either AccessString or AppendAccessString.");
    }
    let (id, mut user) = retry(|| async {
        let stored = find(context, params.required("UserId")?).await?;
        let mut user = stored.record.clone();
        if let Some(text) = replaced {
            user.access_string = access_string::check(text)?;
        }
        if let Some(text) = appended {
            user.access_string = access_string::check(&format!("{} {text}", user.access_string))?;
        }
        authentication::apply(context, &stored.id, &mut user).await?;
        if let Some(engine) = params.text("Engine") {
            user.engine = engines::engine(engine)?;
        }
        context.commit(Txn::new().replace(&stored, &user)).await?;
        Ok::<_, ElastiCacheError>((stored.id, user))
    })
    .await?;
    let groups: Vec<StoredRecord<UserGroup>> = context.list().await?;
    let groups = groups_of(&groups, &id);
    user.status = status::status_after_change(&CacheInventory::read(context).await?, &groups);
    Ok(fields(context, &id, &user, &groups))
}

/// `DeleteUser`: the user goes from its groups, too.
pub(crate) async fn delete(context: &RequestContext<'_>) -> Reply {
    let (id, mut user) = retry(|| async {
        let stored = find(context, context.params.required("UserId")?).await?;
        let groups: Vec<StoredRecord<UserGroup>> = context.list().await?;
        let mut txn = Txn::new().remove(&stored);
        for group in groups.iter().filter(|g| g.record.users.contains(&stored.id)) {
            if stored.record.name == DEFAULT_USER && group.record.engine == CacheEngine::Redis {
                return Err(ElastiCacheError::DefaultUserAssociated(format!(
                    "User {} is the default user of user group {}: give the group another one first.",
                    stored.id, group.id
                )));
            }
            let mut changed = group.record.clone();
            changed.users.retain(|user| *user != stored.id);
            txn = txn.replace(group, &changed);
        }
        context.commit(txn).await?;
        Ok((stored.id, stored.record))
    })
    .await?;
    user.status = UserStatus::Deleting;
    Ok(fields(context, &id, &user, &[]))
}

/// Looks up an ElastiCache user to modify or delete. Refuses the built-in user `default`.
async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<User>> {
    let id = name.to_ascii_lowercase();
    if id == DEFAULT_USER {
        return invalid(
            "The user default cannot be modified or deleted: create another user with the user name default, and put it \
             in the group in its place.",
        );
    }
    context.find(ErrorResourceKind::User, name).await
}

/// The user that is always there: it may do everything, without a password.
pub(super) fn default_user() -> User {
    User {
        name: DEFAULT_USER.to_owned(),
        engine: CacheEngine::Redis,
        access_string: String::from("on ~* +@all"),
        passwords: Vec::new(),
        no_password: true,
        by_iam: false,
        status: UserStatus::Active,
        tags: Vec::new(),
    }
}

fn user_name(text: &str) -> Result<String> {
    let fits = text.len() <= NAME_CHARS_MAX && text.chars().all(|c| c.is_ascii_graphic());
    if fits && !RESERVED_NAMES.contains(&text.to_ascii_lowercase().as_str()) {
        return Ok(text.to_owned());
    }
    invalid(format!(
        "The parameter UserName must be 1 to {NAME_CHARS_MAX} printable ASCII characters without spaces, and none of: {}.",
        RESERVED_NAMES.join(", ")
    ))
}

fn groups_of<'g>(groups: &'g [StoredRecord<UserGroup>], user: &str) -> Vec<&'g str> {
    let of = |group: &&StoredRecord<UserGroup>| group.record.users.iter().any(|id| id == user);
    let groups = groups.iter().filter(of);
    groups.map(|group| group.id.as_str()).collect()
}

fn fields(context: &RequestContext<'_>, id: &str, user: &User, groups: &[&str]) -> Vec<XmlElement> {
    let kind = if user.by_iam {
        "iam"
    } else if user.no_password {
        "no-password"
    } else {
        "password"
    };
    let minimum = match user.engine {
        CacheEngine::Redis if user.by_iam => "7.0",
        engine => minimum_version(engine),
    };
    vec![
        XmlElement::text("UserId", id),
        XmlElement::text("UserName", &user.name),
        XmlElement::text("Status", status_word(user.status)),
        XmlElement::text("Engine", user.engine),
        XmlElement::text("MinimumEngineVersion", minimum),
        XmlElement::text("AccessString", &user.access_string),
        XmlElement::texts("UserGroupIds", "member", groups),
        XmlElement::new("Authentication")
            .field("Type", kind)
            .field("PasswordCount", user.passwords.len()),
        XmlElement::text("ARN", context.arn("user", id)),
    ]
}

pub(super) fn minimum_version(engine: CacheEngine) -> &'static str {
    match engine {
        CacheEngine::Valkey => "7.2",
        CacheEngine::Redis | CacheEngine::Memcached => "6.0",
    }
}

pub(super) fn status_word(status: UserStatus) -> &'static str {
    match status {
        UserStatus::Active => "active",
        UserStatus::Modifying => "modifying",
        UserStatus::Deleting => "deleting",
    }
}
