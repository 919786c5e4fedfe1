//! Tags of every kind of resource.

use quorate_base::Arn;
use quorate_control::{Record, StoredRecord, Txn, retry};
use quorate_wire::query::QueryParams;
use quorate_wire::tags::{check_tag_count, put_tags, read_tags, tag_list};

use crate::api::shared_cache_logic::CacheInventory;
use crate::api::{ElastiCacheError, ErrorResourceKind, Reply, RequestContext, Result, snapshot};
use crate::model::{Cache, ParameterGroup, Snapshot, SubnetGroup, Tag, User, UserGroup};

/// `AddTagsToResource`.
pub(crate) async fn add(context: &RequestContext<'_>) -> Reply {
    let added = read_tags(&context.params)?;
    let edit = |tags: &mut Vec<Tag>| {
        put_tags(tags, &added);
        Ok(())
    };
    read_or_edit(context, Some(&edit)).await
}

/// `RemoveTagsFromResource`.
pub(crate) async fn remove(context: &RequestContext<'_>) -> Reply {
    let keys = quorate_wire::tags::read_tag_keys(&context.params)?;
    let edit = |tags: &mut Vec<Tag>| {
        for &key in &keys {
            let before = tags.len();
            tags.retain(|tag| tag.key != key);
            if tags.len() == before {
                return Err(ElastiCacheError::TagNotFound(key.to_owned()));
            }
        }
        Ok(())
    };
    read_or_edit(context, Some(&edit)).await
}

/// `ListTagsForResource`.
pub(crate) async fn list(context: &RequestContext<'_>) -> Reply {
    read_or_edit(context, None).await
}

/// The given tags, plus those tags of `from` whose keys are not among them.
pub(crate) fn inherited(given: &[Tag], from: Vec<Tag>) -> Result<Vec<Tag>> {
    let mut tags = given.to_vec();
    let others = from.into_iter();
    tags.extend(others.filter(|old| given.iter().all(|tag| tag.key != old.key)));
    check_tag_count(&tags)?;
    Ok(tags)
}

/// The tags of a new cache: those of the request, and of the snapshot that it begins with.
pub(crate) fn of_restored(
    params: &QueryParams<'_>,
    snapshot: Option<&StoredRecord<Snapshot>>,
) -> Result<Vec<Tag>> {
    let from = snapshot.map(|snapshot| snapshot.record.tags.clone());
    inherited(&read_tags(params)?, from.unwrap_or_default())
}

/// The kind of resource that the request's ARN names, with the id of its record.
async fn resource(context: &RequestContext<'_>) -> Result<(ErrorResourceKind, String)> {
    let name = context.params.required("ResourceName")?;
    let invalid = || ElastiCacheError::InvalidArn(name.to_owned());
    let arn: Arn = name.parse().map_err(|_| invalid())?;
    let ours = arn.service == "elasticache"
        && arn.region == context.region.name
        && arn.account == *context.account;
    let (kind, id) = arn.resource.split_once(':').ok_or_else(invalid)?;
    let id = id.to_ascii_lowercase();
    let kind = match kind {
        _ if !ours => return Err(invalid()),
        "replicationgroup" => ErrorResourceKind::ReplicationGroup,
        "cluster" => ErrorResourceKind::CacheCluster,
        "parametergroup" => ErrorResourceKind::ParameterGroup,
        "subnetgroup" => ErrorResourceKind::SubnetGroup,
        "snapshot" => ErrorResourceKind::Snapshot,
        "serverlesscache" => ErrorResourceKind::ServerlessCache,
        "serverlesscachesnapshot" => ErrorResourceKind::ServerlessSnapshot,
        "user" => ErrorResourceKind::User,
        "usergroup" => ErrorResourceKind::UserGroup,
        _ => return Err(invalid()),
    };
    Ok((kind, id))
}

/// A change of tags; none for a request that only reads them.
type TagEditFn<'e> = Option<&'e (dyn Fn(&mut Vec<Tag>) -> Result<()> + Sync)>;

