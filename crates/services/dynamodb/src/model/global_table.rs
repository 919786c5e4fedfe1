//! The global table state in a table's catalog record. Regions exchange it, and converge in any order of delivery. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use quorate_base::{RegionName, UnixMillis};
use quorate_dynamo_global::{
    RegionalMembershipEntry, ReplicaLifecycle, ReplicaMembershipMap, TableMembership,
};
use quorate_dynamo_store::RegionalReplicaId;

use crate::model::global_settings::{ReplicaOverrides, SharedGlobalTableSettings};
use crate::model::{DAY_MS, NewTableDataSource, TableRecord, TableStatus};

/// A setting's version, for last-writer-wins between regions. A change is always newer than the value that it replaced in its own
/// region.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct SettingVersion {
    at_ms: u64,
    by: RegionalReplicaId,
}

impl SettingVersion {
    fn next(self, by: RegionalReplicaId, now: UnixMillis) -> SettingVersion {
        SettingVersion {
            at_ms: now.0.max(self.at_ms + 1),
            by,
        }
    }
}

/// The settings with which a global table's regional replica was requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct ReplicaCreationRecord {
    /// The replica from which this one was added; none for the original table.
    source: Option<RegionalReplicaId>,
    since: UnixMillis,
    edition: SettingVersion,
    overrides: ReplicaOverrides,
}

/// One region's copy of a DynamoDB global table's membership and settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalTableMembersAndSettings {
    name: String,
    pub(crate) group: TableMembership,
    edition: SettingVersion,
    settings: SharedGlobalTableSettings,
    terms: BTreeMap<RegionalReplicaId, ReplicaCreationRecord>,
    /// The version of this regional replica's setting overrides that was last applied to its table. The table may have been changed
    /// directly since.
    applied: SettingVersion,
    /// AWS's `DisassociationProtectionEnabled` setting. It applies only to this region's replica of the global table.
    pub(crate) is_protected: bool,
}

impl GlobalTableMembersAndSettings {
    /// Creates the state of a new global table, whose only regional replica so far is `table`.
    pub(crate) fn begin(
        name: &str,
        table: &TableRecord,
        own: RegionalReplicaId,
        region: RegionName,
        is_strong: bool,
    ) -> GlobalTableMembersAndSettings {
        let members = ReplicaMembershipMap::from([(
            own,
            RegionalMembershipEntry::new(region, ReplicaLifecycle::Active),
        )]);
        let terms = ReplicaCreationRecord {
            source: None,
            since: table.created_at,
            edition: SettingVersion::default(),
            overrides: ReplicaOverrides::default(),
        };
        GlobalTableMembersAndSettings {
            name: name.to_owned(),
            group: TableMembership {
                own,
                is_strong,
                members,
            },
            edition: SettingVersion::default(),
            settings: SharedGlobalTableSettings::of(table),
            terms: BTreeMap::from([(own, terms)]),
            applied: SettingVersion::default(),
            is_protected: true,
        }
    }

    pub(crate) fn add(
        &mut self,
        id: RegionalReplicaId,
        member: RegionalMembershipEntry,
        overrides: ReplicaOverrides,
        now: UnixMillis,
    ) {
        let own = self.group.own;
        self.group.members.insert(id, member);
        self.terms.insert(
            id,
            ReplicaCreationRecord {
                source: Some(own),
                since: now,
                edition: SettingVersion::default().next(own, now),
                overrides,
            },
        );
    }

    pub(crate) fn overrides(&self, id: RegionalReplicaId) -> ReplicaOverrides {
        self.terms
            .get(&id)
            .map(|terms| terms.overrides.clone())
            .unwrap_or_default()
    }

    pub(crate) fn set_overrides(
        &mut self,
        id: RegionalReplicaId,
        overrides: ReplicaOverrides,
        now: UnixMillis,
    ) {
        if let Some(terms) = self.terms.get_mut(&id) {
            terms.edition = terms.edition.next(self.group.own, now);
            terms.overrides = overrides.over(terms.overrides.clone());
        }
    }

    /// Whether a replica that still exists was added to the global table from this one within the last day.
    pub(crate) fn is_recent_source(&self, id: RegionalReplicaId, now: UnixMillis) -> bool {
        self.terms.iter().any(|(added, terms)| {
            terms.source == Some(id)
                && now.millis_since(terms.since) < DAY_MS
                && self
                    .group
                    .members
                    .get(added)
                    .is_some_and(RegionalMembershipEntry::takes_part)
        })
    }

