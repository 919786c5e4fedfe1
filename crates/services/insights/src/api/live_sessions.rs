//! The console's operations on a DB instance's sessions. AWS has none, so they have a SigV4 signing name of their own.

use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::framework::{
    ApiHandlerError, ErrorCodeTable, FrameworkServiceSpec, OperationOutput, ParsedOperationCall,
    ServiceProtocol, TrackedParameter,
};
use serde_json::json;

use super::InsightsService;
use crate::load_grouping::DIMENSIONS;

const SECONDS_DEFAULT: u64 = 60;

quorate_wire::operations! {
    DescribeSessions: Read [Identifier Seconds] [];
    EndSession: Change [Identifier Node Session] [];
}

pub struct Input {
    identifier: TrackedParameter<String>,
    node: TrackedParameter<String>,
    seconds: TrackedParameter<i64>,
    session: TrackedParameter<i64>,
}

quorate_wire::input! {
    identifier = "Identifier";
    node = "Node";
    seconds = "Seconds";
    session = "Session";
}

/// Lists and ends the sessions of DB instances.
pub struct SessionAdminService(pub InsightsService);

quorate_wire::into_service!(SessionAdminService);

impl FrameworkServiceSpec for SessionAdminService {
    const SIGNING_NAME: &'static str = "pi-sessions";
    const FORMAT: ServiceProtocol = ServiceProtocol::Json;
    const CODES: ErrorCodeTable = InsightsService::CODES;
    type Op = Op;
    type Input = Input;

    async fn permissions(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let call = parsed.call;
        let id = parsed.input.identifier.required_text()?;
        if parsed.operation == Op::DescribeSessions {
            return self
                .0
                .needs_for(call, "DescribeDimensionKeys", id, &DIMENSIONS.each_ref())
                .await;
        }
        // Ending a session needs the RDS permission that could end all of the instance's sessions, because policies often give
        // `pi:*` to read-only users.
        let instance = self.0.region(call)?.instance(id).await?;
        let arn = format!(
            "arn:aws:rds:{}:{}:db:{}",
            call.region, call.account, instance.name
        );
        Ok(vec![
            RequiredPermission::new("rds:RebootDBInstance", arn)
                .looked_up(quorate_wire::call_permissions::OwnerDataToFetch::Resource),
        ])
    }

    async fn perform(
        &self,
        parsed: &ParsedOperationCall<'_, Self>,
    ) -> Result<OperationOutput, ApiHandlerError> {
        let input = &parsed.input;
        let region = self.0.region(parsed.call)?;
        let instance = region.instance(input.identifier.required_text()?).await?;
        Ok(OperationOutput::Json(match parsed.operation {
            Op::DescribeSessions => json!(
                region
                    .overview(
                        &instance,
                        input.seconds.within(10..=3_600)?.unwrap_or(SECONDS_DEFAULT)
                    )
                    .await?
            ),
            Op::EndSession => {
                region
                    .end_session(
                        &instance,
                        input
                            .session
                            .within(1..=u64::MAX)?
                            .ok_or(ApiHandlerError::Missing("Session"))?,
                        input.node.text(),
                    )
                    .await?;
                json!({})
            }
        }))
    }
}