/// Applies `edit`, if there is one, to the tags of the resource that the request names. Returns the resulting tags as the response.
async fn read_or_edit(context: &RequestContext<'_>, edit: TagEditFn<'_>) -> Reply {
    let (kind, id) = resource(context).await?;
    let is_default = id == "default" || id.starts_with("default.");
    let at = (context, kind, id.as_str(), edit);
    match kind {
        ErrorResourceKind::ParameterGroup
        | ErrorResourceKind::SubnetGroup
        | ErrorResourceKind::User
            if is_default && edit.is_none() =>
        {
            Ok(vec![tag_list(&[])])
        }
        ErrorResourceKind::ReplicationGroup
        | ErrorResourceKind::CacheCluster
        | ErrorResourceKind::ServerlessCache => of_cache(context, kind, &id, edit).await,
        ErrorResourceKind::ParameterGroup => of::<ParameterGroup>(at, |it| &mut it.tags).await,
        ErrorResourceKind::SubnetGroup => of::<SubnetGroup>(at, |it| &mut it.tags).await,
        ErrorResourceKind::Snapshot | ErrorResourceKind::ServerlessSnapshot => {
            snapshot::find(context, kind, &id).await?;
            of::<Snapshot>(at, |it| &mut it.tags).await
        }
        ErrorResourceKind::User => of::<User>(at, |it| &mut it.tags).await,
        ErrorResourceKind::UserGroup => of::<UserGroup>(at, |it| &mut it.tags).await,
    }
}

/// Reads or edits the tags of a cache or a member. A member has its group's tags until it is given its own. As at AWS, a change
/// of the group's reaches all members.
async fn of_cache(
    context: &RequestContext<'_>,
    kind: ErrorResourceKind,
    id: &str,
    edit: TagEditFn<'_>,
) -> Reply {
    retry(|| async {
        let caches = CacheInventory::read(context).await?;
        let (stored, member) = match kind {
            ErrorResourceKind::ReplicationGroup => (caches.group(id)?, None),
            ErrorResourceKind::ServerlessCache => (caches.serverless(id)?, None),
            _ => caches
                .cluster(id)
                .map(|found| (found.stored, found.member))?,
        };
        let mut cache = stored.record.clone();
        let shards = &mut cache.topology.shards;
        let own =
            member.and_then(|(shard, number)| shards.get_mut(&shard)?.members.get_mut(&number));
        let tags = match own {
            Some(member) => member
                .tags
                .get_or_insert_with(|| stored.record.tags.clone()),
            None => &mut cache.tags,
        };
        let Some(edit) = edit else {
            return Ok(vec![tag_list(tags)]);
        };
        edit(tags)?;
        check_tag_count(tags)?;
        let answer = vec![tag_list(tags)];
        if member.is_none() {
            pass_on(context, &mut cache)?;
        }
        context.commit(Txn::new().replace(stored, &cache)).await?;
        Ok(answer)
    })
    .await
}

/// Applies a tag change of a replication group to the members that have their own tags.
fn pass_on(context: &RequestContext<'_>, cache: &mut Cache) -> Result<()> {
    let added = read_tags(&context.params)?;
    let removed = context.params.list("TagKeys", "member");
    let members = cache
        .topology
        .shards
        .values_mut()
        .flat_map(|shard| shard.members.values_mut());
    for tags in members.filter_map(|member| member.tags.as_mut()) {
        tags.retain(|tag| !removed.contains(&tag.key.as_str()));
        put_tags(tags, &added);
        check_tag_count(tags)?;
    }
    Ok(())
}

async fn of<R: Record>(
    (context, kind, id, edit): (&RequestContext<'_>, ErrorResourceKind, &str, TagEditFn<'_>),
    field: fn(&mut R) -> &mut Vec<Tag>,
) -> Reply {
    retry(|| async {
        let stored = context.find::<R>(kind, id).await?;
        let mut record = stored.record.clone();
        if let Some(edit) = edit {
            edit(field(&mut record))?;
            check_tag_count(field(&mut record))?;
            context.commit(Txn::new().replace(&stored, &record)).await?;
        }
        Ok(vec![tag_list(field(&mut record))])
    })
    .await
}
