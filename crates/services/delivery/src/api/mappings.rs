//! The operations on Lambda event source mappings, and their permissions.

use std::collections::BTreeSet;

use quorate_base::UnixMillis;
use quorate_control::{Catalog, StoredRecord, Txn};
use quorate_sdk::{ApiError, RegionApiClient, new_uuid};
use quorate_wire::call_permissions::{
    OwnerDataToFetch, PermissionViaServiceRole, RequiredPermission, ServiceRole, condition_keys,
};
use quorate_wire::framework::{
    ApiHandlerError, OperationResult, TagChange, TokenPageRequest, require,
};
use quorate_wire::model::OperationEnum;
use serde_json::{Value, json};

use super::event_source_settings::{apply, mapping_view, sending_action};
use super::model::{Input, Op};
use crate::model::{EventSourceMapping, StreamCheckpoint};

const MAPPINGS_MAX: usize = 1_000;
/// The UUID prefix that distinguishes Quorate's event source mappings from those of the external Lambda endpoint, even on a gateway
/// whose catalog view is stale.
const UUID_PREFIX: &str = "0ddb0ddb";

pub(super) struct MappingApiRequest<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) client: RegionApiClient,
    pub(super) input: &'a Input,
}

fn refusal(error: ApiError) -> ApiHandlerError {
    if error.is_transient() {
        ApiHandlerError::Unavailable(error.to_string())
    } else {
        ApiHandlerError::Invalid(error.to_string())
    }
}

