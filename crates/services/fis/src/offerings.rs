//! The FIS actions and resource types that Quorate supports, under their names in AWS's "FIS actions reference".

use crate::fault_injector::TargetKind;

/// The kind of fault or operation that an FIS action performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ActionKind {
    AssertAlarms,
    PauseReplication,
    InterruptPower,
    Wait,
    Failover,
    Reboot,
}

/// A parameter of an FIS action or resource type.
pub(crate) struct ParameterDefinition {
    pub(crate) name: &'static str,
    pub(crate) is_required: bool,
    pub(crate) description: &'static str,
}

pub(crate) struct ActionDefinition {
    pub(crate) id: &'static str,
    pub(crate) deed: ActionKind,
    pub(crate) description: &'static str,
    /// The FIS action's target, if it has one: its key in the action's `targets` map, and its resource type.
    pub(crate) target: Option<(&'static str, &'static str)>,
    pub(crate) parameters: &'static [ParameterDefinition],
}

pub(crate) struct ResourceType {
    pub(crate) name: &'static str,
    pub(crate) kind: TargetKind,
    pub(crate) description: &'static str,
    /// The resource type's parameter that selects Availability Zones, if it has one.
    pub(crate) parameters: &'static [ParameterDefinition],
}

const DURATION: ParameterDefinition = ParameterDefinition {
    name: "duration",
    is_required: true,
    description: "How long the action lasts, in ISO 8601: from PT1S to PT12H.",
};

/// The supported FIS actions, sorted by id.
pub(crate) static ACTIONS: [ActionDefinition; 7] = [
    ActionDefinition {
        id: "aws:cloudwatch:assert-alarm-state",
        deed: ActionKind::AssertAlarms,
        description: "Fails unless each alarm is in one of the states.",
        target: None,
        parameters: &[
            ParameterDefinition {
                name: "alarmArns",
                is_required: true,
                description: "The ARNs of the alarms, separated by commas.",
            },
            ParameterDefinition {
                name: "alarmStates",
                is_required: true,
                description: "OK, ALARM or INSUFFICIENT_DATA, separated by commas.",
            },
        ],
    },
    ActionDefinition {
        id: "aws:dynamodb:global-table-pause-replication",
        deed: ActionKind::PauseReplication,
        description: "Cuts the links between this region and the table's other regions.",
        target: Some(("Tables", "aws:dynamodb:global-table")),
        parameters: &[DURATION],
    },
    ActionDefinition {
        id: "aws:elasticache:interrupt-cluster-az-power",
        deed: ActionKind::InterruptPower,
        description: "The older name of aws:elasticache:replicationgroup-interrupt-az-power.",
        target: Some((
            "ReplicationGroups",
            "aws:elasticache:redis-replicationgroup",
        )),
        parameters: &[DURATION],
    },
    ActionDefinition {
        id: "aws:elasticache:replicationgroup-interrupt-az-power",
        deed: ActionKind::InterruptPower,
        description: "Takes the power from the group's cache nodes in one zone.",
        target: Some(("ReplicationGroups", "aws:elasticache:replicationgroup")),
        parameters: &[DURATION],
    },
    ActionDefinition {
        id: "aws:fis:wait",
        deed: ActionKind::Wait,
        description: "Waits. Stop conditions are watched meanwhile.",
        target: None,
        parameters: &[DURATION],
    },
    ActionDefinition {
        id: "aws:rds:failover-db-cluster",
        deed: ActionKind::Failover,
        description: "Fails a DB cluster over to one of its readers.",
        target: Some(("Clusters", "aws:rds:cluster")),
        parameters: &[],
    },
    ActionDefinition {
        id: "aws:rds:reboot-db-instances",
        deed: ActionKind::Reboot,
        description: "Reboots DB instances.",
        target: Some(("DBInstances", "aws:rds:db")),
        parameters: &[ParameterDefinition {
            name: "forceFailover",
            is_required: false,
            description: "With true, a Multi-AZ instance fails over to its standby.",
        }],
    },
];

const GROUP_ZONE: ParameterDefinition = ParameterDefinition {
    name: "availabilityZoneIdentifier",
    is_required: true,
    description: "The zone whose cache nodes are the target.",
};

/// The supported resource types, sorted by name.
pub(crate) static RESOURCE_TYPES: [ResourceType; 5] = [
    ResourceType {
        name: "aws:dynamodb:global-table",
        kind: TargetKind::GlobalTable,
        description: "A global table of DynamoDB.",
        parameters: &[],
    },
    ResourceType {
        name: "aws:elasticache:redis-replicationgroup",
        kind: TargetKind::ReplicationGroup,
        description: "The older name of aws:elasticache:replicationgroup.",
        parameters: &[GROUP_ZONE],
    },
    ResourceType {
        name: "aws:elasticache:replicationgroup",
        kind: TargetKind::ReplicationGroup,
        description: "A Redis or Valkey replication group.",
        parameters: &[GROUP_ZONE],
    },
    ResourceType {
        name: "aws:rds:cluster",
        kind: TargetKind::DbCluster,
        description: "An Aurora cluster or a Multi-AZ DB cluster.",
        parameters: &[ParameterDefinition {
            name: "writerAvailabilityZoneIdentifiers",
            is_required: false,
            description: "The zones that the writer may be in, separated by commas, or all.",
        }],
    },
    ResourceType {
        name: "aws:rds:db",
        kind: TargetKind::DbInstance,
        description: "A DB instance.",
        parameters: &[ParameterDefinition {
            name: "availabilityZoneIdentifiers",
            is_required: false,
            description: "The zones that the instance may be in, separated by commas, or all.",
        }],
    },
];

pub(crate) fn offer(id: &str) -> Option<&'static ActionDefinition> {
    ACTIONS.iter().find(|offer| offer.id == id)
}

pub(crate) fn resource_type(name: &str) -> Option<&'static ResourceType> {
    RESOURCE_TYPES.iter().find(|known| known.name == name)
}

/// Whether a resource type or an action is one of AWS's services that Quorate does not have, such as EC2.
pub(crate) fn is_foreign(name: &str) -> bool {
    let service = name.strip_prefix("aws:").and_then(|n| n.split_once(':'));
    service.is_some_and(|(service, _)| !["rds", "elasticache", "dynamodb"].contains(&service))
}

/// Formats the valid names for an error message.
pub(crate) fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.into_iter().collect();
    if names.is_empty() {
        return String::from("none");
    }
    names.join(", ")
}
