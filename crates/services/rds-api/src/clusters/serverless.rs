//! Validates a cluster's `ServerlessV2ScalingConfiguration`, and the instance class `db.serverless` that requires it.

use quorate_rds::clusters::model::{
    CapacityInHalfAcus, ClusterSettings, SERVERLESS_CLASS, ServerlessScaling,
};
use quorate_rds::model::HostEngineList;
use quorate_wire::query::QueryParams;
use quorate_wire::xml::XmlElement;

use crate::{RdsError, RequestContext, Result, invalid, refused};

const NAME: &str = "ServerlessV2ScalingConfiguration";
const ACUS_MAX: f64 = 256.0;
const PAUSE_AFTER_S: std::ops::RangeInclusive<i64> = 300..=86_400;

/// Applies the request's serverless capacity range to the settings.
pub(super) async fn change(
    context: &RequestContext<'_>,
    settings: &mut ClusterSettings,
) -> Result<()> {
    let params = &context.params;
    let old = settings.scaling;
    let min = capacity(params, "MinCapacity")?.or(old.map(|old| old.min));
    let max = capacity(params, "MaxCapacity")?.or(old.map(|old| old.max));
    let pause_after_s = params.integer(&format!("{NAME}.SecondsUntilAutoPause"))?;
    settings.scaling = match (min, max, pause_after_s) {
        (None, None, None) => None,
        (_, _, Some(seconds)) if !PAUSE_AFTER_S.contains(&seconds) => {
            return invalid("SecondsUntilAutoPause must be from 300 to 86400.");
        }
        (Some(min), Some(max), _) if min > max => {
            return refused(
                "Serverless v2 minimum capacity must be less than or equal to the maximum capacity.",
            );
        }
        (_, Some(max), _) if max <= CapacityInHalfAcus::STEP => {
            return invalid("Serverless v2 maximum capacity must be at least 1.0.");
        }
        (Some(min), Some(max), _) => {
            let kept = old.map_or(*PAUSE_AFTER_S.start(), |old| old.pause_after_s.into());
            Some(ServerlessScaling {
                min,
                max,
                pause_after_s: pause_after_s.unwrap_or(kept) as u32,
            })
        }
        _ => {
            return invalid(
                "The Serverless v2 scaling configuration needs MinCapacity and MaxCapacity.",
            );
        }
    };
    check_nodes(context, settings).await
}

fn capacity(params: &QueryParams<'_>, member: &str) -> Result<Option<CapacityInHalfAcus>> {
    let Some(text) = params.text(&format!("{NAME}.{member}")) else {
        return Ok(None);
    };
    match text.parse::<f64>() {
        Ok(acus) if (0.0..=ACUS_MAX).contains(&acus) && (acus * 2.0).fract() == 0.0 => {
            Ok(Some(CapacityInHalfAcus((acus * 2.0) as u16)))
        }
        _ => invalid(format!(
            "Serverless v2 capacity value {text:.20} is not valid. It must be a multiple of 0.5, from 0 to {ACUS_MAX}."
        )),
    }
}

/// Refuses Serverless v2 and Data API settings while a node runs an earlier release, which would drop them from the cluster's
/// record.
pub(crate) async fn check_nodes(
    context: &RequestContext<'_>,
    settings: &ClusterSettings,
) -> Result<()> {
    if (settings.scaling.is_some() || settings.http_endpoint)
        && let Some(host) = context
            .list::<HostEngineList>()
            .await?
            .iter()
            .find(|host| !host.record.knows_serverless)
    {
        return refused(format!(
            "Node {} runs a release without Serverless v2 and the Data API. Upgrade it first.",
            host.id
        ));
    }
    Ok(())
}

/// Refuses the class `db.serverless` in a cluster without a serverless capacity range.
pub(super) fn check_class(params: &QueryParams<'_>, settings: &ClusterSettings) -> Result<()> {
    if params.text("DBInstanceClass") == Some(SERVERLESS_CLASS) && settings.scaling.is_none() {
        return Err(RdsError::InvalidClusterState(String::from(
            "Set the Serverless v2 scaling configuration on the parent DB cluster before creating a Serverless v2 DB instance.",
        )));
    }
    Ok(())
}

pub(super) fn shape(scaling: ServerlessScaling) -> XmlElement {
    XmlElement::new(NAME)
        .field("MinCapacity", scaling.min.acus())
        .field("MaxCapacity", scaling.max.acus())
        .field_if(
            "SecondsUntilAutoPause",
            scaling.pauses().then_some(scaling.pause_after_s),
        )
}

/// The serverless capacity range that every version of Aurora allows.
pub(crate) fn support() -> XmlElement {
    XmlElement::new("ServerlessV2FeaturesSupport")
        .field("MinCapacity", 0)
        .field("MaxCapacity", ACUS_MAX)
}
