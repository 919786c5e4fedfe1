//! The `DBSnapshot` element.

use quorate_rds::model::{InstanceSettings, Snapshot, SnapshotStatus};
use quorate_rds::offerings::EngineProgram;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::clusters::multi_az;
use crate::cross_region_sources::CrossRegionResource;
use crate::stored_option_checks::snapshot_key;
use crate::subnet_group::vpc_of;
use crate::{RequestContext, option_group};

/// One snapshot as the API shows it.
pub(super) fn snapshot(context: &RequestContext<'_>, id: &str, snapshot: &Snapshot) -> XmlElement {
    with_status(context, id, snapshot, snapshot.status.as_str())
}

/// Builds a snapshot's `DBSnapshot` XML element with the given `status`. For a Multi-AZ DB cluster's snapshot, `status` is ignored
/// and its usual status is reported.
pub(super) fn with_status(
    context: &RequestContext<'_>,
    id: &str,
    snapshot: &Snapshot,
    status: &str,
) -> XmlElement {
    if context.of_cluster {
        return multi_az::snapshot(context, id, snapshot);
    }
    let settings = &snapshot.settings;
    let far = snapshot
        .copied_from
        .as_ref()
        .and_then(|arn| CrossRegionResource::of(context, "snapshot:", arn));
    XmlElement::new("DBSnapshot")
        .field_if("SourceRegion", far.map(|far| far.region))
        .field("DBSnapshotIdentifier", id)
        .field("DBSnapshotArn", context.arn("snapshot", id))
        .field_if("SourceDBSnapshotIdentifier", snapshot.copied_from.as_ref())
        .field("DBInstanceIdentifier", &snapshot.instance)
        .field("DbiResourceId", &snapshot.instance_resource_id)
        .with_all(snapshot_fields(context, snapshot, status))
        .field("OriginalSnapshotCreateTime", snapshot.created_at)
        .field("InstanceCreateTime", snapshot.instance_created_at)
        .field_if("AvailabilityZone", settings.zone.as_ref())
        .field_if("Iops", settings.iops)
        .field("Encrypted", settings.storage_encrypted)
        .field("OptionGroupName", option_group::of_settings(settings))
        .field("SnapshotTarget", "region")
        .field("MultiTenant", false)
        .field("DedicatedLogVolume", false)
        .with(XmlElement::new("ProcessorFeatures"))
}

/// The fields that the snapshots of DB instances and of Multi-AZ DB clusters share.
pub(crate) fn snapshot_fields(
    context: &RequestContext<'_>,
    snapshot: &Snapshot,
    status: &str,
) -> impl Iterator<Item = XmlElement> {
    let version_asked = snapshot
        .upgraded_to
        .clone()
        .or_else(|| snapshot.settings.version_asked.clone());
    let settings = &InstanceSettings {
        version_asked,
        ..snapshot.settings.clone()
    };
    let is_complete = matches!(
        snapshot.status,
        SnapshotStatus::Available | SnapshotStatus::Deleting
    );
    let key = snapshot_key(context, &settings.recorded, settings.storage_encrypted);
    let own = [
        XmlElement::text("SnapshotType", snapshot.kind()),
        XmlElement::text("Status", status),
        XmlElement::text("PercentProgress", if is_complete { 100 } else { 0 }),
        XmlElement::text("SnapshotCreateTime", snapshot.created_at),
        tag_list(&snapshot.tags),
    ];
    let key = key.map(|key| XmlElement::text("KmsKeyId", key));
    own.into_iter()
        .chain(key)
        .chain(source_fields(context, settings))
}

/// The XML fields in which a snapshot or an automated backup reports its source instance's settings.
pub(crate) fn source_fields(
    context: &RequestContext<'_>,
    settings: &InstanceSettings,
) -> [XmlElement; 9] {
    let license = EngineProgram::of_version(&settings.engine_version).license();
    let takes_tokens = settings.iam_authentication;
    [
        XmlElement::text("Engine", &settings.engine),
        XmlElement::text("EngineVersion", settings.reported_version()),
        XmlElement::text("LicenseModel", license),
        XmlElement::text("MasterUsername", &settings.master_username),
        XmlElement::text("Port", settings.port_asked),
        XmlElement::text("VpcId", vpc_of(context, &settings.subnet_group)),
        XmlElement::text("AllocatedStorage", settings.allocated_storage_gib),
        XmlElement::text("StorageType", &settings.storage_type),
        XmlElement::text("IAMDatabaseAuthenticationEnabled", takes_tokens),
    ]
}
