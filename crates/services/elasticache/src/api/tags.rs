//! Tags of every kind of resource.

use quorate_base::Arn;
use quorate_control::{Record, Stored, Txn, retry};
use quorate_wire::query::Params;
use quorate_wire::tags::{check_tag_count, put_tags, read_tags, tag_list};

use crate::api::cache::Caches;
use crate::api::{Context, ElastiCacheError, Kind, Reply, Result, snapshot};
use crate::model::{Cache, ParameterGroup, Snapshot, SubnetGroup, Tag, User, UserGroup};

/// `AddTagsToResource`.
pub(crate) async fn add(context: &Context<'_>) -> Reply {
    let added = read_tags(&context.params)?;
    let edit = |tags: &mut Vec<Tag>| {
        put_tags(tags, &added);
        Ok(())
    };
    visit(context, Some(&edit)).await
}

/// `RemoveTagsFromResource`.
pub(crate) async fn remove(context: &Context<'_>) -> Reply {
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
    visit(context, Some(&edit)).await
}

/// `ListTagsForResource`.
pub(crate) async fn list(context: &Context<'_>) -> Reply {
    visit(context, None).await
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
    params: &Params<'_>,
    snapshot: Option<&Stored<Snapshot>>,
) -> Result<Vec<Tag>> {
    let from = snapshot.map(|snapshot| snapshot.record.tags.clone());
    inherited(&read_tags(params)?, from.unwrap_or_default())
}

/// The kind of resource that the request's ARN names, with the id of its record.
async fn resource(context: &Context<'_>) -> Result<(Kind, String)> {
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
        "replicationgroup" => Kind::ReplicationGroup,
        "cluster" => Kind::CacheCluster,
        "parametergroup" => Kind::ParameterGroup,
        "subnetgroup" => Kind::SubnetGroup,
        "snapshot" => Kind::Snapshot,
        "serverlesscache" => Kind::ServerlessCache,
        "serverlesscachesnapshot" => Kind::ServerlessSnapshot,
        "user" => Kind::User,
        "usergroup" => Kind::UserGroup,
        _ => return Err(invalid()),
    };
    Ok((kind, id))
}

/// A change of tags; none for a request that only reads them.
type Edit<'e> = Option<&'e (dyn Fn(&mut Vec<Tag>) -> Result<()> + Sync)>;

/// Applies `edit`, if there is one, to the tags of the resource that the request names. Returns the resulting tags as the response.
async fn visit(context: &Context<'_>, edit: Edit<'_>) -> Reply {
    let (kind, id) = resource(context).await?;
    let is_default = id == "default" || id.starts_with("default.");
    let at = (context, kind, id.as_str(), edit);
    match kind {
        Kind::ParameterGroup | Kind::SubnetGroup | Kind::User if is_default && edit.is_none() => {
            Ok(vec![tag_list(&[])])
        }
        Kind::ReplicationGroup | Kind::CacheCluster | Kind::ServerlessCache => {
            of_cache(context, kind, &id, edit).await
        }
        Kind::ParameterGroup => of::<ParameterGroup>(at, |it| &mut it.tags).await,
        Kind::SubnetGroup => of::<SubnetGroup>(at, |it| &mut it.tags).await,
        Kind::Snapshot | Kind::ServerlessSnapshot => {
            snapshot::find(context, kind, &id).await?;
            of::<Snapshot>(at, |it| &mut it.tags).await
        }
        Kind::User => of::<User>(at, |it| &mut it.tags).await,
        Kind::UserGroup => of::<UserGroup>(at, |it| &mut it.tags).await,
    }
}

/// Reads or edits the tags of a cache or a member. A member has its group's tags until it is given its own. As at AWS, a change
/// of the group's reaches all members.
async fn of_cache(context: &Context<'_>, kind: Kind, id: &str, edit: Edit<'_>) -> Reply {
    retry(|| async {
        let caches = Caches::read(context).await?;
        let (stored, member) = match kind {
            Kind::ReplicationGroup => (caches.group(id)?, None),
            Kind::ServerlessCache => (caches.serverless(id)?, None),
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
fn pass_on(context: &Context<'_>, cache: &mut Cache) -> Result<()> {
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
    (context, kind, id, edit): (&Context<'_>, Kind, &str, Edit<'_>),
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
