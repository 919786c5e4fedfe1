//! Reads a stack's resources through their services' APIs.

use quorate_sdk::RegionApiClient;
use quorate_templates::json_values::take;
use quorate_templates::types::{
    DriftCheckDescribeResponses, ResourceApiIdentifiers, ResourceApiRequest,
    ResourceLifecycleDefinition, coerce,
};
use quorate_wire::in_process_client::at;
use serde_json::Value;

use crate::dynamic_references::{generate_secret, resolve};
use crate::model::StackResource;
use crate::stack_stop_reason::{Result, failed};

/// The client and the input with which a request is sent.
pub(crate) async fn prepare_call(
    client: &RegionApiClient,
    request: &ResourceApiRequest,
) -> Result<(RegionApiClient, Value)> {
    let mut client = client.clone();
    let mut input = resolve(&client, &request.input).await?;
    if input["SecretString"].is_object() {
        input["SecretString"] = generate_secret(&input["SecretString"])?.into();
    }
    // The SDKs make this token, and emulators rely on it.
    if ["CreateSecret", "UpdateSecret"].contains(&request.operation.as_str()) {
        input["ClientRequestToken"] = quorate_sdk::new_uuid().into();
    }
    if let Value::String(region) = take(&mut input, "CallRegion") {
        if let Some(Value::String(arn)) = input.get_mut("ResourceArn") {
            *arn = arn.replacen(client.region.as_str(), &region, 1);
        }
        client.region = region.parse().map_err(failed)?;
    }
    Ok((client, coerce(&request.api, "", &input)))
}

async fn read(client: &RegionApiClient, request: &ResourceApiRequest) -> Result<Option<Value>> {
    let (client, input) = prepare_call(client, request).await?;
    match client.call(&request.api, &request.operation, &input).await {
        Err(error) if error.is_not_found() => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

/// Describes a resource. None if it does not exist, or its type has no call that reads it.
pub(crate) async fn describe(
    client: &RegionApiClient,
    own: &ResourceLifecycleDefinition,
    identity: &ResourceApiIdentifiers,
    settings: &Value,
) -> Result<Option<Value>> {
    let Some(request) = own.reading(identity, settings) else {
        return Ok(None);
    };
    let answer = read(client, &request).await?;
    if own.at.is_empty() {
        return Ok(answer);
    }
    Ok(answer.and_then(|answer| at(&answer, &own.at).first().copied().cloned()))
}

/// Reads a resource's inherent properties, if the properties `new` may state one of them.
pub(crate) async fn read_inherent(
    client: &RegionApiClient,
    resource: &StackResource,
    new: &Value,
) -> Result<Value> {
    let gains = |own: &&ResourceLifecycleDefinition| {
        own.gains_replacing_property(&resource.deployed.properties, new)
    };
    let Some(own) = ResourceLifecycleDefinition::named(&resource.deployed.kind).filter(gains)
    else {
        return Ok(Value::Null);
    };
    let found = describe(client, own, &resource.identity, &resource.wanted).await?;
    let found = found.filter(|_| !resource.applied.is_null());
    Ok(found
        .map(|it| own.inherent_properties(&resource.identity.name, &it))
        .unwrap_or_default())
}

/// Reads all that a service shows of a resource. None if it does not exist.
pub(crate) async fn read_live(
    client: &RegionApiClient,
    own: &ResourceLifecycleDefinition,
    resource: &StackResource,
) -> Result<Option<DriftCheckDescribeResponses>> {
    let Some(description) = describe(client, own, &resource.identity, &resource.wanted).await?
    else {
        return Ok(None);
    };
    let mut live = DriftCheckDescribeResponses::described(description);
    for (setting, request) in own.further_readings(&resource.identity, &resource.wanted) {
        live.answers.extend(
            read(client, &request)
                .await?
                .map(|answer| (setting, answer)),
        );
    }
    Ok(Some(live))
}