    /// The region and table name of a global table's member. A witness's table has an internal name, since a user may have a table
    /// of the same name there.
    pub(crate) fn place_of(&self, id: RegionalReplicaId) -> Option<(&RegionName, String)> {
        let member = self.group.members.get(&id)?;
        Some((
            &member.region,
            if member.is_witness {
                format!(":witness:{:016x}", id.0)
            } else {
                self.name.clone()
            },
        ))
    }

    /// Merges another region's copy of the global table's membership and settings.
    pub(crate) fn merge(&mut self, reported: &GlobalTableMembersAndSettings) {
        self.group.merge(&reported.group.members);
        if reported.edition > self.edition {
            (self.edition, self.settings) = (reported.edition, reported.settings.clone());
        }
        for (id, terms) in &reported.terms {
            if self
                .terms
                .get(id)
                .is_none_or(|known| terms.edition > known.edition)
            {
                self.terms.insert(*id, terms.clone());
            }
        }
    }

    fn apply(&mut self, table: &mut TableRecord, now: UnixMillis) {
        let here = self.group.here();
        if here.is_witness {
            return;
        }
        self.settings.apply(table, &here.region, now);
        if let Some(terms) = self
            .terms
            .get(&self.group.own)
            .filter(|terms| terms.edition > self.applied)
        {
            terms.overrides.apply(table, now);
            self.applied = terms.edition;
        }
    }
}

impl TableRecord {
    /// Whether the table is a replica of a strongly consistent global table.
    pub(crate) fn is_strong(&self) -> bool {
        self.global
            .as_ref()
            .is_some_and(|global| global.group.is_strong)
    }

    /// The regions in which the table's KMS key may exist. A replica that was given no key uses the key id of the table that it was
    /// added from, with its own region in the ARN.
    pub(crate) fn key_regions(&self) -> Vec<RegionName> {
        let has_own = self
            .global
            .as_ref()
            .is_some_and(|global| global.overrides(global.group.own).key.is_some());
        if has_own || self.sse_key_arn.is_none() {
            return Vec::new();
        }
        let members = self
            .global
            .iter()
            .flat_map(|global| global.group.members.values());
        let regions = members
            .filter(|member| !member.is_witness)
            .map(|member| &member.region);
        BTreeSet::from_iter(regions.chain(&self.former_key_regions))
            .into_iter()
            .cloned()
            .collect()
    }

    /// The table's global table state, if the table is the regional replica with this id.
    pub(crate) fn global_as(
        &self,
        member: RegionalReplicaId,
    ) -> Option<&GlobalTableMembersAndSettings> {
        self.global
            .as_deref()
            .filter(|global| global.group.own == member)
    }

    /// Builds the table record for the global table's replica `member` in another region. None unless that replica is still being
    /// created.
    pub(crate) fn replica(
        &self,
        member: RegionalReplicaId,
        now: UnixMillis,
    ) -> Option<TableRecord> {
        let mut global = self.global.clone()?;
        global
            .group
            .members
            .get(&member)
            .filter(|new| new.state == ReplicaLifecycle::Creating)?;
        (global.group.own, global.applied, global.is_protected) =
            (member, SettingVersion::default(), true);
        let mut table = TableRecord {
            global_indexes: Vec::new(),
            sse_key_arn: None,
            ..self.copy(NewTableDataSource::Replica, now)
        };
        table.prune_attributes();
        global.apply(&mut table, now);
        table.global = Some(global);
        Some(table)
    }

    /// Marks locally changed settings for propagation to the global table's other regions.
    pub(crate) fn publish_settings(&mut self, before: &TableRecord, now: UnixMillis) {
        let settings = SharedGlobalTableSettings::of(self);
        if let Some(global) = &mut self.global
            && settings.clone().shared() != SharedGlobalTableSettings::of(before).shared()
        {
            (global.edition, global.settings) =
                (global.edition.next(global.group.own, now), settings);
        }
    }

    /// Changes the global table state, and applies the resulting settings to this table.
    pub(crate) fn change_global(
        &mut self,
        now: UnixMillis,
        change: impl FnOnce(&mut GlobalTableMembersAndSettings),
    ) {
        let Some(mut global) = self.global.take() else {
            return;
        };
        change(&mut global);
        let here = global.group.here();
        if here.deletes {
            self.status = TableStatus::Deleting;
        } else if here.state == ReplicaLifecycle::Active {
            if self.filling.take().is_some() {
                self.activate();
            }
            global.apply(self, now);
        }
        self.global = Some(global);
    }

    /// Detaches the table from its global table. A replica that never had all items is deleted, as is a witness.
    pub(crate) fn leave_global(&mut self) {
        self.former_key_regions = self.key_regions();
        let is_witness = self
            .global
            .take()
            .is_some_and(|global| global.group.here().is_witness);
        if self.filling.take().is_some() || is_witness {
            self.status = TableStatus::Deleting;
        }
    }
}
