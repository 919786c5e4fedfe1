//! Handles `ReplicaUpdates` of `UpdateTable`. The change is written only to this region's catalog, and a background task gossips it
//! to the other regions.

use quorate_base::UnixMillis;
use quorate_control::{RegionLinkError, Txn, retry};
use quorate_dynamo_global::{RegionalMembershipEntry, ReplicaLifecycle, ReplicationError};
use quorate_dynamo_store::RegionalReplicaId;

use crate::api::context::{CatalogUpdateError, RequestContext};
use crate::api::error::ApiError;
use crate::api::tables::delete::protected;
use crate::api::tables::replicas::request::{
    ReplicaUpdateAction, ReplicaUpdateKind, ReplicaUpdatesRequest,
};
use crate::global_tables::{POLL, RemoteReplicaUpdateFacts};
use crate::model::{
    GlobalTableMembersAndSettings, StreamImageSelection, TableBillingMode, TableRecord, TableStatus,
};

/// Changes the replicas, and returns the table as the answer shows it.
pub(in crate::api::tables) async fn update(
    context: &RequestContext<'_>,
    name: &str,
    request: &ReplicaUpdatesRequest,
) -> Result<TableRecord, ApiError> {
    request.check(&context.region.name)?;
    let changed = retry(|| async {
        let read = context.table(name).await?;
        let change = ReplicaUpdateContext {
            context,
            name,
            request,
            table: &read.record,
            now: UnixMillis::now(),
        };
        let mut record = change.apply()?;
        change.check_regions().await?;
        context
            .catalog()
            .commit(Txn::new().replace(&read, &record))
            .await?;
        // As at AWS, the response to the request that adds a replica does not list it yet.
        if request.count(ReplicaUpdateKind::Create) > 0 {
            (record.status, record.global) = (TableStatus::Updating, read.record.global);
        }
        Ok::<_, CatalogUpdateError>(record)
    });
    Ok(changed.await?)
}

/// Validates a change of a table's settings against its global table replicas, and propagates the change to them.
pub(in crate::api::tables) fn check_settings(
    record: &mut TableRecord,
    before: &TableRecord,
) -> Result<(), ApiError> {
    if record.global.is_none() {
        return Ok(());
    }
    if (before.billing, record.billing)
        == (
            TableBillingMode::PayPerRequest,
            TableBillingMode::Provisioned,
        )
    {
        return Err(not_scaled());
    }
    check_fit(record, record.is_strong())?;
    if !record.is_strong() && record.taps.open_stream() != before.taps.open_stream() {
        return Err(ApiError::validation(
            "Disabling Stream is not allowed for a Global Table replica.",
        ));
    }
    record.publish_settings(before, UnixMillis::now());
    Ok(())
}

/// Checks that this one replica of a global table may be deleted, while the other replicas stay.
pub(in crate::api::tables) fn check_deletion(
    name: &str,
    global: &GlobalTableMembersAndSettings,
    member: RegionalReplicaId,
) -> Result<(), ApiError> {
    // A replica may be deleted while it is still being created.
    if global.group.is_changing()
        && global.group.members[&member].state != ReplicaLifecycle::Creating
    {
        return Err(being_updated(name));
    }
    if global.group.is_strong {
        return Err(wrong_count());
    }
    if global.is_recent_source(member, UnixMillis::now()) {
        return Err(ApiError::validation(
            "Replica cannot be deleted because it has acted as a source region for new replica(s) being added to the \
             table in the last 24 hours.",
        ));
    }
    Ok(())
}

fn not_scaled() -> ApiError {
    ApiError::validation("Table write capacity should either be Pay-Per-Request or AutoScaled.")
}

fn check_fit(table: &TableRecord, is_strong: bool) -> Result<(), ApiError> {
    if is_strong && table.requested_ttl().is_some() {
        Err(ApiError::not_in_strong_mode("Time to live settings"))
    } else if is_strong && !table.local_indexes.is_empty() {
        Err(ApiError::not_in_strong_mode("Local secondary indexes"))
    } else {
        Ok(())
    }
}

fn being_updated(name: &str) -> ApiError {
    ApiError::in_use(format_args!(
        "Global table with name: '{name}' is being updated"
    ))
}

fn wrong_count() -> ApiError {
    ApiError::validation(
        "Unsupported table replica count for global tables with MultiRegionConsistency set to STRONG",
    )
}

struct ReplicaUpdateContext<'a> {
    context: &'a RequestContext<'a>,
    name: &'a str,
    request: &'a ReplicaUpdatesRequest,
    table: &'a TableRecord,
    now: UnixMillis,
}