impl MappingApiRequest<'_> {
    fn uuid(&self) -> &str {
        let in_arn = self
            .input
            .resource
            .text()
            .and_then(|arn| arn.strip_prefix(&self.arn("")));
        self.input.uuid.text().or(in_arn).unwrap_or("*")
    }

    pub(super) fn is_own(&self) -> bool {
        self.uuid().starts_with(UUID_PREFIX)
    }

    fn arn(&self, uuid: &str) -> String {
        self.client
            .arn("lambda", format!("event-source-mapping:{uuid}"))
    }

    fn function_arn(&self) -> Option<String> {
        let name = self.input.function_name.non_empty()?;
        Some(self.client.arn(
            "lambda",
            format!(
                "function:{}",
                name.split_once(":function:").map_or(name, |(_, name)| name)
            ),
        ))
    }

    fn tags(&self) -> Result<TagChange<'_>, ApiHandlerError> {
        TagChange::read(&self.input.tags, &self.input.tag_keys)
    }

    /// Applies the request's settings to the event source mapping `before`, or to a new mapping if that is none.
    fn changed(
        &self,
        before: Option<EventSourceMapping>,
    ) -> Result<EventSourceMapping, ApiHandlerError> {
        let mut mapping = before.unwrap_or_else(|| EventSourceMapping {
            stream_arn: self.input.event_source_arn.cloned().unwrap_or_default(),
            access_key: self.client.actor.access_key.clone(),
            since: (self.input.starting_position.text() == Some("LATEST")).then(UnixMillis::now),
            batch_size: 100,
            parallelism: 1,
            ..EventSourceMapping::default()
        });
        apply(self.input, &mut mapping)?;
        mapping.function_arn = self.function_arn().unwrap_or(mapping.function_arn);
        mapping.modified_at = UnixMillis(UnixMillis::now().0.max(mapping.modified_at.0 + 1));
        Ok(mapping)
    }

    /// The permissions that the request needs. Those for the delivery are the caller's or, as at AWS, those of the function's
    /// role.
    pub(super) async fn needs(
        &self,
        operation: Op,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let before = self
            .catalog
            .read::<EventSourceMapping>(self.uuid())
            .await?
            .map(|stored| stored.record);
        let own = RequiredPermission::new(
            format!("lambda:{}", operation.name()),
            self.arn(self.uuid()),
        )
        .resource_tags(before.iter().flat_map(|it| &it.tags));
        // An update to another function needs the permission for both.
        let present = before.as_ref().map(|it| it.function_arn.clone());
        let functions = BTreeSet::from_iter(present.into_iter().chain(self.function_arn()));
        let tags = self.tags()?;
        let of_function =
            |arn| tags.needs(own.clone().key(condition_keys::lambda::FunctionArn, [arn]));
        let mut needs = Vec::from_iter(functions.into_iter().flat_map(of_function));
        if needs.is_empty() {
            needs = tags.needs(own);
        }
        if operation == Op::CreateEventSourceMapping
            || (operation == Op::UpdateEventSourceMapping && before.is_some())
        {
            let mapping = self.changed(before)?;
            let role = self.function_role(&mapping.function_arn).await;
            let by_role = role.clone().map(PermissionViaServiceRole::IfAllowed);
            needs.push(
                RequiredPermission::new("dynamodb:GetRecords", mapping.stream_arn)
                    .looked_up(OwnerDataToFetch::Data)
                    .delegated(by_role.clone()),
            );
            needs.push(
                RequiredPermission::new("lambda:InvokeFunction", mapping.function_arn)
                    .delegated(role.map(PermissionViaServiceRole::Always)),
            );
            needs.extend(mapping.on_failure.and_then(|arn| {
                Some(
                    RequiredPermission::new(
                        sending_action(&arn)?,
                        if arn.starts_with("arn:aws:s3:") {
                            arn + "/aws/lambda/*"
                        } else {
                            arn
                        },
                    )
                    .delegated(by_role),
                )
            }));
        }
        Ok(needs)
    }

    /// None if the external Lambda endpoint does not name one: `sam local start-lambda` supports only Invoke.
    async fn function_role(&self, function: &str) -> Option<ServiceRole> {
        let name = function.split_once(":function:")?.1;
        let input = json!({ "FunctionName": name });
        let answer = self
            .client
            .call("lambda", "GetFunction", &input)
            .await
            .ok()?;
        Some(ServiceRole {
            role: answer["Configuration"]["Role"].as_str()?.to_owned(),
            service: "lambda".into(),
            source: function.to_owned(),
        })
    }

    pub(super) async fn dispatch(&self, operation: Op) -> OperationResult {
        let found = self.catalog.read::<EventSourceMapping>(self.uuid()).await?;
        let stored = || {
            found.clone().ok_or_else(|| {
                ApiHandlerError::NotFound("The resource you requested does not exist.".into())
            })
        };
        match operation {
            Op::CreateEventSourceMapping => self.create().await,
            Op::ListEventSourceMappings => self.list(),
            Op::GetEventSourceMapping => self.describe(self.uuid(), &stored()?.record),
            Op::ListTags => Ok(json!({ "Tags": stored()?.record.tags })),
            Op::UpdateEventSourceMapping => {
                let mapping = self.changed(Some(stored()?.record))?;
                self.check_function().await?;
                self.catalog
                    .commit(Txn::new().replace(&stored()?, &mapping))
                    .await?;
                self.describe(self.uuid(), &mapping)
            }
            Op::DeleteEventSourceMapping => {
                let mut answer = self.describe(self.uuid(), &stored()?.record)?;
                self.catalog.commit(Txn::new().remove(&stored()?)).await?;
                answer["State"] = json!("Deleting");
                Ok(answer)
            }
            Op::TagResource | Op::UntagResource => {
                let mut stored = stored()?;
                stored.record.tags = self.tags()?.apply(&stored.record.tags)?;
                self.catalog.commit(Txn::new().hold(&stored)).await?;
                Ok(json!({}))
            }
        }
    }

    async fn check_function(&self) -> Result<(), ApiHandlerError> {
        let Some(name) = self.input.function_name.non_empty() else {
            return Ok(());
        };
        require(name.len() <= 256, || "FunctionName is too long.".into())?;
        match self
            .client
            .call("lambda", "GetFunction", &json!({ "FunctionName": name }))
            .await
        {
            Err(error) if error.code == "ResourceNotFoundException" => Err(refusal(error)),
            // Ignore other errors from checking the function: `sam local start-lambda` supports only Invoke, and may start later.
            // `LastProcessingResult` shows any real problem.
            _ => Ok(()),
        }
    }

    async fn create(&self) -> OperationResult {
        if !self.client.endpoints.forwards("lambda") {
            return Err(ApiHandlerError::NotOffered("functions to invoke".into()));
        }
        self.input.function_name.required_text()?;
        require(
            matches!(
                self.input.starting_position.text(),
                Some("LATEST" | "TRIM_HORIZON")
            ),
            || "StartingPosition must be LATEST or TRIM_HORIZON.".into(),
        )?;
        let mapping = EventSourceMapping {
            tags: self.tags()?.added,
            ..self.changed(None)?
        };
        self.client
            .call(
                "dynamodbstreams",
                "DescribeStream",
                &json!({ "StreamArn": mapping.stream_arn }),
            )
            .await
            .map_err(refusal)?;
        self.check_function().await?;
        let all = self.catalog.view().table::<EventSourceMapping>()?;
        if let Some(twin) = all.iter().find(|it| {
            it.record.stream_arn == mapping.stream_arn
                && it.record.function_arn == mapping.function_arn
        }) {
            return Err(ApiHandlerError::Conflict(format!(
                "The event source and the function are already mapped. Update or delete the mapping with UUID {}",
                twin.id
            )));
        }
        require(all.iter().len() < MAPPINGS_MAX, || {
            format!("A region has at most {MAPPINGS_MAX} event source mappings.")
        })?;
        let uuid = format!("{UUID_PREFIX}{}", &new_uuid()[UUID_PREFIX.len()..]);
        self.catalog
            .commit(Txn::new().insert(&uuid, &mapping))
            .await?;
        self.describe(&uuid, &mapping)
    }

    fn list(&self) -> OperationResult {
        let input = self.input;
        let all = self.catalog.view().select(|it: &EventSourceMapping| {
            input.event_source_arn.admits(&it.stream_arn)
                && self.function_arn().is_none_or(|arn| arn == it.function_arn)
        })?;
        // A list of mappings that is merged with the external Lambda endpoint's uses that endpoint's page marker, so Quorate's own
        // mappings must fit in one page.
        let size = input
            .max_items
            .within(1..=10_000)?
            .filter(|_| input.event_source_arn.non_empty().is_some());
        let (page, marker): (Vec<&StoredRecord<EventSourceMapping>>, _) =
            TokenPageRequest::new(size.unwrap_or(u64::MAX), &input.marker)?
                .cut(all.iter().map(|it| (it.id.clone(), it)));
        let view: Result<Value, _> = page
            .iter()
            .map(|it| self.describe(&it.id, &it.record))
            .collect();
        Ok(json!({ "EventSourceMappings": view?, "NextMarker": marker }))
    }

    fn describe(&self, uuid: &str, mapping: &EventSourceMapping) -> OperationResult {
        let mut answer = mapping_view(mapping);
        answer["UUID"] = json!(uuid);
        answer["EventSourceMappingArn"] = json!(self.arn(uuid));
        answer["LastProcessingResult"] = match self
            .catalog
            .view()
            .read::<StreamCheckpoint>(uuid)?
            .map(|it| it.record.failure)
        {
            _ if !self.client.endpoints.forwards("lambda") => {
                json!("PROBLEM: Lambda is not forwarded.")
            }
            None => json!("No records processed"),
            Some(None) => json!("OK"),
            Some(Some(failure)) => json!(format!("PROBLEM: {failure}")),
        };
        Ok(answer)
    }
}
