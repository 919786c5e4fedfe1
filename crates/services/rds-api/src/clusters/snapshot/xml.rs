//! The `DBClusterSnapshot` element.

use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::model::SnapshotStatus;
use quorate_rds::offerings::EngineProgram;
use quorate_wire::tags::tag_list;
use quorate_wire::xml::XmlElement;

use crate::RequestContext;
use crate::stored_option_checks::snapshot_key;
use crate::subnet_group::vpc_of;

const GIB: u64 = 1 << 30;

/// One snapshot as the API shows it.
pub(super) fn snapshot(
    context: &RequestContext<'_>,
    id: &str,
    snapshot: &ClusterSnapshot,
) -> XmlElement {
    let settings = &snapshot.settings;
    let size_bytes = snapshot.image.as_ref().map_or(0, |image| image.size_bytes);
    let storage_type = Some(&settings.storage_type).filter(|kind| *kind != "aurora");
    let status = match snapshot.status {
        SnapshotStatus::Creating if snapshot.copied_from.is_some() => "copying",
        status => status.as_str(),
    };
    XmlElement::new("DBClusterSnapshot")
        .field("DBClusterSnapshotIdentifier", id)
        .field("DBClusterSnapshotArn", context.arn("cluster-snapshot", id))
        .field_if("SourceDBClusterSnapshotArn", snapshot.copied_from.as_ref())
        .field("DBClusterIdentifier", &snapshot.cluster)
        .field("DbClusterResourceId", &snapshot.cluster_resource_id)
        .field("SnapshotType", snapshot.kind())
        .field("Status", status)
        .field("PercentProgress", snapshot.percent())
        .field("SnapshotCreateTime", snapshot.created_at)
        .field("ClusterCreateTime", snapshot.cluster_created_at)
        .field("Engine", &settings.engine)
        .field("EngineMode", "provisioned")
        .field("EngineVersion", settings.reported_version())
        .field(
            "LicenseModel",
            EngineProgram::of_version(&settings.engine_version).license(),
        )
        .field("MasterUsername", &settings.master_username)
        .field("Port", settings.port_asked)
        .field("VpcId", vpc_of(context, &settings.subnet_group))
        .with(XmlElement::texts(
            "AvailabilityZones",
            "AvailabilityZone",
            &settings.zones,
        ))
        .field("AllocatedStorage", size_bytes.div_ceil(GIB))
        .field_if("StorageType", storage_type)
        .field("StorageEncrypted", settings.storage_encrypted)
        .field_if(
            "KmsKeyId",
            snapshot_key(context, &settings.recorded, settings.storage_encrypted),
        )
        .field(
            "IAMDatabaseAuthenticationEnabled",
            settings.iam_authentication,
        )
        .with(tag_list(&snapshot.tags))
}