impl ReplicaUpdateContext<'_> {
    /// Validates the requested changes of the table's replicas, and returns the table's record with them applied.
    fn apply(&self) -> Result<TableRecord, ApiError> {
        let is_strong = self.check_mode()?;
        let mut record = self.table.clone();
        let is_changing = record
            .global
            .as_ref()
            .is_some_and(|global| global.group.is_changing());
        let only_deletes =
            self.request.count(ReplicaUpdateKind::Delete) == self.request.actions.len();
        if matches!(record.status, TableStatus::Creating | TableStatus::Deleting)
            || (is_changing && !only_deletes)
        {
            return Err(being_updated(self.name));
        }
        if !is_strong && record.taps.open_stream().is_none() {
            record.taps.begin_stream(
                StreamImageSelection {
                    old: true,
                    new: true,
                },
                self.now,
            );
        }
        let region = self.context.region.name.clone();
        let mut global = record.global.take().unwrap_or_else(|| {
            Box::new(GlobalTableMembersAndSettings::begin(
                self.name,
                &record,
                RegionalReplicaId(rand::random()),
                region,
                is_strong,
            ))
        });
        for action in &self.request.actions {
            self.act(action, &mut global)?;
        }
        let is_scaled = |index| {
            (self.context.region.scales_writes)(self.context.catalog().view(), self.name, index)
        };
        let mut indexes = self
            .table
            .global_indexes
            .iter()
            .map(|index| Some(index.name.as_str()))
            .chain([None]);
        let adds = self
            .request
            .actions
            .iter()
            .any(|action| matches!(action.verb, ReplicaUpdateKind::Create));
        if adds && record.billing == TableBillingMode::Provisioned && !indexes.all(is_scaled) {
            return Err(not_scaled());
        }
        check_fit(&record, is_strong)?;
        record.global = Some(global);
        Ok(record)
    }

    /// Whether the global table has, or is to get, multi-Region strong consistency.
    fn check_mode(&self) -> Result<bool, ApiError> {
        let request = self.request;
        let group = self.table.global.as_ref().map(|global| &global.group);
        let is_strong = group
            .map(|group| group.is_strong)
            .or(request.is_strong)
            .unwrap_or(false);
        let creates = request.count(ReplicaUpdateKind::Create);
        let deletes = request.count(ReplicaUpdateKind::Delete);
        let witnesses = request
            .actions
            .iter()
            .filter(|action| action.is_witness)
            .count();
        let why = if request
            .is_strong
            .is_some_and(|requested| requested != is_strong)
        {
            "The MultiRegionConsistency of an existing global table cannot be changed"
        } else if is_strong {
            // A strongly consistent global table spans exactly three regions. One call must add both other regions, and one call
            // must remove them all.
            let fits = match group {
                None => creates == 2 && witnesses < 2,
                Some(group) => creates == 0 && [0, group.others().count()].contains(&deletes),
            };
            return fits.then_some(true).ok_or_else(wrong_count);
        } else if witnesses > 0 {
            "A witness requires MultiRegionConsistency set to STRONG"
        } else if creates + deletes > 1 {
            "Update table operation with more than one create or delete replica actions not allowed"
        } else {
            return Ok(false);
        };
        Err(ApiError::validation(why))
    }

    fn act(
        &self,
        action: &ReplicaUpdateAction,
        global: &mut GlobalTableMembersAndSettings,
    ) -> Result<(), ApiError> {
        let mut overrides = action.overrides.clone();
        // Drop the replica's overrides for GSIs that the table does not have, as AWS ignores them.
        overrides
            .indexes
            .retain(|name, _| self.table.global_index(name).is_some());
        match (action.verb, self.member_of(action).map(|(id, _)| id)) {
            (ReplicaUpdateKind::Create, None) => {
                self.context.require_key(self.table)?;
                let member = RegionalMembershipEntry {
                    is_witness: action.is_witness,
                    ..RegionalMembershipEntry::new(
                        action.region.clone(),
                        ReplicaLifecycle::Creating,
                    )
                };
                global.add(
                    RegionalReplicaId(rand::random()),
                    member,
                    overrides,
                    self.now,
                );
            }
            (ReplicaUpdateKind::Create, Some(_)) => return Err(self.exists()),
            // Terraform matches this exact message to mean that the replica is already gone.
            (_, None) if self.table.global.is_none() => {
                return Err(ApiError::validation(
                    "Replica specified in the Replica Update or Replica Delete action of the request was not found.",
                ));
            }
            (_, None) => {
                return Err(ApiError::validation(format!(
                    "Update global table operation failed because one or more replicas were not part of the global table. \
                     Please retry the request without these replicas: [{}].",
                    action.region
                )));
            }
            (ReplicaUpdateKind::Update, Some(id)) => global.set_overrides(id, overrides, self.now),
            (ReplicaUpdateKind::Delete, Some(id)) => {
                if !global.group.is_strong {
                    check_deletion(self.name, global, id)?;
                }
                global.group.delete(id);
            }
            (ReplicaUpdateKind::Disassociate, _) if global.group.is_strong => {
                return Err(ApiError::not_in_strong_mode("Disassociations"));
            }
            (ReplicaUpdateKind::Disassociate, _) if global.is_protected => {
                return Err(ApiError::validation(
                    "The replica is protected against disassociation. Set DisassociationProtectionEnabled to false first.",
                ));
            }
            (ReplicaUpdateKind::Disassociate, Some(id)) => {
                global.group.advance(id, ReplicaLifecycle::Leaving)
            }
        }
        Ok(())
    }

    fn members(&self) -> impl Iterator<Item = (RegionalReplicaId, &RegionalMembershipEntry)> {
        self.table.global.iter().flat_map(|global| {
            global
                .group
                .others()
                .chain([(global.group.own, global.group.here())])
        })
    }

    fn member_of(
        &self,
        action: &ReplicaUpdateAction,
    ) -> Option<(RegionalReplicaId, &RegionalMembershipEntry)> {
        self.members().find(|(_, member)| {
            (&member.region, member.is_witness) == (&action.region, action.is_witness)
        })
    }

    fn exists(&self) -> ApiError {
        ApiError::validation(format!(
            "Failed to create a the new replica of table with name: '{}' because one or more replicas already existed as tables.",
            self.name
        ))
    }

    /// Checks preconditions with the partitions and other regions, so that a change is not left half done.
    async fn check_regions(&self) -> Result<(), ApiError> {
        if self.request.is_strong == Some(true)
            && !self
                .context
                .region
                .calls
                .is_empty(self.name, self.table)
                .await?
        {
            return Err(ApiError::validation(
                "The table must be empty when MultiRegionConsistency is set to STRONG",
            ));
        }
        for action in &self.request.actions {
            let has_table = self
                .member_of(action)
                .is_some_and(|(_, member)| member.takes_part() && !member.is_witness);
            if action.verb == ReplicaUpdateKind::Create {
                self.check_newcomer(action).await?;
            } else if action.verb == ReplicaUpdateKind::Delete
                && has_table
                && self.inspect(action).await?.is_protected
            {
                return Err(protected());
            }
        }
        Ok(())
    }

    async fn check_newcomer(&self, action: &ReplicaUpdateAction) -> Result<(), ApiError> {
        let polled = self.inspect(action).await?;
        if polled.has_table && !action.is_witness {
            return Err(self.exists());
        }
        let requested = self.request.actions.iter().map(|other| &other.region);
        let mut regions = self
            .members()
            .map(|(_, member)| &member.region)
            .chain(requested)
            .chain([&self.context.region.name]);
        match regions.find(|region| {
            **region != action.region && !polled.neighbours.contains(&region.to_string())
        }) {
            Some(region) => Err(ApiError::validation(format!(
                "Region {} has no link to {region}: see `quorate region link`",
                action.region
            ))),
            None => Ok(()),
        }
    }

    async fn inspect(
        &self,
        ReplicaUpdateAction { region, .. }: &ReplicaUpdateAction,
    ) -> Result<RemoteReplicaUpdateFacts, ApiError> {
        let links = &self.context.region.links;
        let why = match links
            .call::<_, Result<RemoteReplicaUpdateFacts, ReplicationError>>(region, POLL, &self.name)
            .await
        {
            Ok(Ok(polled)) => return Ok(polled),
            Err(RegionLinkError::Missing(_) | RegionLinkError::GivenUp(_)) => {
                return Err(ApiError::validation(format!(
                    "Region {region} is not supported. The latest version of global tables are only supported in the \
                     following regions: [{}]",
                    links.regions()?.join(", ")
                )));
            }
            Ok(Err(trouble)) => trouble.to_string(),
            Err(error) => error.to_string(),
        };
        Err(ApiError::validation(format!(
            "Region {region} cannot be reached: {why}"
        )))
    }
}
