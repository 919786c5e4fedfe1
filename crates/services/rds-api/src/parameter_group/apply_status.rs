//! `ParameterApplyStatus`: `in-sync` only while the engine runs with its groups' current settings.

use quorate_control::Record;
use quorate_rds::clusters::member_parameters::member_parameters;
use quorate_rds::clusters::member_parameters::merge_groups;
use quorate_rds::clusters::model::{Cluster, ClusterMember, ClusterParameterGroup};
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::model::{EngineParameterStatus, Instance, InstanceStatus, ParameterGroup};

use crate::RequestContext;

/// The parameter apply status of a DB instance, or of a Multi-AZ DB cluster.
pub(crate) fn instance_status(context: &RequestContext<'_>, instance: &Instance) -> &'static str {
    let name = &instance.settings.parameter_group;
    let group = match instance.cluster {
        Some(_) => group::<ClusterParameterGroup>(context, name).map(|group| group.0),
        None => group(context, name),
    };
    let wanted = DesiredParameters::of(instance, group.as_ref())
        .ok()
        .map(|wanted| wanted.digest());
    status(&instance.parameters_applied, wanted, instance.status)
}

/// The parameter apply status of a DB instance of an Aurora cluster.
pub(crate) fn member_status(
    context: &RequestContext<'_>,
    cluster: &Cluster,
    member: &ClusterMember,
) -> &'static str {
    let of_cluster = group(context, &cluster.settings.parameter_group);
    let own = group::<ParameterGroup>(context, &member.parameter_group);
    let wanted = member_parameters(
        cluster,
        member,
        &merge_groups(of_cluster.as_ref(), own.as_ref()),
    )
    .ok();
    status(
        &member.parameters_applied,
        wanted.map(|wanted| wanted.digest),
        member.status,
    )
}

/// Reads a parameter group; none for a default group or an unreadable one. An unreadable group then yields another digest than the
/// engine's, so it is not shown as in sync.
fn group<G: Record>(context: &RequestContext<'_>, name: &str) -> Option<G> {
    let read = context.catalog().view().read::<G>(name);
    let read = read.inspect_err(
        |error| tracing::warn!(group = name, %error, "a parameter group cannot be read"),
    );
    read.ok().flatten().map(|stored| stored.record)
}

/// Computes `ParameterApplyStatus`. `wanted` is the digest of the parameters that are asked for; none if a formula has no value.
fn status(
    applied: &EngineParameterStatus,
    wanted: Option<String>,
    of_instance: InstanceStatus,
) -> &'static str {
    match wanted {
        None => "failed-to-apply",
        // An engine that has not started yet will get all parameters at its first start.
        _ if applied.digest.is_empty() => "in-sync",
        Some(wanted) if wanted != applied.digest && of_instance == InstanceStatus::Stopped => {
            "pending-reboot"
        }
        Some(wanted) if wanted != applied.digest => "applying",
        _ if applied.pending_reboot => "pending-reboot",
        _ if !applied.failed.is_empty() => "failed-to-apply",
        _ => "in-sync",
    }
}
