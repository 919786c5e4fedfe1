//! Parses the replica parameters of `UpdateTable`, and checks that they are consistent.

use std::collections::BTreeSet;

use quorate_base::RegionName;

use crate::api::constraints::{JsonFields, check, required};
use crate::api::error::ApiError;
use crate::api::tables::validation::table_class;
use crate::model::{ReadThroughputOverrides, ReplicaOverrides};

const KEY_LENGTH_MAX: usize = 2_048;
/// The most replica actions in one `UpdateTable` request. It exceeds the number of AWS's regions.
const ACTIONS_MAX: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplicaUpdateKind {
    Create,
    Update,
    Delete,
    Disassociate,
}

pub(super) struct ReplicaUpdateAction {
    pub(super) verb: ReplicaUpdateKind,
    pub(super) region: RegionName,
    pub(super) is_witness: bool,
    pub(super) overrides: ReplicaOverrides,
}

pub(in crate::api::tables) struct ReplicaUpdatesRequest {
    pub(super) actions: Vec<ReplicaUpdateAction>,
    /// Whether the request's `MultiRegionConsistency` is strong; none if it is absent.
    pub(super) is_strong: Option<bool>,
}

impl ReplicaUpdatesRequest {
    /// Parses the replica parameters; none if the request has none.
    pub(in crate::api::tables) fn read(
        fields: &JsonFields<'_>,
    ) -> Result<Option<ReplicaUpdatesRequest>, ApiError> {
        let is_strong = fields
            .choice("MultiRegionConsistency", &["EVENTUAL", "STRONG"])?
            .map(|mode| mode == "STRONG");
        let mut actions = Vec::new();
        for (name, is_witness) in [
            ("ReplicaUpdates", false),
            ("GlobalTableWitnessUpdates", true),
        ] {
            let list = fields.structures(name, "ReplicationGroupUpdate")?;
            if list
                .as_ref()
                .is_some_and(|list| !(1..=ACTIONS_MAX).contains(&list.len()))
            {
                return Err(ApiError::invalid(format_args!(
                    "{name} must have between 1 and {ACTIONS_MAX} elements"
                )));
            }
            for update in list.iter().flatten() {
                actions.push(ReplicaUpdateAction::read(update, is_witness)?);
            }
        }
        Ok((is_strong.is_some() || !actions.is_empty())
            .then_some(ReplicaUpdatesRequest { actions, is_strong }))
    }

    pub(super) fn count(&self, verb: ReplicaUpdateKind) -> usize {
        self.actions
            .iter()
            .filter(|action| action.verb == verb)
            .count()
    }

    pub(super) fn check(&self, own: &RegionName) -> Result<(), ApiError> {
        if self.is_strong.is_some() && self.count(ReplicaUpdateKind::Create) == 0 {
            return Err(ApiError::invalid(
                "MultiRegionConsistency can only be specified when replicas are created",
            ));
        }
        let mut regions = BTreeSet::new();
        for ReplicaUpdateAction {
            verb,
            region,
            overrides,
            ..
        } in &self.actions
        {
            let why = match verb {
                _ if !regions.insert(region) => {
                    "Cannot target multiple actions at the same region in one request"
                }
                ReplicaUpdateKind::Create | ReplicaUpdateKind::Delete if region == own => {
                    "Cannot add or delete the local region through ReplicaUpdates. Use CreateTable, DeleteTable, or \
                     UpdateTable as required."
                }
                ReplicaUpdateKind::Update if *overrides == ReplicaOverrides::default() => {
                    "There are no actions specified in the Replica Update Action of the request."
                }
                ReplicaUpdateKind::Disassociate if region != own => {
                    "Only the local region can be disassociated"
                }
                ReplicaUpdateKind::Disassociate if self.actions.len() > 1 => {
                    "Disassociate must be the only operation in the request"
                }
                _ => continue,
            };
            return Err(ApiError::validation(why));
        }
        Ok(())
    }
}

impl ReplicaUpdateAction {
    fn read(update: &JsonFields<'_>, is_witness: bool) -> Result<ReplicaUpdateAction, ApiError> {
        let verbs = [
            ("Create", ReplicaUpdateKind::Create),
            ("Delete", ReplicaUpdateKind::Delete),
            ("Update", ReplicaUpdateKind::Update),
            ("Disassociate", ReplicaUpdateKind::Disassociate),
        ];
        let mut given = Vec::new();
        for (name, verb) in &verbs[..if is_witness { 2 } else { verbs.len() }] {
            given.extend(
                update
                    .structure(name, &format!("{name}ReplicationGroupMemberAction"))?
                    .map(|fields| (*verb, fields)),
            );
        }
        let [(verb, fields)] = &given[..] else {
            return Err(ApiError::invalid(
                "Each update of a replica must have exactly one action",
            ));
        };
        let region = fields.text("RegionName")?;
        if *verb == ReplicaUpdateKind::Disassociate {
            required(
                "DisassociationMode",
                fields.choice("DisassociationMode", &["WAIT_FOR_REPLICATION"])?,
            )?;
        }
        let has_overrides =
            !is_witness && matches!(verb, ReplicaUpdateKind::Create | ReplicaUpdateKind::Update);
        Ok(ReplicaUpdateAction {
            verb: *verb,
            region: region
                .parse()
                .map_err(|_| ApiError::validation(format!("Region {region} is not supported.")))?,
            is_witness,
            overrides: if has_overrides {
                read_overrides(fields)?
            } else {
                ReplicaOverrides::default()
            },
        })
    }
}

fn read_overrides(fields: &JsonFields<'_>) -> Result<ReplicaOverrides, ApiError> {
    let indexes = fields.structures("GlobalSecondaryIndexes", "ReplicaGlobalSecondaryIndex")?;
    let indexes = indexes
        .iter()
        .flatten()
        .map(|index| Ok((index.text("IndexName")?.to_owned(), read_reads(index)?)));
    Ok(ReplicaOverrides {
        class: fields
            .string("TableClassOverride")?
            .map(table_class)
            .transpose()?,
        key: fields.bounded("KMSMasterKeyId", KEY_LENGTH_MAX)?,
        reads: read_reads(fields)?,
        indexes: indexes.collect::<Result<_, ApiError>>()?,
    })
}

fn read_reads(fields: &JsonFields<'_>) -> Result<ReadThroughputOverrides, ApiError> {
    let units = |shape: &str, name: &str| {
        let units = fields
            .structure(shape, shape)?
            .unwrap_or_default()
            .long(name)?;
        if let Some(units) = units.filter(|units| *units != -1) {
            check(name, |violations, at| violations.at_least(at, units, 1))?;
        }
        Ok::<_, ApiError>(units)
    };
    Ok(ReadThroughputOverrides {
        provisioned: units("ProvisionedThroughputOverride", "ReadCapacityUnits")?,
        on_demand_max: units("OnDemandThroughputOverride", "MaxReadRequestUnits")?,
    })
}
